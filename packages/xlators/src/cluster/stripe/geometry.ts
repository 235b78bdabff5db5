/**
 * The mapping between a striped file and its pieces. Block b of the file is in piece b mod count. A
 * coalesced piece stores its blocks back to back; a sparse piece stores them at their file offsets.
 * Facts: GlusterFS 3.12, xlators/cluster/stripe/src/stripe-helpers.c.
 */

export interface Geometry {
  readonly blockSize: number
  /** Number of pieces. */
  readonly count: number
  readonly coalesce: boolean
}

/** The value of `STRIPE_GEOMETRY`. */
export function encodeGeometry({ blockSize, count, coalesce }: Geometry): string {
  return JSON.stringify({ blockSize, count, coalesce })
}

export function decodeGeometry(text: string): Geometry {
  return JSON.parse(text) as Geometry
}

/** A contiguous range of a piece. */
export interface Extent {
  readonly offset: number
  readonly length: number
}

/** A part of a range of the file that lies within one block. */
export interface Span extends Extent {
  readonly index: number
}

/** The first offset at or after `offset` that belongs to piece `index`. */
export function nextOwned({ blockSize, count }: Geometry, index: number, offset: number): number {
  const block = Math.floor(offset / blockSize)
  const ahead = (index - (block % count) + count) % count
  return ahead === 0 ? offset : (block + ahead) * blockSize
}

/**
 * The offset in piece `index` that separates the file's bytes before `offset` from the rest. It is
 * also the size of that piece after a truncate to `offset`.
 */
export function toPiece(geometry: Geometry, index: number, offset: number): number {
  if (!geometry.coalesce) return offset
  const { blockSize, count } = geometry
  const inRow = offset % (blockSize * count)
  const own = Math.min(Math.max(inRow - index * blockSize, 0), blockSize)
  return (offset - inRow) / count + own
}

/** The file offset of the byte at `offset` in piece `index`. */
export function toFile(geometry: Geometry, index: number, offset: number): number {
  if (!geometry.coalesce) return offset
  const { blockSize, count } = geometry
  const inBlock = offset % blockSize
  return (offset - inBlock) * count + index * blockSize + inBlock
}

/**
 * The least size of the file, given the size of piece `index`. The largest of these is its size.
 */
export function impliedSize(geometry: Geometry, index: number, pieceSize: number): number {
  return pieceSize === 0 ? 0 : toFile(geometry, index, pieceSize - 1) + 1
}

/** Splits a range of the file at block boundaries. Offsets are those of the file. */
export function* spans(
  { blockSize, count }: Geometry,
  offset: number,
  length: number,
): Generator<Span> {
  const end = offset + length
  for (let at = offset; at < end;) {
    const block = Math.floor(at / blockSize)
    const next = Math.min((block + 1) * blockSize, end)
    yield { index: block % count, offset: at, length: next - at }
    at = next
  }
}

/** The ranges of piece `index` that hold a range of the file: at most one if it is coalesced. */
export function* extents(
  geometry: Geometry,
  index: number,
  offset: number,
  length: number,
): Generator<Extent> {
  const end = offset + length
  if (geometry.coalesce) {
    const start = toPiece(geometry, index, offset)
    const own = toPiece(geometry, index, end) - start
    if (own > 0) yield { offset: start, length: own }
    return
  }
  for (let at = nextOwned(geometry, index, offset); at < end;) {
    const next = Math.min(at - (at % geometry.blockSize) + geometry.blockSize, end)
    yield { offset: at, length: next - at }
    at = nextOwned(geometry, index, next)
  }
}

/**
 * The blocks within an extent: for each, its file offset, its length and its position in the
 * extent.
 */
export function* blocksOf(
  geometry: Geometry,
  index: number,
  extent: Extent,
): Generator<Extent & { readonly position: number }> {
  for (let position = 0; position < extent.length;) {
    const at = extent.offset + position
    const room = geometry.blockSize - (at % geometry.blockSize)
    const length = Math.min(room, extent.length - position)
    yield { offset: toFile(geometry, index, at), length, position }
    position += length
  }
}
