/**
 * The names and xattrs of sharded files on the bricks. Block 0 is the base file itself; block N is
 * `/.shard/GFID.N`. Facts: xlators/features/shard/src/shard.h, and recordings of GlusterFS 10.3.
 */

import { type Dict, type Gfid, gfidText, parseGfid } from '@ashlar/core'

export { SHARD_DIRECTORY, SHARD_DIRECTORY_GFID } from '@ashlar/core'

/** Inside `SHARD_DIRECTORY`. Each marker is named by the gfid of a removed base file. */
export const SHARD_MARKER_DIRECTORY = '.remove_me'
export const SHARD_MARKER_DIRECTORY_GFID = parseGfid('77dd5a45-dbf5-4592-b31b-b440382302e9') as Gfid

export const SHARD_XATTR_PREFIX = 'trusted.glusterfs.shard.'
/** One big-endian 64-bit number. Its presence makes a file sharded. */
export const SHARD_BLOCK_SIZE_KEY = `${SHARD_XATTR_PREFIX}block-size`
/** Four big-endian 64-bit numbers: the size, 0, the allocated sectors of 512 bytes, 0. */
export const SHARD_FILE_SIZE_KEY = `${SHARD_XATTR_PREFIX}file-size`
export const BLOCK_SIZE_BYTES = 8
export const FILE_SIZE_BYTES = 32
const SECTORS_OFFSET = 16
/** GlusterFS keeps this number, and does not use it. */
const REACH_OFFSET = 8

export interface ShardSize {
  readonly size: number
  readonly sectors: number
  /** The end of the blocks that a write or a truncate may have left beyond those of `size`. */
  readonly reach?: number
}

export interface ShardXattrs extends ShardSize {
  readonly blockSize: number
}

export function blockName(base: Gfid, index: number): string {
  return `${gfidText(base)}.${index}`
}

/** Returns undefined unless `name` is that of a block in `SHARD_DIRECTORY`. */
export function parseBlockName(name: string): { base: Gfid; index: number } | undefined {
  const [, text = '', digits] = /^([0-9a-f-]{36})\.([1-9]\d{0,14})$/.exec(name) ?? []
  const base = parseGfid(text)
  return base === undefined ? undefined : { base, index: Number(digits) }
}

/** The number of blocks that a file of `size` bytes can have, including the base file. */
export function blockCount(size: number, blockSize: number): number {
  return Math.max(1, Math.ceil(size / blockSize))
}

/**
 * Returns undefined unless `dict` has both xattrs in a valid form. GlusterFS's races can leave
 * negative numbers, which are read as 0.
 */
export function decodeShardXattrs(dict: Dict | undefined): ShardXattrs | undefined {
  const block = dict?.getBytes(SHARD_BLOCK_SIZE_KEY)
  const file = dict?.getBytes(SHARD_FILE_SIZE_KEY)
  if (block?.length !== BLOCK_SIZE_BYTES || file?.length !== FILE_SIZE_BYTES) return undefined
  const number = (bytes: Buffer, offset: number): number =>
    Math.min(Number.MAX_SAFE_INTEGER, Math.max(0, Number(bytes.readBigInt64BE(offset))))
  const blockSize = number(block, 0)
  if (blockSize === 0) return undefined
  const xattrs = { blockSize, size: number(file, 0), sectors: number(file, SECTORS_OFFSET) }
  const reach = number(file, REACH_OFFSET)
  return reach === 0 ? xattrs : { ...xattrs, reach }
}

export function encodeFileSize({ size, sectors, reach = 0 }: ShardSize): Buffer {
  const bytes = Buffer.alloc(FILE_SIZE_BYTES)
  bytes.writeBigInt64BE(BigInt(size))
  bytes.writeBigInt64BE(BigInt(reach), REACH_OFFSET)
  bytes.writeBigInt64BE(BigInt(sectors), SECTORS_OFFSET)
  return bytes
}

/** Adds both xattrs to `dict`. */
export function withShardXattrs(dict: Dict, xattrs: ShardXattrs): Dict {
  const block = Buffer.alloc(BLOCK_SIZE_BYTES)
  block.writeBigInt64BE(BigInt(xattrs.blockSize))
  dict.setBytes(SHARD_BLOCK_SIZE_KEY, block)
  return dict.setBytes(SHARD_FILE_SIZE_KEY, encodeFileSize(xattrs))
}

/** The part of a byte range that is stored in one block. */
export interface Piece {
  readonly index: number
  /** In the block. */
  readonly offset: number
  readonly length: number
  /** In the range. */
  readonly start: number
}

export function* piecesOf(offset: number, length: number, blockSize: number): Generator<Piece> {
  for (let start = 0; start < length;) {
    const within = (offset + start) % blockSize
    const index = (offset + start - within) / blockSize
    const piece = {
      index,
      offset: within,
      length: Math.min(length - start, blockSize - within),
      start,
    }
    yield piece
    start += piece.length
  }
}
