/**
 * Files that are unlinked but open, and that a move has carried to this brick. A brick deletes such files
 * when it starts, but these wait for their clients to open them again.
 */

import { type Gfid, parseGfid } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { Brick } from './brick.ts'
import { releaseUnlinked } from './remove.ts'

export const CARRIED_MARKER = '.glusterfs/unlink/.carried'
/** From the start of the brick. */
export const CARRIED_MS = 300_000

export function hasCarriedFiles(root: string): boolean {
  return sys.existsSync(`${root}/${CARRIED_MARKER}`)
}

export function unlinkedGfids(root: string): Gfid[] {
  return sys.readdirSync(`${root}/.glusterfs/unlink`).flatMap(name => parseGfid(name) ?? [])
}

/** Deletes those that no client has opened. */
export function dropCarriedFiles(brick: Brick): void {
  // A new move has removed the marker, and owns the files.
  if (!hasCarriedFiles(brick.root)) return
  for (const gfid of unlinkedGfids(brick.root)) {
    const inode = brick.self.inodes.obtain(gfid)
    if (brick.state(inode).openFds === 0) releaseUnlinked(brick, inode)
  }
  sys.rmSync(`${brick.root}/${CARRIED_MARKER}`)
}
