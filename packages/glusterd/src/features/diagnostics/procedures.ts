/** The pool procedures behind the diagnostic commands. */

import { ACTIVITY_SECONDS_MAX, LOG_LINES_MAX, throughputTest, topList } from '@ashlar/contract'
import * as z from 'zod'
import { procedure } from '../../pool/transport/procedure.ts'

const brickTask = z.discriminatedUnion('kind', [
  /** Creates the log file that `path` means for the brick, and returns its name. */
  z.object({ kind: z.literal('prepare-log'), path: z.string(), wholeVolume: z.boolean() }),
  /** Waits until a running brick logs to the file that the volume's options name. */
  z.object({ kind: z.literal('await-log') }),
  z.object({ kind: z.literal('locate-log') }),
  z.object({ kind: z.literal('tail-log'), lines: z.number().int().min(1).max(LOG_LINES_MAX) }),
  z.object({ kind: z.literal('rotate-log') }),
  z.object({ kind: z.literal('profile'), advance: z.boolean() }),
  z.object({ kind: z.literal('clear-profile') }),
  z.object({ kind: z.literal('top'), list: topList, limit: z.number() }),
  z.object({ kind: z.literal('clear-top') }),
  throughputTest.extend({ kind: z.literal('throughput') }),
  z.object({ kind: z.literal('activity'), ms: z.number().max(ACTIVITY_SECONDS_MAX * 1000) }),
  z.object({ kind: z.literal('statedump') }),
  z.object({ kind: z.literal('clear-locks'), names: z.array(z.string()), xattr: z.string() }),
])
export type BrickTask = z.infer<typeof brickTask>

const brickOutcome = z.discriminatedUnion('status', [
  /** The form of `result` depends on the task; null means that the task does not apply. */
  z.object({ status: z.literal('done'), result: z.unknown() }),
  z.object({ status: z.literal('offline') }),
  z.object({ status: z.literal('failed'), message: z.string() }),
])
export type BrickOutcome = z.infer<typeof brickOutcome>

/** Runs a task for some of the callee's bricks. The outcomes are in the order of `paths`. */
export const DIAGNOSE = procedure('diagnose', {
  request: z.object({ volume: z.string(), paths: z.array(z.string()), task: brickTask }),
  reply: z.object({ outcomes: z.array(brickOutcome) }),
})
