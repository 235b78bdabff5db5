/**
 * The two stored forms of a job. A job that moves data is stored under its volume's name, in the
 * form that every release reads. Other kinds need format 3, and are stored under their ids.
 */

import * as z from 'zod'
import { isMove, isMovement, type Job } from '../model/definition/job.ts'

export const jobRecord = z.object({
  kind: z.string(),
  volume: z.string(),
  stopped: z.boolean(),
  workers: z.array(z.string()),
  parameters: z.unknown(),
})

export const movementRecord = z.object({
  id: z.string(),
  kind: z.enum(['rebalance', 'fix-layout', 'remove-brick', 'replace-brick']),
  stopped: z.boolean(),
  force: z.boolean(),
  commitHash: z.number().int(),
  bricks: z.array(z.string()),
  workers: z.array(z.array(z.string())),
  planned: z.literal(true).optional(),
  destination: z
    .object({
      hostname: z.string(),
      path: z.string(),
      peer: z.string(),
      realPath: z.string(),
      mountDirectory: z.string(),
    })
    .optional(),
})

/** Returns the key and the text. Parsing orders the members, so that equal jobs have equal texts. */
export function serializeJob(job: Job): [string, string] {
  if (!isMovement(job)) return [`work/${job.id}`, JSON.stringify(jobRecord.parse(job))]
  const own = isMove(job)
    ? { commitHash: 0, bricks: [job.parameters.brick], workers: [job.workers] }
    : { workers: job.parameters.shares }
  const record = movementRecord.parse({ ...job, ...job.parameters, ...own })
  return [`jobs/${job.volume}`, JSON.stringify(record)]
}

export function movementJob(volume: string, record: z.infer<typeof movementRecord>): Job {
  const { id, kind, stopped, force, commitHash, bricks, workers: shares, destination } = record
  const parameters =
    kind === 'replace-brick'
      ? { force, brick: bricks[0], destination }
      : { force, commitHash, bricks, shares, ...(record.planned && { planned: true }) }
  return { id, kind, volume, stopped, workers: [...new Set(shares.flat())], parameters }
}
