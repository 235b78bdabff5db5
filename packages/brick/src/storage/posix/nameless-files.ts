/**
 * NamelessFiles: keeps a deleted file in `.glusterfs/unlink` while a client has it open, or is about
 * to open it. The latter follows a restart or a move of the brick, a heal and a migration.
 */

import {
  AWAIT_CLIENTS,
  ChangeRecord,
  delay,
  Dict,
  Errno,
  errnoText,
  type Gfid,
  gfidText,
  hasLinktoMode,
  type Inode,
  needsCertainAbsence,
  parseGfid,
  S_IFMT,
  S_IFREG,
} from '@ashlar/core'
import { FILE_MOVED, type Inspections } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import type { ClientRecords } from '../../clients/client-records.ts'
import { gfidFrom, isMissing, locateUnlinked, must, PERMISSION_BITS } from '../disk.ts'
import type { Self } from './options.ts'
import type { Tree } from './tree.ts'
import type { UnsyncedFiles } from './unsynced-files.ts'
import type { Place } from './xattr-space.ts'

/** How long a file waits for its clients. */
const AWAITED_MS = 300_000
/** The event loop serves clients after so many files have been freed. */
const FREED_IN_A_ROW = 256
/** A replica that is being created. */
const STAGED = '.glusterfs/unlink/.staged'

/** The part of `Brick` that its nameless files use. */
interface Owner extends Tree {
  readonly self: Self
  readonly unsynced: UnsyncedFiles
  state(inode: Inode): { openFds: number; unlinked: boolean; mdata: unknown }
  object(inode: Inode): object | number
  forgetTimes(inode: Inode): void
  disownDescriptors(inode: Inode): void
  freeingLater(last: Place, remove: () => number): number
}

function atPath(path: string): Place {
  return { directoryFd: sys.AT_FDCWD, name: path }
}

export function unlinkedGfids(root: string): Gfid[] {
  return sys.readdirSync(`${root}/.glusterfs/unlink`).flatMap(name => parseGfid(name) ?? [])
}

export class NamelessFiles {
  clients: Pick<ClientRecords, 'awaitsOpeners'> = { awaitsOpeners: false }
  readonly #brick: Owner
  /** When each wait ends, in that order. */
  readonly #awaited = new Map<Gfid, number>()
  /**
   * Deleted while the brick awaited the clients of its previous process, or soon after a failed open. Each has the end of
   * the wait for that open's client.
   */
  readonly #maybeOpen = new Map<Gfid, number>()
  /** Their handles have outlived their names, because the disk was full or has failed. */
  readonly #unretired = new Set<Gfid>()
  readonly #failedOpens: ChangeRecord
  #keepsAll = false

  constructor(brick: Owner) {
    this.#brick = brick
    this.#failedOpens = new ChangeRecord(brick.self.env, 'failedOpens', AWAITED_MS)
  }

  /**
   * Call when a client tries to open a file that the brick lacks. The client has the file open on
   * other bricks, and repeats its attempt only now and then. Meanwhile a heal can create it here.
   */
  openFailed(gfid: Gfid): void {
    this.#failedOpens.add(gfid, this.#brick.self.env.clock.monotonic())
  }

  /** Call at the start. A brick without records of clients may have had some: a full disk or a power failure loses those. */
  adopt(): void {
    for (const gfid of unlinkedGfids(this.#brick.root)) {
      const result = this.#dropSecondHandle(gfid)
      if (result < 0 && !isMissing(result)) {
        const fields = { gfid: gfidText(gfid), error: errnoText(-result) }
        this.#brick.self.env.log.warning("a deleted file's handles cannot be checked", fields)
      }
      this.keep(gfid)
    }
  }

  /**
   * After a power failure, btrfs can keep both ends of a handle's move to `unlink/`. The second link would count as a
   * name. Returns 0 or −errno.
   */
  #dropSecondHandle(gfid: Gfid): number {
    const { handles } = this.#brick
    const [handle, unlinked] = [new sys.Stat(), new sys.Stat()]
    const failed =
      sys.statat(sys.AT_FDCWD, handles.path(gfid), handle) ||
      sys.statat(sys.AT_FDCWD, handles.unlinkedPath(gfid), unlinked)
    if (failed < 0 || handle.ino !== unlinked.ino) return failed
    const hasName = handle.nlink > 2
    return hasName ? sys.unlinkat(sys.AT_FDCWD, handles.unlinkedPath(gfid)) : handles.unlink(gfid)
  }

  keep(gfid: Gfid): void {
    this.#awaited.delete(gfid)
    this.#awaited.set(gfid, this.#brick.self.env.clock.monotonic() + AWAITED_MS)
  }

  /** The inodes that a client has open, or may be about to reopen. */
  inUse(): Set<Gfid> {
    const brick = this.#brick
    // The directories of the heal index have gfids too, but no handles.
    const open = [...brick.self.inodes].filter(
      inode => [...inode.fds].some(fd => !fd.anonymous) && !isMissing(brick.object(inode)),
    )
    return new Set([
      ...open.map(({ gfid }) => gfid),
      ...this.#awaited.keys(),
      ...this.#maybeOpen.keys(),
    ])
  }

  retireLater(gfid: Gfid): void {
    this.#unretired.add(gfid)
  }

  /** After the last link is removed: deletes the handle, or moves it to `unlink/` if it is needed. */
  retireHandle(inode: Inode): void {
    const brick = this.#brick
    const { gfid } = inode
    const handle = brick.handles.path(gfid)
    let result: number
    if (this.isNeeded(inode)) {
      result = sys.renameat2(sys.AT_FDCWD, handle, sys.AT_FDCWD, brick.handles.unlinkedPath(gfid))
      brick.state(inode).unlinked = result === 0 || result === -Errno.ENOENT
    } else {
      brick.xattrs.forget(handle)
      result = brick.freeingLater(atPath(handle), () => brick.handles.unlink(gfid))
      brick.forgetTimes(inode)
    }
    if (result < 0 && result !== -Errno.ENOENT) this.retireLater(gfid)
  }

  /** Deletes a file from `unlink/`. Call when the file is no longer needed. */
  release(inode: Inode): void {
    const brick = this.#brick
    brick.forgetTimes(inode)
    const path = brick.handles.unlinkedPath(inode.gfid)
    brick.xattrs.forget(path)
    brick.freeingLater(atPath(path), () => sys.unlinkat(sys.AT_FDCWD, path))
  }

  /** The brick stops. The next process decides. */
  keepAll(): void {
    this.#keepsAll = true
  }

  /** Call when a file loses its last name. Even a replica that a heal removes may be needed for a quorum. */
  deleting({ gfid }: Inode, { parent, name }: { parent: Gfid; name: string }): void {
    // No program opens a shard. Other clients use its gfid until that fails with ESTALE.
    if (needsCertainAbsence({ pargfid: parent, name })) return void this.#awaited.delete(gfid)
    const until = this.#failedOpens.latest(gfid) + AWAITED_MS
    if (!this.#awaitsOpener(until)) return
    const stat = new sys.Stat()
    const isKnown = sys.statat(sys.AT_FDCWD, this.#brick.handles.path(gfid), stat) === 0
    if (!isKnown || ((stat.mode & S_IFMT) === S_IFREG && !hasLinktoMode(stat)))
      this.#maybeOpen.set(gfid, until)
  }

  #awaitsOpener(until: number): boolean {
    return this.clients.awaitsOpeners || this.#brick.self.env.clock.monotonic() < until
  }

  /** True if the file must outlive its last name. */
  isNeeded(inode: Inode): boolean {
    // The sync of its batch has failed. A heal would revive it, and take its cached pages for stored.
    if (this.#brick.unsynced.holds(inode.gfid)) return false
    const until = this.#maybeOpen.get(inode.gfid)
    if (until !== undefined && this.#awaitsOpener(until)) return true
    return this.#brick.state(inode).openFds > 0 || this.#keepsAll || this.#awaited.has(inode.gfid)
  }

  /** Serves a migrator's keys in `request`. Returns the reply's xdata. */
  migrated(inode: Inode, request: Dict | undefined, reply?: Dict): Dict | undefined {
    const { gfid } = inode
    if (request?.has(AWAIT_CLIENTS) === true) this.keep(gfid)
    if (request?.has(FILE_MOVED) !== true) return reply
    const isAwaited = this.#awaited.has(gfid) || this.clients.awaitsOpeners
    if (this.#brick.state(inode).openFds <= 1 && !isAwaited) return reply
    this.#brick.self.notify({ kind: 'inodelk-contention', gfid, domain: FILE_MOVED })
    return (reply ?? new Dict()).setUint(FILE_MOVED, 1)
  }

  /** Creates an empty file for a heal, unless the brick has the gfid. It appears with all its xattrs. Throws. */
  create({ gfid: text, mode, uid, gid, xattrs }: Inspections['createNameless'][0]): void {
    const brick = this.#brick
    const gfid = gfidFrom(text)
    const found = brick.object(brick.self.inodes.obtain(gfid))
    if (!isMissing(found)) return void must(found, 'look for the file')
    const staged = `${brick.root}/${STAGED}`
    sys.rmSync(staged, { force: true })
    sys.writeFileSync(staged, '', { mode: 0o600 })
    for (const [name, hex] of Object.entries(xattrs))
      must(brick.xattrs.set(staged, name, Buffer.from(hex, 'hex'), 0), `set ${name}`)
    must(brick.storeGfid(staged, gfid), 'store a gfid')
    if (brick.isRoot) must(sys.fchownat(sys.AT_FDCWD, staged, uid, gid), 'set an owner')
    must(sys.fchmodat(sys.AT_FDCWD, staged, mode & PERMISSION_BITS), 'set a mode')
    must(
      sys.renameat2(sys.AT_FDCWD, staged, sys.AT_FDCWD, brick.handles.unlinkedPath(gfid)),
      'create a nameless file',
    )
    const inode = brick.self.inodes.obtain(gfid)
    brick.state(inode).mdata = undefined
    brick.disownDescriptors(inode)
    this.keep(gfid)
  }

  /** Ends the waits that are over, and deletes the files that no client has opened. */
  async expire(): Promise<void> {
    const { clock } = this.#brick.self.env
    for (const gfid of Array.from(this.#unretired)) this.#retire(gfid)
    for (const [gfid, until] of this.#awaited) {
      if (until > clock.monotonic()) break
      this.#awaited.delete(gfid)
      this.#releaseUnneeded(gfid)
    }
    for (const [gfid, until] of this.#maybeOpen) {
      if (this.clients.awaitsOpeners || this.#keepsAll) return
      if (this.#awaitsOpener(until)) continue
      this.#maybeOpen.delete(gfid)
      this.#releaseUnneeded(gfid)
      if (this.#maybeOpen.size % FREED_IN_A_ROW === 0) await delay(clock, 0)
    }
  }

  #retire(gfid: Gfid): void {
    const brick = this.#brick
    const stat = new sys.Stat()
    const found = sys.statat(sys.AT_FDCWD, brick.handles.path(gfid), stat)
    if (found === 0 || isMissing(found)) this.#unretired.delete(gfid)
    // A heal may have given the file a name again.
    if (found === 0 && stat.nlink === 1) this.retireHandle(brick.self.inodes.obtain(gfid))
  }

  #releaseUnneeded(gfid: Gfid): void {
    const brick = this.#brick
    const inode = brick.self.inodes.obtain(gfid)
    if (!this.isNeeded(inode) && locateUnlinked(brick, gfid) !== undefined) this.release(inode)
  }

  /** Call when a new move begins, which owns the files. */
  forget(): void {
    this.#awaited.clear()
  }
}
