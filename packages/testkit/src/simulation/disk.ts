/**
 * Disk: the state of a simulated brick that outlives its process: files, heal index and undo log.
 *
 * A killed process loses nothing, because its writes are in the page cache. On power loss each
 * unsynced write may be lost, or survive in part, in whole sectors. Entries, attributes, xattrs,
 * sizes and the heal index return to the last commit of the file system's journal. As on ext4, an
 * fdatasync commits it only if the file's size has changed.
 */

import { type Clock, type Env, Errno, type Gfid } from '@ashlar/core'
import type { HistoryMedium } from '@ashlar/brick'
import { checkpointOf, type MemoryFile } from '../memory/memory-file.ts'
import { MemoryStore } from '../memory/memory-store.ts'
import type { SeededRandom } from '../seeded-random.ts'
import { SimulatedMedium } from './undo-medium.ts'

/** The unit of a torn write. */
export const SECTOR_BYTES = 128
/** The longest interval between two commits, as on XFS. */
export const COMMIT_MS_MAX = 30_000

type Unsynced =
  | { readonly kind: 'write'; readonly offset: number; readonly data: Buffer }
  | { readonly kind: 'resize'; readonly size: number }

/** A file's content at its last sync, and the changes since. */
interface Volatile {
  readonly base: Buffer
  readonly changes: Unsynced[]
  /** How many of them preceded the last commit. */
  committed: number
}

/** The disk's current faults. */
export interface DiskTroubles {
  full: boolean
  /** Probability with which reads, writes and syncs fail. */
  eio: number
  /** Longest time that data operations take, in ms. */
  slowMs: number
}

export class Disk {
  /** Until then no change begins, and no read or write ends. */
  hangsUntil = 0
  readonly store: MemoryStore
  readonly troubles: DiskTroubles = { full: false, eio: 0, slowMs: 0.3 }
  readonly rng: SeededRandom
  readonly undoLog: SimulatedMedium
  /** Of its brick. */
  readonly name: string
  /** Heal index: gfids with something pending, with something dirty; noted names by directory. */
  readonly pending = new Set<Gfid>()
  readonly dirty = new Set<Gfid>()
  readonly names = new Map<Gfid, Set<string>>()
  /** Directories in which names were changed a moment ago. */
  readonly changed = new Set<Gfid>()
  /** The same for the last minute. */
  readonly unsynced = new Set<Gfid>()
  /** Files that were dirty when it lost its power. */
  readonly torn = new Set<Gfid>()
  /** It has lost its power since its brick last started. */
  rebooted = false
  behind = false
  /** The files of the history of changes, each with the length that is on the disk. */
  readonly #history = new Map<string, { bytes: Buffer; synced: number }>()
  readonly #clock: Clock
  readonly #commitMs: number
  #commitAt = 0
  #committed: (() => void)[] = []
  #sizes = new Map<MemoryFile, number>()
  readonly #volatile = new Map<MemoryFile, Volatile>()
  #time: { sec: number; nsec: number } | undefined

  constructor(options: { name: string; env: Env; rng: SeededRandom }) {
    const { name, env, rng } = options
    this.name = name
    this.rng = rng
    this.undoLog = new SimulatedMedium(rng)
    this.store = new MemoryStore({
      ...env,
      clock: { ...env.clock, wall: () => this.#time ?? env.clock.wall() },
    })
    this.#clock = env.clock
    this.#commitMs = rng.pick([300, 5000, COMMIT_MS_MAX])
    this.commit()
  }

  caughtUp(): void {
    this.behind = false
  }

  get history(): HistoryMedium {
    const files = this.#history
    return {
      names: () => [...files.keys()],
      read: name => files.get(name)?.bytes ?? -Errno.ENOENT,
      append: (name, bytes) => {
        if (this.troubles.full) return -Errno.ENOSPC
        const file = files.get(name) ?? { bytes: Buffer.alloc(0), synced: 0 }
        file.bytes = Buffer.concat([file.bytes, bytes])
        files.set(name, file)
        return 0
      },
      remove: name => void files.delete(name),
      sync: async names => {
        for (const [name, file] of files) if (names.includes(name)) file.synced = file.bytes.length
        this.commit()
        return 0
      },
      close: () => {},
    }
  }

  /** Makes all but the files' data durable. */
  commit(): void {
    const lists = [
      this.pending,
      this.dirty,
      this.changed,
      this.unsynced,
      this.torn,
      ...this.names.values(),
    ]
    this.#committed = [
      ...this.store.checkpoint(),
      ...lists.map(list => checkpointOf(list)),
      checkpointOf(this.names),
      checkpointOf(this.#history),
    ]
    this.#sizes = new Map([...this.store.files()].map(file => [file, file.pages.size]))
    for (const volatile of this.#volatile.values()) volatile.committed = volatile.changes.length
    this.#commitAt = this.#clock.monotonic() + this.#commitMs
  }

  /** syncfs(2). */
  syncAll(): void {
    this.#volatile.clear()
    for (const file of this.#history.values()) file.synced = file.bytes.length
    this.commit()
  }

  /** Runs an operation of the store at the time that its client has brought. */
  at<R>(time: { sec: number; nsec: number } | undefined, operation: () => R): R {
    this.#commitIfDue()
    this.#time = time
    try {
      return operation()
    } finally {
      this.#time = undefined
    }
  }

  /** Call before a write. */
  writing(file: MemoryFile, offset: number, data: Buffer): void {
    this.#changes(file).push({ kind: 'write', offset, data: Buffer.from(data) })
  }

  /** Call before a truncation. */
  resizing(file: MemoryFile, size: number): void {
    this.#changes(file).push({ kind: 'resize', size })
  }

  synced(file: MemoryFile, datasync: boolean): void {
    const resized = this.#volatile.get(file)?.changes.some(({ kind }) => kind === 'resize') === true
    this.#volatile.delete(file)
    if (!datasync || resized || this.#sizes.get(file) !== file.pages.size) this.commit()
  }

  /** Simulates a power loss. Returns a description of the lost data. */
  lose(): string[] {
    const lost: string[] = []
    this.#commitIfDue()
    for (const restore of this.#committed) restore()
    for (const file of this.#history.values()) file.bytes = file.bytes.subarray(0, file.synced)
    for (const [file, { base, changes, committed }] of this.#volatile) {
      file.pages.resize(0)
      file.pages.write(0, base)
      for (const [position, change] of changes.entries()) {
        if (change.kind === 'write') this.#keepSome(file, change, lost)
        else if (position < committed) file.pages.resize(change.size)
        // Writes after a lost truncation went to blocks that the file does not have.
        else break
      }
      file.pages.resize(Math.min(file.pages.size, this.#sizes.get(file) ?? 0))
    }
    this.#volatile.clear()
    this.undoLog.losePower()
    this.rebooted = true
    this.behind = true
    this.commit()
    return lost
  }

  /** Nothing changes between two fops, so the timer's commit can wait until the next one. */
  #commitIfDue(): void {
    if (this.#clock.monotonic() >= this.#commitAt) this.commit()
  }

  #keepSome(
    file: MemoryFile,
    { offset, data }: Unsynced & { kind: 'write' },
    lost: string[],
  ): void {
    const sectors = Math.ceil(data.length / SECTOR_BYTES)
    const kept = this.rng.chance(0.5) ? 0 : this.rng.integer(sectors + 1)
    file.pages.write(offset, data.subarray(0, kept * SECTOR_BYTES))
    if (kept < sectors) lost.push(`${kept} of ${sectors} sectors at ${offset}`)
  }

  #changes(file: MemoryFile): Unsynced[] {
    const present = this.#volatile.get(file)
    if (present !== undefined) return present.changes
    const made: Volatile = { base: file.pages.read(0, file.pages.size), changes: [], committed: 0 }
    this.#volatile.set(file, made)
    return made.changes
  }
}
