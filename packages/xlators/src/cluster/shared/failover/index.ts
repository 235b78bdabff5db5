/** Failover: drops a silent brick early if the rest of its set can do without it. README.md has the design. */

import {
  assert,
  Backoff,
  type Ctx,
  delay,
  type Dict,
  type Gfid,
  hasLostLock,
  inodeLoc,
  onBug,
  ROOT_CTX,
  UNLINKED_LOOKUP,
} from '@ashlar/core'
import {
  type ChildMask,
  has,
  indices,
  NO_CHILDREN,
  only,
  OPEN_FD_COUNT,
  without,
} from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'
import { type Lookups, succeeded } from '../replies.ts'
import { Absences } from './absences.ts'
import { TICK_MS } from './late-reads.ts'
import { isJustRemoved, requestRemovals, showRemoval } from '../sightings.ts'
import { SilenceWatch } from './silence.ts'

/** For so long, bricks that were found to have an inode's current data are not queried again. */
const CHECKED_MS = 1000
/** The pause before a brick that a change needs is considered again. */
const RETRY_MS = 1000
/** The first pause before a check is repeated. It doubles up to `CHECKED_MS`. */
const PAUSE_FIRST_MS = 10
/** A brick that has announced its stop and is still connected after this time is used as before. */
const STOPPING_MS_MAX = 10_000

/** `removal`: of a directory, whose emptiness only current copies can judge. */
export type Use = 'read' | 'change' | 'removal'
/**
 * A file that is renamed (`entry`) or deleted (`unlink`) only has to exist on a quorum. But an absent brick
 * frees a deleted file when it is healed, so one that is open must not depend on that brick.
 */
export type Need = Use | 'entry' | 'unlink'

export interface FailoverRules {
  /** The xdata of a lookup that returns an inode's state. */
  readonly xdata: Dict
  /** Whether the bricks that have replied to such a lookup are enough. At least one has the inode. */
  serves(replies: Lookups, use: Use): boolean
  /** The bricks that may have missed a change of the inode or of its links. */
  blamed(replies: Lookups): ChildMask
  /** Whether the inode is in a split-brain that the bricks without a reply could not decide. */
  isSplit?(replies: Lookups): boolean
  /** Whether `bricks` alone could heal the inode, judged by the replies of all. */
  areSources(replies: Lookups, bricks: ChildMask): boolean
  /** `absent-brick-timeout`. */
  absenceMs(): number
}

export interface Change {
  /** Returns the inodes that it needs. */
  readonly subjects: () => readonly Gfid[]
  /** The bricks that can take part. One that has connected since it began cannot, unless it may be repeated. */
  readonly bricks: ChildMask
}

export class Failover {
  readonly absences: Absences
  /** The changes in flight. Dropping a brick that one of them needs would fail it halfway. */
  readonly changes = new Set<Change>()
  readonly #set: ChildSet
  readonly #rules: FailoverRules
  readonly #watch: SilenceWatch
  /** The bricks that will be dropped unless a change in flight needs them. */
  #dropping = NO_CHILDREN
  /** The bricks that have announced their stop. */
  #stopping = NO_CHILDREN
  #retryAt = Number.NEGATIVE_INFINITY
  /** After a pause of this process: resolves when it has read its connections. */
  #resuming: Promise<void> | undefined
  readonly #checks = new Map<string, Promise<boolean>>()
  #checksSince = 0
  #stopped = false

  constructor(set: ChildSet, rules: FailoverRules) {
    this.#set = set
    this.#rules = rules
    // Daemons repeat their work later.
    const isDaemon = (set.self.graph.process.clientPid ?? 0) < 0
    this.absences = new Absences(set, () => (isDaemon ? 0 : rules.absenceMs()))
    this.#watch = new SilenceWatch(set, {
      troubled: due => this.#troubled(due),
      paused: () => {
        this.#resuming ??= delay(set.env.clock, TICK_MS).then(() => (this.#resuming = undefined))
      },
    })
    for (const { brickLink: link, index } of set.children) {
      link?.attach({
        woken: () => this.#watch.wake(),
        stopping: () => this.#letStop(index),
        fenced: () => {
          if (this.#stopped) return
          // The changes in flight have lost their locks, so no silent brick is kept for them. After an
          // outage TCP can take long to retransmit, while their other locks would block every client.
          this.changes.clear()
          this.absences.expect(index)
        },
      })
    }
  }

  stop(): void {
    this.#stopped = true
    this.#watch.stop()
    this.absences.stop()
  }

  /** Call before the set takes the brick for down. */
  brickDown(index: number): void {
    this.absences.brickDown(index)
    if (!has(this.#stopping, index)) return
    this.#stopping = without(this.#stopping, only(index))
    this.absences.wake()
  }

  /** The bricks that are up, and on which no change may come to depend. */
  get #leaving(): ChildMask {
    return this.#dropping | this.#stopping
  }

  /** True if the caller no longer wants to wait, or has lost its lock. Its fop then runs, and fails, as it would without a wait. */
  hasGivenUp(ctx: Ctx): boolean {
    return hasLostLock(ctx) || this.#set.self.graph.brickWaits.hasGivenUp(ctx)
  }

  /** True if the bricks that are up cannot serve the inodes now. */
  async needsAbsent(gfids: readonly Gfid[], use: Need): Promise<boolean> {
    for (const gfid of gfids) this.#checks.delete(this.#keyOf(this.#set.up, gfid, use))
    return !(await this.#serve(this.#set.up, gfids, use))
  }

  isJustRemoved(gfid: Gfid): Promise<boolean> {
    return isJustRemoved(this.#set, this.#rules, gfid)
  }

  /** True if a change must call `ready` first. */
  get unsettled(): boolean {
    this.#watch.checkPause()
    return (this.#set.awaited | this.#leaving) !== NO_CHILDREN || this.#resuming !== undefined
  }

  /** Waits while the inodes need a brick that is awaited. Returns true if it had to. */
  async ready(ctx: Ctx, gfids: readonly Gfid[], use: Need): Promise<boolean> {
    await this.#resuming
    if (await this.isReady(gfids, use)) return false
    using _ = this.#set.self.graph.brickWaits.begin()
    for (const backoff = new Backoff(PAUSE_FIRST_MS, CHECKED_MS); !this.hasGivenUp(ctx);) {
      // A change in progress can make the replies differ, and a heal can make the brick unnecessary.
      await this.absences.change(backoff.next())
      if (await this.isReady(gfids, use)) break
    }
    return true
  }

  /** False if the inodes need a brick that is awaited or leaving, or have needed one during the call. */
  async isReady(gfids: readonly Gfid[], use: Need): Promise<boolean> {
    const set = this.#set
    for (;;) {
      const { generation, awaited } = set
      const leaving = this.#leaving
      if ((awaited | leaving) === NO_CHILDREN) return true
      if (!(await this.#serve(without(set.up, leaving), gfids, use))) return false
      if (generation === set.generation && awaited === set.awaited && leaving === this.#leaving)
        return true
    }
  }

  async #serve(bricks: ChildMask, gfids: readonly Gfid[], use: Need): Promise<boolean> {
    if (!this.#set.hasQuorum(bricks)) return false
    return !(await Promise.all(gfids.map(gfid => this.#check(bricks, gfid, use)))).includes(false)
  }

  /** Whether the changes in flight can succeed on `rest`. */
  async #sufficesForChanges(rest: ChildMask): Promise<boolean> {
    const served = [...this.changes].map(({ subjects, bricks }) =>
      this.#serve(rest & bricks, subjects(), 'change'),
    )
    return this.#set.hasQuorum(rest) && !(await Promise.all(served)).includes(false)
  }

  #check(bricks: ChildMask, gfid: Gfid, use: Need): Promise<boolean> {
    const set = this.#set
    const now = set.env.clock.monotonic()
    if (now - this.#checksSince >= CHECKED_MS) {
      this.#checks.clear()
      this.#checksSince = now
    }
    const key = this.#keyOf(bricks, gfid, use)
    const check =
      this.#checks.get(key) ??
      set.withInode(gfid, 0, async inode => {
        const asked = requestRemovals(set, this.#rules.xdata)
        // A deleted file that this client has open can need an absent brick like any other.
        const xdata = inode.fdCount > 0 ? asked.clone().setUint(UNLINKED_LOOKUP, 1) : asked
        const args = {
          loc: inodeLoc(inode),
          xdata: use === 'unlink' ? xdata.clone().setUint(OPEN_FD_COUNT, 0) : xdata,
        }
        const replies = await set.onAll(bricks, child => child.lookup(ROOT_CTX, args))
        // The next unlink may be that of the last link.
        if (use === 'unlink') this.#checks.delete(key)
        if (succeeded(replies) === NO_CHILDREN || this.#suffice(replies, use)) return true
        if (this.#rules.isSplit?.(replies) === true) return true
        this.#checks.delete(key)
        return inode.fdCount === 0 && showRemoval(set, this.#rules, replies)
      })
    this.#checks.set(key, check)
    return check
  }

  #suffice(replies: Lookups, use: Need): boolean {
    if (use !== 'entry' && use !== 'unlink') return this.#rules.serves(replies, use)
    const isOpen = replies.some(
      reply =>
        reply?.ok === true &&
        reply.stat.nlink <= 1 &&
        (reply.xdata?.getNumber(OPEN_FD_COUNT) ?? 0) > 0,
    )
    return (
      (!isOpen && this.#set.suffices(succeeded(replies))) || this.#rules.serves(replies, 'change')
    )
  }

  #keyOf(bricks: ChildMask, gfid: Gfid, use: Need): string {
    return `${this.#set.generation} ${bricks} ${use} ${gfid}`
  }

  /** Resolves when no change in flight, and no lock of a translator above, needs the brick. New changes that do wait until it is back. */
  async #letStop(index: number): Promise<void> {
    const set = this.#set
    const { losses } = set
    const isUp = (): boolean => set.isUp(index) && !has(set.lostSince(losses), index)
    if (!isUp()) return
    this.#stopping |= only(index)
    // Another brick may be back already. The stop does not wait as long as the pause between two attempts.
    for (const { brickLink } of set.children) brickLink?.retryNow()
    set.env.clock.after(STOPPING_MS_MAX, () => {
      if (isUp()) this.#stopping = without(this.#stopping, only(index))
    })
    while (isUp() && has(this.#stopping, index) && !this.#stopped) {
      const isSpare =
        this.changes.size === 0 || (await this.#sufficesForChanges(without(set.up, this.#leaving)))
      const locks = [...set.forwardedLocks].filter(lock => lock.needs(this.#leaving))
      if (isSpare && locks.length === 0) return
      // A brick that is back can take this one's place. Their holders may be waiting on another set.
      await Promise.all(locks.map(async lock => lock.extend()))
      await delay(set.env.clock, PAUSE_FIRST_MS)
    }
  }

  #troubled(due: ChildMask): void {
    const { env } = this.#set
    this.absences.recall()
    if (
      due === NO_CHILDREN ||
      this.#dropping !== NO_CHILDREN ||
      env.clock.monotonic() < this.#retryAt
    )
      return
    this.#dropping = due
    this.#dropUnlessNeeded(due)
      .catch(onBug(env, 'a failover'))
      .finally(() => {
        this.#dropping = NO_CHILDREN
        this.absences.wake()
      })
  }

  async #dropUnlessNeeded(due: ChildMask): Promise<void> {
    const set = this.#set
    const { generation } = set
    const rest = this.#watch.working
    if (!(await this.#sufficesForChanges(rest))) {
      this.#retryAt = set.env.clock.monotonic() + RETRY_MS
      return
    }
    if (this.#stopped || generation !== set.generation || rest !== this.#watch.working) return
    assert(set.hasQuorum(rest), 'a brick is dropped only if a quorum remains')
    const witnesses = indices(rest).flatMap(index => set.child(index).brickLink ?? [])
    const setLatencyMs = Math.ceil(Math.max(...witnesses.map(link => link.latencyMs)))
    for (const index of indices(due)) {
      const latencyMs = this.#watch.waitedMs(index)
      const drops = this.absences.drop(index)
      const dropout = { brick: set.child(index).name, drops, latencyMs, setLatencyMs }
      set.env.log.warning('a brick does not reply while its set does, and is dropped', dropout)
      for (const link of witnesses) link.report(dropout)
    }
  }
}
