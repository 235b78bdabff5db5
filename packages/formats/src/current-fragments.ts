/**
 * The one rule for which fragments of a dispersed inode are good. Reads, writes, heals, catching up
 * and snapshots all take their answer from `resolveFragments`.
 *
 * current-fragments.test.ts checks it against every short history of changes, crashes and heals.
 */

import { crc32 } from 'node:zlib'
import {
  type ChildMask,
  first,
  groupBy,
  has,
  indices,
  NO_CHILDREN,
  only,
  size,
  where,
  without,
} from './child-mask.ts'
import {
  CHUNK_BYTES,
  type FragmentState,
  isZeroPair,
  type Pair,
  pairDifference,
} from './disperse.ts'

export interface Geometry {
  readonly count: number
  readonly dataCount: number
}

/** By brick. Undefined for a brick that is unreachable or lacks the inode. */
export type FragmentStates = readonly (FragmentState | undefined)[]

/** The length of each fragment of a file of `size` bytes. */
export function fragmentBytes({ dataCount }: Geometry, size: number): number {
  return Math.ceil(size / (dataCount * CHUNK_BYTES)) * CHUNK_BYTES
}

/** The authoritative state of an inode. */
export interface Resolved {
  /** Bricks with every acknowledged change. */
  readonly good: ChildMask
  /** Bricks being rebuilt: they receive changes, but are not read and do not count for quorum. */
  readonly healing: ChildMask
  readonly version: Pair
  readonly size: number
  /** A data change may have been interrupted, so the good fragments may differ in some stripes. */
  readonly suspect: boolean
}

/** The bricks that belong together, although an update of the version has reached only `newer`. */
interface Interrupted {
  readonly good: ChildMask
  readonly newer: ChildMask
}

const VERSION_STEP_MAX = 2 ** 20
const UNLOCK_STEP = 4099

/**
 * The amount by which an unlock advances the version after every brick has synced every change. It must not look like
 * missed writes. Those advance the metadata version at least as far as the data version, in GlusterFS too.
 */
export function unlockStep(changedData: boolean): Pair {
  return changedData ? [UNLOCK_STEP, 1] : [0, UNLOCK_STEP]
}

/**
 * The amount by which the bricks `good` advance from `version` to outdate the others. It depends on
 * `good`: with a fixed step, a brick that alone received an interrupted update would match the next
 * update, which it missed.
 */
export function versionStep(version: Pair, good: ChildMask): number {
  return 2 + (crc32(`${version.join()} ${good}`) % VERSION_STEP_MAX)
}

/**
 * Finds a quorum whose update by `versionStep` has reached only its part `newer`. The step proves which bricks took
 * part. A brick that misses it is outdated by another step, so nothing has been acknowledged since, whatever the
 * others hold. `erased` may have taken part, but have lost their data. If their versions still show that the update
 * has reached no quorum, the brick that it was to outdate can take their place.
 */
function interruptedStep(
  { dataCount }: Geometry,
  groups: readonly ChildMask[],
  versionOf: (group: ChildMask) => Pair,
  erased: ChildMask,
): Interrupted | undefined {
  for (const newer of groups) {
    for (const older of groups) {
      const [data, metadata] = pairDifference(versionOf(newer), versionOf(older))
      for (const others of possibleAddressees(older, erased)) {
        const unknown = indices(others & erased).filter(
          index => !hasKeptVersion(versionOf(only(index)), versionOf(older)),
        )
        let good = newer | (older & others)
        if (size(good) < dataCount && size(newer) + unknown.length < dataCount) good |= older
        if (size(good) < dataCount) continue
        const step = versionStep(versionOf(older), newer | others)
        if (metadata === step && (data === 0 || data === step)) return { good, newer }
      }
    }
  }
  return undefined
}

/** A new disk has version 0 too. */
function hasKeptVersion(version: Pair, before: Pair): boolean {
  return !isZeroPair(version) && isZeroPair(pairDifference(version, before))
}

/** Each could match by chance, so they leave out at most one brick: the one that the update was to outdate. */
function possibleAddressees(older: ChildMask, erased: ChildMask): ChildMask[] {
  if (erased === NO_CHILDREN) return [older]
  return [older, older | erased].flatMap(all => [
    all,
    ...indices(all).map(index => without(all, only(index))),
  ])
}

/** An unlock is not synced, so a blackout can undo it on any bricks. Those have kept its changes and their dirty marks. */
function interruptedUnlock(
  { count, dataCount }: Geometry,
  groups: readonly ChildMask[],
  of: (index: number) => FragmentState,
): Interrupted | undefined {
  const complete = groups.reduce((all, group) => all | group, NO_CHILDREN)
  for (const newer of groups) {
    const isLevelOrBefore = ({ version, dirty }: FragmentState): boolean => {
      const steps = pairDifference(of(first(newer)).version, version)
      if (isZeroPair(steps)) return true
      return (
        isZeroPair(pairDifference(steps, unlockStep(steps[0] !== 0))) &&
        steps.every((step, kind) => step === 0 || (version[kind] !== 0 && dirty[kind] !== 0))
      )
    }
    const good = where(count, index => has(complete, index) && isLevelOrBefore(of(index)))
    if (size(good) >= dataCount) return { good, newer }
  }
  return undefined
}

/** Returns undefined if no `dataCount` fragments are known to belong together. */
export function resolveFragments(geometry: Geometry, states: FragmentStates): Resolved | undefined {
  const { count, dataCount } = geometry
  const of = (index: number): FragmentState => states[index] as FragmentState
  const healing = where(count, index => states[index]?.healing === true)
  const complete = where(count, index => states[index]?.healing === false)
  const dirty = where(count, index => states[index] !== undefined && !isZeroPair(of(index).dirty))
  const empty = where(
    count,
    index => has(complete & ~dirty, index) && isZeroPair(of(index).version),
  )
  const allSeen = size(complete | healing) === count

  const versions = groupBy(complete, index => of(index).version.join())
  let good = versions[0] ?? NO_CHILDREN
  let newest = first(good)
  const versionOf = (group: ChildMask): Pair => of(first(group)).version
  // An absent brick may complete a quorum that has more of the unsynced changes.
  const erased = allSeen ? healing | empty : NO_CHILDREN
  const stepped =
    size(good) < dataCount
      ? (interruptedUnlock(geometry, versions, of) ??
        interruptedStep(
          geometry,
          versions.map(group => group & dirty).filter(Boolean),
          versionOf,
          erased,
        ))
      : undefined
  if (stepped !== undefined) {
    good = stepped.good
    newest = first(stepped.newer)
  } else if (size(good) < dataCount) {
    if (size(complete) < count) return undefined
    // An interrupted version update. Nothing is acknowledged until an update has reached a quorum,
    // so the bricks with the preceding version have lost nothing. This holds only if every brick is
    // seen, and none is an empty replacement, which has version 0 and is not dirty.
    if (empty !== NO_CHILDREN) return undefined
    versions.sort((a, b) => versionOf(b)[0] - versionOf(a)[0] || versionOf(b)[1] - versionOf(a)[1])
    newest = first(versions[0] as ChildMask)
    good = NO_CHILDREN
    for (const group of versions) if (size(good) < dataCount) good |= group
    // An interrupted unlock of 0.4.0, which adds 1 and clears the mark after every brick has synced.
    const latest = versions[0] as ChildMask
    const isUnlock = indices(good & ~latest).every(index =>
      pairDifference(of(newest).version, of(index).version).every(step => step === 0 || step === 1),
    )
    if (!isUnlock && without(latest, dirty) !== NO_CHILDREN) return undefined
    // A clean brick has taken no part in the update, like one that a heal has just completed.
    good &= dirty | latest
    if (size(good) < dataCount) return undefined
  }

  const [sameSize = NO_CHILDREN] = groupBy(good, index => of(index).size)
  if (size(sameSize) >= dataCount) good = sameSize
  // An interrupted size update. Fragments grow before it and shrink after it, so the smaller size
  // is valid.
  else if ((good & dirty) === NO_CHILDREN) return undefined
  let fileSize = Math.min(...indices(good).map(index => of(index).size))
  // A blackout can keep the size of an unsynced append without its data. The file then ends where
  // enough fragments do. A brick that is down could still have more.
  if (allSeen && indices(good).every(index => of(index).dirty[0] !== 0)) {
    const lengths = indices(good).map(index => of(index).fragmentBytes ?? Number.MAX_SAFE_INTEGER)
    const stored = lengths.sort((a, b) => b - a)[dataCount - 1] as number
    if (stored < fragmentBytes(geometry, fileSize))
      fileSize = (stored - (stored % CHUNK_BYTES)) * dataCount
  }

  const expected = fragmentBytes(geometry, fileSize)
  const whole = where(count, i => has(good, i) && (of(i).fragmentBytes ?? expected) >= expected)
  if (size(whole) >= dataCount) good = whole
  const suspect = indices(good).some(index => of(index).dirty[0] !== 0)
  return { good, healing, version: of(newest).version, size: fileSize, suspect }
}

/** The complete fragments that have the data of `resolved`, even if they have missed metadata changes. */
export function withDataOf(states: FragmentStates, { version, size }: Resolved): ChildMask {
  return where(states.length, index => {
    const state = states[index]
    return state?.healing === false && state.version[0] === version[0] && state.size === size
  })
}
