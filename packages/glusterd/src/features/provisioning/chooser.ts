/**
 * Chooses storage for new bricks. The bricks of a set are always on different servers. Within that
 * rule a volume is spread over as many file systems and servers as possible. It does no I/O.
 */

import type { Shape, Subvolumes } from './shape.ts'

/** An arbiter stores no file data. This allows 4 KiB of metadata for each 256 KiB of data. */
export const ARBITER_SHARE = 1 / 64

export interface Place {
  readonly serverId: string
  /** Unique in the pool. */
  readonly filesystem: string
}

export interface Candidate extends Place {
  /** Of its file system. */
  readonly availableBytes: number
}

export interface Demand {
  readonly shape: Shape
  readonly subvolumes: Subvolumes
  /** Usable bytes of all new subvolumes together. */
  readonly sizeBytes: number
  /** Of the bricks that the volume has already. */
  readonly present: readonly Place[]
}

export function setWidthOf(shape: Shape): number {
  return shape.replica ?? shape.disperse ?? 1
}

/** The bytes that each data brick holds when the subvolumes are filled to `sizeBytes`. */
export function bytesPerBrick(shape: Shape, subvolumes: number, sizeBytes: number): number {
  const dataBricks = (shape.disperse ?? 1) - (shape.redundancy ?? 0)
  return Math.ceil(sizeBytes / (subvolumes * (shape.stripe ?? 1) * dataBricks))
}

/** One candidate for each brick, in order, for the fewest subvolumes that fit; else undefined. */
export function chooseStorage<C extends Candidate>(
  candidates: readonly C[],
  demand: Demand,
): C[] | undefined {
  const { min, max } = demand.subvolumes
  for (let count = min; count <= Math.min(max, Math.max(min, candidates.length)); count++) {
    const chosen =
      fill(candidates, demand, count, 'spread') ?? fill(candidates, demand, count, 'pack')
    if (chosen !== undefined) return chosen
  }
  return undefined
}

/** True if `chosen`, one candidate for each brick, follows the rules of `chooseStorage`. */
export function meetsDemand(
  chosen: readonly Candidate[],
  { shape, subvolumes, sizeBytes }: Omit<Demand, 'present'>,
): boolean {
  const width = setWidthOf(shape)
  const count = chosen.length / (width * (shape.stripe ?? 1))
  if (!Number.isInteger(count) || count < subvolumes.min || count > subvolumes.max) return false
  const dataBytes = bytesPerBrick(shape, count, sizeBytes)
  const needed = new Tally()
  return chosen.every(({ serverId, filesystem, availableBytes }, index) => {
    const position = index % width
    needed.add(filesystem, dataBytes * shareAt(shape, position))
    const inSet = chosen.slice(index - position, index)
    return (
      needed.of(filesystem) <= availableBytes && !inSet.some(each => each.serverId === serverId)
    )
  })
}

/** The part of a data brick's bytes that the brick at this position of its set holds. */
export function shareAt(shape: Shape, position: number): number {
  return shape.arbiter !== undefined && position === setWidthOf(shape) - 1 ? ARBITER_SHARE : 1
}

/**
 * `spread` can use up a small server's room too early. `pack` takes the servers that have room for
 * the most bricks, which finds a placement of equal bricks whenever there is one.
 */
function fill<C extends Candidate>(
  candidates: readonly C[],
  { shape, sizeBytes, present }: Demand,
  subvolumes: number,
  strategy: 'spread' | 'pack',
): C[] | undefined {
  const width = setWidthOf(shape)
  const dataBytes = bytesPerBrick(shape, subvolumes, sizeBytes)
  const room = new Map(candidates.map(each => [each.filesystem, each.availableBytes]))
  const roomOf = ({ filesystem }: Place): number => room.get(filesystem) ?? 0
  const slots = new Tally()
  for (const place of new Map(candidates.map(each => [each.filesystem, each])).values()) {
    slots.add(place.serverId, Math.floor(roomOf(place) / dataBytes))
  }
  const bricks = new Tally()
  const count = ({ serverId, filesystem }: Place): void => {
    bricks.add(serverId, 1)
    bricks.add(filesystem, 1)
  }
  present.forEach(count)
  const order = (a: C, b: C): number =>
    (strategy === 'pack' ? slots.of(b.serverId) - slots.of(a.serverId) : 0) ||
    bricks.of(a.filesystem) - bricks.of(b.filesystem) ||
    bricks.of(a.serverId) - bricks.of(b.serverId) ||
    roomOf(b) - roomOf(a)

  const chosen: C[] = []
  while (chosen.length < subvolumes * (shape.stripe ?? 1) * width) {
    const position = chosen.length % width
    const bytes = dataBytes * shareAt(shape, position)
    const inSet = new Set(chosen.slice(chosen.length - position).map(each => each.serverId))
    const fitting = candidates.filter(each => !inSet.has(each.serverId) && roomOf(each) >= bytes)
    if (fitting.length === 0) return undefined
    const best = fitting.reduce((a, b) => (order(b, a) < 0 ? b : a))
    chosen.push(best)
    count(best)
    room.set(best.filesystem, roomOf(best) - bytes)
    if (bytes === dataBytes) slots.add(best.serverId, -1)
  }
  return chosen
}

class Tally {
  readonly #counts = new Map<string, number>()

  of(key: string): number {
    return this.#counts.get(key) ?? 0
  }

  add(key: string, amount: number): void {
    this.#counts.set(key, this.of(key) + amount)
  }
}
