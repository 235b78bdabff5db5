/**
 * HealDaemon: schedules the self-heal daemon's work on one set. It sweeps the heal indices of this
 * server's bricks when a brick connects, when an index grows, on request and every heal-timeout,
 * and crawls the whole set on request. One pass runs at a time. Source:
 * xlators/cluster/afr/src/afr-self-heald.c.
 */

import { delay, inodeLoc, onBug, type Timer } from '@ashlar/core'
import { indices, NO_CHILDREN, only } from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'
import type { FailoverRules } from '../failover/index.ts'
import { HEAL_CTX } from './context.ts'
import { FreeSpaceWatch } from './free-space.ts'
import type { CrawlStatistics, SoleSources } from './healer.ts'
import { IndexKind, IndexView } from './index-view.ts'
import type { HealMemory } from './memory.ts'
import { countSoleSources } from './sole-sources.ts'

/** Crawls of a brick that are remembered (AFR_STATISTICS_HISTORY_SIZE). */
const HISTORY_MAX = 50
/** After a sweep that could not heal everything; doubled each time, up to heal-timeout. */
const RETRY_FIRST_MS = 15_000
/**
 * Interval for polling the sizes of the bricks' indices. A client can be disconnected from a brick
 * while this daemon is not (the brick hangs while the daemon is idle, or the network between those
 * two fails). No reconnect then signals that a heal is needed.
 */
const WATCH_MS = 5_000
/** Consecutive polls with dirty files before a sweep. Most dirty files are just being written. */
const DIRTY_WATCHES = 2
/** Polls between two sweeps while a brick is down, when every change adds to the indices. */
const DEGRADED_WATCHES = 12
/** For so long after its start, a brick that the daemon has not reached may well be up. */
const CONNECTING_MS = 10_000
const CONNECTING_POLL_MS = 100
const NODE_UUID = 'trusted.glusterfs.node-uuid'

type Crawl = { -readonly [K in keyof CrawlStatistics]: CrawlStatistics[K] }

export interface Tally {
  healed: number
  splitBrain: number
  failed: number
}

/** The part that depends on the translator. */
export interface HealWork {
  /** The translator's options, which can change at any time. */
  readonly options: {
    readonly 'heal-timeout': number
    readonly 'self-heal-daemon': boolean
    readonly 'node-uuid': string | undefined
  }
  /** Enough bricks are up. If not, the next connection triggers a sweep. */
  canHeal(): boolean
  heal(
    type: CrawlStatistics['type'],
    brick: number,
    tally: Tally,
    stopped: () => boolean,
  ): Promise<void>
  /** Called at each poll with this server's bricks. It must not wait. */
  watch?(bricks: readonly number[], stopped: () => boolean): void
  /** Runs after the passes over all local bricks. Returns true if it should be retried soon. */
  finish?(): Promise<boolean>
}

export class HealDaemon {
  readonly #job: HealWork
  readonly #set: ChildSet
  readonly #memory: HealMemory
  readonly #freeSpace: FreeSpaceWatch
  readonly #history: Crawl[] = []
  #timer: Timer | undefined
  #watch: Timer | undefined
  /** By brick: the index entries that the last sweep could not heal. */
  readonly #left = new Map<number, number>()
  /**
   * By brick: the consecutive polls that found more dirty files than `met`, the number already
   * swept.
   */
  readonly #dirty = new Map<number, { readonly watches: number; readonly met: number }>()
  /** The last result of `#ownBricks` to which every brick replied. Only a reconnect changes a brick's server. */
  #own: { readonly generation: number; readonly bricks: readonly number[] } | undefined
  /** Polls since the last sweep. */
  #watches = 0
  #retryMs = RETRY_FIRST_MS
  #stopped = true
  #startedAt = 0
  #indexWanted = false
  #fullWanted = false
  #working: Promise<void> | undefined

  constructor(set: ChildSet, memory: HealMemory, work: HealWork) {
    this.#job = work
    this.#set = set
    this.#memory = memory
    this.#freeSpace = new FreeSpaceWatch(set)
  }

  get history(): readonly CrawlStatistics[] {
    return this.#history
  }

  get working(): boolean {
    return this.#working !== undefined
  }

  start(): void {
    this.#stopped = false
    this.#startedAt = this.#set.env.clock.monotonic()
    this.#arm()
    this.#armWatch()
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
    this.#watch?.cancel()
    // Running heals fail when the connections close, which is about to happen.
    this.#indexWanted = false
    this.#fullWanted = false
  }

  reconfigure(): void {
    if (!this.#stopped) this.#arm()
  }

  /** A brick has reconnected: resets the retry backoff, and sweeps. */
  brickUp(): void {
    this.#retryMs = RETRY_FIRST_MS
    this.sweep()
  }

  /** Sweeps now, or again after the running sweep. */
  sweep(): void {
    this.#indexWanted = true
    this.#wake()
  }

  async soleSources(rules: FailoverRules, limitMs: number): Promise<SoleSources> {
    const { clock } = this.#set.env
    for (const deadline = clock.monotonic() + limitMs; this.#isConnecting;) {
      if (clock.monotonic() >= deadline) return { count: 0, isComplete: false, canHeal: true }
      await delay(clock, CONNECTING_POLL_MS)
    }
    const own = (await this.#ownBricks()).reduce((mask, index) => mask | only(index), NO_CHILDREN)
    const found = await countSoleSources(this.#set, rules, own, limitMs)
    if ((found.count > 0 || !found.isComplete) && !this.working) this.sweep()
    return { ...found, canHeal: found.canHeal && this.#enabled && this.#job.canHeal() }
  }

  crawl(): void {
    this.#fullWanted = true
    this.#wake()
  }

  get #isConnecting(): boolean {
    const set = this.#set
    return set.up !== set.all && set.env.clock.monotonic() - this.#startedAt < CONNECTING_MS
  }

  get #timeoutMs(): number {
    return this.#job.options['heal-timeout'] * 1000
  }

  get #enabled(): boolean {
    return !this.#stopped && this.#job.options['self-heal-daemon']
  }

  #arm(ms = this.#timeoutMs): void {
    this.#timer?.cancel()
    this.#timer = this.#set.env.clock.after(ms, () => {
      this.sweep()
      if (!this.#stopped) this.#arm()
    })
  }

  #armWatch(): void {
    this.#watch = this.#set.env.clock.after(WATCH_MS, () => {
      this.#poll()
        .catch(onBug(this.#set.env, 'watching indices'))
        .finally(() => {
          if (!this.#stopped) this.#armWatch()
        })
    })
  }

  /** Sweeps if an index has grown since the last sweep, or if a full brick has free space again. */
  async #poll(): Promise<void> {
    if (this.working || !this.#enabled || !this.#job.canHeal()) return
    this.#watches += 1
    const isDue = this.#set.up === this.#set.all || this.#watches >= DEGRADED_WATCHES
    const own =
      this.#own?.generation === this.#set.generation ? this.#own.bricks : await this.#ownBricks()
    if (this.#job.options['node-uuid'] !== undefined) this.#job.watch?.(own, () => !this.#enabled)
    for (const index of own) {
      const count = isDue ? await this.#count(index) : undefined
      if (count !== undefined && count > (this.#left.get(index) ?? 0)) return this.sweep()
      if (await this.#staysDirty(index)) return this.sweep()
    }
    if (!this.#memory.hasEnospc || !(await this.#freeSpace.grown())) return
    this.#retryMs = RETRY_FIRST_MS
    this.sweep()
  }

  /** Detects fops that missed quorum, which leave an inode dirty without blaming any brick. */
  async #staysDirty(index: number): Promise<boolean> {
    const count = (await this.#count(index, IndexKind.DIRTY)) ?? 0
    const before = this.#dirty.get(index) ?? { watches: 0, met: 0 }
    const met = Math.min(before.met, count)
    const watches = count > met ? before.watches + 1 : 0
    const stays = watches >= DIRTY_WATCHES
    this.#dirty.set(index, stays ? { watches: 0, met: count } : { watches, met })
    return stays
  }

  async #count(
    index: number,
    kind: typeof IndexKind.PENDING | typeof IndexKind.DIRTY = IndexKind.PENDING,
  ): Promise<number | undefined> {
    const count = await new IndexView(this.#set, index, HEAL_CTX).count(kind)
    return typeof count === 'number' ? count : undefined
  }

  #wake(): void {
    if (this.#working !== undefined || !this.#enabled) return
    this.#working = this.#work().finally(() => {
      this.#working = undefined
      if (this.#indexWanted || this.#fullWanted) this.#wake()
    })
  }

  async #work(): Promise<void> {
    // A heal without all replicas cannot use their records of changes, and would compare whole files.
    while (this.#enabled && this.#isConnecting && !this.#set.haveAllReported)
      await delay(this.#set.env.clock, CONNECTING_POLL_MS)
    while (this.#enabled && (this.#indexWanted || this.#fullWanted)) {
      const full = this.#fullWanted
      this.#indexWanted = false
      this.#fullWanted = false
      if (!this.#job.canHeal()) continue
      this.#watches = 0
      let again = false
      for (const index of await this.#ownBricks()) {
        if (!this.#enabled) return
        again = (await this.#crawlBrick(index, 'INDEX')) || again
        if (full) again = (await this.#crawlBrick(index, 'FULL')) || again
      }
      if (this.#enabled) again = (await this.#job.finish?.()) || again
      if (this.#enabled && this.#memory.hasEnospc) await this.#freeSpace.note()
      this.#armRetry(again)
    }
  }

  /**
   * Schedules an early sweep, with backoff, after a transient failure. Also after a successful
   * heal, since client-side heals may have run too and left inodes in the anonymous directory.
   */
  #armRetry(again: boolean): void {
    if (this.#stopped) return
    if (!again) {
      this.#retryMs = RETRY_FIRST_MS
      return
    }
    this.#arm(Math.min(this.#retryMs, this.#timeoutMs))
    this.#retryMs = Math.min(this.#retryMs * 2, this.#timeoutMs)
  }

  /** True when something was healed, or could not be for a reason other than split-brain. */
  async #crawlBrick(index: number, type: CrawlStatistics['type']): Promise<boolean> {
    const tally: Tally = { healed: 0, splitBrain: 0, failed: 0 }
    const record: Crawl = {
      brick: this.#set.child(index).name,
      type,
      started: this.#now(),
      ended: undefined,
      ...tally,
    }
    this.#remember(record)
    await this.#job.heal(type, index, tally, () => !this.#enabled)
    Object.assign(record, tally, { ended: this.#now() })
    if (type === 'INDEX') {
      // Entries that were added during the sweep do not count as unhealable.
      const count = (await this.#count(index)) ?? 0
      const unhealed = tally.failed + tally.splitBrain
      const isDegraded = this.#set.up !== this.#set.all
      this.#left.set(index, isDegraded ? count : Math.min(count, unhealed))
      // A file that was being written may stay dirty after its writer has finished.
      const met = Math.min(this.#dirty.get(index)?.met ?? 0, unhealed)
      this.#dirty.set(index, { watches: 0, met })
    }
    return tally.failed > 0 || tally.healed > 0
  }

  #remember(record: Crawl): void {
    this.#history.push(record)
    const own = this.#history.filter(each => each.brick === record.brick)
    if (own.length > HISTORY_MAX) this.#history.splice(this.#history.indexOf(own[0] as Crawl), 1)
  }

  #now(): number {
    const { sec, nsec } = this.#set.env.clock.wall()
    return sec * 1000 + Math.floor(nsec / 1e6)
  }

  /** The connected bricks of this server; all connected bricks if node-uuid is not set. */
  async #ownBricks(): Promise<number[]> {
    const set = this.#set
    const uuid = this.#job.options['node-uuid']
    const up = indices(set.up)
    if (uuid === undefined) return up
    const { generation } = set
    const loc = inodeLoc(set.self.inodes.root)
    const replies = await set.onAll(set.up, child =>
      child.getxattr(HEAL_CTX, { loc, name: NODE_UUID }),
    )
    const bricks = up.filter(index => {
      const reply = replies[index]
      return reply?.ok === true && reply.dict.getString(NODE_UUID) === uuid
    })
    this.#own = up.every(index => replies[index]?.ok) ? { generation, bricks } : undefined
    return bricks
  }
}
