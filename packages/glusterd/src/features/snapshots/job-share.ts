/** JobShare: the progress of one step of a snapshot's job on this server. */

import type { JobProblem, JobProgress } from '@ashlar/contract'
import type { Clock } from '@ashlar/core'
import type { MirrorProgress, Omitted } from '@ashlar/brick'

const PROBLEMS_MAX = 1000

export class JobShare {
  readonly #clock: Clock
  readonly #start: number
  /** By brick id. */
  readonly #bricks = new Map<string, MirrorProgress>()
  /** The step only reads, so its files count as scanned. */
  readonly #scans: boolean
  #problems: JobProblem[] = []
  #skipped = 0
  #end: { readonly at: number; readonly failure: string | undefined } | undefined

  constructor(clock: Clock, scans: boolean) {
    this.#clock = clock
    this.#scans = scans
    this.#start = clock.monotonic()
  }

  get hasEnded(): boolean {
    return this.#end !== undefined
  }

  reporter({ id }: { readonly id: string }): (progress: MirrorProgress) => void {
    return progress => void this.#bricks.set(id, progress)
  }

  omit(omitted: Omitted | null | undefined): void {
    const added = omitted?.files.map((file): JobProblem => ({ ...file, outcome: 'skipped' })) ?? []
    this.#problems = [...this.#problems, ...added].slice(0, PROBLEMS_MAX)
    this.#skipped += omitted?.count ?? 0
  }

  end(failure?: string): void {
    this.#end ??= { at: this.#clock.monotonic(), failure }
  }

  progress(): JobProgress {
    const bricks = [...this.#bricks.values()]
    const done = (unit: 'files' | 'bytes'): number =>
      bricks.reduce((sum, each) => sum + each[unit], 0)
    const left = (unit: 'files' | 'bytes'): number | null => {
      if (this.hasEnded) return 0
      if (bricks.some(({ total }) => total === undefined)) return null
      return bricks.reduce(
        (sum, each) => sum + Math.max(0, (each.total?.[unit] ?? 0) - each[unit]),
        0,
      )
    }
    const { at = this.#clock.monotonic(), failure } = this.#end ?? {}
    const [seconds, bytes, bytesLeft] = [(at - this.#start) / 1000, done('bytes'), left('bytes')]
    const hasRate = bytesLeft === 0 || (bytesLeft !== null && bytes > 0)
    return {
      state: this.hasEnded ? 'completed' : 'running',
      ...(failure !== undefined && { state: 'failed', reason: failure }),
      files: this.#scans ? 0 : done('files'),
      scanned: this.#scans ? done('files') : 0,
      bytes,
      filesLeft: left('files'),
      bytesLeft,
      failures: 0,
      skipped: this.#skipped,
      seconds,
      secondsLeft: hasRate ? (seconds * bytesLeft) / Math.max(1, bytes) : null,
      problems: this.#problems,
    }
  }
}
