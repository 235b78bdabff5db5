/**
 * Absences: decides which bricks are awaited, so that a fop which needs one waits instead of failing.
 *
 *   - A brick that this client has dropped early, or that has fenced it, is awaited for as long as the
 *     fop would have waited without failover.
 *   - Any brick that is down is awaited for `absent-brick-timeout`, while the rest of its set has quorum.
 */

import type { BrickLink, ProcessInfo, Timer } from '@ashlar/core'
import { type ChildMask, has, indices, NO_CHILDREN, only, where, without } from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'

/** From the second drop on, a brick is kept out for this time, which doubles with each further one. */
const HOLD_FIRST_MS = 5000
const HOLD_MAX_MS = 300_000
/** After this time without a drop, a brick's earlier ones no longer count. */
const FORGIVEN_MS = 600_000
/**
 * A set that loses its quorum goes on waiting for so long if another brick was down before. That
 * brick may be back already, and a client reconnects within 3 s.
 */
const GRACE_MS = 5000
/** Bricks that go down within this time have usually been stopped together, so one attempt to reconnect decides. */
const WHILE_MS = 1000

interface Absence {
  drops: number
  droppedAt: number
  /** Ends the hold, or else the wait. */
  timer: Timer | undefined
  held: boolean
  downAt: number
  /** Runs for `absent-brick-timeout` after `downAt`. */
  missing: Timer | undefined
}

/** Those of all graphs of a process that have not stopped. */
const running = new WeakMap<ProcessInfo, Set<Absences>>()

export class Absences {
  /** Counts the bricks that have come back while they were awaited. */
  returns = 0
  /** The bricks that are down only because of an early drop or a fence. */
  dropped: ChildMask = NO_CHILDREN
  readonly #set: ChildSet
  readonly #timeoutMs: () => number
  readonly #absences: readonly Absence[]
  readonly #waiting = new Set<() => void>()
  readonly #ofProcess: Set<Absences>
  #down: ChildMask = NO_CHILDREN
  /** The bricks that have been up in this graph. */
  #seen: ChildMask = NO_CHILDREN
  #grace: Timer | undefined
  #stopped = false

  constructor(set: ChildSet, timeoutMs: () => number) {
    this.#set = set
    this.#timeoutMs = timeoutMs
    const { process } = set.self.graph
    this.#ofProcess = running.getOrInsert(process, new Set()).add(this)
    this.#absences = set.children.map(() => ({
      drops: 0,
      droppedAt: 0,
      timer: undefined,
      held: false,
      downAt: 0,
      missing: undefined,
    }))
  }

  /** Disconnects a brick, and returns the number of its recent drops. */
  drop(index: number): number {
    const { clock } = this.#set.env
    const absence = this.#of(index)
    if (clock.monotonic() - absence.droppedAt > FORGIVEN_MS) absence.drops = 0
    absence.drops += 1
    absence.droppedAt = clock.monotonic()
    this.dropped |= only(index)
    this.#update()
    this.#link(index).drop()
    const holdMs = absence.drops === 1 ? 0 : HOLD_FIRST_MS * 2 ** (absence.drops - 2)
    absence.held = true
    absence.timer?.cancel()
    absence.timer = clock.after(Math.min(holdMs, HOLD_MAX_MS), () => this.expect(index))
    return absence.drops
  }

  /** Lets the brick reconnect, and begins the wait for it. */
  expect(index: number): void {
    const absence = this.#of(index)
    const link = this.#link(index)
    this.dropped |= only(index)
    this.#update()
    absence.held = false
    absence.timer?.cancel()
    absence.timer = this.#set.env.clock.after(link.patienceMs, () => this.#end(only(index)))
    link.reconnect()
  }

  /** Ends all holds, because the set needs its bricks. */
  recall(): void {
    for (const [index, { held }] of this.#absences.entries()) if (held) this.expect(index)
  }

  /** Applies a new `absent-brick-timeout`. The brick that is kept out may also have been replaced. */
  reconfigure(): void {
    this.recall()
    for (const index of indices(this.#down)) this.#miss(index)
    this.#changed()
  }

  /** Call before the set takes the brick for down. */
  brickDown(index: number): void {
    const set = this.#set
    this.recall()
    if (has(this.#down, index) || this.#stopped) return
    const now = set.env.clock.monotonic()
    const losesQuorum = set.hasQuorum(set.up) && !set.hasQuorum(without(set.up, only(index)))
    const earlier = losesQuorum ? indices(this.#down) : []
    this.#of(index).downAt =
      (has(this.#seen, index) ? undefined : this.#earlierDownAt(index)) ?? now
    this.#down |= only(index)
    this.#miss(index)
    if (earlier.some(i => now - this.#of(i).downAt >= WHILE_MS)) this.#beginGrace()
    else if (earlier.length > 0 && this.#missing !== NO_CHILDREN) this.#beginGraceForAttempts()
    this.#update()
  }

  /** Call when any brick has come up. */
  brickUp(index: number): void {
    if (this.#set.awaited !== NO_CHILDREN) this.returns += 1
    this.#down = without(this.#down, only(index))
    this.#seen |= only(index)
    this.#miss(index)
    this.#end(only(index))
    this.#endWaitsForReplaced(index)
  }

  /** Resolves when a brick has come up or is no longer awaited, and at the latest after `ms`. */
  change(ms: number): Promise<void> {
    this.recall()
    return new Promise(resolve => {
      const done = (): void => {
        timer.cancel()
        this.#waiting.delete(done)
        resolve()
      }
      const timer = this.#set.env.clock.after(ms, done)
      this.#waiting.add(done)
    })
  }

  wake(): void {
    for (const done of [...this.#waiting]) done()
  }

  stop(): void {
    this.#stopped = true
    this.#ofProcess.delete(this)
    this.#grace?.cancel()
    for (const index of indices(this.#down)) this.#miss(index)
    this.#end(this.#set.all)
  }

  /** When the brick went down for the previous graph. Each switch would otherwise start the wait again. */
  #earlierDownAt(index: number): number | undefined {
    const { name } = this.#set.child(index)
    for (const other of this.#ofProcess)
      for (const at of indices(other.#down))
        if (other.#set.child(at).name === name) return other.#of(at).downAt
    return undefined
  }

  /** An earlier graph would wait for a brick that this one has replaced, and hold up the switch. */
  #endWaitsForReplaced(index: number): void {
    const { name, cacheLink } = this.#set.child(index)
    for (const earlier of this.#ofProcess) {
      if (earlier === this) return
      for (const at of indices(earlier.#down)) {
        const old = earlier.#set.child(at)
        if (old.name !== name || old.cacheLink?.place() === cacheLink?.place()) continue
        earlier.#of(at).downAt = Number.NEGATIVE_INFINITY
        earlier.#miss(at)
        earlier.#end(only(at))
      }
    }
  }

  get #missing(): ChildMask {
    return where(this.#set.count, index => this.#of(index).missing !== undefined)
  }

  /** Starts, adjusts or ends the wait for a brick, according to its state and the option. */
  #miss(index: number): void {
    const { clock } = this.#set.env
    const absence = this.#of(index)
    const leftMs = absence.downAt + this.#timeoutMs() - clock.monotonic()
    const reconnects = this.#set.child(index).brickLink !== undefined
    absence.missing?.cancel()
    absence.missing = undefined
    if (!has(this.#down, index) || !reconnects || leftMs <= 0 || this.#stopped) return
    absence.missing = clock.after(leftMs, () => {
      absence.missing = undefined
      this.#changed()
    })
  }

  /** It goes on while the bricks that would restore the quorum are connected, and reopen files or catch up. */
  #beginGrace(): void {
    const set = this.#set
    this.#grace?.cancel()
    this.#grace = set.env.clock.after(GRACE_MS, () => {
      this.#grace = undefined
      const reopening = where(set.count, index => set.child(index).brickLink?.isReopening === true)
      if (!set.hasQuorum(set.up) && set.hasQuorum(set.up | set.arriving | reopening))
        this.#beginGrace()
      else this.#changed()
    })
  }

  /** It ends early when so many bricks have proved to be down that the others are no quorum. */
  #beginGraceForAttempts(): void {
    const set = this.#set
    this.#beginGrace()
    const grace = this.#grace
    let failed = NO_CHILDREN
    for (const index of indices(this.#missing)) {
      this.#link(index).onFailedAttempt(() => {
        failed |= only(index)
        if (
          this.#grace !== grace ||
          set.hasQuorum(without(set.all, failed & this.#down & ~set.arriving))
        )
          return
        grace?.cancel()
        this.#grace = undefined
        this.#changed()
      })
    }
  }

  #update(): void {
    const set = this.#set
    const waits = this.#grace !== undefined || set.hasQuorum(without(set.up, this.#down))
    set.awaited = this.dropped | (waits ? this.#missing : NO_CHILDREN)
  }

  #changed(): void {
    this.#update()
    this.#set.reportDeferred()
    this.wake()
  }

  #end(bricks: ChildMask): void {
    for (const index of indices(bricks)) {
      this.#of(index).timer?.cancel()
      this.#of(index).held = false
    }
    this.dropped = without(this.dropped, bricks)
    this.#changed()
  }

  #of(index: number): Absence {
    return this.#absences[index] as Absence
  }

  #link(index: number): BrickLink {
    return this.#set.child(index).brickLink as BrickLink
  }
}
