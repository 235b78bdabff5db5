/**
 * The AFR changelog, which cluster/replicate and the brick's index both use. For each inode, a brick
 * stores twelve bytes for each brick j of the set (`trusted.afr.<key of j>`) and twelve for `dirty`:
 * big-endian 32-bit counters of data, metadata and entry operations. A pending counter for j means that
 * j missed an operation; dirty means that the outcome of an operation is unknown.
 * Source: xlators/cluster/afr/src/afr.h, afr-self-heal-common.c.
 */

import { COPY_TORN, type Dict } from '@ashlar/core'
import { RETENTION_KEY } from './worm.ts'

/** Start of the lock range that stands for an inode's metadata (LLONG_MAX − 1, to the end). */
export const METADATA_START = 0x7fff_ffff_ffff_fffen

/** What an operation changes, by its counter's position. */
export const ChangeKind = { DATA: 0, METADATA: 1, ENTRY: 2 } as const
export type ChangeKind = (typeof ChangeKind)[keyof typeof ChangeKind]

/** Counters of data, metadata and entry changes. */
export type Counters = readonly [data: number, metadata: number, entry: number]

export const ZERO_COUNTERS: Counters = [0, 0, 0]
export const CHANGELOG_BYTES = 12
/** Of the changelog's xattrs. */
export const AFR_PREFIX = 'trusted.afr.'

/** One brick's changelog for an inode. */
export interface BrickChangelog {
  /** By child: the operations for which this brick blames it. */
  readonly pending: readonly Counters[]
  readonly dirty: Counters
  /** The brick's machine crashed while the file was dirty. Only Ashlar bricks report this. */
  readonly torn?: boolean
  /** The replica has a WORM commit. Only the lookups of a data heal request that xattr. */
  readonly retained?: boolean
}

/** The value of a changelog xattr; zeros for what is missing or too short. */
export function decodeCounters(bytes: Buffer | undefined): Counters {
  if (bytes === undefined || bytes.length < CHANGELOG_BYTES) return ZERO_COUNTERS
  return [bytes.readInt32BE(0), bytes.readInt32BE(4), bytes.readInt32BE(8)]
}

export function encodeCounters(counters: Counters): Buffer {
  const bytes = Buffer.alloc(CHANGELOG_BYTES)
  counters.forEach((value, i) => bytes.writeInt32BE(value | 0, i * 4))
  return bytes
}

/** Counters with `amount` at one kind. */
export function countersOf(kind: ChangeKind, amount: number): Counters {
  return [
    kind === ChangeKind.DATA ? amount : 0,
    kind === ChangeKind.METADATA ? amount : 0,
    kind === ChangeKind.ENTRY ? amount : 0,
  ]
}

export function addCounters(one: Counters, other: Counters): Counters {
  return [one[0] + other[0], one[1] + other[1], one[2] + other[2]]
}

export function negated(counters: Counters): Counters {
  return [-counters[0], -counters[1], -counters[2]]
}

export function isZero(counters: Counters): boolean {
  return counters[0] === 0 && counters[1] === 0 && counters[2] === 0
}

/** A brick's changelog from the xattrs it gave: `keys` by child, and the key of dirty. */
export function readChangelog(
  xattrs: Dict | undefined,
  keys: readonly string[],
  dirtyKey: string,
): BrickChangelog {
  return {
    pending: keys.map(key => decodeCounters(xattrs?.getBytes(key))),
    dirty: decodeCounters(xattrs?.getBytes(dirtyKey)),
    torn: xattrs?.has(COPY_TORN) === true,
    retained: xattrs?.has(RETENTION_KEY) === true,
  }
}

/** Nothing is pending and nothing dirty. */
export function isClean(changelog: BrickChangelog): boolean {
  return isZero(changelog.dirty) && changelog.pending.every(isZero)
}

/** By child: this brick's pending counter of `kind`. */
export function pendingOf(changelog: BrickChangelog, kind: ChangeKind): number[] {
  return changelog.pending.map(counters => counters[kind])
}
