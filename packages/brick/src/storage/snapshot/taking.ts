/** Taking: one snapshot on one running brick, from its preparation until it is complete or has failed. */

import { assert, type Clock, delay, haltOnAssertion, Mutex, type Timer } from '@ashlar/core'
import type { LockDrain } from '../../hooks.ts'
import type { LocalStorage } from '../../services.ts'
import { gfidFrom } from '../disk.ts'
import { reservedBytes } from '../posix/housekeeping.ts'
import { BtrfsBuilder } from './btrfs-builder.ts'
import type { Builder } from './builder.ts'
import { Guard } from './guard.ts'
import { completePath, createHome, discard, moveTree, partialPath, syncHome } from './layout.ts'
import { MirrorBuilder } from './mirror-builder.ts'
import {
  DRAIN_MS_MAX,
  HOLD_MS_MAX,
  type SnapshotMethod,
  type SnapshotPhase,
  type SnapshotReport,
} from './protocol.ts'
import { methodOf, requireSpace } from './space.ts'

/** A preparation that glusterd does not poll for this long is discarded. */
const UNPOLLED_MS_MAX = 60_000
const POLL_MS = 2
const ROUND_INTERVAL_MS = 20
/** The brick is ready after a round this short, since the cut is one more round. */
const SHORT_ROUND_MS = 100
/** It is also ready after this long, because a slow disk can keep every round from being short. */
const CATCH_UP_MS_MAX = 30_000
/** While the rounds do not shrink by this factor, the replies to changes are delayed more and more. */
const SHRINKING = 0.7
const THROTTLE_MS_MAX = 128
/** Between two checks of the free space, unless data is copied. */
const SPACE_INTERVAL_MS = 10

export interface TakingDeps extends LocalStorage {
  hasUndoRecords(): boolean
}

export class Taking {
  readonly id: string
  phase: SnapshotPhase = 'preparing'
  /** Resolves when the brick has left no work and no incomplete tree. */
  readonly ended: Promise<void>
  readonly #deps: TakingDeps
  readonly #clock: Clock
  readonly #method: SnapshotMethod
  readonly #builder: Builder
  readonly #guard: Guard
  readonly #locks: LockDrain
  /** Serializes the builder's steps. */
  readonly #mutex = new Mutex()
  #error: string | null = null
  #unpolled: Timer | undefined
  #paused: Timer | undefined
  #drains = false
  #cutting = false
  #spaceAt = 0
  /** Ends the loop's wait. */
  #wake = new AbortController()

  constructor(deps: TakingDeps, id: string, volumeId: string, recycles: boolean) {
    const { brick, gate } = deps
    assert(gate.guard === undefined, 'a brick takes one snapshot at a time')
    this.id = id
    this.#deps = deps
    this.#clock = brick.self.env.clock
    this.#method = methodOf(brick.root)
    const path = partialPath(brick.root, id)
    const building = { ...deps, path, volumeId, step: (bytes: number) => this.#step(bytes) }
    this.#builder =
      this.#method === 'btrfs'
        ? new BtrfsBuilder(building)
        : new MirrorBuilder(building, this.#method, recycles)
    this.#locks = deps.hooks.of('features/locks').drain
    this.#locks.watch()
    this.#guard = new Guard(brick, this.#locks)
    gate.guard = this.#guard
    this.ended = this.#run()
  }

  get isOver(): boolean {
    return this.phase === 'done' || this.phase === 'failed'
  }

  /** `directories`: their entries are reported instead of those of the renamed ones. */
  report(directories?: readonly string[]): SnapshotReport {
    const { phase } = this
    this.#unpolled?.cancel()
    if (phase === 'preparing' || phase === 'ready') this.#expireUnpolled()
    const { files, bytes, omitted } = this.#builder
    const report = { phase, method: this.#method, files, bytes, omitted, error: this.#error }
    if (phase === 'ready') return { ...report, ...this.#standing() }
    if (phase !== 'draining' && phase !== 'held') return report
    const locked = this.#drains && this.#locks.isBusy()
    const renamed = this.#guard.entriesOf(directories?.map(gfidFrom) ?? this.#guard.renamed)
    return { ...report, ...this.#standing(), locked, renamed }
  }

  /** Whether the brick may lack changes that its own changelogs do not show. */
  #standing(): Pick<SnapshotReport, 'behind' | 'comparedWith' | 'needsPartner'> {
    const { brick, hooks } = this.#deps
    const { behind, comparedWith } = brick.custody
    const pair = hooks.of('features/index')
    pair.checkPause()
    const needsPartner = pair.service() !== 'independent'
    return { needsPartner, ...(behind && { behind, comparedWith: [...comparedWith] }) }
  }

  async drain(): Promise<void> {
    this.#pause('draining')
    this.#guard.open()
    this.#drains = true
    const locks = this.#locks
    locks.park()
    const deadline = this.#clock.monotonic() + DRAIN_MS_MAX
    while (this.phase === 'draining' && this.#clock.monotonic() < deadline) {
      locks.recall()
      if (!locks.isBusy()) return
      await delay(this.#clock, POLL_MS)
    }
  }

  async hold(): Promise<void> {
    this.#pause('held')
    this.#guard.hold()
    await this.#awaitChanges()
  }

  async cut(): Promise<void> {
    await this.#mutex.run(async () => {
      if (this.phase === 'cut') return
      this.#require('held')
      // From here on a release cannot make the brick ready again.
      this.#cutting = true
      try {
        await this.#awaitChanges()
        const { passed } = this.#guard
        await this.#builder.cut()
        this.#require('held')
        assert(this.#guard.passed === passed, 'no change runs during a cut')
      } catch (error) {
        this.fail(error)
        throw error
      }
      this.phase = 'cut'
      this.#guard.protect = (fop, args) => {
        try {
          return this.#builder.protect?.(fop, args)?.catch((error: unknown) => this.fail(error))
        } catch (error) {
          this.fail(error)
          return undefined
        }
      }
    })
  }

  release(): void {
    if (this.phase === 'cut') this.phase = 'finishing'
    else if (this.phase !== 'draining' && this.phase !== 'held') return
    else if (this.#cutting) this.fail(new Error('it was released during the cut'))
    else this.phase = 'ready'
    this.#resume()
  }

  /** The fops go on immediately, and the tree is discarded in the background. */
  fail(error: unknown): void {
    const { env } = this.#deps.brick.self
    haltOnAssertion(env, error)
    if (this.isOver) return
    this.#error = (error as Error).message
    this.phase = 'failed'
    env.log.warning('a snapshot has failed', { id: this.id, reason: this.#error })
    this.#leave()
  }

  #pause(phase: 'draining' | 'held'): void {
    if (this.#cutting) throw new Error(this.#error ?? 'the snapshot is already cut')
    this.#require('ready', 'draining', 'held')
    this.phase = phase
    this.#guard.throttleMs = 0
    this.#paused ??= this.#clock.after(HOLD_MS_MAX, () =>
      this.fail(new Error(`the brick has held its writers for ${HOLD_MS_MAX / 1000} s`)),
    )
  }

  #resume(): void {
    this.#paused?.cancel()
    this.#paused = undefined
    this.#drains = false
    this.#guard.open()
    this.#locks.resume()
    this.#wake.abort()
    this.#wake = new AbortController()
  }

  #leave(): void {
    this.#deps.gate.guard = undefined
    this.#guard.protect = undefined
    this.#guard.throttleMs = 0
    this.#unpolled?.cancel()
    this.#resume()
    this.#locks.end()
  }

  #expireUnpolled(): void {
    this.#unpolled = this.#clock.after(UNPOLLED_MS_MAX, () =>
      this.fail(new Error(`glusterd has not polled it for ${UNPOLLED_MS_MAX / 1000} s`)),
    )
  }

  async #awaitChanges(): Promise<void> {
    while (this.phase === 'held' && this.#deps.gate.changing > 0) await delay(this.#clock, 1)
    this.#require('held')
  }

  #require(...phases: SnapshotPhase[]): void {
    if (!phases.includes(this.phase))
      throw new Error(this.#error ?? `the snapshot is in the phase "${this.phase}"`)
  }

  #step(bytes: number): void {
    if (this.#error !== null) throw new Error(this.#error)
    const now = this.#clock.monotonic()
    if (bytes === 0 && now < this.#spaceAt) return
    this.#spaceAt = now + SPACE_INTERVAL_MS
    const { brick } = this.#deps
    requireSpace(brick.root, bytes, statfs => reservedBytes(brick, statfs))
  }

  async #run(): Promise<void> {
    const { root, self } = this.#deps.brick
    const [partial, complete] = [partialPath(root, this.id), completePath(root, this.id)]
    try {
      createHome(root)
      discard(root, partial)
      await this.#builder.prepare()
      await this.#recallEarlierLocks()
      await this.#follow()
      this.#require('finishing')
      await this.#builder.finish()
      this.#require('finishing')
      moveTree(partial, complete)
      await syncHome(root)
      this.#require('finishing')
      this.phase = 'done'
      this.#leave()
    } catch (error) {
      this.fail(error)
    }
    try {
      await this.#mutex.run(() => this.#builder.close())
      if (this.phase === 'failed') for (const path of [partial, complete]) discard(root, path)
    } catch (error) {
      const reason = (error as Error).message
      self.env.log.error('cannot discard an incomplete snapshot', { id: this.id, reason })
    }
  }

  /**
   * The drain waits for such a lock, because it may have changes. That would be a deadlock if its client
   * still needs the lock of another brick, which parks the request.
   */
  async #recallEarlierLocks(): Promise<void> {
    const deadline = this.#clock.monotonic() + DRAIN_MS_MAX
    while (!this.isOver && this.#clock.monotonic() < deadline && this.#locks.recallEarlier())
      await delay(this.#clock, POLL_MS)
  }

  /** Catches up with the writers again and again, until the cut is released. */
  async #follow(): Promise<void> {
    const clock = this.#clock
    const guard = this.#guard
    const deadline = clock.monotonic() + CATCH_UP_MS_MAX
    for (let last = Number.POSITIVE_INFINITY; this.phase !== 'finishing' && !this.isOver;) {
      const start = clock.monotonic()
      await this.#mutex.run(async () => {
        if (!this.#cutting && !this.isOver && this.phase !== 'held') await this.#builder.catchUp()
      })
      const took = clock.monotonic() - start
      const short = took <= SHORT_ROUND_MS
      if (this.phase === 'preparing' && (short || start > deadline)) this.phase = 'ready'
      if (short || this.#paused !== undefined) guard.throttleMs >>= 1
      else if (took > last * SHRINKING)
        guard.throttleMs = Math.min(THROTTLE_MS_MAX, guard.throttleMs * 2 + 1)
      last = took
      if (short) await delay(clock, ROUND_INTERVAL_MS, this.#wake.signal)
    }
  }
}
