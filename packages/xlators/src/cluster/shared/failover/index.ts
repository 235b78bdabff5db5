/** Failover: drops a silent brick early if the rest of its set can do without it. README.md has the design. */

import { delay, type Dict, type Gfid, inodeLoc, onBug, type Reply, ROOT_CTX } from '@ashlar/core'
import { type ChildMask, indices, NO_CHILDREN, without } from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'
import { succeeded } from '../replies.ts'
import { Absences } from './absences.ts'
import { SilenceWatch, TICK_MS } from './silence.ts'

/** For so long, bricks that were found to have an inode's current data are not queried again. */
const CHECKED_MS = 1000
/** The pause before a brick that a change needs is considered again. */
const RETRY_MS = 1000

/** `removal`: of a directory, whose emptiness only current copies can judge. */
export type Use = 'read' | 'change' | 'removal'

export interface FailoverRules {
  /** The xdata of a lookup that returns an inode's state. */
  readonly xdata: Dict
  /** Whether the bricks that have replied to such a lookup are enough. At least one has the inode. */
  serves(replies: readonly (Reply<'lookup'> | undefined)[], use: Use): boolean
}

/** Returns the inodes that a fop needs. */
export type Subjects = () => readonly Gfid[]

export class Failover {
  readonly absences: Absences
  /** The changes in flight. Dropping a brick that one of them needs would fail it halfway. */
  readonly changes = new Set<Subjects>()
  readonly #set: ChildSet
  readonly #rules: FailoverRules
  readonly #watch: SilenceWatch
  /** The bricks that will be dropped unless a change in flight needs them. */
  #leaving = NO_CHILDREN
  #retryAt = Number.NEGATIVE_INFINITY
  /** After a pause of this process: resolves when it has read its connections. */
  #resuming: Promise<void> | undefined
  readonly #checks = new Map<string, Promise<boolean>>()
  #checksSince = 0
  #stopped = false

  constructor(set: ChildSet, rules: FailoverRules) {
    this.#set = set
    this.#rules = rules
    this.absences = new Absences(set)
    this.#watch = new SilenceWatch(set, {
      troubled: due => this.#troubled(due),
      paused: () => {
        this.#resuming ??= delay(set.env.clock, TICK_MS).then(() => (this.#resuming = undefined))
      },
    })
    for (const { brickLink: link, index } of set.children) {
      link?.attach({
        woken: () => this.#watch.wake(),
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

  /** True if a change must call `ready` first. */
  get unsettled(): boolean {
    this.#watch.checkPause()
    return (this.#set.awaited | this.#leaving) !== NO_CHILDREN || this.#resuming !== undefined
  }

  /** Waits while the inodes need a brick that is awaited. Returns true if it had to. */
  async ready(gfids: readonly Gfid[], use: Use): Promise<boolean> {
    const set = this.#set
    await this.#resuming
    for (let waited = false; ; ) {
      const { generation, awaited } = set
      const leaving = this.#leaving
      if ((awaited | leaving) === NO_CHILDREN) return waited
      const served = await this.#serve(without(set.up, leaving), gfids, use)
      waited ||= !served
      if (generation !== set.generation || awaited !== set.awaited || leaving !== this.#leaving)
        continue
      if (served) return waited
      // A change in progress can make the replies differ, and a heal can make the brick unnecessary.
      await this.absences.change(CHECKED_MS)
    }
  }

  async #serve(bricks: ChildMask, gfids: readonly Gfid[], use: Use): Promise<boolean> {
    if (!this.#set.hasQuorum(bricks)) return false
    return !(await Promise.all(gfids.map(gfid => this.#check(bricks, gfid, use)))).includes(false)
  }

  #check(bricks: ChildMask, gfid: Gfid, use: Use): Promise<boolean> {
    const set = this.#set
    const now = set.env.clock.monotonic()
    if (now - this.#checksSince >= CHECKED_MS) {
      this.#checks.clear()
      this.#checksSince = now
    }
    const key = `${set.generation} ${bricks} ${use} ${gfid}`
    const check =
      this.#checks.get(key) ??
      set.withInode(gfid, 0, async inode => {
        const args = { loc: inodeLoc(inode), xdata: this.#rules.xdata }
        const replies = await set.onAll(bricks, child => child.lookup(ROOT_CTX, args))
        return succeeded(replies) === NO_CHILDREN || this.#rules.serves(replies, use)
      })
    this.#checks.set(key, check)
    return check
  }

  #troubled(due: ChildMask): void {
    const { env } = this.#set
    this.absences.recall()
    if (
      due === NO_CHILDREN ||
      this.#leaving !== NO_CHILDREN ||
      env.clock.monotonic() < this.#retryAt
    )
      return
    this.#leaving = due
    this.#dropUnlessNeeded(due)
      .catch(onBug(env, 'a failover'))
      .finally(() => {
        this.#leaving = NO_CHILDREN
        this.absences.wake()
      })
  }

  async #dropUnlessNeeded(due: ChildMask): Promise<void> {
    const set = this.#set
    const { generation } = set
    const rest = this.#watch.working
    const gfids = [...this.changes].flatMap(subjects => subjects())
    if (!(await this.#serve(rest, gfids, 'change'))) {
      this.#retryAt = set.env.clock.monotonic() + RETRY_MS
      return
    }
    if (this.#stopped || generation !== set.generation || rest !== this.#watch.working) return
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
