/**
 * Balance: chooses layouts so that the volume is even, although a single directory is not. An even cut
 * of every ring would move a quarter to a half of all files, however small the change of the volume.
 *
 * All directories are first surveyed. Each then has a quota for each subvolume, and the quotas add up
 * to the subvolume's share of the volume. A layout may differ from its quotas while the sum of all
 * differences, the drift, stays within the tolerance. A small directory therefore changes only a few
 * ranges, and one that holds most of the data is cut almost evenly.
 */

import { COMMIT_HASH_INVALID, type Layout } from '../layout.ts'
import type { Contents } from './contents.ts'
import {
  added,
  forEachTransfer,
  layoutOf,
  movedShare,
  recut,
  type Ring,
  ringOf,
  sum,
} from './ring.ts'
import type { Skew } from './skew.ts'

/** Of a subvolume's share. The hashes of the actual names add to this error. */
const TOLERANCE = 0.05
/** The same for a drain that moves only the files of the drained subvolumes. */
const DRAIN_TOLERANCE = 0.08
/** Of a subvolume's share: its smallest range, so that a directory that grows later still uses it. */
const RANGE_SHARE_MIN = 0.2
/** Of the ring. A range of one hash would be stored as empty. */
const RANGE_MIN = 2 ** -24
/** Of the ring: the rounding error of a stored range. */
const ROUNDING = 2 ** -28
/** The even layout is preferred if it moves at most this multiple of the ideal. */
const EVEN_MOVE_FACTOR_MAX = 1.2
/** Relative to the cost of moving data, which a drift at the tolerance equals. */
const INHERITANCE_COST = 3
const UNEVENNESS_COST = 0.1
const NEGLIGIBLE_COST = 1e-6

/** In bytes, by subvolume. */
export interface BalanceState {
  /** What each would hold if all ranges made room, or took over, in proportion to their sizes. */
  readonly surveyed: readonly number[]
  readonly drift: readonly number[]
  /** What each receives from drained subvolumes beyond its share. */
  readonly inherited: readonly number[]
}

export class Balance {
  state: BalanceState
  readonly #shares: readonly number[]

  /** `weights`: the size of each subvolume; 0 if it is being removed. */
  constructor(weights: readonly number[], saved?: BalanceState) {
    const total = sum(weights)
    const zeros = weights.map(() => 0)
    this.#shares = weights.map(weight => weight / total)
    this.state = saved ?? { surveyed: zeros, drift: zeros, inherited: zeros }
  }

  /** True if the files of the drained subvolumes alone would fill the others unevenly. */
  get drainsUnevenly(): boolean {
    const { surveyed, inherited } = this.state
    const total = sum(surveyed)
    const isUneven = (held: number, n: number): boolean => {
      const due = total * (this.#shares[n] as number)
      return Math.abs(held - due) > DRAIN_TOLERANCE * due
    }
    return inherited.some(bytes => bytes !== 0) && added(surveyed, inherited, 1).some(isUneven)
  }

  /** Layouts must have neither holes nor overlaps, here and below. */
  survey(layout: Layout, bytes: number): void {
    const surveyed = added(this.state.surveyed, this.#proportional(ringOf(layout)), bytes)
    this.state = { ...this.state, surveyed }
  }

  /**
   * Returns the next layout of a directory: `current` itself, `even`, or one without a commit hash.
   * Without `actual`, its bytes are taken to be spread evenly over the ring.
   */
  choose(
    current: Layout,
    bytes: number,
    even: Layout,
    actual?: { readonly skew: Skew; readonly contents: Contents },
  ): Layout {
    if (bytes === 0) return even
    const shares = this.#shares
    const old = ringOf(current)
    const quotas = this.#quotas(old)
    const tolerated = TOLERANCE * Math.max(bytes, sum(this.state.surveyed))
    const limit = (n: number, sign: number): number => {
      const share = shares[n] as number
      const room = sign * share * tolerated - (this.state.drift[n] as number)
      const size = Math.max(share * RANGE_SHARE_MIN, (quotas[n] as number) + room / bytes)
      return share === 0 ? 0 : Math.max(RANGE_MIN, size) + sign * ROUNDING
    }
    const least = shares.map((_, n) => limit(n, -1))
    const most = shares.map((_, n) => limit(n, 1))
    const skewCost = (ring: Ring): number => actual?.skew.cost(actual.contents, ring) ?? 0
    const cost = (ring: Ring): number =>
      this.#cost(old, ring, { quotas, bytes, tolerated }) + skewCost(ring)
    const triesOneSided = actual?.skew.isSignificant === true
    const next = recut(old, { shares, least, most, cost, triesOneSided })
    if (next === old) return current

    const evenRing = ringOf(even)
    const ideal = sum(gains(old.sizes, quotas))
    const prefersEven =
      movedShare(old, evenRing) <= EVEN_MOVE_FACTOR_MAX * ideal &&
      skewCost(evenRing) <= skewCost(next) + NEGLIGIBLE_COST &&
      evenRing.sizes.every((size, n) => size >= (least[n] as number) && size <= (most[n] as number))
    return prefersEven ? even : layoutOf(next, COMMIT_HASH_INVALID)
  }

  /** Accounts for the layout that a directory has got, or has kept. */
  record(before: Layout, after: Layout, bytes: number): void {
    const [old, next] = [ringOf(before), ringOf(after)]
    const { surveyed, drift, inherited } = this.state
    this.state = {
      surveyed,
      drift: added(drift, added(next.sizes, this.#quotas(old), -1), bytes),
      inherited: added(inherited, this.#inheritance(old, next), bytes),
    }
  }

  #cost(
    old: Ring,
    next: Ring,
    directory: { quotas: readonly number[]; bytes: number; tolerated: number },
  ): number {
    const { quotas, bytes, tolerated } = directory
    const { surveyed, drift, inherited } = this.state
    const total = sum(surveyed)
    const inheritance = this.#inheritance(old, next)
    // The growth of the squared error, for each byte of the directory.
    const growth = (error: number, change: number): number =>
      (change * (error + (bytes * change) / 2)) / tolerated
    return this.#shares.reduce(
      (cost, share, n) => {
        const size = next.sizes[n] as number
        // A subvolume that has no range yet will still move its share.
        if (share === 0 || size === 0) return cost + share
        const excess = (surveyed[n] as number) + (inherited[n] as number) - share * total
        const errors =
          growth(drift[n] as number, size - (quotas[n] as number)) +
          INHERITANCE_COST * growth(excess, inheritance[n] as number)
        return cost + (errors + UNEVENNESS_COST * (size - share) ** 2) / share
      },
      movedShare(old, next),
    )
  }

  /** The sizes if each subvolume without a range got its share, and the others kept their ratios. */
  #proportional({ sizes }: Ring): number[] {
    const shares = this.#shares
    const keeps = (_: number, n: number): boolean => shares[n] !== 0 && sizes[n] !== 0
    const scale = sum(shares.filter(keeps)) / sum(sizes.filter(keeps))
    return shares.map((share, n) => (keeps(share, n) ? (sizes[n] as number) * scale : share))
  }

  /** Every directory corrects its part of the imbalance that the survey has found. */
  #quotas(old: Ring): readonly number[] {
    const { surveyed } = this.state
    const total = sum(surveyed)
    if (total === 0) return this.#shares
    return added(this.#proportional(old), added(this.#shares, surveyed, -1 / total), 1)
  }

  /** The part of the drained ranges that each subvolume takes, less the part that is due to it. */
  #inheritance(old: Ring, next: Ring): number[] {
    const shares = this.#shares
    const taken = shares.map(() => 0)
    if (!shares.includes(0)) return taken
    forEachTransfer(old, next, (size, from, to) => {
      if (shares[from] === 0) taken[to] = (taken[to] as number) + size
    })
    const due = gains(old.sizes, this.#proportional(old))
    return added(taken, due, -sum(taken) / (sum(due) || 1))
  }
}

/**
 * The fraction of a balanced volume's data that moves when subvolumes are appended: if it is spread over
 * many directories, and if one holds it all. The arguments are the sizes of the subvolumes.
 */
export function expectedMovement(
  before: readonly number[],
  after: readonly number[],
): { readonly spread: number; readonly concentrated: number } {
  const evenRing = (weights: readonly number[]): Ring => ({
    order: [...weights.keys()],
    sizes: after.map((_, n) => (weights[n] ?? 0) / sum(weights)),
  })
  const [old, even] = [evenRing(before), evenRing(after)]
  const layout = layoutOf(old, COMMIT_HASH_INVALID)
  const balance = new Balance(after)
  balance.survey(layout, 1)
  const next = ringOf(balance.choose(layout, 1, layoutOf(even, COMMIT_HASH_INVALID)))
  const spread = sum(gains(old.sizes, even.sizes))
  return { spread, concentrated: Math.max(spread, movedShare(old, next)) }
}

function gains(before: readonly number[], after: readonly number[]): number[] {
  return added(after, before, -1).map(change => Math.max(0, change))
}
