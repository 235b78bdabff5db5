/**
 * The healer of a replica set: the entry point for lookups, client-side heals, the self-heal daemon
 * and the heal commands.
 */

import { type Failure, type Gfid, parseBoolean } from '@ashlar/core'
import { has, indices } from '@ashlar/formats'
import { RepairWatch } from '../../compare/repair-watch.ts'
import type { Admission } from '../../shared/catch-up/admission.ts'
import type { Redundancy } from '../../shared/heal/redundancy.ts'
import { HealDaemon } from '../../shared/heal/daemon.ts'
import type {
  BrickHealInfo,
  CrawlStatistics,
  Healer,
  HealInfoWanted,
  Resolution,
  Resolved,
  SoleSources,
} from '../../shared/heal/healer.ts'
import type { FailoverRules } from '../../shared/failover/index.ts'
import { indexCounts } from '../../shared/heal/index-view.ts'
import { HealMemory } from '../../shared/heal/memory.ts'
import { countLosses } from '../../shared/heal/sole-sources.ts'
import type { ReplicaSet } from '../replica-set.ts'
import { cleanAnonymousInodes } from './anonymous-inode-cleanup.ts'
import { crawl } from './crawl.ts'
import { healInfo } from './info.ts'
import { healInode } from './inode.ts'
import { markEmpty } from './mark-empty.ts'
import { healName } from './name.ts'
import { followOpenInodes } from './open-inodes.ts'
import { canHealAmong } from './partial.ts'
import { HealQueue } from './heal-queue.ts'
import type { Needs } from './needs.ts'
import { replicaRedundancy } from './redundancy.ts'
import { resolveSplitBrain } from './resolve.ts'
import { sweepIndex } from './sweep.ts'

/** Files that are healed in parallel unless shd-max-threads is set. */
const PARALLEL_DEFAULT = 16
const NEW_PARALLEL_DEFAULT = 64

export type HealResult = 'healed' | 'clean' | 'failed'

/** The healer as the translator sees it. */
export interface SetHealer extends Healer {
  start(): void
  stop(): void
  brickUp(index: number): void
  brickDown(index: number): void
  /**
   * Heals an inode in the background, as far as the client-side heal options allow. Returns
   * 'failed' immediately if the queue is full.
   */
  healInode(gfid: Gfid): Promise<HealResult>
  /** Name heal; returns a failure if the bricks still disagree. */
  healName(parent: Gfid, name: string): Promise<Failure | undefined>
  reconfigure(): void
  dump(): Readonly<Record<string, unknown>>
}

export function createHealer(
  set: ReplicaSet,
  admission?: Admission,
  rules?: FailoverRules,
): SetHealer {
  return new SelfHeal(set, admission, rules)
}

class SelfHeal implements SetHealer {
  readonly redundancy: Redundancy
  readonly #set: ReplicaSet
  readonly #admission: Admission | undefined
  readonly #rules: FailoverRules | undefined
  readonly #memory = new HealMemory()
  readonly #daemon: HealDaemon
  readonly #background: HealQueue<Gfid, HealResult>

  constructor(set: ReplicaSet, admission: Admission | undefined, rules: FailoverRules | undefined) {
    this.#rules = rules
    this.#admission = admission
    this.#set = set
    this.redundancy = replicaRedundancy(set)
    const watch = new RepairWatch(this.redundancy)
    this.#daemon = new HealDaemon(set, this.#memory, {
      options: set.options,
      canHeal: () => canHealAmong(set, set.up),
      heal: (type, brick, tally, stopped) => {
        const threads = set.self.texts.has('shd-max-threads')
          ? set.options['shd-max-threads']
          : undefined
        const parallel = threads ?? PARALLEL_DEFAULT
        const newParallel = threads ?? NEW_PARALLEL_DEFAULT
        const sweeper = { set, memory: this.#memory, parallel, newParallel, stopped }
        return (type === 'INDEX' ? sweepIndex : crawl)(sweeper, brick, tally)
      },
      watch: (bricks, stopped) => watch.poll(bricks, stopped),
      finish: () => cleanAnonymousInodes(set),
    })
    this.#background = new HealQueue(() => ({
      running: set.options['background-self-heal-count'],
      waiting: set.options['heal-wait-queue-length'],
    }))
  }

  get name(): string {
    return this.#set.name
  }

  get bricks(): Healer['bricks'] {
    return this.#set.children.map((child, index) => ({
      brick: child.name,
      up: this.#set.isUp(index),
      dropped: has(this.#set.awaited, index),
    }))
  }

  get #isDaemon(): boolean {
    return this.#set.options['iam-self-heal-daemon']
  }

  start(): void {
    if (this.#isDaemon) this.#daemon.start()
  }

  stop(): void {
    this.#daemon.stop()
  }

  brickUp(_index: number): void {
    if (this.#isDaemon) this.#daemon.brickUp()
  }

  brickDown(_index: number): void {
    // Running heals fail with ENOTCONN; the next sweep starts when the brick is back.
  }

  reconfigure(): void {
    if (this.#isDaemon) this.#daemon.reconfigure()
  }

  async soleSources(limitMs: number): Promise<SoleSources | undefined> {
    return this.#isDaemon && this.#rules
      ? this.#daemon.soleSources(this.#rules, limitMs)
      : undefined
  }

  async soleSourcesAmong(bricks: readonly string[], ms: number): Promise<SoleSources | undefined> {
    return this.#rules && countLosses(this.#set, this.#rules, bricks, ms)
  }

  healInode(gfid: Gfid): Promise<HealResult> {
    const wanted = this.#wanted
    if (!wanted.data && !wanted.metadata && !wanted.entry) return Promise.resolve('failed')
    const heal = this.#background.run(gfid, async () => {
      const outcome = await healInode(this.#set, gfid, { wanted })
      this.#memory.note(gfid, outcome)
      if (outcome.kind === 'failed' || outcome.kind === 'busy') return 'failed'
      return outcome.kind === 'healed' ? 'healed' : 'clean'
    })
    return heal ?? Promise.resolve('failed')
  }

  get #wanted(): Needs {
    const { options } = this.#set
    return {
      data: parseBoolean(options['data-self-heal']) !== false,
      metadata: options['metadata-self-heal'],
      entry: options['entry-self-heal'],
    }
  }

  healName(parent: Gfid, name: string): Promise<Failure | undefined> {
    return healName(this.#set, parent, name)
  }

  healIndex(): void {
    this.#daemon.sweep()
  }

  async healPending(): Promise<number> {
    const set = this.#set
    const pace = { parallel: PARALLEL_DEFAULT, newParallel: NEW_PARALLEL_DEFAULT }
    const sweeper = {
      set,
      memory: this.#memory,
      ...pace,
      stopped: () => !canHealAmong(set, set.up),
    }
    const sweepAll = async (): Promise<number> => {
      let unhealed = 0
      for (const brick of indices(set.up)) {
        const tally = { healed: 0, splitBrain: 0, failed: 0 }
        await sweepIndex(sweeper, brick, tally)
        unhealed = Math.max(unhealed, tally.splitBrain + tally.failed)
      }
      return unhealed
    }
    // An entry of one brick can need a directory that only a later brick lists.
    return (await sweepAll()) === 0 ? 0 : sweepAll()
  }

  healFull(): void {
    this.#daemon.crawl()
  }

  info(wanted: HealInfoWanted = {}): Promise<readonly BrickHealInfo[]> {
    const read = (): Promise<BrickHealInfo[]> => healInfo(this.#set, this.#memory, wanted)
    return this.#admission?.withCatchingUp(read) ?? read()
  }

  counts(): Promise<readonly (number | undefined)[]> {
    return indexCounts(this.#set)
  }

  statistics(): readonly CrawlStatistics[] {
    return this.#daemon.history
  }

  resolve(resolution: Resolution, file: string | undefined): Promise<readonly Resolved[]> {
    return resolveSplitBrain(this.#set, resolution, file)
  }

  createOpenFiles(): Promise<Failure | undefined> {
    return followOpenInodes(this.#set)
  }

  markEmpty(brick: string): Promise<Failure | undefined> {
    return markEmpty(this.#set, brick)
  }

  dump(): Readonly<Record<string, unknown>> {
    return {
      background_heals: this.#background.active,
      waiting_heals: this.#background.waiting,
      sweeping: this.#daemon.working,
      remembered_failures: this.#memory.size,
    }
  }
}
