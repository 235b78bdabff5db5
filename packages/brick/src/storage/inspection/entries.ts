/** A brick's entries as the bricks of a set must share them, and the state of their handles. */

import {
  decodeName,
  type Gfid,
  gfidText,
  isBrickEntry,
  isInternalEntry,
  LOST_AND_FOUND,
  NULL_GFID,
  ROOT_GFID,
  S_IFMT,
} from '@ashlar/core'
import { type EntryView, NAMES_MAX, type Place } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import type { LocalStorage } from '../../services.ts'
import {
  checkName,
  directoryFd,
  fdPath,
  gfidFrom,
  isDirectory,
  isSymlink,
  must,
  statOf,
  withAccess,
} from '../disk.ts'
import type { Brick } from '../posix/brick.ts'
import { moveHandleAside } from './aside-directory.ts'

const TARGET_BYTES_MAX = 4096
const target = Buffer.alloc(TARGET_BYTES_MAX)

/** True for an entry that one brick of a set may have alone. */
export function isLocalEntry(parent: Gfid, name: string): boolean {
  if (parent !== ROOT_GFID) return false
  return isBrickEntry(parent, name) || isInternalEntry(name) || name === LOST_AND_FOUND
}

/** Resolves the handle again: the cached descriptor survives a removal or a rename on the brick. */
export function hasDirectory(brick: Brick, gfid: Gfid): boolean {
  brick.handles.dropDirectory(gfid)
  return directoryFd(brick, gfid) !== undefined
}

export function viewEntries(
  brick: Brick,
  directory: Gfid,
  names: readonly string[],
): (EntryView | null)[] | null {
  if (names.length > NAMES_MAX) throw new Error(`more than ${NAMES_MAX} names`)
  if (!hasDirectory(brick, directory)) return null
  return names.map(name => viewEntry(brick, directory, checkName(name)))
}

export function viewEntry(brick: Brick, parent: Gfid, name: string): EntryView | null {
  const fd = isLocalEntry(parent, name) ? undefined : directoryFd(brick, parent)
  if (fd === undefined) return null
  const found = withAccess(brick, fdPath(fd), () => {
    const stat = statOf(fd, name)
    if (stat === undefined) return undefined
    const place = { directoryFd: fd, name }
    const detail = isSymlink(stat.mode)
      ? decodeName(target, 0, must(sys.readlinkat(fd, name, target), `read the link ${name}`))
      : stat.rdev
    return { stat, gfid: brick.storedGfid(place), detail, linkto: brick.isLinkto(place, stat) }
  })
  if (found === undefined) return null
  const { stat, detail, linkto } = found
  const gfid = found.gfid === NULL_GFID ? '' : gfidText(found.gfid)
  const type = stat.mode & S_IFMT
  const handle = gfid === '' ? 'missing' : handleOf(brick, found.gfid, stat, parent, name)
  return { gfid, type, identity: `${gfid} ${type} ${detail}`, handle, linkto }
}

/** Creates the handle of an entry. A file that only the old handle keeps alive is set aside. */
export function linkHandle({ brick, journal }: LocalStorage, { directory, name }: Place): void {
  const parent = gfidFrom(directory)
  const view = viewEntry(brick, parent, checkName(name))
  if (view === null || view.gfid === '' || view.handle !== 'missing') return
  const gfid = gfidFrom(view.gfid)
  journal.add([{ kind: 'entry', gfid: parent, name, previous: gfid }], 'heal')
  moveHandleAside(brick, gfid)
  const linked = isDirectory(view.type)
    ? brick.handles.linkDirectory(gfid, parent, name)
    : brick.handles.linkFile(gfid, directoryFd(brick, parent) ?? -1, name)
  must(linked, 'create a gfid handle')
}

function handleOf(
  brick: Brick,
  gfid: Gfid,
  stat: sys.Stat,
  parent: Gfid,
  name: string,
): EntryView['handle'] {
  const { handles } = brick
  if (isDirectory(stat.mode)) {
    if (handles.leadsTo(gfid, parent, name)) return 'ok'
    return hasDirectory(brick, gfid) ? 'taken' : 'missing'
  }
  const handle = statOf(sys.AT_FDCWD, handles.path(gfid))
  if (handle?.ino === stat.ino) return 'ok'
  return handle === undefined || handle.nlink === 1 ? 'missing' : 'taken'
}
