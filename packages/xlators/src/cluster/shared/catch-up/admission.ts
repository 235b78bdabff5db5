/**
 * Admission: decides when a connected brick counts as up. A brick that has lost power looks as good
 * as the others, although it may lack acknowledged changes. It never serves beside a brick that has
 * kept those changes until the two have been compared.
 * The README of features/index has the design.
 */

import {
  assert,
  Backoff,
  Errno,
  errnoText,
  type Failure,
  onBug,
  ROOT_GFID,
  type Subvolume,
  type Timer,
} from '@ashlar/core'
import { type ChildMask, has, indices, NO_CHILDREN, only, without } from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'
import type { BrickHealInfo, HealEntry } from '../heal/healer.ts'
import { type CatchUpRules, Comparison } from './comparison.ts'
import { admissible, bricksOf } from './doubts.ts'

/** The delay before the next attempt doubles from the first to the last. */
const RETRY_FIRST_MS = 50
const RETRY_MAX_MS = 2000
/** A new graph waits this long for a comparison, and then starts without the brick. */
const START_MS_MAX = 5000
/** A hung brick accepts a connection, and its handshake would hold a new graph up until the ping timeout. */
const HANDSHAKE_MS_MAX = 10_000
/** Another client does the comparison, or a disconnect restarts it. */
const EXPECTED: ReadonlySet<Errno> = new Set([Errno.EAGAIN, Errno.EPERM, Errno.ENOTCONN])

export interface AdmissionEvents {
  up(child: Subvolume): void
  down(child: Subvolume): void
}

export class Admission {
  readonly #set: ChildSet
  readonly #rules: CatchUpRules
  readonly #events: AdmissionEvents
  /** Connected, and not known to have caught up with the whole set. */
  #behind: ChildMask = NO_CHILDREN
  /** The children that have connected or failed to, and those that the translator knows of. */
  #heard: ChildMask = NO_CHILDREN
  #announced: ChildMask = NO_CHILDREN
  #disconnects = 0
  #running = false
  #again = false
  #stopped = false
  #retry: Timer | undefined
  #start: Timer | undefined
  #handshakes: Timer | undefined
  readonly #backoff = new Backoff(RETRY_FIRST_MS, RETRY_MAX_MS)
  #problem: string | undefined

  constructor(set: ChildSet, rules: CatchUpRules, events: AdmissionEvents) {
    this.#set = set
    this.#rules = rules
    this.#events = events
  }

  connected(child: Subvolume, behind: boolean): void {
    const brick = only(child.index)
    this.#set.learnCapabilities(child)
    this.#set.arriving |= brick
    if (behind) this.#behind |= brick
    this.#changed(brick)
  }

  disconnected(child: Subvolume): void {
    const brick = only(child.index)
    if (((this.#set.arriving | this.#set.up) & brick) !== NO_CHILDREN) this.#disconnects += 1
    this.#set.arriving = without(this.#set.arriving, brick)
    this.#behind = without(this.#behind, brick)
    this.#announced |= brick
    this.#events.down(child)
    this.#changed(brick)
  }

  stop(): void {
    this.#stopped = true
    this.#retry?.cancel()
    this.#start?.cancel()
    this.#handshakes?.cancel()
  }

  /** Adds the root to the `heal info` of each brick that was catching up when `read` began. */
  async withCatchingUp(
    read: () => Promise<readonly BrickHealInfo[]>,
  ): Promise<readonly BrickHealInfo[]> {
    const bricks = this.#behind | this.#set.arriving
    const cause = this.#problem === undefined ? '' : `; the last attempt: ${this.#problem}`
    const reason = `catching up: a brick has lost power, and is yet to be compared with every brick of its set${cause}`
    const root: HealEntry = { gfid: ROOT_GFID, path: '/', state: 'pending', reason, age: undefined }
    return (await read()).map((info, index) => {
      const entries = 'ok' in info.entries ? [] : info.entries
      if (!has(bricks, index) || entries.some(({ gfid }) => gfid === ROOT_GFID)) return info
      return { ...info, entries: [root, ...entries] }
    })
  }

  #changed(brick: ChildMask): void {
    this.#heard |= brick
    this.#backoff.reset()
    this.#limitHandshakes()
    this.#wake()
  }

  /** A brick that has not replied yet counts as down until it does, if the set can do without it. */
  #limitHandshakes(): void {
    const set = this.#set
    this.#handshakes?.cancel()
    if (this.#stopped || this.#heard === set.all || !set.suffices(set.up | set.arriving)) return
    this.#handshakes = set.env.clock.after(HANDSHAKE_MS_MAX, () => {
      for (const index of indices(without(set.all, this.#heard)))
        this.disconnected(set.child(index))
    })
  }

  #wake(): void {
    const set = this.#set
    this.#retry?.cancel()
    if (this.#behind === NO_CHILDREN) return this.#admit(this.#set.arriving)
    if (this.#stopped || this.#heard !== set.all) return
    if ((this.#behind & set.up) === NO_CHILDREN)
      this.#admit(without(this.#set.arriving, this.#behind))
    // A doubted brick that came up alone would keep its witnesses waiting.
    if (!set.hasQuorum(set.up | this.#set.arriving)) return this.#announceWaiting()
    this.#start ??= set.env.clock.after(START_MS_MAX, () => this.#announceWaiting())
    this.#again = this.#running
    if (this.#running) return
    this.#running = true
    this.#attempt()
      .then(failed => {
        this.#running = false
        if (this.#again) this.#wake()
        else if (failed !== undefined) this.#retryAfter(failed)
      })
      .catch(onBug(set.env, 'comparing a brick that has lost power'))
  }

  async #attempt(): Promise<Failure | undefined> {
    const set = this.#set
    const members = set.up | this.#set.arriving
    const disconnects = this.#disconnects
    const isVoid = (): boolean => this.#stopped || disconnects !== this.#disconnects
    const comparison = new Comparison(set, this.#rules, members, isVoid)
    const unread = await comparison.survey(this.#behind)
    if (unread !== undefined || isVoid()) return unread
    // The doubts say nothing of a brick that has come up meanwhile.
    if (without(set.up, members) !== NO_CHILDREN) return undefined
    this.#behind = without(this.#behind, members) | bricksOf(comparison.doubts)
    this.#admit(admissible(comparison.doubts, set.up, this.#set.arriving & members))
    if (comparison.due.length === 0) return undefined
    const failed = await comparison.run()
    if (failed !== undefined) return failed
    this.#problem = undefined
    this.#again = true
    return undefined
  }

  #retryAfter({ errno }: Failure): void {
    if (this.#stopped) return
    const { clock, log } = this.#set.env
    if (!EXPECTED.has(errno) && this.#problem !== errnoText(errno)) {
      this.#problem = errnoText(errno)
      log.warning('a brick that has lost power cannot be compared with its set', {
        error: this.#problem,
      })
    }
    this.#retry = clock.after(this.#backoff.next(), () => this.#wake())
  }

  #admit(bricks: ChildMask): void {
    assert(
      without(bricks, this.#set.arriving) === NO_CHILDREN,
      'only a connected brick is admitted',
    )
    this.#set.arriving = without(this.#set.arriving, bricks)
    this.#announced |= bricks
    for (const index of indices(bricks)) this.#events.up(this.#set.child(index))
  }

  /** The graph starts only when every child has been reported as up or down. */
  #announceWaiting(): void {
    const bricks = without(this.#set.arriving, this.#announced)
    this.#announced |= bricks
    for (const index of indices(bricks)) this.#events.down(this.#set.child(index))
  }
}
