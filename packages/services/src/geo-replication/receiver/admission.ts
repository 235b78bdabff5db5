/** Admission: the commands of one admitted worker, from its `hello` to its disconnect. */

import {
  type Clock,
  type Ctx,
  Dict,
  EMPTY_IATT,
  type Env,
  Errno,
  forEachConcurrently,
  GEO_STATE_KEY,
  type Gfid,
  type Iatt,
  gfidText,
  isInternalEntry,
  KeyedMutex,
  listDirectory,
  LockCommand,
  LockType,
  Mutex,
  NULL_GFID,
  type Reply,
  ROOT_GFID,
  UNSEALED_KEY,
} from '@ashlar/core'
import { WORM_KEYS } from '@ashlar/formats'
import { syncBricks } from '@ashlar/xlators'
import { lostTimesOf } from '../../remote-journal.ts'
import {
  type ArgsOf,
  type CommandName,
  digestsOf,
  ENTRIES_MAX,
  type Listed,
  Outcome,
  type ResultOf,
  type Stamp,
  STATE_BYTES_MAX,
} from '../protocol.ts'
import { isReservedGfid } from '../rules.ts'
import { FopError, type Found, GEO_CTX, type GfidVolume, requesting, succeeded } from '../volume.ts'
import { update } from './contents.ts'
import { Namespace } from './namespace.ts'
import { seal } from './retention.ts'
import { rollBack, type RollbackReport } from './rollback.ts'
import { UndoLog } from './undo-log.ts'
import { checkDigests, checkEntry, checkUpdate, refuseUnless } from './validation.ts'

const LOCK_DOMAIN = 'geo-replication'
const LISTINGS_MAX = 256
/** A reply has at least this many entries, or ends the listing. */
const LISTED_MIN = 1024
const ENTRIES_AT_ONCE = 16
/** Changed directories that are remembered for the next sync. */
const UNSYNCED_MAX = 4096

type Commands = {
  readonly [N in Exclude<CommandName, 'hello'>]: (args: ArgsOf<N>) => Promise<ResultOf<N>>
}

export interface AdmissionSettings {
  readonly hasWorm: boolean
  /** Names the period since the volume last became a secondary. */
  readonly epoch: string
}

export class Admission implements Commands {
  readonly #volume: GfidVolume
  readonly #clock: Clock
  readonly #hasWorm: boolean
  /** The xattrs that lookups and listings request. */
  readonly #keys: readonly string[]
  readonly #root: Found
  readonly #namespace: Namespace
  readonly #undo: UndoLog
  readonly #lockCtx: Ctx
  readonly #updates = new KeyedMutex<Gfid>()
  readonly #syncs = new Mutex()
  readonly #listings = new Map<number, AsyncGenerator<Listed[], void>>()
  /** The root's directories that belong to self-heal. */
  readonly #internal = new Set<Gfid>()
  /** The secondary's bricks are down. Later updates must not run, or a file could get a gap. */
  #broken: FopError | undefined
  /**
   * The secondary may have unsynced changes that this receiver does not track, as from an earlier one
   * that was killed. The worker finds them complete and sends nothing, so the next commit syncs the bricks.
   */
  #untracked = true
  /** This admission holds the lock, and has read the whole undo log. */
  #isOpen = false

  /** Takes over the reference of `root`. */
  constructor(env: Env, volume: GfidVolume, root: Found, { hasWorm, epoch }: AdmissionSettings) {
    this.#clock = env.clock
    this.#hasWorm = hasWorm
    this.#keys = hasWorm ? [UNSEALED_KEY] : []
    this.#volume = volume
    this.#root = root
    this.#namespace = new Namespace(volume, env, hasWorm)
    this.#undo = new UndoLog(env, volume, this.#namespace, epoch)
    this.#namespace.observer = this.#undo
    this.#lockCtx = { ...GEO_CTX, lkOwner: gfidText(env.random.uuid()) }
  }

  /** Returns the stored state. The lock excludes the receivers of the other servers. */
  async open({ isForWorker = true } = {}): Promise<Buffer> {
    const { graph, top } = this.#volume
    const { loc } = this.#root
    const locked = await this.#lock(LockType.WRLCK)
    if (!locked.ok && locked.errno === Errno.EAGAIN) throw busy()
    succeeded(locked, 'lock the volume')
    await this.#namespace.open(this.#root)
    await this.#undo.open(isForWorker)
    this.#isOpen = true
    for await (const page of listDirectory({ self: graph, child: top, ctx: GEO_CTX, loc })) {
      const entries = 'ok' in page ? succeeded<never>(page, 'list the root') : page
      for (const { name } of entries.filter(each => isInternalEntry(each.name))) {
        using found = await this.#volume.child(this.#root, name)
        if (found !== undefined) this.#internal.add(found.gfid)
      }
    }
    return await this.#volume.storedState(this.#root)
  }

  /** Call when no command is running. */
  async close(): Promise<void> {
    for (const listing of this.#listings.values()) await listing.return()
    // If this fails, `promote` also rolls back the files that the last round has completed.
    if (this.#isOpen)
      await this.#undo.segments.settle().catch((error: unknown) => {
        if (!(error instanceof FopError)) throw error
      })
    this.#undo.segments.close()
    await this.#lock(LockType.UNLCK)
    this.#namespace.close()
    this.#root[Symbol.dispose]()
  }

  /** For `promote`; no worker can request it. */
  async rollBack(onProgress: () => void): Promise<RollbackReport> {
    const [volume, namespace, undo] = [this.#volume, this.#namespace, this.#undo]
    const ownXattrs = this.#hasWorm ? WORM_KEYS : []
    const report = await rollBack({ volume, namespace, undo, ownXattrs, onProgress })
    await this.#syncDirectories()
    for (const { transfer } of undo.unfinished) undo.finish(transfer.object)
    await this.staging()
    return report
  }

  async ping(): Promise<undefined> {}

  async timesLostAt(): Promise<number> {
    return Math.max(0, ...(await lostTimesOf(this.#volume.graph)))
  }

  async stat(gfid: Gfid): Promise<ResultOf<'stat'>> {
    using found = await this.#find(gfid)
    if (found === undefined) return undefined
    const xattrs = [...(await this.#volume.xattrs(found))]
    if (this.#isUnsealed(found.xdata)) xattrs.push({ name: UNSEALED_KEY, value: Buffer.alloc(0) })
    return { stamp: this.#undo.isUnfinished(gfid) ? doubted(found.stat) : found.stat, xattrs }
  }

  async list({ id, directory }: ArgsOf<'list'>): Promise<ResultOf<'list'>> {
    let listing = this.#listings.get(id)
    if (listing === undefined) {
      refuseUnless(this.#listings.size < LISTINGS_MAX, 'a further listing')
      const found = await this.#findDirectory(directory)
      if (found === undefined) return undefined
      listing = this.#pages(found)
    }
    this.#listings.delete(id)
    const entries: Listed[] = []
    while (entries.length < LISTED_MIN) {
      const { done, value } = await listing.next()
      if (done === true) return { entries, more: 0 }
      entries.push(...value)
    }
    this.#listings.set(id, listing)
    return { entries, more: 1 }
  }

  async place({ directory, entries }: ArgsOf<'place'>): Promise<ResultOf<'place'>> {
    refuseUnless(entries.length <= ENTRIES_MAX, 'this number of entries')
    using found = await this.#findDirectory(directory)
    if (found === undefined) return undefined
    const results = entries.map(() => ({ outcome: Outcome.FAILED as number, errno: 0 }))
    await forEachConcurrently(entries, ENTRIES_AT_ONCE, async (entry, at) => {
      try {
        checkEntry(directory, entry)
        const gfid = entry.object?.gfid
        const staging = this.#namespace.stagingGfid
        const internal = gfid !== undefined && (this.#internal.has(gfid) || gfid === staging)
        refuseUnless(!internal && (gfid === undefined || directory !== staging), 'a reserved gfid')
        results[at] = { outcome: await this.#namespace.place(found, entry), errno: 0 }
      } catch (error) {
        if (!(error instanceof FopError)) throw error
        results[at] = { outcome: Outcome.FAILED, errno: error.errno }
      }
    })
    if (this.#namespace.changed.size > UNSYNCED_MAX) await this.#syncDirectories()
    return results
  }

  async digests(args: ArgsOf<'digests'>): Promise<ResultOf<'digests'>> {
    checkDigests(args)
    using file = await this.#find(args.gfid)
    if (file?.stat.isRegular !== true) throw new FopError(Errno.ESTALE, 'the file is missing')
    const digests: Buffer[] = []
    for (const { offset, length } of args.ranges)
      digests.push(digestsOf(await this.#volume.read(file, offset, length), args.blockBytes))
    return digests
  }

  async update(args: ArgsOf<'update'>): Promise<undefined> {
    const { gfid } = args
    const undo = this.#undo
    checkUpdate(args)
    refuseUnless(gfid !== this.#namespace.stagingGfid && !this.#isReserved(gfid), 'a reserved gfid')
    // The earlier data of all chunks in flight is saved with one sync.
    const saved = Promise.allSettled([undo.willWrite(gfid, args.pieces)])
    return await this.#updates.run(gfid, async () => {
      const [saving] = await saved
      if (this.#broken !== undefined) throw this.#broken
      try {
        if (saving.status === 'rejected') throw saving.reason
        using object = await this.#find(gfid)
        if (object === undefined) throw new FopError(Errno.ESTALE, 'the file is missing')
        await update(this.#volume, object, args, this.#hasWorm ? WORM_KEYS : [], (base, sync) =>
          undo.willShrink(gfid, base, sync),
        )
        if (args.attributes !== undefined) undo.finish(gfid)
        if (object.stat.isDirectory) this.#namespace.changed.add(object.gfid)
        else if (!object.stat.isRegular) this.#untracked = true
        return undefined
      } catch (error) {
        this.#untracked = true
        if (error instanceof FopError && error.errno === Errno.ENOTCONN) this.#broken = error
        throw error
      }
    })
  }

  seal({ gfid, links }: ArgsOf<'seal'>): Promise<ResultOf<'seal'>> {
    return this.#updates.run(gfid, async () => {
      using file = await this.#find(gfid)
      if (file === undefined || !this.#isUnsealed(file.xdata)) return 1
      if (file.stat.nlink !== links || (await this.#namespace.isStaged(gfid))) return 0
      // A rename that a power failure undoes could not be repeated.
      await this.#syncs.run(() => this.#syncDirectories())
      await seal(this.#volume, this.#clock, file)
      return 1
    })
  }

  async staging(): Promise<ResultOf<'staging'>> {
    await this.#undo.segments.settle()
    await this.#namespace.tidy(this.#root)
    return this.#namespace.stagingGfid
  }

  async commit(state: Buffer): Promise<undefined> {
    refuseUnless(state.length <= STATE_BYTES_MAX, 'a state of this size')
    await this.#syncDirectories()
    if (this.#untracked) await this.#syncBricks()
    await this.#undo.segments.settle()
    const { top } = this.#volume
    const args = { loc: this.#root.loc, dict: new Dict().setBytes(GEO_STATE_KEY, state), flags: 0 }
    succeeded(await top.setxattr(GEO_CTX, args), 'store the progress')
    await this.#volume.syncDirectory(ROOT_GFID)
  }

  async *#pages(directory: Found): AsyncGenerator<Listed[], void> {
    using _held = directory
    // The worker places or removes such an entry, and so gets its error.
    const failed: Listed[] = []
    const fail = (name: string): void =>
      void failed.push({ name, gfid: NULL_GFID, stamp: EMPTY_IATT })
    const isStaging = directory.gfid === this.#namespace.stagingGfid
    for await (const page of this.#volume.list(directory, fail, this.#keys)) {
      const listed = page.map(({ name, stat, dict }): Listed => {
        const isDoubted = this.#isUnsealed(dict) || this.#undo.isUnfinished(stat.gfid)
        return { name, gfid: stat.gfid, stamp: isDoubted ? doubted(stat) : stat }
      })
      // The worker deletes whatever it finds in the staging directory.
      yield [...listed, ...failed.splice(0)].filter(
        ({ name }) => !isStaging || !this.#undo.segments.isSegment(name),
      )
    }
  }

  #isUnsealed(xattrs: Dict | undefined): boolean {
    return this.#hasWorm && xattrs?.has(UNSEALED_KEY) === true
  }

  async #syncDirectories(): Promise<void> {
    const directories = [...this.#namespace.changed]
    this.#namespace.changed.clear()
    await forEachConcurrently(directories, ENTRIES_AT_ONCE, gfid =>
      this.#volume.syncDirectory(gfid),
    ).catch((error: unknown) => {
      this.#untracked = true
      throw error
    })
  }

  async #syncBricks(): Promise<void> {
    const { graph, top } = this.#volume
    this.#untracked = false
    const failed = await syncBricks(graph, GEO_CTX, top)
    if (failed === undefined) return
    this.#untracked = true
    succeeded(failed, 'sync the bricks')
  }

  async #find(gfid: Gfid): Promise<Found | undefined> {
    refuseUnless(!this.#isReserved(gfid), 'a reserved gfid')
    return await this.#volume.find(gfid, requesting(this.#keys))
  }

  #isReserved(gfid: Gfid): boolean {
    return gfid !== ROOT_GFID && (isReservedGfid(gfid) || this.#internal.has(gfid))
  }

  /** A symbolic link is no directory, so no entry can be created behind it. */
  async #findDirectory(gfid: Gfid): Promise<Found | undefined> {
    const found = await this.#find(gfid)
    if (found === undefined || found.stat.isDirectory) return found
    found[Symbol.dispose]()
    throw new FopError(Errno.ENOTDIR, 'the parent is not a directory')
  }

  #lock(type: number): Promise<Reply<'inodelk'>> {
    const { pid, lkOwner } = this.#lockCtx
    return this.#volume.top.inodelk(this.#lockCtx, {
      loc: this.#root.loc,
      domain: LOCK_DOMAIN,
      command: LockCommand.SETLK,
      flock: { type, whence: 0, start: 0n, len: 0n, pid, lkOwner },
    })
  }
}

/** Makes the worker compare the object, and send its attributes. */
function doubted(stat: Iatt): Stamp {
  return Object.assign(stat.clone(), { ctime: 0 })
}

export function busy(): FopError {
  return new FopError(Errno.EBUSY, 'another worker is sending to the volume')
}
