/**
 * SilenceWatch: finds the bricks that are silent, or whose disks hang, while the rest of their set works.
 * It counts ticks instead of time, so that a pause of this process is one tick of silence.
 */

import type { BrickLink, GraphInfo, Timer } from '@ashlar/core'
import { type ChildMask, has, indices, NO_CHILDREN, only, where, without } from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'
import { TICK_MS } from './late-reads.ts'

/** A brick is troubled after this part of the timeout. For the remainder the rest of its set must work. */
const TROUBLED_PART = 1 / 3
/** The watch goes on for so long after the last call, since eager locks outlive their calls. */
const IDLE_TICKS = 24

/** The bricks of one server usually fail together. A fop that visits several sets must not wait for each. */
const watchesOf = new WeakMap<GraphInfo, SilenceWatch[]>()

export interface SilenceEvents {
  /** Called at each tick while bricks are troubled. `due`: those that have been so, alone, for the timeout. */
  troubled(due: ChildMask): void
  /** This process has not run for so long that bricks may have fenced it. */
  paused(): void
}

export class SilenceWatch {
  readonly #set: ChildSet
  readonly #events: SilenceEvents
  readonly #others: readonly SilenceWatch[]
  /** By child. */
  readonly #silentMs: number[]
  readonly #aloneMs: number[]
  #timer: Timer | undefined
  #pausedAfter = Number.POSITIVE_INFINITY
  #ticks = 0
  #idleTicks = 0
  #stopped = false

  constructor(set: ChildSet, events: SilenceEvents) {
    this.#set = set
    this.#events = events
    this.#silentMs = set.children.map(() => 0)
    this.#aloneMs = set.children.map(() => 0)
    const watches = watchesOf.getOrInsert(set.self.graph, [])
    watches.push(this)
    this.#others = watches
  }

  wake(): void {
    if (this.#timer !== undefined || this.#stopped) return
    const { clock } = this.#set.env
    const timeoutMs = Math.max(
      ...this.#set.children.map(({ brickLink: link }) => link?.timeoutMs ?? 0),
    )
    if (timeoutMs === 0) return this.#sleep()
    this.#pausedAfter = clock.monotonic() + TICK_MS + timeoutMs / 2
    this.#timer = clock.after(TICK_MS, () => this.#tick())
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }

  /** After a pause, a fop can arrive before the overdue tick. */
  checkPause(): void {
    if (this.#set.env.clock.monotonic() < this.#pausedAfter) return
    this.#pausedAfter = Number.POSITIVE_INFINITY
    this.#events.paused()
  }

  /** How long the brick or its disk has not replied. */
  waitedMs(index: number): number {
    return Math.max(this.#silentMs[index] ?? 0, this.#set.child(index).brickLink?.stalledMs ?? 0)
  }

  /** The connected bricks that have the liveness program, and are not troubled. */
  get working(): ChildMask {
    return this.#set.up & this.#responsive
  }

  get #responsive(): ChildMask {
    return where(
      this.#set.count,
      index => this.waitedMs(index) < this.#timeoutMs(index) * TROUBLED_PART,
    )
  }

  /** A brick that is catching up after a power failure is not up yet, but already gets lock requests. */
  get #inUse(): ChildMask {
    return this.#set.up | this.#set.arriving
  }

  #timeoutMs(index: number): number {
    return this.#set.child(index).brickLink?.timeoutMs ?? 0
  }

  #sleep(): void {
    this.#pausedAfter = Number.POSITIVE_INFINITY
    for (const { brickLink: link } of this.#set.children) link?.sleep()
  }

  #tick(): void {
    const set = this.#set
    this.checkPause()
    const inUse = this.#inUse
    const samples = set.children.map(({ brickLink: link, index }) =>
      has(inUse, index) ? link?.sample() : undefined,
    )
    for (const [index, sample] of samples.entries())
      this.#silentMs[index] = sample?.silent === true ? (this.#silentMs[index] ?? 0) + TICK_MS : 0
    const overdue = samples.flatMap(sample => sample?.overdue ?? [])
    this.#ticks += 1
    if (overdue.length === 0) this.#aloneMs.fill(0)
    else {
      if (this.#ticks % 2 === 0) this.#probe(overdue.includes('fop'))
      this.#judge()
    }
    this.#idleTicks = samples.some(sample => sample?.idle === false) ? 0 : this.#idleTicks + 1
    this.#timer = undefined
    if (this.#idleTicks < IDLE_TICKS) this.wake()
    else this.#sleep()
  }

  /** Probes all bricks: the overdue call may wait for a lock whose holder waits for another brick. */
  #probe(testsDisk: boolean): void {
    for (const link of this.#links(this.#inUse)) link.probe(testsDisk)
  }

  #links(bricks: ChildMask): BrickLink[] {
    return indices(bricks).flatMap(index => this.#set.child(index).brickLink ?? [])
  }

  #judge(): void {
    const set = this.#set
    const { working } = this
    const troubled =
      without(this.#inUse, this.#responsive) & where(set.count, index => this.#timeoutMs(index) > 0)
    const alone = set.suffices(working) ? troubled : NO_CHILDREN
    let due = NO_CHILDREN
    for (const [index, ms] of this.#aloneMs.entries()) {
      this.#aloneMs[index] = has(alone, index) ? ms + TICK_MS : 0
      if (!has(alone, index)) continue
      if (ms === 0) this.#warnOthers(set.child(index).brickLink?.host)
      if (ms >= this.#timeoutMs(index) * (1 - TROUBLED_PART)) due |= only(index)
    }
    if (troubled !== NO_CHILDREN) this.#events.troubled(due)
  }

  #warnOthers(host: string | undefined): void {
    for (const other of this.#others) {
      for (const link of other.#links(other.#set.up)) if (link.host === host) link.probe(false)
    }
  }
}
