/**
 * Timeline: simulated time. Everything that happens is an event in one queue; between two events all
 * promises that the first one has set off run to their end, so that the order of everything follows
 * from the queue alone.
 */

import type { Clock, Timer } from '@ashlar/core'

interface Happening {
  readonly at: number
  /** Of two events at the same time, the one scheduled first runs first. */
  readonly serial: number
  readonly action: () => void
  cancelled: boolean
}

/** Wall-clock time at which every simulation begins, in seconds since 1970. */
const EPOCH_SEC = 1_700_000_000
/** A turn of Node's event loop costs more than most events. */
const EVENTS_PER_TURN = 64

export class Timeline {
  /** Milliseconds since the beginning. */
  now = 0
  /** Events so far. */
  count = 0
  /** Gets the exceptions of events, which otherwise end `run`. */
  onError: ((error: unknown) => void) | undefined
  readonly #heap: Happening[] = []
  #serials = 0

  /** Runs `action` after `ms`. */
  after(ms: number, action: () => void): Timer {
    const serial = this.#serials++
    const happening = { at: this.now + Math.max(0, ms), serial, action, cancelled: false }
    this.#push(happening)
    return {
      cancel: () => {
        happening.cancelled = true
      },
    }
  }

  /** Runs events until `done` returns true. Returns false if the time `until` comes first. */
  run(until: number, done: () => boolean = () => false): Promise<boolean> {
    return new Promise((resolve, reject) => {
      let isOver = false
      let queued = 0
      // Node runs all promises and ticks between two immediates, also within one turn of its loop.
      const step = (): void => {
        if (isOver) return
        if (--queued === 0) queue()
        try {
          const isDone = done()
          isOver = isDone || !this.#runNext(until)
          if (isOver) resolve(isDone)
        } catch (error) {
          isOver = true
          reject(error as Error)
        }
      }
      const queue = (): void => {
        for (; queued < EVENTS_PER_TURN; queued++) setImmediate(step)
      }
      queue()
    })
  }

  /** Resolves after `ms`, while `run` is running. */
  sleep(ms: number): Promise<void> {
    return new Promise(resolve => this.after(ms, resolve))
  }

  /** The clock of a host. Its timers do not fire while `alive` returns false, nor before `pausedUntil`. */
  clock(alive: () => boolean, pausedUntil: () => number = () => 0): Clock {
    return {
      monotonic: () => this.now,
      wall: () => {
        const sec = Math.floor(this.now / 1000)
        return { sec: EPOCH_SEC + sec, nsec: Math.floor((this.now - sec * 1000) * 1e6) }
      },
      after: (ms, action) => {
        const fire = (): void => {
          if (pausedUntil() > this.now) timer = this.after(pausedUntil() - this.now + 0.001, fire)
          else if (alive()) action()
        }
        let timer = this.after(ms, fire)
        return { cancel: () => timer.cancel() }
      },
    }
  }

  /** Returns false if no event is due by `until`. */
  #runNext(until: number): boolean {
    while (this.#heap[0]?.cancelled === true) this.#pop()
    const next = this.#heap[0]
    if (next === undefined || next.at > until) {
      this.now = Math.max(this.now, until)
      return false
    }
    this.#pop()
    this.now = next.at
    this.count += 1
    try {
      next.action()
    } catch (error) {
      if (this.onError === undefined) throw error
      this.onError(error)
    }
    return true
  }

  #push(happening: Happening): void {
    const heap = this.#heap
    let at = heap.push(happening) - 1
    while (at > 0) {
      const parent = (at - 1) >> 1
      if (!earlier(happening, heap[parent] as Happening)) break
      heap[at] = heap[parent] as Happening
      at = parent
    }
    heap[at] = happening
  }

  #pop(): void {
    const heap = this.#heap
    const last = heap.pop() as Happening
    if (heap.length === 0) return
    let at = 0
    for (;;) {
      let child = at * 2 + 1
      if (child >= heap.length) break
      if (
        child + 1 < heap.length &&
        earlier(heap[child + 1] as Happening, heap[child] as Happening)
      )
        child += 1
      if (!earlier(heap[child] as Happening, last)) break
      heap[at] = heap[child] as Happening
      at = child
    }
    heap[at] = last
  }
}

function earlier(one: Happening, other: Happening): boolean {
  return one.at < other.at || (one.at === other.at && one.serial < other.serial)
}
