/**
 * SyncedSizes: the xattr that replaces durable records in an appending session (README.md beside
 * this file). It has the file's size when the session began. The file system commits it before any
 * later size, so it needs no flush of its own.
 */

import { Errno, type Failure, failure, type Inode } from '@ashlar/core'
import { EC_SYNCED_KEY } from '@ashlar/formats'
import type { Slots } from './slots.ts'

/** The run, the session and the size. The value is short, so that it fits into the inode. */
const ID_BYTES = 6
const SIZE_AT = 2 * ID_BYTES
/** Only a size that is kept until the session ends has a `State`. */
const STATE_AT = SIZE_AT + 8

/** `VOID`: a sync of another session has covered the stripes, and has outdated no brick that missed it. */
const State = { UNSYNCED: 0, SYNCED: 1, VOID: 2 } as const

/** The file has no such xattr, or has been deleted. */
const ABSENT: ReadonlySet<number> = new Set([Errno.ENODATA, Errno.ENOENT, Errno.ESTALE])

/** The part of storage/posix that is needed here. A number below zero is −errno. */
export interface FragmentXattrs {
  object(inode: Inode): { readonly path: string } | number
  readonly xattrs: {
    get(path: string, name: string): Buffer | number
    set(path: string, name: string, value: Buffer, flags: number): number
    remove(path: string, name: string): number
  }
}

export interface SyncedSize {
  readonly ok: true
  readonly session: number
  readonly size: number
  /** The machine has lost its page cache since, so the fragment is unreliable beyond `size`. */
  readonly lost: boolean
  /** See `SessionRequest.keepsSize`. */
  readonly isKept: boolean
  /** An application's sync has covered this fragment. */
  readonly isSynced: boolean
}

export class SyncedSizes {
  readonly #brick: FragmentXattrs
  readonly #slots: Slots
  readonly #isSynced: () => boolean

  constructor(brick: FragmentXattrs, slots: Slots, isSynced: () => boolean) {
    this.#isSynced = isSynced
    this.#brick = brick
    this.#slots = slots
  }

  /** Ignores the xattr of a run that ended with a flush of the brick, or belongs to another log. */
  read(inode: Inode): SyncedSize | Failure | undefined {
    const { run, lostRuns } = this.#slots
    // This spares each fsync of a brick without appending sessions two system calls.
    if (run === 0 && lostRuns.length === 0) return undefined
    const value = this.#call(inode, path => this.#brick.xattrs.get(path, EC_SYNCED_KEY))
    if (typeof value === 'number') return failedUnlessAbsent(value)
    const state = value[STATE_AT]
    if (value.length < STATE_AT || state === State.VOID) return undefined
    const written = value.readUIntBE(0, ID_BYTES)
    const lost = lostRuns.includes(written)
    if (!lost && written !== run) return undefined
    const session = value.readUIntBE(ID_BYTES, ID_BYTES)
    const size = value.readDoubleBE(SIZE_AT)
    const isSynced = state === State.SYNCED
    return {
      ok: true,
      session,
      size,
      lost: lost && !isSynced,
      isKept: state !== undefined,
      isSynced,
    }
  }

  /** False also for an xattr that `read` ignores. */
  isAbsent(inode: Inode): boolean {
    return this.#call(inode, path => this.#brick.xattrs.get(path, EC_SYNCED_KEY)) === -Errno.ENODATA
  }

  /** Requires a run. Returns false if the xattr cannot be stored. */
  store(inode: Inode, session: number, size: number, isKept: boolean): boolean {
    if (session >= 2 ** (8 * ID_BYTES)) return false
    return this.#write(inode, session, size, isKept ? State.UNSYNCED : undefined) === 0
  }

  /** Call when an application's sync has flushed the data. `isOwn`: the sync belongs to the session. */
  synced(inode: Inode, { session, size, isKept }: SyncedSize, isOwn: boolean): Failure | undefined {
    if (!isKept) return this.remove(inode)
    const result = this.#write(inode, session, size, isOwn ? State.SYNCED : State.VOID)
    return result === 0 ? undefined : failedUnlessAbsent(result)
  }

  remove(inode: Inode): Failure | undefined {
    const result = this.#call(inode, path => this.#brick.xattrs.remove(path, EC_SYNCED_KEY))
    return result === 0 ? undefined : failedUnlessAbsent(result)
  }

  #write(inode: Inode, session: number, size: number, state: number | undefined): number {
    const value = Buffer.allocUnsafe(state === undefined ? STATE_AT : STATE_AT + 1)
    value.writeUIntBE(this.#slots.run, 0, ID_BYTES)
    value.writeUIntBE(session, ID_BYTES, ID_BYTES)
    value.writeDoubleBE(size, SIZE_AT)
    if (state !== undefined) value[STATE_AT] = state
    return this.#call(inode, path => this.#brick.xattrs.set(path, EC_SYNCED_KEY, value, 0))
  }

  /** Costs no system call on a brick that can have no appending sessions. */
  #call<T>(inode: Inode, call: (path: string) => T): T | number {
    const { run, lostRuns } = this.#slots
    const isUsed = run !== 0 || lostRuns.length > 0 || this.#isSynced()
    if (!isUsed || inode.isDirectory) return -Errno.ENODATA
    const object = this.#brick.object(inode)
    return typeof object === 'number' ? object : call(object.path)
  }
}

function failedUnlessAbsent(result: number): Failure | undefined {
  return ABSENT.has(-result) ? undefined : failure(-result)
}
