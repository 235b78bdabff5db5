/**
 * Carries the position of a listing over a graph switch. An offset encodes its brick's position among all
 * bricks (core/directory-offset.ts), so after add-brick or remove-brick it would lead to another place.
 */

import { decodeDirectoryOffset, encodeDirectoryOffset, type Graph } from '@ashlar/core'

/**
 * A graph's leaves in order, each with the subvolume of distribute that it belongs to. Empty if the
 * listing cannot continue: a crash has lost the order, or the listing has skipped a subvolume.
 */
export type LeafOrder = readonly (readonly [leaf: string, set: string])[]

export function leafOrder({ info, volfile }: Graph): LeafOrder {
  const parents = new Map<string, string>()
  for (const { name, type, subvolumes } of volfile.nodes)
    if (type !== 'cluster/distribute') for (const child of subvolumes) parents.set(child, name)
  const setOf = (name: string): string =>
    parents.has(name) ? setOf(parents.get(name) as string) : name
  return info.leaves.map(leaf => [leaf, setOf(leaf)])
}

/** `end`: no entry follows. `stale`: its brick has left a set that remains, so the position is unknown. */
export function translateOffset(
  offset: bigint,
  old: LeafOrder,
  { info }: Graph,
): bigint | 'end' | 'stale' {
  if (offset === 0n) return offset
  if (old.length === 0) return 'stale'
  const { leaves, brickCount } = info
  const { leaf, cookie } = decodeDirectoryOffset(offset, old.length)
  const [name = '', set] = old[leaf] ?? []
  if (leaves.includes(name))
    return encodeDirectoryOffset(cookie, leaves.indexOf(name), leaves.length)
  if (old.some(each => each[1] === set && leaves.includes(each[0]))) return 'stale'
  const next = old
    .slice(leaf)
    .map(([each]) => leaves.indexOf(each))
    .find(position => position >= 0 && position < brickCount)
  // That is the encoding of cookie 0, the start of the leaf's set.
  return next === undefined ? 'end' : BigInt(next)
}
