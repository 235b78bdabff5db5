/**
 * LockedNames: makes the entries that lead to a file durable before a POSIX lock on it is granted. If a power
 * failure undid one of them, the next program would create another file under that path, and lock that too.
 *
 * The brick remembers its recent entries, so that a lock on any other file needs no sync. Only directories are
 * synced: an fsync of the file would write all its data, and would consume its writeback error.
 */

import {
  type Ctx,
  type EntryReply,
  type Errno,
  errnoText,
  type Failure,
  type FopArgs,
  type Gfid,
  type Inode,
  isAtLimit,
  isGone,
  type Layer,
  OpenFlag,
  ROOT_CTX,
  ROOT_GFID,
  wrapFops,
  type XlatorSelf,
} from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { gfidFrom, placesOf } from './disk.ts'
import type { Brick } from './posix/brick.ts'

/** Every supported file system has committed an entry after this time. */
const COMMITTED_MS = 120_000
/** Of one object. More count as dropped entries. */
const PARENTS_MAX = 16
/** With more locked files than this, a directory's rename is synced without a search for them below it. */
const SEARCHED_FILES_MAX = 256

/** The directories in which an object has got a name that may not be on the disk. */
interface Recent {
  readonly parents: readonly Gfid[]
  readonly at: number
  isSynced: boolean
}

interface Durable {
  /** The count of directories' renames at the time. */
  readonly moves: number
  /** Until then, other bricks may not have stored a directory above the file. */
  readonly newUntil: number
}

type Self = Pick<XlatorSelf, 'child' | 'env' | 'inodes' | 'anonymousFd'>
type Named = Pick<EntryReply, 'ok' | 'stat'> | Failure

export class LockedNames {
  readonly #self: Self
  readonly #brick: Brick
  readonly #lockedFiles: () => readonly Inode[]
  #recent = new Map<Gfid, Recent>()
  #older = new Map<Gfid, Recent>()
  #rotatedAt: number
  /** Until then, an entry without a record may be recent. */
  #unknownUntil = Number.NEGATIVE_INFINITY
  /** Until then, a file without a record may be below a renamed directory. */
  #movedUntil = Number.NEGATIVE_INFINITY
  /** Counts the renames of directories. */
  #moves = 0
  /** The files whose paths are durable. */
  readonly #durable = new WeakMap<Inode, Durable>()

  constructor(self: Self, brick: Brick, lockedFiles: () => readonly Inode[]) {
    this.#self = self
    this.#brick = brick
    this.#lockedFiles = lockedFiles
    this.#rotatedAt = this.#now
    if (brick.custody.lastStop === 'crash') this.#unknownUntil = this.#now + COMMITTED_MS
  }

  /** Records new entries, and syncs those that lead to a file which is locked already. */
  readonly recording: Layer = inner => {
    const fops = { ...this.#self.child, ...inner }
    return {
      ...wrapFops<FopArgs['mkdir'], Named>(
        fops,
        ['create', 'mknod', 'mkdir'],
        call => (ctx, args) =>
          call(ctx, args).then(reply => {
            if (reply.ok) this.#record(reply.stat.gfid, args.loc.pargfid)
            return reply
          }),
      ),
      ...wrapFops<FopArgs['rename'], Named>(
        fops,
        ['link', 'rename'],
        call => async (ctx: Ctx, args) => {
          const reply = await call(ctx, args)
          if (reply.ok) await this.#renamed(reply.stat, args.newloc.pargfid)
          return reply
        },
      ),
    }
  }

  /** Call when the file has the lock. Undefined if its paths are durable; otherwise resolves to 0 when they are. */
  sync(inode: Inode): Promise<Errno> | undefined {
    const moves = this.#moves
    if (this.#durable.get(inode)?.moves === moves) return undefined
    const isInDoubt = this.#now < Math.max(this.#unknownUntil, this.#movedUntil)
    if (!isInDoubt && this.#recordOf(inode.gfid) === undefined) return undefined
    const ancestry = this.#ancestry(inode.gfid)
    const newUntil = [...(ancestry?.keys() ?? [])]
      .slice(1)
      .map(directory => (this.#recordOf(directory)?.at ?? Number.NEGATIVE_INFINITY) + COMMITTED_MS)
      .reduce(
        (latest, until) => Math.max(latest, until, this.#unknownUntil),
        Number.NEGATIVE_INFINITY,
      )
    return this.#syncPaths(inode.gfid, ancestry).then(errno => {
      if (errno === 0 && this.#recordOf(inode.gfid)?.isSynced !== false)
        this.#durable.set(inode, { moves, newUntil })
      return errno
    })
  }

  /** Call after `sync`. */
  isInNewDirectory(inode: Inode): boolean {
    const durable = this.#durable.get(inode)
    return durable !== undefined && this.#now < durable.newUntil
  }

  async #renamed({ gfid, isDirectory }: EntryReply['stat'], parent: Gfid): Promise<void> {
    const { inodes, env } = this.#self
    this.#record(gfid, parent)
    const inode = inodes.find(gfid)
    if (inode !== undefined) this.#durable.delete(inode)
    if (isDirectory) {
      this.#moves += 1
      this.#movedUntil = this.#now + COMMITTED_MS
    }
    const isLocked = isDirectory
      ? this.#mayContainLock(gfid)
      : inode !== undefined && inode.fds.size > 0 && this.#lockedFiles().includes(inode)
    const errno = isLocked ? await this.#syncPaths(gfid) : 0
    // An error in the reply would make the client roll back a rename that has happened.
    if (errno !== 0)
      env.log.error('the new name of a locked file cannot be synced', { error: errnoText(errno) })
  }

  #mayContainLock(directory: Gfid): boolean {
    const files = this.#lockedFiles()
    return (
      files.length > SEARCHED_FILES_MAX ||
      files.some(({ gfid }) => this.#ancestry(gfid)?.has(directory) !== false)
    )
  }

  async #syncPaths(gfid: Gfid, ancestry = this.#ancestry(gfid)): Promise<Errno> {
    const objects = [...(ancestry?.keys() ?? [gfid])]
    const records = objects.flatMap(each => this.#recordOf(each) ?? [])
    const isUnknown = this.#now < this.#unknownUntil
    const directories = isUnknown
      ? [...(ancestry?.values() ?? [])].flat()
      : records.flatMap(({ isSynced, parents }) => (isSynced ? [] : parents))
    const errnos =
      ancestry === undefined
        ? [-(await this.#brick.syncs.whole())]
        : await Promise.all(Array.from(new Set(directories), each => this.#syncDirectory(each)))
    const errno = errnos.find(each => each !== 0)
    if (errno !== undefined) return errno
    for (const record of records) record.isSynced = true
    return 0
  }

  async #syncDirectory(gfid: Gfid): Promise<Errno> {
    const self = this.#self
    const fd = self.anonymousFd(self.inodes.obtain(gfid), OpenFlag.DIRECTORY).bind()
    const reply = await self.child.fsyncdir(ROOT_CTX, { fd, datasync: false })
    fd.unref()
    // The object may have left a directory that has been removed since.
    return reply.ok || isGone(reply) ? 0 : reply.errno
  }

  /** The object and its ancestors, each with its parents. Undefined if the brick has no record of those. */
  #ancestry(gfid: Gfid): Map<Gfid, readonly Gfid[]> | undefined {
    const { handles } = this.#brick
    const ancestry = new Map<Gfid, readonly Gfid[]>()
    const objects = [gfid]
    for (const object of objects) {
      if (object === ROOT_GFID || ancestry.has(object)) continue
      const path = handles.path(object)
      const handle = handles.readDirectoryHandle(object)
      const stored =
        typeof handle === 'number'
          ? placesOf(this.#brick, path).map(({ directory }) => gfidFrom(directory))
          : [handle.parent]
      const parents = stored.length > 0 ? stored : (this.#recordOf(object)?.parents ?? [])
      // A deleted file has no handle, and needs no name.
      if (parents.length === 0 && sys.existsSync(path)) return undefined
      ancestry.set(object, parents)
      objects.push(...parents)
    }
    return ancestry
  }

  #record(gfid: Gfid, parent: Gfid): void {
    const at = this.#now
    const earlier = this.#recordOf(gfid)?.parents.filter(each => each !== parent)
    if (
      isAtLimit(this.#self.env, 'recentEntries', this.#recent.size) ||
      at - this.#rotatedAt >= COMMITTED_MS
    ) {
      if (this.#older.size > 0) this.#dropped(this.#rotatedAt)
      this.#older = this.#recent
      this.#recent = new Map()
      this.#rotatedAt = at
    }
    const isCrowded = earlier !== undefined && earlier.length >= PARENTS_MAX
    if (isCrowded) this.#dropped(at)
    const parents = earlier === undefined || isCrowded ? [parent] : [parent, ...earlier]
    this.#recent.set(gfid, { parents, at, isSynced: false })
  }

  /** Call when records are dropped, the newest of which is from `at`. */
  #dropped(at: number): void {
    this.#unknownUntil = Math.max(this.#unknownUntil, at + COMMITTED_MS)
  }

  #recordOf(gfid: Gfid): Recent | undefined {
    const record = this.#recent.get(gfid) ?? this.#older.get(gfid)
    return record !== undefined && this.#now - record.at < COMMITTED_MS ? record : undefined
  }

  get #now(): number {
    return this.#self.env.clock.monotonic()
  }
}
