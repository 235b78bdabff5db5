/**
 * Skew: how far the actual files would leave each subvolume from its share. The sizes of the ranges do not
 * show that if the same names recur in many directories, or if files are not on their hashed subvolumes.
 * Each directory should close its part of the gap that the survey has found; the skew sums the differences.
 */

import type { Contents } from './contents.ts'
import { added, type Ring, sum } from './ring.ts'

/** Of a subvolume's share: a skew that does not affect the layouts. */
const IGNORED_SKEW = 0.02
/** The further skew at which an increase costs as much as moving that data. */
const COSTLY_SKEW = 0.02
/** Of a subvolume's share. Beyond it a drain moves other files too, if that reduces the skew. */
const DRAINED_SKEW_MAX = 0.1
/** In standard deviations: the skew that few or huge files get by chance. A drain leaves it alone. */
const CHANCE_SKEW_MAX = 2.5

/** In bytes, by subvolume. */
export interface SkewState {
  readonly stored: readonly number[]
  /** As in `Contents`, for the whole volume. */
  readonly squares: number
  /** The skew after each of the outcomes of `Contents`. */
  readonly rebalanced: readonly number[]
  readonly drained: readonly number[]
}

type Outcome = 'rebalanced' | 'drained'

export class Skew {
  state: SkewState
  readonly #shares: readonly number[]
  readonly #outcomes: readonly Outcome[]

  /** `weights`: the size of each subvolume; 0 if it is being removed. */
  constructor(weights: readonly number[], saved?: SkewState) {
    const total = sum(weights)
    const zeros = weights.map(() => 0)
    this.#shares = weights.map(weight => weight / total)
    this.#outcomes = weights.includes(0) ? ['rebalanced', 'drained'] : ['rebalanced']
    this.state = saved ?? { stored: zeros, squares: 0, rebalanced: zeros, drained: zeros }
  }

  /**
   * True if a drain should also move files between the remaining subvolumes. `isExpected`: the changes of the
   * ranges explain a skew. They cannot if an earlier planner or job has written the layouts.
   */
  needsEvening(isExpected: boolean): boolean {
    const { drained, squares } = this.state
    const limit = Math.max(DRAINED_SKEW_MAX, this.#worst('rebalanced') + IGNORED_SKEW)
    const isChance = (n: number): boolean =>
      Math.abs(drained[n] as number) <=
      CHANCE_SKEW_MAX * Math.sqrt((this.#shares[n] as number) * squares)
    return this.#relative(drained).some((skew, n) => skew > limit && (isExpected || !isChance(n)))
  }

  get isSignificant(): boolean {
    return this.#worst('rebalanced') > IGNORED_SKEW
  }

  survey({ stored, squares }: Pick<Contents, 'stored' | 'squares'>): void {
    this.state = {
      ...this.state,
      stored: added(this.state.stored, stored, 1),
      squares: this.state.squares + squares,
    }
  }

  /** The squared skew with this ring, for each byte of the directory. Only differences between rings matter. */
  cost(contents: Contents, ring: Ring): number {
    let squares = 0
    for (const outcome of this.#outcomes)
      this.#relative(this.#after(outcome, contents, ring)).forEach((skew, n) => {
        squares += (this.#shares[n] as number) * Math.max(0, skew - IGNORED_SKEW) ** 2
      })
    return (squares * sum(this.state.stored)) / (2 * COSTLY_SKEW * contents.bytes)
  }

  record(contents: Contents, ring: Ring): void {
    for (const outcome of this.#outcomes)
      this.state = { ...this.state, [outcome]: this.#after(outcome, contents, ring) }
  }

  #after(outcome: Outcome, contents: Contents, ring: Ring): number[] {
    const { stored } = this.state
    const gaps = added(this.#shares, stored, -1 / (sum(stored) || 1))
    const due = added(contents.stored, gaps, contents.bytes)
    return added(this.state[outcome], added(contents[outcome](ring), due, -1), 1)
  }

  #relative(skews: readonly number[]): number[] {
    const total = sum(this.state.stored)
    return this.#shares.map((share, n) =>
      share * total === 0 ? 0 : Math.abs(skews[n] as number) / (share * total),
    )
  }

  #worst(outcome: Outcome): number {
    return Math.max(...this.#relative(this.state[outcome]))
  }
}
