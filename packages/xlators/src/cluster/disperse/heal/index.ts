/**
 * The healer of a disperse set: the self-heal daemon's work, `heal info`, and brick replacement.
 */

import { forEachConcurrently, Errno, type Failure, failure, type Gfid } from '@ashlar/core'
import { first, has, NO_CHILDREN, only, size } from '@ashlar/formats'
import type { Admission } from '../../shared/catch-up/admission.ts'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import { RepairWatch } from '../../compare/repair-watch.ts'
import type { Redundancy } from '../../shared/heal/redundancy.ts'
import { HealDaemon } from '../../shared/heal/daemon.ts'
import type {
  BrickHealInfo,
  CrawlStatistics,
  HealEntry,
  Healer,
  HealInfoWanted,
  Resolved,
  SoleSources,
} from '../../shared/heal/healer.ts'
import { IndexKind, IndexView, indexCounts } from '../../shared/heal/index-view.ts'
import { HealMemory } from '../../shared/heal/memory.ts'
import { bytesLeftOf } from '../../shared/heal/scope.ts'
import { countLosses } from '../../shared/heal/sole-sources.ts'
import { syncBricks } from '../../shared/heal/sync.ts'
import { namesOn } from '../../shared/paths-on-brick.ts'
import { failuresIn } from '../../shared/replies.ts'
import type { DisperseSet } from '../disperse-set.ts'
import { failoverRules } from '../failover-rules.ts'
import { Change } from '../inode-lock.ts'
import { brickNames } from './outcome.ts'
import { type Survey, survey } from './survey.ts'
import { disperseRedundancy } from './redundancy.ts'
import { crawl, sweepIndex } from './sweep.ts'

/** Index entries that `info` inspects concurrently, for each brick. */
const INFO_AT_ONCE = 16

export class DisperseHealer implements Healer {
  /** Only in the self-heal daemon: clients do not heal. */
  readonly daemon: HealDaemon | undefined
  readonly redundancy: Redundancy
  readonly #set: DisperseSet
  readonly #admission: Admission
  readonly #memory = new HealMemory()

  constructor(set: DisperseSet, admission: Admission) {
    this.#admission = admission
    const memory = this.#memory
    this.#set = set
    this.redundancy = disperseRedundancy(set)
    const watch = new RepairWatch(this.redundancy)
    this.daemon = set.options['iam-self-heal-daemon']
      ? new HealDaemon(set, memory, {
          options: set.options,
          watch: (bricks, stopped) => watch.poll(bricks, stopped),
          // A source needs `dataCount` bricks, and the sink is one more.
          canHeal: () => size(set.up) > set.dataCount,
          heal: (type, brick, tally, stopped) =>
            (type === 'INDEX' ? sweepIndex : crawl)({ set, memory, brick, tally, stopped }),
        })
      : undefined
  }

  get name(): string {
    return this.#set.name
  }

  get bricks(): Healer['bricks'] {
    const set = this.#set
    return set.children.map((child, index) => ({
      brick: child.name,
      up: set.isUp(index),
      dropped: has(set.awaited, index),
    }))
  }

  healIndex(): void {
    this.daemon?.sweep()
  }

  healFull(): void {
    this.daemon?.crawl()
  }

  async soleSources(limitMs: number): Promise<SoleSources | undefined> {
    return this.daemon?.soleSources(failoverRules(this.#set), limitMs)
  }

  soleSourcesAmong(bricks: readonly string[], limitMs: number): Promise<SoleSources> {
    return countLosses(this.#set, failoverRules(this.#set), bricks, limitMs)
  }

  statistics(): readonly CrawlStatistics[] {
    return this.daemon?.history ?? []
  }

  counts(): Promise<readonly (number | undefined)[]> {
    return indexCounts(this.#set)
  }

  info({ paths = true }: HealInfoWanted = {}): Promise<readonly BrickHealInfo[]> {
    return this.#admission.withCatchingUp(() => this.#indexed(paths))
  }

  #indexed(paths: boolean): Promise<readonly BrickHealInfo[]> {
    const set = this.#set
    const described = new Map<Gfid, Promise<HealEntry | undefined>>()
    return Promise.all(
      set.children.map(async ({ name: brick }, index) => {
        if (!set.isUp(index)) return { brick, entries: failure(Errno.ENOTCONN) }
        const entries: HealEntry[] = []
        const failed = await new IndexView(set, index, HEAL_CTX).search(
          IndexKind.PENDING,
          () => entries.length > 0,
          async page => {
            await forEachConcurrently(page, INFO_AT_ONCE, async ({ gfid }) => {
              if (!described.has(gfid)) described.set(gfid, this.#describe(gfid, paths))
              const entry = await described.get(gfid)
              if (entry !== undefined) entries.push(entry)
            })
            return true
          },
        )
        return { brick, entries: failed ?? entries }
      }),
    )
  }

  /** A majority decides, so a disperse set has no split-brain. */
  async resolve(_resolution: unknown, file: string | undefined): Promise<readonly Resolved[]> {
    return file === undefined
      ? []
      : [{ file, outcome: 'failed', reason: 'File not in split-brain' }]
  }

  /** The heal of the root marks each entry that it creates, and so reaches the whole tree. */
  async markEmpty(brick: string): Promise<Failure | undefined> {
    const set = this.#set
    const index = set.children.findIndex(child => child.name === brick)
    if (index < 0) return failure(Errno.EINVAL)
    const others = set.up & ~only(index)
    if (!set.hasQuorum(others)) return failure(Errno.ENOTCONN)
    const { root } = set.self.inodes
    const [failed] = failuresIn(
      await set.addTo(others, HEAL_CTX, root, () => ({ dirty: Change.DATA })),
    )
    return failed ?? failuresIn(await syncBricks(set, others, root))[0]
  }

  #describe(gfid: Gfid, paths: boolean): Promise<HealEntry | undefined> {
    const set = this.#set
    return set.withInode(gfid, 0, async inode => {
      const found = await survey(set, inode)
      const { kind, stat, present, stale = NO_CHILDREN } = found
      if (kind !== 'damaged' || stat === undefined) return undefined
      const source = set.child(first(present & ~stale))
      const names = inode.isRoot ? [] : paths ? await namesOn(source, HEAL_CTX, inode) : undefined
      return {
        gfid,
        path: paths && names !== undefined ? `/${names.join('/')}` : undefined,
        state: 'pending',
        reason: this.#reason(gfid, found),
        age: Math.max(0, set.env.clock.wall().sec - stat.ctime),
        bytesLeft:
          stat.isRegular && found.hasDataPending
            ? await bytesLeftOf({ set, gfid, bricks: set.up, size: stat.size })
            : undefined,
      }
    })
  }

  #reason(gfid: Gfid, { stale, missing }: Survey): string {
    const set = this.#set
    const parts: string[] = []
    if (stale === undefined) parts.push(`fewer than ${set.dataCount} fragments match`)
    else if (stale !== NO_CHILDREN) parts.push(`${brickNames(set, stale)} missed changes`)
    if (missing !== NO_CHILDREN) parts.push(`it is not on ${brickNames(set, missing)} yet`)
    const last = this.#memory.reason(gfid)
    if (set.up !== set.all) parts.push(`waits for ${brickNames(set, set.all & ~set.up)}`)
    else if (last !== undefined) parts.push(`the last heal: ${last}`)
    return parts.length === 0 ? 'a change was interrupted' : parts.join('; ')
  }
}
