/**
 * The xattrs of a fragment, all big-endian and all changed with ADD_ARRAY64 xattrops:
 *
 *   trusted.ec.version  data and metadata version; bit 62 of the first marks a fragment being rebuilt
 *   trusted.ec.dirty    data and metadata changes in progress or not on every brick
 *   trusted.ec.size     the file's size in bytes
 *   trusted.ec.config   the geometry that the fragment was encoded for
 *
 * The brick's undo log maintains one more, trusted.ec.synced.
 *
 * Facts: xlators/cluster/ec/src/ec-common.c, ec-helpers.c.
 */

import { Dict, Xattrop } from '@ashlar/core'
import { actionOf, SessionAction } from './undo-protocol.ts'

/** One fragment's share of a stripe. */
export const CHUNK_BYTES = 512

const PREFIX = 'trusted.ec.'
export const EC_VERSION_KEY = `${PREFIX}version`
export const EC_DIRTY_KEY = `${PREFIX}dirty`
export const EC_SIZE_KEY = `${PREFIX}size`
export const EC_CONFIG_KEY = `${PREFIX}config`
export const EC_SYNCED_KEY = `${PREFIX}synced`
/** xdata key that requests the length of the brick's file. */
export const FRAGMENT_BYTES_KEY = 'get-size'

const HEALING_BIT = 1n << 62n
const WORD_BITS = 8

/** A counter of data changes (entries, for a directory) and one of metadata changes. */
export type Pair = readonly [data: number, metadata: number]
export const ZERO_PAIR: Pair = [0, 0]

export interface FragmentState {
  /** Without the healing bit. */
  readonly version: Pair
  readonly dirty: Pair
  readonly healing: boolean
  readonly size: number
  /** Undefined if the brick did not report it. */
  readonly fragmentBytes: number | undefined
}

/** Amounts to add. An absent member is neither changed nor returned. */
export interface Delta {
  readonly version?: Pair | undefined
  /** 1 sets the healing bit, -1 clears it. Requires `version`. */
  readonly healing?: number
  readonly dirty?: Pair | undefined
  readonly size?: number | undefined
}

export function isEcXattr(name: string): boolean {
  return name.startsWith(PREFIX)
}

/** A copy of `dict` without the xattrs of disperse. */
export function withoutEcXattrs(dict: Dict): Dict {
  const rest = new Dict()
  for (const [key, value] of dict) if (!isEcXattr(key)) rest.set(key, value)
  return rest
}

export function encodeConfig(brickCount: number, redundancy: number): Buffer {
  const config = Buffer.from([0, 0, WORD_BITS, brickCount, redundancy, 0, 0, 0])
  config.writeUIntBE(CHUNK_BYTES, 5, 3)
  return config
}

function words(...values: readonly bigint[]): Buffer {
  const bytes = Buffer.allocUnsafe(8 * values.length)
  for (const [i, value] of values.entries()) bytes.writeBigInt64BE(value, 8 * i)
  return bytes
}

function word(bytes: Buffer | undefined, index: number): bigint {
  return bytes === undefined || bytes.length < 8 * index + 8 ? 0n : bytes.readBigInt64BE(8 * index)
}

/** The operand of an xattrop. */
export function encodeDelta({ version, healing = 0, dirty, size }: Delta): Dict {
  const dict = new Dict()
  if (dirty !== undefined) dict.setBytes(EC_DIRTY_KEY, words(BigInt(dirty[0]), BigInt(dirty[1])))
  if (size !== undefined) dict.setBytes(EC_SIZE_KEY, words(BigInt(size)))
  if (version !== undefined) {
    const data = BigInt(version[0]) + BigInt(healing) * HEALING_BIT
    dict.setBytes(EC_VERSION_KEY, words(data, BigInt(version[1])))
  }
  return dict
}

/** Reads the result of an xattrop, or the xdata of a lookup. A missing xattr counts as zero. */
export function decodeState(xattrs: Dict | undefined, fragmentBytes?: number): FragmentState {
  const version = xattrs?.getBytes(EC_VERSION_KEY)
  const dirty = xattrs?.getBytes(EC_DIRTY_KEY)
  const data = word(version, 0)
  return {
    // GlusterFS 3.6 stored a single version.
    version: [Number(data & ~HEALING_BIT), Number(word(version, version?.length === 8 ? 0 : 1))],
    dirty: [Number(word(dirty, 0)), Number(word(dirty, 1))],
    healing: (data & HEALING_BIT) !== 0n,
    size: Number(word(xattrs?.getBytes(EC_SIZE_KEY), 0)),
    fragmentBytes,
  }
}

/**
 * True for the xattrop by which disperse reads the state: it adds zero, and leaves the undo log alone.
 * Adding zero to another counter can remove a file from the heal index.
 */
export function onlyReadsState(op?: number, dict?: Dict, xdata?: Dict): boolean {
  const own = [EC_VERSION_KEY, EC_SIZE_KEY, EC_DIRTY_KEY, EC_CONFIG_KEY]
  return (
    op === Xattrop.ADD_ARRAY64 &&
    (actionOf(xdata)?.action ?? SessionAction.QUERY) === SessionAction.QUERY &&
    [...(dict?.keys() ?? [])].every(
      key => own.includes(key) && dict?.getBytes(key)?.every(byte => byte === 0),
    )
  )
}

/** A copy of `xdata` that also requests the state, for a lookup or stat. */
export function requestState(xdata?: Dict): Dict {
  const dict = xdata?.clone() ?? new Dict()
  return dict.setUint(EC_VERSION_KEY, 0).setUint(EC_SIZE_KEY, 0).setUint(EC_DIRTY_KEY, 0)
}

/** A copy of `xdata` with the xattrs of a new directory, or of a new file if `config` is given. */
export function withInitialState(xdata: Dict | undefined, config?: Buffer): Dict {
  const dict = (xdata?.clone() ?? new Dict()).setBytes(EC_VERSION_KEY, words(0n, 0n))
  return config === undefined
    ? dict
    : dict.setBytes(EC_SIZE_KEY, words(0n)).setBytes(EC_CONFIG_KEY, config)
}

export function pairDifference(to: Pair, from: Pair): Pair {
  return [to[0] - from[0], to[1] - from[1]]
}

export function isZeroPair(pair: Pair): boolean {
  return pair[0] === 0 && pair[1] === 0
}
