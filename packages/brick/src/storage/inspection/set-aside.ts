/** Takes entries, trees and orphaned files out of a brick without deleting their data. */

import { type Gfid, NULL_GFID } from '@ashlar/core'
import type { Place } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import type { LocalStorage } from '../../services.ts'
import { checkName, directoryFd, gfidFrom, isDirectory, must, pagesOf, statOf } from '../disk.ts'
import type { Brick } from '../posix/brick.ts'
import { eraseName } from '../posix/names-record.ts'
import { moveHandleAside, newAsideDirectory } from './aside-directory.ts'
import { viewEntry } from './entries.ts'
import { isOrphan } from './summaries.ts'

/** Throws if the entry does not have this identity any more. */
export async function setAside(
  { brick, journal }: LocalStorage,
  { directory, name, identity }: Place & { readonly identity: string },
): Promise<string | null> {
  const parent = gfidFrom(directory)
  const view = viewEntry(brick, parent, checkName(name))
  if (view?.identity !== identity) throw new Error(`${name} has changed meanwhile`)
  const previous = view.gfid === '' ? NULL_GFID : gfidFrom(view.gfid)
  journal.add([{ kind: 'entry', gfid: parent, name, previous }], 'heal')
  const home = newAsideDirectory(brick)
  const kept = `${home}/${name}`
  must(sys.renameat2(directoryFd(brick, parent) ?? -1, name, sys.AT_FDCWD, kept), `move ${name}`)
  brick.handles.dropAllDirectories()
  const pending = [{ path: kept, parent, name }]
  for (let next; (next = pending.pop()) !== undefined;) {
    const gfid = detach(brick, next)
    if (gfid === undefined) continue
    for (const page of pagesOf(brick, next.path)) {
      for (const inner of page)
        pending.push({ path: `${next.path}/${inner}`, parent: gfid, name: inner })
      await sys.nextTurn()
    }
  }
  return sys.unlinkat(sys.AT_FDCWD, home, sys.AT_REMOVEDIR) === 0 ? null : kept
}

/** Cuts an object that was moved aside off from its gfid. Returns the gfid of a directory. */
function detach(
  brick: Brick,
  { path, parent, name }: { path: string; parent: Gfid; name: string },
): Gfid | undefined {
  const { handles } = brick
  const stat = statOf(sys.AT_FDCWD, path)
  if (stat === undefined) return undefined
  const gfid = brick.storedGfid(path)
  if (isDirectory(stat.mode)) {
    if (handles.leadsTo(gfid, parent, name)) handles.unlink(gfid)
    return gfid
  }
  if (statOf(sys.AT_FDCWD, handles.path(gfid))?.ino !== stat.ino) return undefined
  if (stat.nlink === 2) must(handles.unlink(gfid), 'remove a gfid handle')
  else {
    // The file has other entries, so this link holds no data of its own.
    eraseName(brick, path, { parent, name })
    must(sys.unlinkat(sys.AT_FDCWD, path), `remove ${name}`)
  }
  return undefined
}

export function setOrphanAside({ brick, journal }: LocalStorage, gfid: Gfid): string | null {
  if (!isOrphan(brick, gfid)) return null
  journal.add([{ kind: 'object', gfid }], 'heal')
  return moveHandleAside(brick, gfid)
}
