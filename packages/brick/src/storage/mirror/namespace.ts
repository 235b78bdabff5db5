/**
 * Namespace: creates, moves and deletes the destination's entries and gfid handles. An object that
 * loses its entry waits in `.glusterfs/incoming` until it is purged, because the other half of a
 * rename may arrive later; so a rename never copies data again.
 */

import {
  Errno,
  type Gfid,
  gfidText,
  isBrickEntry,
  NULL_GFID,
  type Random,
  ROOT_GFID,
  S_IFMT,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { closing } from '../../closing.ts'
import type { Entry as Place } from '../posix/brick.ts'
import type { Tree } from '../posix/tree.ts'
import {
  checkName,
  directoryFd,
  fdPath,
  gfidFrom,
  isDirectory,
  isDirectoryGfid,
  isSymlink,
  locate,
  must,
  pagesOf,
  stampOf,
  statOf,
  withAccess,
} from '../disk.ts'
import type { Entry, EntryObject, EntryResult } from './commands.ts'

const STAGING = '.glusterfs/incoming'
/** Objects that one purge command handles. */
const PURGE_MAX = 2000

export class Namespace {
  readonly #tree: Tree
  readonly #random: Random

  constructor(tree: Tree, random: Random) {
    this.#random = random
    this.#tree = tree
  }

  open(): void {
    const made = sys.mkdirat(this.#tree.handles.rootFd, STAGING, 0o700)
    if (made !== -Errno.EEXIST) must(made, `create ${STAGING}`)
  }

  /** Throws unless everything is purged. */
  close(): void {
    must(sys.unlinkat(this.#tree.handles.rootFd, STAGING, sys.AT_REMOVEDIR), `remove ${STAGING}`)
  }

  apply(parent: Gfid, entries: readonly Entry[]): EntryResult[] | null {
    return this.#inDirectory(directoryFd(this.#tree, parent), fd =>
      entries.map(({ name, object }): EntryResult => {
        if (isBrickEntry(parent, name)) throw new Error('.glusterfs is reserved')
        const place = { parent, directoryFd: fd, name: checkName(name) }
        if (object === undefined) {
          this.#evict(place)
          return { outcome: 'removed' }
        }
        const gfid = gfidFrom(object.gfid)
        if (isDirectory(object.mode)) return this.#placeDirectory(place, gfid)
        return this.#placeFile(place, gfid, object)
      }),
    )
  }

  /** Deletes the handle of a file, and its staged link. */
  remove(gfid: Gfid): void {
    const { handles, xattrs } = this.#tree
    if (isDirectoryGfid(this.#tree, gfid)) return
    sys.unlinkat(handles.rootFd, this.#staged(gfid).name)
    xattrs.forget(handles.path(gfid))
    handles.unlink(gfid)
  }

  /** Returns true if nothing was staged. */
  purge(countMax = PURGE_MAX): boolean {
    let count = 0
    for (const page of pagesOf(this.#tree, `${this.#tree.root}/${STAGING}`)) {
      for (const name of page) {
        count += this.#delete(this.#inStaging(name), countMax)
        if (count >= countMax) return false
      }
    }
    return count === 0
  }

  /** A directory's entries are staged in turn, which avoids recursion. Returns a count of objects. */
  #delete(place: Place, countMax: number): number {
    const { handles, xattrs } = this.#tree
    const { directoryFd: root, name } = place
    const stat = statOf(root, name)
    if (stat === undefined) return 0
    const gfid = this.#tree.storedGfid(place)
    if (!isDirectory(stat.mode)) {
      const handle = statOf(sys.AT_FDCWD, handles.path(gfid))
      if (handle?.ino === stat.ino && stat.nlink === 2) {
        xattrs.forget(place)
        handles.unlink(gfid)
      }
      must(sys.unlinkat(root, name), 'delete a file')
      return 1
    }
    let count = 1
    const flags = sys.O.PATH | sys.O.DIRECTORY | sys.O.NOFOLLOW | sys.O.CLOEXEC
    const fd = must<number>(sys.openat(root, name, flags), 'open a directory')
    try {
      for (const page of pagesOf(this.#tree, fdPath(fd))) {
        for (const child of page) this.#evict({ parent: gfid, directoryFd: fd, name: child })
        count += page.length
        if (count >= countMax) return count
      }
    } finally {
      sys.close(fd)
    }
    must(sys.unlinkat(root, name, sys.AT_REMOVEDIR), 'delete a directory')
    handles.dropDirectory(gfid)
    if (handles.leadsTo(gfid, ROOT_GFID, name)) handles.unlink(gfid)
    return count
  }

  #placeFile(place: Place, gfid: Gfid, object: EntryObject): EntryResult {
    const { handles } = this.#tree
    const path = handles.path(gfid)
    let handle = statOf(sys.AT_FDCWD, path)
    const created = handle === undefined
    handle ??= this.#createFile(gfid, object)
    if ((handle.mode & S_IFMT) !== (object.mode & S_IFMT)) {
      throw new Error(`the gfid of ${place.name} belongs to a file of another type`)
    }
    if (statOf(place.directoryFd, place.name)?.ino !== handle.ino) {
      this.#evict(place)
      must(sys.linkat(sys.AT_FDCWD, path, place.directoryFd, place.name), `link ${place.name}`)
    }
    sys.unlinkat(handles.rootFd, this.#staged(gfid).name)
    return created ? { outcome: 'created' } : { outcome: 'existed', stamp: stampOf(handle) }
  }

  /** Created in staging, so that a crash leaves no handle without a gfid. */
  #createFile(gfid: Gfid, { mode, rdev, target }: EntryObject): sys.Stat {
    const place = this.#staged(gfid)
    const { directoryFd: root, name } = place
    sys.unlinkat(root, name)
    const made = isSymlink(mode)
      ? sys.symlinkat(target, root, name)
      : sys.mknodat(root, name, (mode & S_IFMT) | 0o600, rdev)
    must(made, 'create a file')
    this.#tree.xattrs.forget(place)
    must(this.#tree.storeGfid(place, gfid), 'store a gfid')
    must(this.#tree.handles.linkFile(gfid, root, name), 'create a gfid handle')
    return statOf(root, name) as sys.Stat
  }

  #placeDirectory(place: Place, gfid: Gfid): EntryResult {
    const { handles } = this.#tree
    let created = false
    if (this.#tree.storedGfid(place) !== gfid) {
      this.#evict(place)
      let from = this.#placeOf(gfid)
      if (from === undefined) {
        created = true
        from = this.#staged(this.#random.uuid())
        must(sys.mkdirat(from.directoryFd, from.name, 0o700), `create ${place.name}`)
        must(this.#tree.storeGfid(from, gfid), 'store a gfid')
      }
      const { directoryFd: fromFd, name } = from
      const moved = withAccess(this.#tree, fdPath(fromFd), () =>
        sys.renameat2(fromFd, name, place.directoryFd, place.name),
      )
      if (moved === -Errno.EINVAL) return { outcome: 'retry' }
      must(moved, `move ${place.name}`)
    }
    handles.dropDirectory(gfid)
    if (!handles.leadsTo(gfid, place.parent, place.name)) {
      must(handles.linkDirectory(gfid, place.parent, place.name), 'create a gfid handle')
    }
    return created ? { outcome: 'created' } : { outcome: 'existed', stamp: '' }
  }

  #placeOf(gfid: Gfid): Place | undefined {
    const handle = this.#tree.handles.readDirectoryHandle(gfid)
    if (typeof handle === 'number') return undefined
    const fd = directoryFd(this.#tree, handle.parent)
    if (fd === undefined) return undefined
    const place = { ...handle, directoryFd: fd }
    return this.#tree.storedGfid(place) === gfid ? place : undefined
  }

  /** Removes an entry, and stages its object unless that has other entries. */
  #evict(place: Place): void {
    const { handles, isRoot } = this.#tree
    const { directoryFd: fd, name } = place
    const stat = statOf(fd, name)
    if (stat === undefined) return
    const directory = isDirectory(stat.mode)
    const gfid = this.#tree.storedGfid(place)
    if (!directory && stat.nlink !== 2) return void must(sys.unlinkat(fd, name), `unlink ${name}`)
    const staged = this.#staged(directory || gfid === NULL_GFID ? this.#random.uuid() : gfid)
    // After a crash two directories can have the gfid. The handle then stays with the other one.
    const ownsHandle =
      directory &&
      handles.leadsTo(gfid, place.parent, name) &&
      (locate(this.#tree, gfid)?.stat.ino ?? stat.ino) === stat.ino
    if (directory && !isRoot) sys.fchmodat(fd, name, 0o700)
    // Renaming onto another link of the same file would do nothing.
    if (!directory) sys.unlinkat(staged.directoryFd, staged.name)
    must(sys.renameat2(fd, name, staged.directoryFd, staged.name), `move ${name}`)
    if (ownsHandle) {
      must(handles.linkDirectory(gfid, ROOT_GFID, staged.name), 'create a gfid handle')
    }
  }

  /** The descriptor is duplicated because resolving another directory can evict it from the cache. */
  #inDirectory<T>(cached: number | undefined, action: (fd: number) => T): T | null {
    if (cached === undefined) return null
    const fd = must<number>(sys.dup(cached), 'open a directory')
    using _fd = closing(fd)
    return withAccess(this.#tree, fdPath(fd), () => action(fd))
  }

  #staged(id: Gfid): Place {
    return this.#inStaging(gfidText(id))
  }

  #inStaging(name: string): Place {
    const directoryFd = this.#tree.handles.rootFd
    return { parent: ROOT_GFID, directoryFd, name: `${STAGING}/${name}` }
  }
}
