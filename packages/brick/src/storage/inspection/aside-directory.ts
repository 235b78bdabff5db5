/** `.glusterfs/set-aside`: where a repair keeps what might be user data. Only the operator deletes it. */

import { type Gfid, gfidText } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { isDirectoryGfid, must, statOf } from '../disk.ts'
import type { Brick } from '../posix/brick.ts'

/** Returns a new, empty directory that is named after the date. */
export function newAsideDirectory({ root, self }: Brick): string {
  const home = `${root}/.glusterfs/set-aside`
  sys.mkdirSync(home, { mode: 0o700, recursive: true })
  const date = new Date(self.env.clock.wall().sec * 1000).toISOString().slice(0, 10)
  return sys.mkdtempSync(`${home}/${date}-`)
}

/** Removes a handle to which no entry leads. Returns where its file is now, if it had data. */
export function moveHandleAside(brick: Brick, gfid: Gfid): string | null {
  const { handles } = brick
  const path = handles.path(gfid)
  const stat = statOf(sys.AT_FDCWD, path)
  if (stat === undefined) return null
  if (stat.size === 0 || isDirectoryGfid(brick, gfid)) {
    handles.dropDirectory(gfid)
    must(handles.unlink(gfid), 'remove a gfid handle')
    return null
  }
  const kept = `${newAsideDirectory(brick)}/${gfidText(gfid)}`
  must(sys.renameat2(sys.AT_FDCWD, path, sys.AT_FDCWD, kept), 'move a gfid handle')
  return kept
}
