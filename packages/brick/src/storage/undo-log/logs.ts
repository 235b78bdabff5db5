/**
 * Logs: the undo records of a brick by file, and the rules by which they expire.
 *
 * A file's log begins with an anchor slot, and its records are valid only while the anchor exists. One
 * write therefore deletes the whole log: after a crash it is complete or absent, never partial.
 */

import {
  assert,
  type Env,
  Errno,
  errnoText,
  exceeds,
  type Failure,
  failure,
  type Gfid,
  gfidText,
  LIMITS,
} from '@ashlar/core'
import { type ChangeTag, CHUNK_BYTES, NO_SESSION, RecordKind, UndoFlag } from '@ashlar/formats'
import type { FileMedium } from './medium.ts'
import { type Occupant, Shares } from './shares.ts'
import { type Entry, LOG_BYTES_MAX, type Slot, Slots, spaceOf } from './slots.ts'

/** Kinds of slot besides those of `RecordKind`. */
const ANCHOR = 16
const SYNCED_ANCHOR = 17
const EMPTY = Buffer.alloc(0)

/** Files that have a log. A further session fails with ENOBUFS. */
const FILES_MAX = 262_144
/** A change that needs more space, in all or for its file, fails with ENOSPC. A repair has a reserve. */
const FILE_SPACE_MAX = 128 * 1024 * 1024
const CHANGES_SPACE_MAX = LOG_BYTES_MAX - FILE_SPACE_MAX
/**
 * A client without sessions cannot be held back, and never ends the log of a file that stays dirty.
 * Beyond these limits, the one of such logs that has been idle longest is dropped.
 */
const UNNUMBERED_FILES_MAX = 16_384
const UNNUMBERED_LOG_BYTES_MAX = LOG_BYTES_MAX / 2
/** The newest writes that such a log keeps while the shared space is used up. */
const UNNUMBERED_FILE_BYTES = 4 * 1024 * 1024
const REPORT_MS = 60_000
/** Above these limits for one file, its lock is recalled. Without a session, old records expire. */
const FILE_BYTES_MAX = LIMITS.undoLogSharedBytes / 4
/** While writers use more than half of the shared space, a file with this much is recalled too. */
const CROWDED_FILE_BYTES = 256 * 1024
/** A chunk's flushed record serves for this long, so that a power failure undoes only recent writes. */
const SAVED_MS_MAX = 5000

export interface LoggedChange {
  readonly slot: Slot
  /** See `UndoRecord.intact`. Undefined for a record of the previous process, until it is checked. */
  intact: boolean | undefined
}

export type Change = Pick<Entry, 'kind' | 'offset' | 'length' | 'checksum'>

/** See `Logs.commit`. */
export interface Effect {
  readonly synchronous: boolean
  readonly isExtending: boolean
}

/** The sender of a change. */
export interface Author {
  readonly client: string
  /** The change repairs an interrupted write, which frees the file's log. */
  readonly repairs: boolean
}

export class FileLog implements Occupant {
  readonly gfid: Gfid
  readonly synced: boolean
  /** The session of which every change is logged. A change from elsewhere resets it. */
  session: number
  /** Undefined until the first record, if the log has no session or the disk was full at its beginning. */
  anchor: Slot | undefined
  expired = 0
  /** Oldest first. */
  changes: LoggedChange[] = []
  /** The bytes of the fragment that the writes among `changes` cover. */
  bytes = 0
  /** The fragment's length at some time since the log began. */
  knownSize: number | undefined
  /** The end of the furthest write since the log began. */
  writtenEnd = 0
  /** The file has this session's xattr of `SyncedSizes`. */
  appending = false
  /** The log has a record of `RecordKind.MEMBERS`. */
  hasMembers = false
  /** The flush of the file's dirty mark, without which no recovery would run. */
  markFlush: Promise<Failure | undefined> | undefined
  /** The log is synced, and was read from the disk. See `UndoFlag.GAPS`. */
  gaps = false
  /** The chunks that have got a flushed record since the file's last sync, and since `savedAt`. */
  saved: Set<number> | undefined
  savedAt = 0
  /** A flush has failed, and may have dropped some of the records. */
  failure: Failure | undefined
  space = 0
  writer: string | undefined
  changedAt = 0

  /** The serial of the newest slot. */
  get serial(): number {
    return (this.changes.at(-1)?.slot ?? this.anchor)?.serial ?? 0
  }

  constructor(gfid: Gfid, session: number, synced: boolean) {
    this.gfid = gfid
    this.session = session
    this.synced = synced
  }
}

function coveredBytes({ kind, length }: Change): number {
  return kind === RecordKind.WRITE ? length : 0
}

export class Logs {
  readonly files = new Map<Gfid, FileLog>()
  readonly slots: Slots
  readonly #medium: FileMedium
  readonly #env: Env
  readonly #shares: Shares
  /** The logs that have never had a session, in the order of their last changes. */
  readonly #unnumbered = new Set<FileLog>()
  #reportedAt = Number.NEGATIVE_INFINITY
  /** The slots up to this serial are on the disk, or their logs have a `failure`. */
  #flushed = 0
  #lastFlush: Promise<Failure | undefined> = Promise.resolve(undefined)
  #nextFlush: Promise<Failure | undefined> | undefined
  #beginningRun: Promise<Failure | undefined> | undefined

  constructor(medium: FileMedium, env: Env) {
    this.#medium = medium
    this.#env = env
    this.#shares = new Shares(env)
    this.slots = new Slots(medium, env.random)
  }

  /** Restores the logs of the previous process. After a reboot, only synced ones are complete. */
  async load(): Promise<Failure | undefined> {
    const unwanted = this.read()
    if ('ok' in unwanted) return unwanted
    this.#flushed = this.slots.serial
    const failures = unwanted.map(slot => this.slots.erase(slot))
    return failures.find(Boolean) ?? this.slots.markRunning()
  }

  /** The part of `load` that changes nothing on the disk. Returns the obsolete anchors. */
  read(): Slot[] | Failure {
    const loaded = this.slots.load()
    if ('ok' in loaded) return loaded
    const unwanted: Slot[] = []
    for (const [gfid, slot] of loaded.slots) {
      const file = this.files.get(gfid)
      if (slot.kind === ANCHOR && loaded.rebooted) unwanted.push(slot)
      else if (slot.kind === ANCHOR || slot.kind === SYNCED_ANCHOR) {
        if (file?.anchor !== undefined) unwanted.push(file.anchor)
        const next = new FileLog(gfid, slot.session, slot.kind === SYNCED_ANCHOR)
        next.anchor = slot
        next.gaps = next.synced
        this.files.set(gfid, next)
      } else if (file?.anchor?.serial === slot.anchor) {
        file.changes.push({ slot, intact: undefined })
        file.session = slot.session
        file.expired = slot.expired
      }
    }
    for (const file of this.files.values()) {
      file.changes = file.changes.filter(({ slot }) => !hasExpired(file, slot))
      for (const slot of [file.anchor as Slot, ...file.changes.map(change => change.slot)]) {
        this.slots.keep(slot)
        file.space += spaceOf(slot)
        file.bytes += coveredBytes(slot)
      }
      if (file.anchor?.session === NO_SESSION) this.#unnumbered.add(file)
    }
    return unwanted
  }

  /** Starts the log of a file that has none. If `deferred`, its first record stores the anchor. */
  begin(gfid: Gfid, session: number, synced: boolean, deferred = false): FileLog | Failure {
    assert(!this.files.has(gfid), 'a file has one log')
    if (this.#unnumbered.size >= UNNUMBERED_FILES_MAX && session === NO_SESSION)
      this.#dropUnnumbered()
    if (this.files.size >= FILES_MAX) return this.#exhausted(Errno.ENOBUFS)
    const file = new FileLog(gfid, session, synced)
    this.files.set(gfid, file)
    if (session === NO_SESSION) this.#unnumbered.add(file)
    const failed = session === NO_SESSION || deferred ? undefined : this.#anchor(file)
    if (failed !== undefined) this.files.delete(gfid)
    return failed ?? file
  }

  isLive(file: FileLog): boolean {
    return this.files.get(file.gfid) === file
  }

  /**
   * Records a change. The caller then calls `commit`, before it changes the fragment. Undefined if the
   * file's log has been deleted.
   */
  append(
    file: FileLog,
    tag: ChangeTag | undefined,
    change: Change,
    previous: Buffer,
    author?: Author,
  ): LoggedChange | Failure | undefined {
    if (this.#unnumbered.delete(file)) this.#unnumbered.add(file)
    while (this.slots.bytes > UNNUMBERED_LOG_BYTES_MAX && this.#unnumbered.size > 0)
      this.#dropUnnumbered()
    if (!this.isLive(file)) return undefined
    const hasRoom =
      author?.repairs === true
        ? file.space < 2 * FILE_SPACE_MAX
        : file.space < FILE_SPACE_MAX && this.slots.bytes < CHANGES_SPACE_MAX
    if (!hasRoom) return this.#exhausted(Errno.ENOSPC)
    const failed = file.anchor === undefined ? this.#anchor(file) : undefined
    if (failed !== undefined) return failed
    const own = tag?.session === file.session && file.session !== NO_SESSION ? tag : undefined
    const expired = Math.max(file.expired, (file.synced ? own?.flushed : own?.acknowledged) ?? 0)
    const session = own?.session ?? NO_SESSION
    const anchor = file.anchor?.serial ?? 0
    if (own?.members !== undefined && !file.hasMembers) {
      const { members } = own
      const kind = RecordKind.MEMBERS
      const fields = { anchor, session, expired: file.expired, number: 0, kind, ...NO_RANGE }
      const slot = this.#add(file, { ...fields, length: members.length }, members)
      if (slot === undefined || 'ok' in slot) return slot ?? this.#exhausted(Errno.ENOSPC)
      file.changes.push({ slot, intact: true })
      file.hasMembers = true
    }
    const fields = { anchor, session, expired, number: own?.number ?? 0, ...change }
    const slot = this.#add(file, fields, previous) ?? this.#exhausted(Errno.ENOSPC)
    if ('ok' in slot) return slot
    this.#shares.assign(file, own && author?.client)
    const logged = { slot, intact: false }
    file.changes.push(logged)
    file.bytes += coveredBytes(change)
    file.session = session
    return logged
  }

  /**
   * Flushes the records of a change if the log requires it, and only then frees those that they
   * supersede. A synced log needs only the first record of each chunk after a sync on the disk: it has
   * the synced content. A `synchronous` change is itself such a sync. A change without a session that
   * only extends the fragment replaces no synced content.
   */
  commit(
    file: FileLog,
    records: readonly LoggedChange[],
    { synchronous, isExtending }: Effect,
  ): Promise<Failure | undefined> | undefined {
    const { kind, session, expired, offset } = (records[0] as LoggedChange).slot
    if (!file.synced || (isExtending && session === NO_SESSION)) {
      this.#expire(file, expired)
      return undefined
    }
    const now = this.#env.clock.monotonic()
    // Without numbers, recovery depends on the newest record of each chunk.
    const repeatable = kind === RecordKind.WRITE && session !== NO_SESSION && !synchronous
    if (!repeatable || expired > file.expired || now - file.savedAt > SAVED_MS_MAX)
      file.saved = undefined
    if (repeatable && file.saved === undefined) {
      file.saved = new Set()
      file.savedAt = now
    }
    const { saved } = file
    const bytes = records.reduce((sum, { slot }) => sum + coveredBytes(slot), 0)
    const chunks = Array.from({ length: bytes / CHUNK_BYTES }, (_, i) => offset / CHUNK_BYTES + i)
    if (file.failure === undefined && saved !== undefined && chunks.every(each => saved.has(each)))
      return undefined
    return this.flush(file).then(failed => {
      if (failed !== undefined) return failed
      this.#expire(file, expired)
      for (const chunk of chunks) saved?.add(chunk)
      return undefined
    })
  }

  /** Makes the file's records durable. */
  async flush(file: FileLog): Promise<Failure | undefined> {
    const failed = file.serial > this.#flushed ? await this.#sync() : undefined
    return failed ?? file.failure
  }

  /** Concurrent callers share one run. */
  beginRun(): Promise<Failure | undefined> {
    return (this.#beginningRun ??= this.slots
      .beginRun(() => this.#sync())
      .finally(() => (this.#beginningRun = undefined)))
  }

  /** The bits of `UndoFlag` that ask the writer for room. */
  pressure(file: FileLog): number {
    const used = this.slots.bytes
    const shares = this.#shares
    const isLarge =
      exceedsLimits(this.#env, file) || (file.bytes > CROWDED_FILE_BYTES && shares.isCrowded(used))
    const isFull = file.writer !== undefined && shares.isFullFor(file.writer, used)
    return (isLarge ? UndoFlag.RECALL : 0) | (isFull ? UndoFlag.FULL : 0)
  }

  /** Deletes a file's log. Resolves when a synced log cannot return after a power failure. */
  async end(file: FileLog): Promise<void> {
    if (!this.#remove(file)) return
    if (file.synced) this.#report(await this.#sync())
    this.#free(file)
  }

  /** A running flush may miss the caller's slots. The callers that arrive meanwhile share the next. */
  #sync(): Promise<Failure | undefined> {
    this.#nextFlush ??= this.#lastFlush.then(async () => {
      this.#nextFlush = undefined
      const { serial } = this.slots
      const failed = await this.#medium.sync()
      // Linux drops the pages of a failed writeback, and reports that only once.
      for (const file of failed === undefined ? [] : this.files.values())
        if (file.synced && file.serial > this.#flushed) file.failure = failed
      this.#flushed = serial
      return failed
    })
    return (this.#lastFlush = this.#nextFlush)
  }

  #anchor(file: FileLog): Failure | undefined {
    const kind = file.synced ? SYNCED_ANCHOR : ANCHOR
    const { session } = file
    const fields = { anchor: 0, session, expired: 0, number: 0, kind, ...NO_RANGE }
    const slot = this.#add(file, fields, EMPTY) ?? this.#exhausted(Errno.ENOBUFS)
    if ('ok' in slot) return slot
    file.anchor = slot
    return undefined
  }

  /** Undefined if the log has no room. */
  #add(
    file: FileLog,
    fields: Omit<Entry, 'serial' | 'stored'>,
    content: Buffer,
  ): Slot | Failure | undefined {
    const slot = this.slots.add(file.gfid, fields, content)
    if (slot !== undefined && !('ok' in slot)) this.#shares.resize(file, spaceOf(slot))
    return slot
  }

  #exhausted(errno: Errno): Failure {
    const { clock, log } = this.#env
    if (clock.monotonic() - this.#reportedAt >= REPORT_MS) {
      this.#reportedAt = clock.monotonic()
      log.error('the undo log has reached its limit, and writes fail: start all bricks and heal', {
        files: this.files.size,
        bytes: this.slots.bytes,
      })
    }
    return failure(errno)
  }

  #dropUnnumbered(): void {
    const file = this.#unnumbered.values().next().value as FileLog
    if (!this.#remove(file)) return
    if (file.changes.length > 0)
      this.#env.log.warning("the undo log drops the records of a GlusterFS client's file", {
        gfid: gfidText(file.gfid),
      })
    this.#free(file)
  }

  /** Returns false if the log has no slots to free. */
  #remove(file: FileLog): boolean {
    if (!this.isLive(file)) return false
    this.files.delete(file.gfid)
    this.#unnumbered.delete(file)
    this.#shares.assign(file, undefined)
    if (file.anchor !== undefined) this.#report(this.slots.erase(file.anchor))
    return file.anchor !== undefined
  }

  #free(file: FileLog): void {
    assert(!this.isLive(file), 'a log is complete or absent')
    for (const { slot } of file.changes) this.slots.free(slot)
    this.slots.free(file.anchor as Slot)
    file.changes = []
  }

  #expire(file: FileLog, expired: number): void {
    if (!this.isLive(file)) return
    const release = (slot: Slot): void => {
      this.slots.free(slot)
      this.#shares.resize(file, -spaceOf(slot))
      file.bytes -= coveredBytes(slot)
    }
    if (expired > file.expired) {
      file.expired = expired
      const changes = file.changes
      file.changes = []
      for (const change of changes) {
        if (hasExpired(file, change.slot)) release(change.slot)
        else file.changes.push(change)
      }
    }
    // Without numbers, only the newest writes can be in flight.
    const isCramped = this.slots.bytes > LIMITS.undoLogSharedBytes && this.#unnumbered.has(file)
    const bytesMax = isCramped ? UNNUMBERED_FILE_BYTES : FILE_BYTES_MAX
    while (file.session === NO_SESSION && exceedsLimits(this.#env, file, bytesMax))
      release((file.changes.shift() as LoggedChange).slot)
  }

  #report(failed: Failure | undefined): void {
    if (failed !== undefined)
      this.#env.log.error('cannot write the undo log', { error: errnoText(failed.errno) })
  }
}

const NO_RANGE = { offset: 0, length: 0, checksum: 0 } as const

function hasExpired(file: FileLog, { number }: Slot): boolean {
  return number !== 0 && number <= file.expired
}

function exceedsLimits(env: Env, file: FileLog, bytesMax = FILE_BYTES_MAX): boolean {
  return file.bytes > bytesMax || exceeds(env, 'undoFileRecords', file.changes.length)
}
