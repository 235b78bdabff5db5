/**
 * Changes a directory's hash ring with little movement. A subvolume can hold only one range, so a range
 * grows or shrinks at the expense of the nearest ranges that have room. All functions here are pure.
 */

import { emptyRange, Layout } from '../layout.ts'

export const RING_HASHES = 2 ** 32
/** Smaller parts of the ring are rounding errors. */
const NEGLIGIBLE = 1 / RING_HASHES
/** Places that are compared for one directory, and for each range if many are added or removed. */
const PLACES_MAX = 256
const PLACES_MIN = 8

export interface Ring {
  /** The subvolumes that have a range, from hash 0 upwards. */
  readonly order: readonly number[]
  /** By subvolume: its fraction of the ring. */
  readonly sizes: readonly number[]
}

/** All by subvolume, as fractions of the ring. */
export interface RingGoal {
  /** The size of a new range; 0 for a subvolume that must have none. */
  readonly shares: readonly number[]
  readonly least: readonly number[]
  readonly most: readonly number[]
  /** Of several possible rings, the cheapest is chosen. */
  readonly cost: (ring: Ring) => number
  /** Also try new ranges at the expense of one neighbour, which reach the middle of its range. */
  readonly triesOneSided: boolean
}

/** `layout` must have neither holes nor overlaps. */
export function ringOf({ ranges }: Layout): Ring {
  const sizes = ranges.map(({ start, stop }) =>
    start === stop ? 0 : (stop - start + 1) / RING_HASHES,
  )
  const held = ranges.filter(({ start, stop }) => start !== stop).sort((a, b) => a.start - b.start)
  return { order: held.map(({ subvolume }) => subvolume), sizes }
}

export function layoutOf({ order, sizes }: Ring, commitHash: number): Layout {
  const ranges = sizes.map((_, subvolume) => emptyRange(subvolume, commitHash))
  let [start, end] = [0, 0]
  for (const subvolume of order) {
    end += sizes[subvolume] as number
    const next = subvolume === order.at(-1) ? RING_HASHES : Math.round(end * RING_HASHES)
    ranges[subvolume] = { ...emptyRange(subvolume, commitHash), start, stop: next - 1 }
    start = next
  }
  return new Layout(ranges)
}

/** Calls `visit` for each part of the ring that belongs to another subvolume in `next`. */
export function forEachTransfer(
  old: Ring,
  next: Ring,
  visit: (size: number, from: number, to: number) => void,
): void {
  let [i, j, oldStart, nextStart] = [0, 0, 0, 0]
  while (i < old.order.length && j < next.order.length) {
    const from = old.order[i] as number
    const to = next.order[j] as number
    const oldEnd = oldStart + (old.sizes[from] as number)
    const nextEnd = nextStart + (next.sizes[to] as number)
    if (from !== to) visit(Math.min(oldEnd, nextEnd) - Math.max(oldStart, nextStart), from, to)
    if (oldEnd < nextEnd) {
      oldStart = oldEnd
      i++
    } else {
      nextStart = nextEnd
      j++
    }
  }
}

export function movedShare(old: Ring, next: Ring): number {
  let moved = 0
  forEachTransfer(old, next, size => (moved += size))
  return moved
}

/** Returns `old` itself if it meets the goal. */
export function recut(old: Ring, goal: RingGoal): Ring {
  const { shares } = goal
  const staying = [...shares.keys()].filter(subvolume => shares[subvolume] !== 0)
  const cheapest = (rings: readonly Ring[]): Ring => {
    const costs = rings.map(goal.cost)
    return rings[costs.indexOf(Math.min(...costs))] as Ring
  }
  const changes = shares.filter((share, n) => (share === 0) !== (old.sizes[n] === 0)).length
  const stride = Math.ceil(staying.length / Math.max(PLACES_MIN, PLACES_MAX / changes))
  const sample = (places: readonly number[], offset: number): number[] =>
    places.filter((_, n) => (n + offset) % Math.min(stride, places.length) === 0)
  let ring = old
  const unplaced = (): number[] => staying.filter(subvolume => ring.sizes[subvolume] === 0)
  // mkdir gives a subvolume the same neighbours in every directory, so they cannot be its only heirs.
  for (const leaving of old.order.filter(subvolume => shares[subvolume] === 0)) {
    const placed = ring.order.filter(subvolume => shares[subvolume] !== 0)
    const heirs = [...sample(placed, leaving), ...sample(unplaced(), leaving)]
    const inherited = heirs.map(heir => inherit(ring, leaving, heir, goal))
    ring = cheapest(ring.order.length > 1 ? [remove(ring, leaving, goal), ...inherited] : inherited)
  }
  for (const joining of unplaced()) {
    const places = sample([...ring.order.keys(), ring.order.length], joining)
    ring = cheapest(places.flatMap(at => insertions(ring, at, joining, goal)))
  }
  return staying.reduce((fitted, subvolume) => fit(fitted, subvolume, goal), ring)
}

/** The rings in which `joining` has a new range at this position. */
function insertions({ order, sizes }: Ring, at: number, joining: number, goal: RingGoal): Ring[] {
  const share = goal.shares[joining] as number
  const donors = goal.triesOneSided ? order.slice(Math.max(0, at - 1), at + 1) : []
  const oneSided = donors.map(donor => {
    const size = sizes[donor] as number
    const taken = Math.max(0, Math.min(share, size - (goal.least[donor] as number)))
    return sizes.with(donor, size - taken).with(joining, taken)
  })
  return [sizes, ...oneSided].map(each =>
    fit({ order: order.toSpliced(at, 0, joining), sizes: each }, joining, goal, share),
  )
}

/** `heir` takes the range of `leaving`, and leaves its own to its neighbours. */
function inherit({ order, sizes }: Ring, leaving: number, heir: number, goal: RingGoal): Ring {
  const swap = (each: number): number => (each === heir ? leaving : each === leaving ? heir : each)
  const swapped = { order: order.map(swap), sizes: sizes.map((_, n) => sizes[swap(n)] as number) }
  return fit(remove(swapped, leaving, goal), heir, goal)
}

function remove(ring: Ring, subvolume: number, goal: RingGoal): Ring {
  const { order, sizes } = resize(ring, subvolume, 0, goal)
  return { order: order.filter(each => each !== subvolume), sizes }
}

/** Gives a range the size within its limits that is nearest to `wanted`. */
function fit(
  ring: Ring,
  subvolume: number,
  goal: RingGoal,
  wanted = ring.sizes[subvolume] as number,
): Ring {
  const [least, most] = [goal.least[subvolume] as number, goal.most[subvolume] as number]
  return resize(ring, subvolume, Math.min(most, Math.max(least, wanted)), goal)
}

function resize(ring: Ring, subvolume: number, size: number, { least, most }: RingGoal): Ring {
  const { order } = ring
  const freed = (ring.sizes[subvolume] as number) - size
  if (Math.abs(freed) < NEGLIGIBLE) return ring
  const sizes = ring.sizes.with(subvolume, size)
  const [sign, limits] = freed > 0 ? [1, most] : [-1, least]
  const roomOf = (n: number): number =>
    Math.max(0, sign * ((limits[n] as number) - (sizes[n] as number)))
  const at = order.indexOf(subvolume)
  let rest = Math.abs(freed)
  for (let distance = 1; rest > 0 && distance < order.length; distance++) {
    const pair = [order[at - distance], order[at + distance]].filter(n => n !== undefined)
    const room = sum(pair.map(roomOf))
    if (room === 0) continue
    const taken = Math.min(rest, room)
    for (const n of pair) sizes[n] = (sizes[n] as number) + (sign * taken * roomOf(n)) / room
    rest -= taken
  }
  if (rest === 0) return { order, sizes }
  // The limits cannot all be met, and the ring must be whole.
  const total = sum(sizes)
  return { order, sizes: sizes.map(each => each / total) }
}

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

export function added(
  values: readonly number[],
  others: readonly number[],
  factor: number,
): number[] {
  return values.map((value, n) => value + factor * (others[n] as number))
}
