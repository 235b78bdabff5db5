/** ChildMask: a set of a translator's children as the bits of a number. Bit i is child i. */

export type ChildMask = number

export const NO_CHILDREN: ChildMask = 0

/** The first `count` children, at most 31. */
export function allChildren(count: number): ChildMask {
  return 2 ** count - 1
}

export function only(index: number): ChildMask {
  return 1 << index
}

export function has(members: ChildMask, index: number): boolean {
  return (members & (1 << index)) !== 0
}

export function without(members: ChildMask, others: ChildMask): ChildMask {
  return members & ~others
}

export function size(members: ChildMask): number {
  let count = 0
  for (let rest = members; rest !== 0; rest &= rest - 1) count += 1
  return count
}

/** Positions of the members, ascending. */
export function indices(members: ChildMask): number[] {
  const found: number[] = []
  for (let index = 0; members >> index !== 0; index++) if (has(members, index)) found.push(index)
  return found
}

/** The lowest position; -1 for the empty set. */
export function first(members: ChildMask): number {
  return members === 0 ? -1 : 31 - Math.clz32(members & -members)
}

/** The positions at which `test` holds. */
export function where(count: number, test: (index: number) => boolean): ChildMask {
  let members = NO_CHILDREN
  for (let index = 0; index < count; index++) if (test(index)) members |= 1 << index
  return members
}

/** Partitions `members` by key, largest group first. Members without a key are left out. */
export function groupBy(members: ChildMask, keyOf: (index: number) => unknown): ChildMask[] {
  const groups = new Map<unknown, ChildMask>()
  for (const index of indices(members)) {
    const key = keyOf(index)
    if (key !== undefined) groups.set(key, (groups.get(key) ?? NO_CHILDREN) | only(index))
  }
  return [...groups.values()].sort((a, b) => size(b) - size(a))
}
