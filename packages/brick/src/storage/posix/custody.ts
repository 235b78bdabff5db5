/**
 * Custody: what happened to a brick while this process was not running. State that only this
 * release maintains, such as the journal, is valid only if no other program has served the brick.
 */

import { dirname } from 'node:path'
import { Errno, gfidText, type Random } from '@ashlar/core'
import { UNKNOWN_LOSS } from '@ashlar/formats'
import * as sys from '@ashlar/sys'

/** In `.glusterfs/unlink`, which GlusterFS and earlier releases empty when they start a brick. */
export const CUSTODY_FILE = '.custody'
/** Exists while `Custody.behind` is true. */
export const BEHIND_FILE = '.glusterfs/behind'
/** Exists in a brick that began empty. It may replace one that had unsynced writes. */
export const ORIGIN_FILE = '.glusterfs/origin'
/** In a copy of a brick: `Custody.timesLostAt` of its source. */
const TIMES_LOST_FILE = '.glusterfs/times-lost'
/** The health check's interval, and the time until every file system has committed a change. */
const UNSYNCED_S = 120

export class Custody {
  /** `crash`: the process died, but the kernel's cache survived. */
  readonly lastStop: 'clean' | 'crash' | 'power-failure'
  /** Differs after each power failure, like NFS's write verifier. Empty before the first. */
  readonly lastLoss: string = ''
  /** See `TIMES_LOST_KEY`. A copy of a brick inherits it, with the times. */
  timesLostAt: number
  /** In this process or the one before, whose cached pages it inherits. */
  hasFailedWriteback = false
  readonly #root: string
  readonly #home: string
  readonly #random: Random
  readonly #readOnly: boolean
  /** Identifies the kernel's cache of the brick: the boot, the mount namespace and the mount. */
  readonly #cache: string
  #failedWriteback: string | undefined
  readonly #origin: string = ''
  #recorded = false
  /** The bricks that this one was compared with. Not stored: after a restart that is repeated. */
  readonly comparedWith = new Set<string>()
  #behind = false
  #id: string | undefined
  #uncheckedSince: number | undefined
  /** If this start follows a power failure: the seconds in which the changes may have been cut short. */
  #interrupted: { readonly from: number; readonly to: number } | undefined

  constructor(root: string, random: Random, readOnly = false) {
    this.#readOnly = readOnly
    this.#root = root
    this.#home = `${root}/.glusterfs`
    this.#random = random
    const running = `${this.#home}/running`
    this.#cache = `${sys.bootId()} ${sys.mountId('/')} ${sys.mountId(root)} `
    const lastCache = readText(running)
    if (lastCache === undefined) this.lastStop = 'clean'
    else this.lastStop = isCacheLost(lastCache, this.#cache) ? 'power-failure' : 'crash'
    this.#uncheckedSince = Number(readText(`${this.#home}/unchecked`)) || undefined
    this.timesLostAt = inheritedLoss(root)
    if (readOnly) return
    this.#origin = this.#recordOrigin()
    this.lastLoss = this.#recordLoss()
    if (this.lastLoss !== '') {
      const isRecorded = readText(`${this.#home}/last-loss`) === this.lastLoss
      const lostAt = isRecorded ? mtimeOf(`${this.#home}/last-loss`) : UNKNOWN_LOSS
      this.timesLostAt = Math.max(this.timesLostAt, lostAt)
    }
    if (this.lastStop !== 'clean' && this.#uncheckedSince === undefined) {
      const alive = Math.max(mtimeOf(running), mtimeOf(`${this.#home}/health_check`))
      this.#uncheckedSince = alive - UNSYNCED_S
      attempt(() => sys.writeFileSync(`${this.#home}/unchecked`, `${this.#uncheckedSince}`))
    }
    // A rename needs no free space. If it fails, the old `running` stays as the record.
    const behind = `${root}/${BEHIND_FILE}`
    if (this.lastStop === 'power-failure') attempt(() => sys.renameSync(running, behind))
    this.#behind = this.lastStop === 'power-failure' || sys.existsSync(behind)
    attempt(() => this.#recordStart())
    if (this.#behind && this.#uncheckedSince !== undefined)
      this.#interrupted = { from: this.#uncheckedSince, to: mtimeOf(running) }
  }

  /** True if a power failure may have stored only the first steps of a change from this second. */
  mayBeCutShort(second: number): boolean {
    const span = this.#interrupted
    return span !== undefined && second >= span.from && second <= span.to
  }

  /**
   * True if no power failure can have torn a file with this birth time, which is 0 if unknown. A copy
   * of a brick has the old data in new files, so its doubt extends to the end of the copying.
   */
  isNewerThanLoss(birth: number): boolean {
    if (this.timesLostAt === 0) return true
    const stat = new sys.Stat()
    const result = sys.statat(sys.AT_FDCWD, `${this.#root}/${TIMES_LOST_FILE}`, stat)
    if (result < 0 && result !== -Errno.ENOENT) return false
    return birth > Math.max(this.timesLostAt, stat.mtime)
  }

  /** After a power failure, and until `caughtUp`: the brick may lack changes that it has acknowledged. */
  get behind(): boolean {
    return this.#behind
  }

  /** For clients that connect: like `lastLoss`, but it also differs after each failed writeback, and on a new disk. */
  get announcedLoss(): string {
    return this.#failedWriteback ?? (this.lastLoss || this.#origin)
  }

  /**
   * Linux has dropped unsynced data, and now tells only the descriptors that are already open. A client
   * that reconnects has new ones. The empty record makes the next start count as a loss too.
   */
  writebackFailed(): void {
    if (this.#readOnly) return
    this.hasFailedWriteback = true
    this.#failedWriteback = gfidText(this.#random.uuid())
    attempt(() => sys.writeFileSync(`${this.#home}/last-loss`, ''))
  }

  caughtUp(): void {
    this.#behind = false
    attempt(() => sys.rmSync(`${this.#home}/behind`))
  }

  /** Changes whenever another program has served the brick. Undefined until `claim`. */
  get id(): string | undefined {
    return (this.#id ??= readText(`${this.#home}/unlink/${CUSTODY_FILE}`) || undefined)
  }

  /** After an unclean stop, and until `checked`: changes from this second on may have been lost. */
  get uncheckedSince(): number | undefined {
    return this.#uncheckedSince
  }

  /** Returns the id, and makes this start durable, so that a power failure is noticed. Throws. */
  claim(): string {
    const id = this.id ?? gfidText(this.#random.uuid())
    if (this.#id === undefined) writeDurably(`${this.#home}/unlink/${CUSTODY_FILE}`, id)
    this.#id = id
    this.#recordStart()
    return id
  }

  checked(): void {
    this.#uncheckedSince = undefined
    attempt(() => sys.rmSync(`${this.#home}/unchecked`))
  }

  /** Call only when all changes are on the disk: a later power failure goes unnoticed. */
  close(): void {
    if (this.#readOnly || this.#keepsOldRecord) return
    attempt(() => {
      sys.rmSync(`${this.#home}/running`)
      syncDirectory(this.#home)
    })
  }

  /** Call before `running` is replaced. The empty file that a full disk leaves counts as a new loss. */
  #recordLoss(): string {
    const path = `${this.#home}/last-loss`
    const recorded = readText(path)
    this.hasFailedWriteback = recorded === ''
    if (this.lastStop !== 'power-failure' && recorded !== '') return recorded ?? ''
    const loss = gfidText(this.#random.uuid())
    attempt(() => sys.writeFileSync(path, loss, { flush: true }))
    return loss
  }

  /** Until an id is stored, each start takes a new one: clients must not take this disk's syncs for another's. */
  #recordOrigin(): string {
    const path = `${this.#root}/${ORIGIN_FILE}`
    if (sys.statat(sys.AT_FDCWD, path, new sys.Stat()) === -Errno.ENOENT) return ''
    const recorded = readText(path)
    if (recorded) return recorded
    const origin = gfidText(this.#random.uuid())
    attempt(() => sys.writeFileSync(path, origin, { flush: true }))
    return origin
  }

  get #keepsOldRecord(): boolean {
    return this.#behind && !sys.existsSync(`${this.#home}/behind`)
  }

  /** Written in place: the empty file that a full disk leaves also counts as a power failure. */
  #recordStart(): void {
    if (this.#recorded || this.#keepsOldRecord) return
    sys.writeFileSync(`${this.#home}/running`, this.#cache, {
      flag: this.lastStop === 'crash' ? 'r+' : 'w',
      flush: true,
    })
    syncDirectory(this.#home)
    this.#recorded = true
  }
}

/**
 * A disk that has failed and was mounted again has lost its cache without a reboot. Mount ids are
 * comparable only within one mount namespace, which the id of `/` identifies.
 */
function isCacheLost(before: string, now: string): boolean {
  const [[lastBoot, lastNamespace, lastMount], [boot, namespace, mount]] = [
    before.split(' '),
    now.split(' '),
  ]
  return lastBoot !== boot || (lastNamespace === namespace && lastMount !== mount)
}

/** The second that `inheritLostTimes` has stored, or 0. */
export function inheritedLoss(root: string): number {
  return Number(readText(`${root}/${TIMES_LOST_FILE}`)) || 0
}

/** For a complete copy of a brick, which the caller then syncs. Throws. */
export function inheritLostTimes(root: string, lostAt: number): void {
  if (lostAt !== 0) writeAtomically(`${root}/${TIMES_LOST_FILE}`, String(lostAt))
}

/** Makes the complete copy of a brick that is behind its set catch up at its next start. The caller syncs it. Throws. */
export function inheritBehind(root: string): void {
  sys.writeFileSync(`${root}/${BEHIND_FILE}`, '')
}

/** Undefined if the file cannot be read. */
export function readText(path: string): string | undefined {
  return attempt(() => sys.readFileSync(path, 'utf8'))
}

/** Replaces a file atomically. A power failure can undo it, or leave the file empty. Throws. */
export function writeAtomically(path: string, text: string, flush = false): void {
  sys.writeFileSync(`${path}.tmp`, text, { mode: 0o600, flush })
  sys.renameSync(`${path}.tmp`, path)
}

/** As `writeAtomically`, and the new content survives a power failure. Throws. */
export function writeDurably(path: string, text: string): void {
  writeAtomically(path, text, true)
  syncDirectory(dirname(path))
}

/** Makes the entries and xattrs of a directory durable. Throws. */
export function syncDirectory(path: string): void {
  const fd = sys.openSync(path, 'r')
  try {
    sys.fsyncSync(fd)
  } finally {
    sys.closeSync(fd)
  }
}

function mtimeOf(path: string): number {
  return Math.floor((attempt(() => sys.statSync(path).mtimeMs) ?? 0) / 1000)
}

/** A brick must also start on a disk that is full or read-only. */
export function attempt<T>(action: () => T): T | undefined {
  try {
    return action()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).syscall === undefined) throw error
    return undefined
  }
}
