/** Retrier: repeats the steps of a job that fail for a passing reason, such as a brick restart. */

import { delay, Errno, type Graph } from '@ashlar/core'
import type { Distribution } from '../volume.ts'
import { MigrationError } from './steps.ts'

/** Attempts while all subvolumes stay up. An attempt that an outage ends is not counted. */
const ATTEMPTS_MAX = 5
const OUTAGES_MAX = 20
const BACKOFF_MS = 100
/** A longer outage fails the job. `start` resumes it. */
const OUTAGE_MS_MAX = 30 * 60_000
const POLL_MS = 200

/** Ends the job: it was stopped, or cannot go on. */
export class JobEnded extends Error {
  override name = 'JobEnded'
}

/** The names of the replica sets whose reachable bricks may all be stale. */
export function uncertainSetsOf(graph: Graph): string[] {
  return [...graph.xlators()]
    .filter(({ xlator }) => xlator.mayServeStaleData?.() === true)
    .map(({ name }) => name)
}

export class Retrier {
  readonly #volume: Distribution
  readonly #uncertainSets: () => string[]
  readonly #signal: AbortSignal
  readonly #outageMs: number

  constructor(
    volume: Distribution,
    uncertainSets: () => string[],
    signal: AbortSignal,
    outageMs = OUTAGE_MS_MAX,
  ) {
    this.#uncertainSets = uncertainSets
    this.#volume = volume
    this.#signal = signal
    this.#outageMs = outageMs
  }

  /** What the job is waiting for, if anything. */
  get waitingFor(): string | undefined {
    const { children, childUp } = this.#volume
    const down = children.filter(child => childUp[child.index] !== true).map(({ name }) => name)
    if (down.length > 0) return `subvolume ${down.join(', ')} is down`
    // Migrating a stale replica would make self-heal delete the current one.
    const [set] = this.#uncertainSets()
    return set && `a brick of ${set} is down, and may have the only current data`
  }

  /**
   * Returns the step's result, or its last error. Throws JobEnded. Before it acts on what it has
   * read, the step calls `requireStable`, which throws if a brick has gone down meanwhile.
   */
  async run<T>(step: (requireStable: () => void) => Promise<T>): Promise<T | MigrationError> {
    const { clock } = this.#volume.self.env
    const outages = (): number => this.#volume.outages
    const outagesAtFirst = outages()
    for (let attempts = 1; ;) {
      await this.#allUp()
      const before = outages()
      try {
        return await step(() => {
          if (outages() !== before) throw new MigrationError('retry', 'a brick disconnected')
        })
      } catch (error) {
        if (!(error instanceof MigrationError)) throw error
        if (this.#signal.aborted) throw new JobEnded('stopped')
        if (error.verdict !== 'retry') return error
        if (error.errno === Errno.ENOSPC || error.errno === Errno.EDQUOT) {
          return new MigrationError('skipped', 'the destination is full', error.errno)
        }
        if (outages() === before || outages() - outagesAtFirst > OUTAGES_MAX) attempts++
        if (attempts > ATTEMPTS_MAX) return error
        await delay(clock, BACKOFF_MS * 2 ** (attempts - 1), this.#signal)
      }
    }
  }

  async #allUp(): Promise<void> {
    const { clock } = this.#volume.self.env
    const deadline = clock.monotonic() + this.#outageMs
    for (;;) {
      if (this.#signal.aborted) throw new JobEnded('stopped')
      const { waitingFor } = this
      if (waitingFor === undefined) return
      if (clock.monotonic() > deadline) throw new JobEnded(waitingFor)
      await delay(clock, POLL_MS, this.#signal)
    }
  }
}
