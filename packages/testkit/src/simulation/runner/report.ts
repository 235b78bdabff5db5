/** Report: prints the seeds that fail, sums up a run, and decides whether it has passed. */

import { addHeals, type HealCounts, healsText } from '../heal-counts.ts'
import { LIMIT_NAMES } from '../shrunk-limits.ts'
import { commandOf, type Job, type Outcome } from './job.ts'

/** Failing seeds that are printed with their problems, and with an excerpt of their history. */
const REPORTS_MAX = 100
const EXCERPTS_MAX = 1
/** Of each guarantee, so that harmless problems cannot hide a loss. */
const PROBLEMS_MAX = 2
/** A run fails if more of its seeds meet a known issue: a new fault may be passing for an old one. */
const KNOWN_SHARE_MAX = 0.01
/** So many may meet one in a run of any length. */
const KNOWN_SEEDS_MIN = 3

/** A seed that fails for an open fault of the product. It must fail, and with no other problem. */
export interface ExpectedFailure extends Job {
  /** Matches each of its problems. */
  readonly problem: RegExp
  readonly cause: string
}

export class Report {
  readonly #say: (line: string) => void
  readonly #expected: readonly ExpectedFailure[]
  readonly #total = { operations: 0, disturbed: 0, migrated: 0, events: 0 }
  /** The failing seeds, under each guarantee that they break. */
  readonly #failures = new Map<string, number[]>()
  readonly #known = new Map<string, number[]>()
  readonly #uncrossed = new Set(LIMIT_NAMES)
  readonly #heals: HealCounts = {}
  #seeds = 0
  #failed = 0
  #knownSeeds = 0

  constructor(say: (line: string) => void, expected: readonly ExpectedFailure[] = []) {
    this.#say = say
    this.#expected = expected
  }

  add(outcome: Outcome): void {
    const { seed, shape, problems, knownFaults } = outcome
    this.#seeds += 1
    for (const key of ['operations', 'disturbed', 'migrated', 'events'] as const)
      this.#total[key] += outcome[key]
    for (const name of outcome.crossed) this.#uncrossed.delete(name)
    addHeals(this.#heals, outcome.heals)
    for (const fault of knownFaults) append(this.#known, fault, seed)
    if (knownFaults.length > 0) this.#knownSeeds += 1
    const expected = this.#expected.find(each => each.seed === seed && each.shape === shape)
    const unexpected = problems.filter(problem => expected?.problem.test(problem) !== true)
    if (unexpected.length > 0) this.#fail(outcome, unexpected)
    else if (expected !== undefined && problems.length === 0)
      this.#fail(outcome, [`unexpected-pass: remove it from gate.ts (${expected.cause})`])
    else if (expected !== undefined) this.#say(`seed ${seed} fails as expected: ${expected.cause}`)
  }

  /** Prints the summary. Returns false if the run has failed. */
  finish(seconds: number): boolean {
    const { operations, disturbed, migrated, events } = this.#total
    for (const [fault, seeds] of this.#known)
      this.#say(`known issue in ${seeds.length} seeds, such as ${seeds[0]}: ${fault}`)
    for (const [guarantee, seeds] of this.#failures)
      this.#say(`${guarantee} fails in ${seeds.length} seeds: ${seeds.slice(0, 20).join(' ')}`)
    this.#say(`limits that no seed has crossed: ${[...this.#uncrossed].join(' ') || 'none'}`)
    this.#say(healsText(this.#heals))
    const knownMax = Math.max(KNOWN_SEEDS_MIN, Math.floor(KNOWN_SHARE_MAX * this.#seeds))
    if (this.#knownSeeds > knownMax)
      this.#say(`FAILED: ${this.#knownSeeds} seeds meet a known issue, and ${knownMax} may`)
    this.#say(
      `${this.#seeds} seeds: ${this.#failed} failed; ${operations} operations, ` +
        `${Math.round((100 * disturbed) / Math.max(1, operations))}% of them during a fault or command, ` +
        `${migrated} migrations, ${events} events, ${seconds.toFixed(1)} s`,
    )
    return this.#failed === 0 && this.#knownSeeds <= knownMax
  }

  #fail(outcome: Outcome, problems: readonly string[]): void {
    const broken = new Map<string, string[]>()
    for (const problem of problems) append(broken, problem.split(':')[0] as string, problem)
    for (const guarantee of broken.keys()) append(this.#failures, guarantee, outcome.seed)
    if (++this.#failed > REPORTS_MAX) return
    this.#say(`seed ${outcome.seed} (${outcome.description}):`)
    if (this.#failed <= EXCERPTS_MAX) for (const line of outcome.excerpt) this.#say(line)
    for (const ofOne of broken.values())
      for (const problem of ofOne.slice(0, PROBLEMS_MAX)) this.#say(`  ${problem}`)
    this.#say(`  again: ${commandOf(outcome)}`)
  }
}

function append<T>(lists: Map<string, T[]>, key: string, item: T): void {
  lists.set(key, [...(lists.get(key) ?? []), item])
}
