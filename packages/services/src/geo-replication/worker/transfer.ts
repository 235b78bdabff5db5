/** Transfer: sends the ranges of one file, in chunks that are in flight together. */

import {
  assert,
  type Extent,
  extentsIn,
  extentsOf,
  isSparse,
  OpenFlag,
  type Range,
  seekerOf,
  type Semaphore,
} from '@ashlar/core'
import {
  type Attributes,
  DIGEST_BYTES,
  digestsOf,
  PAGE_BYTES,
  type Piece,
  PieceKind,
  PIECES_MAX,
} from '../protocol.ts'
import { type Found, GEO_CTX, type GfidVolume } from '../volume.ts'
import type { Link } from './link.ts'

/** The data of one command. */
export const CHUNK_BYTES = 256 * 1024
const CHUNK_EXTENTS_MAX = 64
/** A larger chunk is first compared by one digest for each extent, and only then by pages. */
const COARSE_BYTES_MIN = 64 * 1024
const COMPARED_AT_ONCE = 32
const NO_DATA = Buffer.alloc(0)

type Chunk = readonly Extent[]

export class Transfer {
  hasSent = false
  readonly #volume: GfidVolume
  readonly #link: Link
  /** Bytes that have been read and not acknowledged, of all files. */
  readonly #window: Semaphore
  readonly #file: Found
  readonly #inFlight = new Set<Promise<void>>()
  #error: Error | undefined

  constructor(volume: GfidVolume, link: Link, window: Semaphore, file: Found) {
    this.#volume = volume
    this.#link = link
    this.#window = window
    this.#file = file
  }

  /** Sends the pages of `ranges` that differ. The ranges are within the size on both sides. */
  async verify(ranges: readonly Range[]): Promise<void> {
    const chunks = this.#chunks(ranges)
    const compare = async (): Promise<void> => {
      for await (const chunk of chunks) {
        const repair = async (): Promise<void> =>
          this.#update(await this.#differing(await this.#read(chunk)), undefined)
        await this.#window.run(repair, bytesOf(chunk))
      }
    }
    const failed = (error: Error): void => void (this.#error ??= error)
    await Promise.all(Array.from({ length: COMPARED_AT_ONCE }, () => compare().catch(failed)))
    await this.#finish()
  }

  /**
   * Sends `ranges` in ascending order, so that an interrupted file has no gap before its end. The
   * attributes follow when all else has succeeded; a small file takes one command.
   */
  async send(ranges: readonly Range[], attributes: Attributes): Promise<void> {
    let last: Chunk = []
    for await (const chunk of this.#chunks(ranges)) {
      if (last.length > 0) await this.#start(last, undefined)
      last = chunk
    }
    await this.#finish()
    await this.#start(last, attributes)
    await this.#finish()
  }

  async #start(chunk: Chunk, attributes: Attributes | undefined): Promise<void> {
    if (this.#error !== undefined) return await this.#finish()
    assert(attributes === undefined || this.#inFlight.size === 0, 'attributes overtake the data')
    const bytes = bytesOf(chunk)
    await this.#window.acquire(bytes)
    const read = this.#read(chunk)
    const sent: Promise<void> = read
      .then(pieces => this.#update(pieces, attributes))
      .catch((error: Error) => void (this.#error ??= error))
      .finally(() => {
        this.#window.release(bytes)
        this.#inFlight.delete(sent)
      })
    this.#inFlight.add(sent)
    await read.catch(() => sent)
  }

  async #finish(): Promise<void> {
    await Promise.all(this.#inFlight)
    if (this.#error !== undefined) throw this.#error
  }

  async #update(pieces: readonly Piece[], attributes: Attributes | undefined): Promise<void> {
    if (pieces.length === 0 && attributes === undefined) return
    this.hasSent = true
    await this.#link.call('update', { gfid: this.#file.gfid, pieces, attributes })
  }

  async *#chunks(ranges: readonly Range[]): AsyncGenerator<Chunk, void> {
    const { graph, top } = this.#volume
    const { stat, inode } = this.#file
    using fd = graph.anonymousFd(inode, OpenFlag.RDONLY)
    let chunk: Extent[] = []
    for (const [start, end] of ranges) {
      // A seek costs as much as reading a short range, whose holes are found in its data.
      const extents: AsyncIterable<Extent> | Extent[] =
        end - start <= COARSE_BYTES_MIN
          ? [{ kind: 'data', offset: start, length: end - start }]
          : extentsOf({
              files: [seekerOf(top, GEO_CTX, fd)],
              stat,
              start,
              end,
              maxBytes: CHUNK_BYTES,
            })
      for await (const extent of extents) {
        if (chunk.length >= CHUNK_EXTENTS_MAX || bytesOf([...chunk, extent]) > CHUNK_BYTES) {
          yield chunk
          chunk = []
        }
        chunk.push(extent)
      }
    }
    if (chunk.length > 0) yield chunk
  }

  async #read(chunk: Chunk): Promise<Piece[]> {
    const read = async ({ kind, offset, length }: Extent): Promise<Piece[]> => {
      if (kind !== 'data') {
        const empty = kind === 'hole' ? PieceKind.HOLE : PieceKind.RESERVED
        return [{ kind: empty, offset, length, data: NO_DATA }]
      }
      const data = await this.#volume.read(this.#file, offset, length)
      if (!isSparse(this.#file.stat)) return [dataPiece(offset, data)]
      return extentsIn(data).map(part =>
        part.kind === 'hole'
          ? {
              kind: PieceKind.HOLE,
              offset: offset + part.offset,
              length: part.length,
              data: NO_DATA,
            }
          : dataPiece(offset + part.offset, data.subarray(part.offset, part.offset + part.length)),
      )
    }
    return (await Promise.all(chunk.map(read))).flat()
  }

  async #differing(pieces: readonly Piece[]): Promise<Piece[]> {
    const others = pieces.filter(({ kind }) => kind !== PieceKind.DATA)
    let data = pieces.filter(({ kind }) => kind === PieceKind.DATA)
    if (data.reduce((sum, { length }) => sum + length, 0) > COARSE_BYTES_MIN)
      data = await this.#compare(data, CHUNK_BYTES)
    const differing = [...(await this.#compare(data, PAGE_BYTES)), ...others]
    return differing.length <= PIECES_MAX ? differing : [...pieces]
  }

  /** Returns the runs of blocks whose digests differ on the secondary. */
  async #compare(pieces: readonly Piece[], blockBytes: number): Promise<Piece[]> {
    if (pieces.length === 0) return []
    const theirs = await this.#link.call('digests', {
      gfid: this.#file.gfid,
      blockBytes,
      ranges: pieces,
    })
    return pieces.flatMap(({ offset, data }, index) => {
      const own = digestsOf(data, blockBytes)
      const runs: [number, number][] = []
      for (let at = 0, digest = 0; at < data.length; at += blockBytes, digest += DIGEST_BYTES) {
        const other = theirs[index]?.subarray(digest, digest + DIGEST_BYTES) ?? NO_DATA
        if (other.equals(own.subarray(digest, digest + DIGEST_BYTES))) continue
        const start = runs.at(-1)?.[1] === at ? (runs.pop() as [number, number])[0] : at
        runs.push([start, at + blockBytes])
      }
      return runs.map(([start, end]) => dataPiece(offset + start, data.subarray(start, end)))
    })
  }
}

function dataPiece(offset: number, data: Buffer): Piece {
  return { kind: PieceKind.DATA, offset, length: data.length, data }
}

function bytesOf(chunk: Chunk): number {
  return chunk.reduce((sum, { kind, length }) => sum + (kind === 'data' ? length : 0), 0)
}
