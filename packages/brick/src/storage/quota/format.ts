/**
 * GlusterFS's quota xattrs. Values are big-endian int64. A stored key ends in the quota version; on
 * the wire it does not. Facts: xlators/features/marker/src/marker-quota.h, and recordings of 10.3.
 */

import { type Gfid, gfidText } from '@ashlar/core'
import type { Limit, LimitKind, Usage } from './protocol.ts'

export const QUOTA_PREFIX = 'trusted.glusterfs.quota.'
export const SIZE_KEY = `${QUOTA_PREFIX}size`
export const LIMIT_KEYS: Readonly<Record<LimitKind, string>> = {
  bytes: `${QUOTA_PREFIX}limit-set`,
  objects: `${QUOTA_PREFIX}limit-objects`,
}
/** GlusterFS sums a directory with this flag again at its next lookup. The key has no version. */
export const DIRTY_KEY = `${QUOTA_PREFIX}dirty`
export const DIRTY = Buffer.from('1\0')
/** Ashlar's own, on a deleted open file whose directory was removed: the gfid that is charged. */
export const HEIR_KEY = `${QUOTA_PREFIX}heir`
/** Lookup xdata of GlusterFS's quotad. */
export const ANCESTRY_PATH = 'glusterfs.ancestry.path'

const LIMIT_BYTES = 16

export function storedKey(key: string, version: number): string {
  return version > 0 ? `${key}.${version}` : key
}

/** GlusterFS's record of what an inode adds to one parent. */
export function contributionKey(parent: Gfid, version: number): string {
  return storedKey(`${QUOTA_PREFIX}${gfidText(parent)}.contri`, version)
}

export function encodeLimit({ hard, softPercent }: Limit): Buffer {
  return encode([hard, softPercent ?? -1])
}

/** Undefined for an errno or a malformed value. */
export function decodeLimit(value: Buffer | number): Limit | undefined {
  if (typeof value === 'number' || value.length !== LIMIT_BYTES) return undefined
  const hard = Math.min(Number(value.readBigInt64BE(0)), Number.MAX_SAFE_INTEGER)
  const percent = Number(value.readBigInt64BE(8))
  return hard > 0 ? { hard, softPercent: percent < 0 ? null : percent } : undefined
}

export function encodeUsage({ bytes, files, directories }: Usage): Buffer {
  return encode([bytes, files, directories])
}

/** Releases before 3.7 stored only the bytes. */
export function decodeUsage(value: Buffer | number): Usage | undefined {
  if (typeof value === 'number') return undefined
  const field = (at: number): number =>
    value.length < at + 8 ? 0 : Math.max(0, Number(value.readBigInt64BE(at)))
  return { bytes: field(0), files: field(8), directories: field(16) }
}

function encode(numbers: readonly number[]): Buffer {
  const value = Buffer.alloc(numbers.length * 8)
  for (const [index, number] of numbers.entries()) value.writeBigInt64BE(BigInt(number), index * 8)
  return value
}
