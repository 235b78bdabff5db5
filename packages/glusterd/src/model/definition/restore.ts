/**
 * Restore: the record of a volume that is being returned to a snapshot. Each server restores its own
 * bricks and takes them off the record, so the work resumes after any crash.
 */

import * as z from 'zod'
import type { Brick, Volume } from '../volume/volume.ts'
import type { Definition } from './definition.ts'
import { SectionGroup } from './section.ts'

const restoreRecord = z.object({
  id: z.string(),
  /** The ids of the volume and the snapshot. */
  volume: z.string(),
  snapshot: z.string(),
  /** The bricks that are not restored yet. */
  pending: z.array(z.object({ peer: z.string(), path: z.string() })),
  /** The ids of the bricks that lack the snapshot. They are emptied, and the others blame them. */
  lacking: z.array(z.string()),
  /** Why the latest attempt of a server failed, by its UUID. */
  failures: z.record(z.string(), z.string()),
})
export type Restore = z.infer<typeof restoreRecord>

const RESTORES = new SectionGroup('restore', restoreRecord)

export function restoreOf(definition: Definition, volume: Pick<Volume, 'id'>): Restore | undefined {
  return RESTORES.read(definition).find(restore => restore.volume === volume.id)
}

export function withRestore(definition: Definition, restore: Restore): Definition {
  return RESTORES.write(definition, restore.volume, restore)
}

export function withoutRestore(definition: Definition, volume: Pick<Volume, 'id'>): Definition {
  if (restoreOf(definition, volume) === undefined) return definition
  return RESTORES.write(definition, volume.id, undefined)
}

/** A brick that has been replaced or removed is no longer waited for. */
export function pendingBricks(volume: Volume, { pending }: Restore): Brick[] {
  return volume.bricks.filter(brick =>
    pending.some(({ peer, path }) => peer === brick.peer && path === brick.path),
  )
}

/** An emptied brick must not serve before all other bricks blame it. */
export function isHeldByRestore(definition: Definition, volume: Volume, brick: Brick): boolean {
  const restore = restoreOf(definition, volume)
  if (restore === undefined) return false
  return restore.lacking.includes(brick.id) || pendingBricks(volume, restore).includes(brick)
}
