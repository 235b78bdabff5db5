/** Checker: checks this server's sets one after the other, and resumes from a checkpoint. */

import { delay, type Env } from '@ashlar/core'
import { shareUpTo } from '@ashlar/formats'
import {
  CommandFailed,
  Examination,
  type Finding,
  Interrupted,
  type RebalanceProgress,
  type Redundancy,
} from '@ashlar/xlators'
import type { CheckCheckpoint, CheckCounts, CheckJob } from './job.ts'
import { checkLeftovers, type Surroundings } from './leftovers.ts'
import { checkObjects, scanPage } from './set-check.ts'

/** Further findings are counted and logged. */
const FINDINGS_MAX = 1000
const RETRY_MS = 500
/** The check fails if a brick stays down or failing for this long. */
const OUTAGE_MS_MAX = 120_000

/** As a job: `files` counts the repaired findings, `failures` the others, `skipped` the pending heals. */
export interface CheckProgress extends RebalanceProgress {
  readonly findings: readonly Finding[]
}

export interface CheckerParts {
  readonly env: Env
  /** All sets of the volume, in order. */
  readonly sets: readonly Redundancy[]
  readonly job: CheckJob
  readonly brickName?: (child: string) => string
}

export class Checker {
  readonly #env: Env
  readonly #job: CheckJob
  readonly #exams: readonly Examination[]
  readonly #counts: CheckCounts
  readonly #findings: Finding[]
  #sets: number
  #after: string | null
  #seconds: number
  #state: CheckProgress['state'] = 'running'
  #reason: string | undefined

  constructor({ env, sets, job, brickName }: CheckerParts, from?: CheckCheckpoint) {
    this.#env = env
    this.#job = job
    this.#counts = { scanned: 0, bytes: 0, pending: 0, repaired: 0, open: 0, ...from?.counts }
    this.#findings = [...(from?.findings ?? [])]
    this.#sets = from?.sets ?? 0
    this.#after = from?.after ?? null
    this.#seconds = from?.seconds ?? 0
    const options = {
      repair: job.repair,
      report: (finding: Finding) => this.#report(finding),
      stopped: () => this.#state !== 'running',
      ...(brickName && { brickName }),
    }
    this.#exams = sets.map(set => new Examination(set, options))
  }

  get checkpoint(): CheckCheckpoint {
    const [sets, after, seconds] = [this.#sets, this.#after, this.#seconds]
    return { sets, after, seconds, counts: { ...this.#counts }, findings: [...this.#findings] }
  }

  get progress(): CheckProgress {
    const { counts, findings, seconds } = this.checkpoint
    const within = this.#after === null ? 0 : shareUpTo(this.#after)
    const done = this.#state === 'completed' ? 1 : (this.#sets + within) / this.#job.sets.length
    const secondsLeft = done > 0 ? (seconds * (1 - done)) / done : null
    const { scanned, bytes, repaired: files, open: failures, pending: skipped } = counts
    const figures = { scanned, bytes, files, failures, skipped, filesLeft: null, bytesLeft: null }
    const [state, reason] = [this.#state, this.#reason]
    return { state, reason, ...figures, seconds, secondsLeft, problems: [], findings }
  }

  stop(): void {
    if (this.#state === 'running') this.#state = 'stopped'
  }

  async run(): Promise<void> {
    const { clock } = this.#env
    let succeededAt = clock.monotonic()
    while (this.#state === 'running') {
      const position = this.#job.sets[this.#sets]
      if (position === undefined) return void (this.#state = 'completed')
      try {
        await this.#checkPage(position)
        this.#seconds += (clock.monotonic() - succeededAt) / 1000
        succeededAt = clock.monotonic()
        this.#reason = undefined
      } catch (error) {
        if (!(error instanceof Interrupted || error instanceof CommandFailed)) throw error
        if (this.#state !== 'running') return
        if (this.#reason === undefined) succeededAt = clock.monotonic()
        this.#reason = error.message
        if (clock.monotonic() - succeededAt > OUTAGE_MS_MAX) this.#state = 'failed'
        else await delay(clock, RETRY_MS)
      }
    }
  }

  async #checkPage(position: number): Promise<void> {
    const around = this.#surroundings(position)
    const { exam } = around
    exam.bytes = 0
    exam.pending = 0
    const { objects, last } = await scanPage(exam, this.#after)
    await checkObjects(exam, objects)
    await checkLeftovers(around, objects)
    this.#counts.scanned += objects.length
    this.#counts.bytes += exam.bytes
    this.#counts.pending += exam.pending
    this.#after = last
    if (last === null) this.#sets += 1
  }

  #surroundings(position: number): Surroundings {
    const exams = this.#exams
    const width = this.#job.stripeWidth
    const start = position - (position % width)
    return {
      exam: exams[position] as Examination,
      stripe: exams.slice(start, start + width),
      subvolumes: exams.filter((_, index) => index % width === 0),
    }
  }

  /** A page that is repeated finds again what it could not repair. */
  #report(finding: Finding): void {
    const keyOf = ({ kind, path, bricks, cause }: Finding): string =>
      `${kind}${path}${bricks.join()}${cause}`
    const key = keyOf(finding)
    const earlier = this.#findings.findIndex(each => keyOf(each) === key)
    const count = (each: Finding, amount: number): void =>
      void (this.#counts[each.outcome === 'repaired' ? 'repaired' : 'open'] += amount)
    if (earlier >= 0) count(this.#findings.splice(earlier, 1)[0] as Finding, -1)
    count(finding, 1)
    if (this.#findings.length < FINDINGS_MAX) this.#findings.push(finding)
    const { bricks, note = '', ...rest } = finding
    this.#env.log.warning('finding', { ...rest, bricks: bricks.join(' '), note })
  }
}
