/**
 * Drain: ends the transactions of cluster/disperse before a snapshot. A cut in the middle of one
 * would tear a stripe, or miss a size that the client stores only when it unlocks.
 */

import type { Clock, Gfid, Inode } from '@ashlar/core'
import { isDisperseDomain } from '@ashlar/formats'
import type { LockDrain } from '../../hooks.ts'
import type { InodeLocks } from './inode-locks.ts'
import type { RangeLock } from './range-locks.ts'

/** A client can ignore an upcall that arrives before it has its lock on all bricks. */
const RECALL_INTERVAL_MS = 100
/** A rename keeps one directory locked while it waits for the other, whose lock is parked. */
const QUIET_MS = 50

export interface DrainDeps {
  readonly clock: Clock
  /** The inodes with inodelks. */
  readonly locked: ReadonlySet<InodeLocks>
  locksOf(gfid: Gfid): InodeLocks | undefined
  recall(inode: Inode, lock: RangeLock): void
}

interface Parked {
  readonly client: string
  /** `false` fails the request. */
  readonly go: (proceed: boolean) => void
}

export class Drain implements LockDrain {
  watching = false
  readonly #deps: DrainDeps
  /** When the last change under each lock began; null if none has. */
  #changedAt = new WeakMap<RangeLock, number | null>()
  #recalledAt = new WeakMap<RangeLock, number>()
  #parked: Parked[] | undefined
  #parkedAt = 0

  constructor(deps: DrainDeps) {
    this.#deps = deps
  }

  watch(): void {
    this.watching = true
  }

  /** New locks wait until `resume`. */
  get parking(): boolean {
    return this.#parked !== undefined
  }

  /** Returns undefined unless the request is parked. Resolves with false if its client has disconnected. */
  admit(domain: string, lock: RangeLock): Promise<boolean> | undefined {
    if (!isDisperseDomain(domain)) return undefined
    this.#changedAt.set(lock, null)
    const parked = this.#parked
    return parked && new Promise(go => parked.push({ client: lock.client, go }))
  }

  changed(gfid: Gfid): void {
    const locks = this.#deps.locksOf(gfid)
    if (locks === undefined) return
    for (const lock of grantedOn(locks)) this.#changedAt.set(lock, this.#deps.clock.monotonic())
  }

  park(): void {
    if (this.#parked !== undefined) return
    this.#parked = []
    this.#parkedAt = this.#deps.clock.monotonic()
    this.#recalledAt = new WeakMap()
  }

  recall(): void {
    this.#recall(() => true)
  }

  recallEarlier(): boolean {
    return this.#recall(lock => !this.#changedAt.has(lock))
  }

  /** Returns false if no granted lock `matches`. */
  #recall(matches: (lock: RangeLock) => boolean): boolean {
    const now = this.#deps.clock.monotonic()
    let hasMatch = false
    for (const locks of this.#deps.locked) {
      for (const lock of grantedOn(locks)) {
        if (!matches(lock)) continue
        hasMatch = true
        if (now - (this.#recalledAt.get(lock) ?? -RECALL_INTERVAL_MS) < RECALL_INTERVAL_MS) continue
        this.#recalledAt.set(lock, now)
        this.#deps.recall(locks.inode, lock)
      }
    }
    return hasMatch
  }

  isBusy(): boolean {
    const now = this.#deps.clock.monotonic()
    const waiting = new Set(this.#parked?.map(({ client }) => client))
    for (const locks of this.#deps.locked) {
      for (const lock of grantedOn(locks)) {
        const changedAt = this.#changedAt.get(lock)
        if (changedAt === null) continue
        const quiet = now - Math.max(changedAt ?? 0, this.#parkedAt) >= QUIET_MS
        if (!(quiet && locks.inode.isDirectory && waiting.has(lock.client))) return true
      }
    }
    return false
  }

  resume(): void {
    const parked = this.#parked ?? []
    this.#parked = undefined
    for (const { go } of parked) go(true)
  }

  end(): void {
    this.resume()
    this.watching = false
    this.#changedAt = new WeakMap()
  }

  clientGone(client: string): void {
    for (const parked of this.#parked ?? []) if (parked.client === client) parked.go(false)
  }
}

function* grantedOn({ ranges }: InodeLocks): Generator<RangeLock> {
  for (const [domain, { granted }] of ranges) {
    if (isDisperseDomain(domain)) yield* granted
  }
}
