/** The lasting id of a brick. It is derived, so volumes of GlusterFS and earlier releases have one. */

import { createHash } from 'node:crypto'
import type { Brick, Volume } from '../../model/volume/volume.ts'

/** Bricks of the definition are immutable. */
const ids = new WeakMap<Brick, string>()

/** A UUID of version 8 (RFC 9562). A replacement inherits `brick.id`, so the place is hashed too. */
export function brickId(volume: Volume, brick: Brick): string {
  return ids.getOrInsertComputed(brick, () => {
    const hash = createHash('sha256').update(
      [volume.id, brick.id, brick.peer, brick.path].join('\0'),
    )
    return hash.digest('hex').replace(/^(.{8})(.{4}).(.{3}).(.{3})(.{12}).*/, '$1-$2-8$3-8$4-$5')
  })
}
