/**
 * The calls between the two bricks of a pair: a replica set of two in which either brick can serve
 * alone. The README of features/index/pair has the design.
 */

import * as z from 'zod/mini'
import { JsonCall } from './json-call.ts'

/** The process name with which a brick connects to its partner. */
export const PARTNER_PROCESS = 'partner'
/** In the options of features/index: the prefix of those of the protocol/client for the partner. */
export const PARTNER_OPTION_PREFIX = 'partner.'
/** In a cache invalidation: 1 while a client must not use this brick without its partner, and then 0. */
export const NEEDS_PARTNER = 'ashlar-needs-partner'
export const AWAITS_PARTNER = 'the brick may be stale, and waits for the other brick of its set'
/** The most blames in one reply. */
export const BLAMES_MAX = 1024

const epoch = z.string().check(z.maxLength(64))

const report = z.object({
  /** Changes whenever the brick may have stopped forwarding its blame. */
  epoch,
  /** The partner's epoch, as far as this brick knows it. This brick forwards all blame to that partner. */
  follows: z.optional(epoch),
  /** The epoch of the partner whose blame this brick has stored completely. */
  copied: z.optional(epoch),
  /** This brick serves without its partner, or would do so after a restart. */
  isSolo: z.boolean(),
})
export type PairReport = z.infer<typeof report>

/** An inode, and a bit for each `ChangeKind` in which the receiver's replica is stale. */
const blame = z.object({ gfid: z.guid(), kinds: z.int().check(z.gte(1), z.lte(7)) })
export type PairBlame = z.infer<typeof blame>

/** `hasChanged` asks the receiver to fetch the sender's report. The result is null if the brick has no partner. */
export const pairReportCall = new JsonCall(
  'PREP',
  { key: 'pair.request', schema: z.object({ hasChanged: z.boolean() }) },
  { key: 'pair.result', schema: z.nullable(report) },
)

/** Lists the blame of the caller. `isComplete` is false if the brick could not read some of it. */
export const pairIndexCall = new JsonCall(
  'PIDX',
  { key: 'pair.request', schema: z.object({ isFirst: z.boolean() }) },
  {
    key: 'pair.result',
    schema: z.object({
      blames: z.array(blame).check(z.maxLength(BLAMES_MAX)),
      isLast: z.boolean(),
      isComplete: z.boolean(),
    }),
  },
)

/** Forwards a new blame. `isDisputed`: the receiver has the only current replica, and has stored nothing. */
export const pairBlameCall = new JsonCall(
  'PBLM',
  { key: 'pair.request', schema: blame },
  { key: 'pair.result', schema: z.object({ isDisputed: z.boolean() }) },
)

/** Only a brick's partner may send these. */
export function isPairCall(op: number): boolean {
  return op === pairReportCall.op || op === pairIndexCall.op || op === pairBlameCall.op
}
