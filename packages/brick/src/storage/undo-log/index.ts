/**
 * The undo log: before a brick overwrites part of a dispersed file's fragment, it saves the previous
 * bytes (README.md beside this file). It is a layer inside storage/posix and has no node in the
 * volfile, which must remain loadable by GlusterFS. It is idle until disperse marks a file dirty.
 */

import { crc32 } from 'node:zlib'
import {
  assert,
  type ChangeReply,
  claimsToHeal,
  type Ctx,
  Dict,
  Errno,
  errnoText,
  type Failure,
  type Fd,
  type FopArgs,
  type Fops,
  type Inode,
  isInternal,
  limitOf,
  LIMITS,
  OpenFlag,
  type Reply,
  ROOT_CTX,
  S_IFREG,
  SYNC_WHOLE_BRICK,
  type Timer,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import {
  actionOf,
  CHUNK_BYTES,
  decodeState,
  EC_DIRTY_KEY,
  FRAGMENT_BYTES_KEY,
  isCommitting,
  NO_SESSION,
  RecordKind,
  SessionAction,
  type SessionRequest,
  SYNCED_SIZE_KEY,
  tagOf,
  UNDO_KEY,
  UNDO_LOG_ID_KEY,
  UndoFlag,
} from '@ashlar/formats'
import { type Change, type Effect, type FileLog, type LoggedChange, Logs } from './logs.ts'
import type { FileMedium } from './medium.ts'
import { checkWrites, NO_CHECKSUM, pageOf } from './pages.ts'
import { type FragmentXattrs, type SyncedSize, SyncedSizes } from './synced-sizes.ts'

const ZEROS = Buffer.alloc(LIMITS.undoRecordBytes)
const EMPTY = Buffer.alloc(0)
/** The logs of deleted files are looked for this often. No heal would end them. */
const SWEEP_MS = 60_000
const NO_SPACE: ReadonlySet<Errno> = new Set([Errno.ENOSPC, Errno.EDQUOT])
const OF_INTENT: Effect = { synchronous: false, isExtending: false }

export interface UndoLogDeps {
  readonly self: Pick<XlatorSelf, 'env' | 'inodes' | 'anonymousFd'>
  readonly brick: FragmentXattrs
  readonly medium: FileMedium
  /** `on`, `sync` or `off`. */
  readonly mode: () => string
}

export interface LoggedStorage extends Xlator {
  /** True if the log has records that a recovery needs. */
  readonly hasUndoRecords: () => boolean
}

/** Returns `storage` with the log before its data fops. */
export function withUndoLog(storage: Xlator, deps: UndoLogDeps): LoggedStorage {
  const below = storage as Fops
  const log = new UndoLog(below, deps)
  const { DISCARD, ZEROFILL, TRUNCATE } = RecordKind
  return {
    ...storage,
    hasUndoRecords: () => log.records > 0,
    xattrop: (ctx, args) => log.xattrop(ctx, args.loc.inode, args, own => below.xattrop(ctx, own)),
    fxattrop: (ctx, args) => log.xattrop(ctx, args.fd.inode, args, own => below.fxattrop(ctx, own)),
    fsync: (ctx, args) => log.fsync(ctx, args),
    fsyncdir(ctx, args) {
      if (args.xdata?.has(SYNC_WHOLE_BRICK) === true) log.syncingBrick()
      return below.fsyncdir(ctx, args)
    },
    readv: (ctx, args) =>
      args.xdata?.has(UNDO_KEY) === true ? log.page(args) : below.readv(ctx, args),
    writev: (ctx, args) => log.writev(ctx, args),
    discard: (ctx, args) =>
      log.intend(DISCARD, ctx, args.fd.inode, args, () => below.discard(ctx, args)),
    zerofill: (ctx, args) =>
      log.intend(ZEROFILL, ctx, args.fd.inode, args, () => below.zerofill(ctx, args)),
    truncate: (ctx, args) =>
      log.intend(TRUNCATE, ctx, args.loc.inode, args, () => below.truncate(ctx, args)),
    ftruncate: (ctx, args) =>
      log.intend(TRUNCATE, ctx, args.fd.inode, args, () => below.ftruncate(ctx, args)),
    async start() {
      await log.start()
      return storage.start?.()
    },
    async stop() {
      await log.stop()
      return storage.stop?.()
    },
    dump: () => ({ ...storage.dump?.(), ...log.dump() }),
  }
}

/** For a snapshot: returns `storage` with the log of the cut, which it serves and never changes. */
export function withFrozenUndoLog(storage: Xlator, deps: Omit<UndoLogDeps, 'mode'>): Xlator {
  const below = storage as Fops
  const log = new UndoLog(below, { ...deps, mode: () => 'off' })
  return {
    ...storage,
    xattrop: (ctx, args) => log.query(args.loc.inode, args, own => below.xattrop(ctx, own)),
    fxattrop: (ctx, args) => log.query(args.fd.inode, args, own => below.fxattrop(ctx, own)),
    readv: (ctx, args) =>
      args.xdata?.has(UNDO_KEY) === true ? log.page(args) : below.readv(ctx, args),
    stop() {
      deps.medium.close()
      return storage.stop?.()
    },
  }
}

interface Xattrop {
  readonly dict: Dict
  readonly xdata?: Dict | undefined
}

class UndoLog {
  readonly #below: Fops
  readonly #deps: UndoLogDeps
  readonly #logs: Logs
  readonly #sizes: SyncedSizes
  #sweep: Timer | undefined
  #stopped = false
  #queried = false

  constructor(below: Fops, deps: UndoLogDeps) {
    this.#below = below
    this.#deps = deps
    this.#logs = new Logs(deps.medium, deps.self.env)
    this.#sizes = new SyncedSizes(deps.brick, this.#logs.slots, () => deps.mode() === 'sync')
  }

  async start(): Promise<void> {
    this.#report('read', await this.#logs.load())
    this.#armSweep()
  }

  async stop(): Promise<void> {
    this.#stopped = true
    this.#sweep?.cancel()
    if (this.#logs.files.size > 0) this.#report('flush', await this.#logs.slots.markStopped())
    this.#deps.medium.close()
  }

  get records(): number {
    return [...this.#logs.files.values()].reduce((sum, { changes }) => sum + changes.length, 0)
  }

  dump(): Record<string, number> {
    const { files, slots } = this.#logs
    return { undoLogFiles: files.size, undoLogBytes: slots.bytes, undoLogRecords: this.records }
  }

  xattrop<A extends Xattrop>(
    ctx: Ctx,
    inode: Inode,
    args: A,
    run: (args: A) => Promise<Reply<'xattrop'>>,
  ): Promise<Reply<'xattrop'>> {
    return args.dict.has(EC_DIRTY_KEY) ? this.#followMark(ctx, inode, args, run) : run(args)
  }

  /** An xattrop on a snapshot. Most snapshots have no dirty file, so the first one loads the log. */
  async query<A extends Xattrop>(
    inode: Inode,
    args: A,
    run: (args: A) => Promise<Reply<'xattrop'>>,
  ): Promise<Reply<'xattrop'>> {
    if (actionOf(args.xdata) === undefined) return run(args)
    const reply = await run({ ...args, xdata: without(args.xdata) })
    if (!reply.ok || decodeState(reply.dict).dirty[0] === 0) return reply
    const loaded = this.#queried ? [] : this.#logs.read()
    if ('ok' in loaded) return loaded
    this.#queried = true
    const flags = UndoFlag.FROZEN | abandonedFlags(this.#logs.files.get(inode.gfid))
    return { ...reply, xdata: (reply.xdata ?? new Dict()).setInt(UNDO_KEY, flags) }
  }

  writev(ctx: Ctx, args: FopArgs['writev']): Promise<Reply<'writev'>> {
    const file = this.#logs.files.get(args.fd.inode.gfid)
    if (file !== undefined) return this.#write(ctx, args, file)
    const writing = this.#below.writev(ctx, args)
    if (args.xdata?.has(UNDO_KEY) !== true) return writing
    // The file's log has ended, or could not begin. The writer's next lock begins a new one.
    return writing.then(reply => flagged(reply, UndoFlag.RECALL))
  }

  /** After an application's sync, recovery must be able to return to the file's present content. */
  fsync(ctx: Ctx, args: FopArgs['fsync']): Promise<Reply<'fsync'>> {
    const { fd, xdata } = args
    if (xdata?.has(SYNC_WHOLE_BRICK) === true) this.syncingBrick()
    if (!isCommitting(xdata)) return this.#below.fsync(ctx, args)
    const file = this.#logs.files.get(fd.inode.gfid)
    const stored = this.#sizes.read(fd.inode)
    if (stored?.ok === false) return Promise.resolve(stored)
    const synced =
      stored === undefined || stored.isSynced
        ? this.#below.fsync(ctx, args)
        : this.#syncAppends(ctx, args, stored, file?.session === stored.session)
    if (file?.synced !== true) return synced
    file.saved = undefined
    return Promise.all([this.#logs.flush(file), synced]).then(([failed, reply]) => failed ?? reply)
  }

  /** A sync of the whole brick flushes the log too. The client has ended its appending sessions. */
  syncingBrick(): void {
    for (const file of this.#logs.files.values()) file.saved = undefined
  }

  /** Logs a change that has no previous content: recovery repeats it, or ignores it. */
  intend(
    kind: number,
    ctx: Ctx,
    inode: Inode,
    args: { readonly offset: number; readonly length?: number; readonly xdata?: Dict | undefined },
    run: () => Promise<ChangeReply | Failure>,
  ): Promise<ChangeReply | Failure> {
    const file = this.#logs.files.get(inode.gfid)
    if (file === undefined) return run()
    const change = { kind, offset: args.offset, length: args.length ?? 0, checksum: 0 }
    return this.#logged(file, inode, ctx, args.xdata, [[change, EMPTY]], run, OF_INTENT)
  }

  async page({ fd, offset }: FopArgs['readv']): Promise<Reply<'readv'>> {
    const { slots, files } = this.#logs
    const reply = await this.#below.fstat(ROOT_CTX, { fd })
    if (!reply.ok) return reply
    const file = files.get(fd.inode.gfid)
    const failed = file && (await checkWrites(slots, file, (at, size) => this.#read(fd, at, size)))
    const data = failed ?? pageOf(slots, files.get(fd.inode.gfid), offset)
    return 'ok' in data ? data : { ok: true, data, stat: reply.stat, eof: false }
  }

  /** Begins and ends a file's log with its dirty mark, and as the client's session requests. */
  async #followMark<A extends Xattrop>(
    ctx: Ctx,
    inode: Inode,
    args: A,
    run: (args: A) => Promise<Reply<'xattrop'>>,
  ): Promise<Reply<'xattrop'>> {
    const logs = this.#logs
    const request = actionOf(args.xdata)
    const { session = NO_SESSION, action = SessionAction.QUERY } = request ?? {}
    const [added] = decodeState(args.dict).dirty
    const settles = this.#settlesAppends(ctx, inode, request, added)
    const unsettled = settles ? this.#sizes.remove(inode) : undefined
    if (unsettled !== undefined) return unsettled
    const reply = await run(request === undefined ? args : { ...args, xdata: without(args.xdata) })
    const mode = this.#deps.mode()
    const state = reply.ok ? decodeState(reply.dict) : undefined
    // A fragment that is being rebuilt is never a source.
    const wanted = state !== undefined && state.dirty[0] !== 0 && !state.healing && mode !== 'off'
    const begins = action === SessionAction.BEGIN || action === SessionAction.REPLACE

    let file = logs.files.get(inode.gfid)
    if (file !== undefined) {
      const obsolete = state !== undefined && (!wanted || state.dirty[0] === added)
      const ends =
        action === SessionAction.DISCARD ||
        action === SessionAction.REPLACE ||
        (action === SessionAction.END && file.session === session) ||
        (begins && file.anchor === undefined)
      if (obsolete || ends) await logs.end(file)
    }
    if (!reply.ok || state === undefined) return reply
    // A synced size is valid only as long as the dirty mark that preceded it.
    const continued = state.dirty[0] !== 0 && state.dirty[0] !== added && !state.healing
    const stored = continued && request !== undefined ? this.#sizes.read(inode) : undefined
    if (stored?.ok === false) return stored
    const left = stored?.session === session ? undefined : stored
    const isTaking = action === SessionAction.QUERY || action === SessionAction.BEGIN
    const hasNoSize =
      isTaking &&
      request !== undefined &&
      stored === undefined &&
      (!continued || this.#sizes.isAbsent(inode))
    const opens =
      wanted && (begins || added > 0) && !inode.isDirectory && !logs.files.has(inode.gfid)
    const mayAppend =
      opens && begins && left === undefined && mode === 'sync' && inode.type === S_IFREG
    if (mayAppend && logs.slots.run === 0) this.#report('write', await logs.beginRun())
    const appends =
      mayAppend &&
      logs.slots.run !== 0 &&
      request?.appendsFrom === state.size &&
      this.#sizes.store(inode, session, state.size, request.keepsSize === true)
    if (!continued && !settles && !appends && (added !== 0 || state.healing)) {
      const failed = this.#sizes.remove(inode)
      if (failed !== undefined) return failed
    }
    if (opens && !logs.files.has(inode.gfid)) {
      const size = reply.xdata?.getNumber(FRAGMENT_BYTES_KEY)
      const logged = begins && left === undefined ? session : NO_SESSION
      const failed = await this.#begin(inode, logged, size, appends)
      this.#report('write', failed)
      // The client must leave out a brick whose changes it could not undo.
      if (failed !== undefined && logged !== NO_SESSION) return failed
    }
    if (request === undefined || mode === 'off') return reply

    file = logs.files.get(inode.gfid)
    let flags: number = UndoFlag.ENABLED
    if (file?.session === session) flags |= UndoFlag.OPEN | (file.synced ? UndoFlag.SYNCED : 0)
    else flags |= abandonedFlags(file)
    if (appends) flags |= UndoFlag.APPENDING
    const xdata = reply.xdata ?? new Dict()
    if (mode === 'sync' && hasNoSize) flags |= UndoFlag.NO_SIZE
    // A deferred session has no anchor whose absence could prove its end.
    const isDeferred = file?.session === session && file.anchor === undefined
    const logId = isDeferred ? undefined : logs.slots.id(mode === 'sync')
    if (logId !== undefined && action !== SessionAction.END) xdata.setInt(UNDO_LOG_ID_KEY, logId)
    if (left !== undefined) {
      if (left.isKept) flags |= UndoFlag.SIZE_KEPT
      flags |= UndoFlag.ABANDONED | UndoFlag.INTERRUPTED | UndoFlag.UNSYNCED
      if (left.lost) flags |= UndoFlag.LOST
      xdata.setInt(SYNCED_SIZE_KEY, left.size)
    }
    return { ...reply, xdata: xdata.setInt(UNDO_KEY, flags) }
  }

  /**
   * True if the xattrop ends an appending session. Its client has flushed the file, or the file is
   * about to be changed by a client that does not know of such sessions.
   */
  #settlesAppends(
    ctx: Ctx,
    inode: Inode,
    request: SessionRequest | undefined,
    added: number,
  ): boolean {
    // The heal of a name marks the file without its lock.
    if (request === undefined) return added > 0 && !claimsToHeal(ctx)
    const { action, session } = request
    if (action !== SessionAction.END)
      return action === SessionAction.DISCARD || action === SessionAction.REPLACE
    const file = this.#logs.files.get(inode.gfid)
    if (file?.session === session) return file.appending
    const stored = this.#sizes.read(inode)
    return stored?.ok === true && stored.session === session
  }

  /** The data first: once its synced size has changed, a fragment counts as complete. */
  async #syncAppends(
    ctx: Ctx,
    args: FopArgs['fsync'],
    stored: SyncedSize,
    isOwn: boolean,
  ): Promise<Reply<'fsync'>> {
    const data = await this.#below.fsync(ctx, { ...args, datasync: true })
    if (!data.ok) return data
    return (
      this.#sizes.synced(args.fd.inode, stored, isOwn) ??
      this.#below.fsync(ctx, { ...args, datasync: false })
    )
  }

  /** A full disk must still allow a truncate. The session then begins with its first record. */
  async #begin(
    inode: Inode,
    session: number,
    size: number | undefined,
    appending: boolean,
    deferred = false,
  ): Promise<Failure | undefined> {
    const logs = this.#logs
    const synced = this.#deps.mode() === 'sync' && !appending
    const file = logs.begin(inode.gfid, session, synced, deferred)
    let failed = 'ok' in file ? file : undefined
    if (!('ok' in file)) {
      file.knownSize = size
      file.appending = appending
      this.#armSweep()
      if (!synced || file.anchor === undefined) return undefined
      const flushes = await Promise.all([this.#flushMark(file, inode), logs.flush(file)])
      failed = flushes[0] ?? flushes[1]
      if (failed !== undefined) await logs.end(file)
    }
    if (failed === undefined || !NO_SPACE.has(failed.errno)) return failed
    this.#report('write', failed)
    if (logs.files.has(inode.gfid)) return failed
    return this.#begin(inode, session, size, appending, true)
  }

  /** Recovery falls back to the present content, and runs only if the dirty mark has survived. */
  #flushMark(file: FileLog, inode: Inode): Promise<Failure | undefined> {
    return (file.markFlush ??= this.#below
      .fsync(ROOT_CTX, { fd: this.#deps.self.anonymousFd(inode, OpenFlag.RDWR), datasync: false })
      .then(reply => {
        if (reply.ok) return undefined
        file.markFlush = undefined
        return reply
      }))
  }

  async #write(ctx: Ctx, args: FopArgs['writev'], file: FileLog): Promise<Reply<'writev'>> {
    const { fd, data, offset } = args
    if (offset % CHUNK_BYTES !== 0 || data.length % CHUNK_BYTES !== 0) {
      // Disperse never sends this, so the file is being changed in a way that cannot be undone.
      await this.#logs.end(file)
      return this.#below.writev(ctx, args)
    }
    const dataEnd = Math.max(file.knownSize ?? Number.POSITIVE_INFINITY, file.writtenEnd)
    file.writtenEnd = Math.max(file.writtenEnd, offset + data.length)
    const changes: [Change, Buffer][] = []
    const releases: (() => void)[] = []
    // A client without sessions can grow the file unnoticed, and so make `dataEnd` too small.
    const mustRead = file.synced && file.session === NO_SESSION
    let isExtending = mustRead
    const recordBytes = limitOf(this.#deps.self.env, 'undoRecordBytes', data.length)
    for (let at = 0; at < data.length; at += recordBytes) {
      const part = data.subarray(at, at + recordBytes)
      const { length } = part
      const appends = offset + at >= dataEnd && !mustRead
      let previous: Buffer = EMPTY
      if (!appends) {
        const read = await this.#read(fd, offset + at, length)
        if (!read.ok) return read
        file.knownSize ??= read.stat.size
        isExtending &&= read.data.length === 0
        if (read.data.compare(ZEROS, 0, read.data.length) !== 0) previous = read.data
        if (read.done !== undefined) releases.push(read.done)
      }
      const checksum = appends && !file.synced ? NO_CHECKSUM : crc32(part)
      changes.push([{ kind: RecordKind.WRITE, offset: offset + at, length, checksum }, previous])
    }
    const synchronous = ((args.flags | fd.flags) & OpenFlag.DSYNC) !== 0
    const write = (): Promise<Reply<'writev'>> => {
      for (const release of releases) release()
      return this.#below.writev(ctx, args)
    }
    const effect = { synchronous, isExtending, bytes: data.length }
    return this.#logged(file, fd.inode, ctx, args.xdata, changes, write, effect)
  }

  /** Runs a change once its records are stored. If they cannot be stored, the change fails. */
  async #logged<R extends ChangeReply & { readonly written?: number }>(
    file: FileLog,
    inode: Inode,
    ctx: Ctx,
    xdata: Dict | undefined,
    changes: readonly (readonly [Change, previous: Buffer])[],
    run: () => Promise<R | Failure>,
    effect: Effect & { readonly bytes?: number },
  ): Promise<R | Failure> {
    const logs = this.#logs
    const tag = tagOf(xdata)
    const author = { client: ctx.client ?? '', repairs: isInternal(ctx, xdata) }
    const records: LoggedChange[] = []
    let failed: Failure | undefined
    for (const [change, previous] of changes) {
      const record = logs.append(file, tag, change, previous, author)
      if (record !== undefined && 'ok' in record) {
        failed = record
        break
      }
      if (record !== undefined) records.push(record)
    }
    if (failed === undefined) {
      assert(
        records.length === changes.length || !logs.isLive(file),
        'a log has all of a change before it runs',
      )
      const committing = records[0] && logs.commit(file, records, effect)
      if (committing !== undefined) {
        const flushes = await Promise.all([committing, this.#flushMark(file, inode)])
        failed = flushes[0] ?? flushes[1]
      }
    }
    // Recovery ignores a truncate's record, and a truncate must free the space of a full disk.
    const isTruncate = changes[0]?.[0].kind === RecordKind.TRUNCATE
    if (failed !== undefined && !(isTruncate && NO_SPACE.has(failed.errno))) return failed
    const reply = await run()
    for (const record of records) record.intact = reply.ok && reply.written === effect.bytes
    return tag === undefined ? reply : flagged(reply, logs.pressure(file))
  }

  #read(fd: Fd, offset: number, size: number): Promise<Reply<'readv'>> {
    const writeOnly = (fd.flags & OpenFlag.ACCMODE) === OpenFlag.WRONLY
    const readable = writeOnly ? this.#deps.self.anonymousFd(fd.inode, OpenFlag.RDWR) : fd
    return this.#below.readv(ROOT_CTX, { fd: readable, offset, size, flags: 0 })
  }

  #armSweep(): void {
    if (this.#sweep !== undefined || this.#stopped || this.#logs.files.size === 0) return
    this.#sweep = this.#deps.self.env.clock.after(SWEEP_MS, () => void this.#endDeleted())
  }

  async #endDeleted(): Promise<void> {
    const { self } = this.#deps
    const { inodes } = self
    for (const file of [...this.#logs.files.values()]) {
      const inode = inodes.ref(inodes.link(inodes.create(), { gfid: file.gfid, type: 0 }))
      const fd = self.anonymousFd(inode, OpenFlag.RDONLY)
      const reply = await this.#below.fstat(ROOT_CTX, { fd })
      inodes.unref(inode)
      if (this.#stopped) return
      if (!reply.ok && (reply.errno === Errno.ESTALE || reply.errno === Errno.ENOENT))
        await this.#logs.end(file)
    }
    this.#report('shorten', this.#logs.slots.shrink())
    this.#sweep = undefined
    this.#armSweep()
  }

  #report(action: string, failed: Failure | undefined): void {
    const { log } = this.#deps.self.env
    if (failed !== undefined)
      log.error(`cannot ${action} the undo log`, { error: errnoText(failed.errno) })
  }
}

function abandonedFlags(file: FileLog | undefined): number {
  if (file?.anchor === undefined) return 0
  const records = file.changes.length > 0 ? UndoFlag.RECORDS : 0
  const gaps = file.gaps ? UndoFlag.GAPS : 0
  return (
    UndoFlag.ABANDONED | records | gaps | (file.session === NO_SESSION ? 0 : UndoFlag.INTERRUPTED)
  )
}

/** storage/posix would take the key for the name of an xattr to return. */
function without(xdata: Dict | undefined): Dict | undefined {
  const rest = xdata?.clone()
  rest?.delete(UNDO_KEY)
  return rest
}

function flagged<R extends ChangeReply>(reply: R | Failure, flags: number): R | Failure {
  if (!reply.ok || flags === 0) return reply
  return { ...reply, xdata: (reply.xdata ?? new Dict()).setInt(UNDO_KEY, flags) }
}
