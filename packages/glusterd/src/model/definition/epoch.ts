/**
 * Epoch: one etcd cluster, seeded from one server's copy of the definition. The first probe, the
 * takeover of a GlusterFS pool and `pool recover` each found an epoch. etcd only orders the changes
 * within an epoch, so its data can be lost without losing the pool.
 */

import * as z from 'zod'

export const epochSchema = z.object({
  /** Raised by every recovery. A server follows the highest epoch that it hears of. */
  number: z.number().int().min(1),
  /** Random. Distinguishes two recoveries that were run on both sides of a partition. */
  id: z.string().regex(/^[0-9a-f]+$/),
  /** The earlier epochs, each with the last of its generations that this epoch includes. */
  ancestors: z.array(z.object({ id: z.string(), generation: z.number().int() })),
  etcd: z.discriminatedUnion('kind', [
    /** Run by the pool's own servers. Each server issues its etcd certificate from `authority`. */
    z.object({
      kind: z.literal('managed'),
      authority: z.object({ cert: z.string(), key: z.string() }),
    }),
    z.object({ kind: z.literal('external'), endpoints: z.array(z.string()).min(1) }),
  ]),
})
export type Epoch = z.infer<typeof epochSchema>

/** How far a server's copy of the definition is. Servers exchange it in every heartbeat. */
export const positionSchema = z.object({
  epoch: z.number().int(),
  epochId: z.string(),
  generation: z.number().int(),
  /** The id of that generation in the copy's lineage. */
  commit: z.string().optional(),
})
export type Position = z.infer<typeof positionSchema>

/** True if a copy at `position` supersedes one at `other`. */
export function isAhead(position: Position, other: Position): boolean {
  if (position.epoch !== other.epoch) return position.epoch > other.epoch
  return position.epochId === other.epochId && position.generation > other.generation
}

/** True for two separate recoveries from the same epoch. Neither copy supersedes the other. */
export function isConflict(position: Position, other: Position): boolean {
  return position.epoch === other.epoch && position.epochId !== other.epochId
}

/** True if a copy at `position` has changes that the later `epoch` was founded without. */
export function hasDiverged(position: Position, epoch: Epoch): boolean {
  const ancestor = epoch.ancestors.find(({ id }) => id === position.epochId)
  return ancestor === undefined || position.generation > ancestor.generation
}
