/**
 * Copies a file's data from the heal source to the sinks, one window at a time. Identical ranges
 * are skipped; holes and preallocation are preserved. The caller holds the window's lock.
 * Source: xlators/cluster/afr/src/afr-self-heal-data.c.
 */

import {
  Dict,
  Errno,
  type Extent,
  extentsIn,
  type ExtentQuery,
  type Fd,
  type Iatt,
  OpenFlag,
  reserve,
  Seek,
  type Seeker,
  seekerOf,
  type Step,
  type Subvolume,
} from '@ashlar/core'
import {
  type ChildMask,
  FROM_DISK,
  has,
  indices,
  NO_CHILDREN,
  only,
  READ_SUSPECT,
  without,
} from '@ashlar/formats'
import type { HealJob } from './job.ts'

export const BLOCK_BYTES = 128 * 1024

/** The state of one data heal: its source, its sinks, and the sinks that have failed. */
export class DataCopy {
  readonly #job: HealJob
  source: number
  /** The replicas from which data was copied, the planned source first. */
  readonly usedSources: Set<number>
  #sources: ChildMask
  readonly #readXdata: Dict | undefined
  /** Each replica's size before the heal, by brick. */
  readonly #sizes: number[]
  /** The source has holes. */
  readonly #sparse: boolean
  readonly #compare: boolean
  /** The result of each sink's last seek for a hole, which can scan the rest of the file. */
  readonly #nextHoles = new Map<number, number>()
  /** Sinks on which every write has succeeded so far. */
  activeSinks: ChildMask
  /** The errno of each failed sink, by brick. */
  readonly failures = new Map<number, Errno>()
  readonly #reader: Fd
  readonly #writer: Fd

  constructor(
    job: HealJob,
    how: {
      source: number
      /** The replicas that can take over if the source fails a read. */
      spares: ChildMask
      /** See `READ_SUSPECT`. */
      readsSuspects: boolean
      sinks: ChildMask
      sizes: readonly number[]
      sparse: boolean
      /** The diff algorithm: compare checksums first, and copy only ranges that differ. */
      compare: boolean
    },
  ) {
    this.#job = job
    this.source = how.source
    this.usedSources = new Set([how.source])
    this.#sources = how.spares | only(how.source)
    this.#readXdata = how.readsSuspects ? new Dict().setInt(READ_SUSPECT, 1) : undefined
    this.activeSinks = how.sinks
    this.#sizes = [...how.sizes]
    this.#sparse = how.sparse
    this.#compare = how.compare
    this.#reader = job.fd(OpenFlag.RDONLY)
    this.#writer = job.fd(OpenFlag.RDWR)
  }

  close(): void {
    this.#reader.unref()
    this.#writer.unref()
  }

  /** These replicas have become stale, and must not take over. */
  dropSpares(stale: ChildMask): void {
    this.#sources = without(this.#sources, stale)
  }

  fail(sink: number, errno: Errno): void {
    if (!has(this.activeSinks, sink)) return
    this.activeSinks = without(this.activeSinks, only(sink))
    this.failures.set(sink, errno)
  }

  /** Runs steps on the sinks that have not failed; a sink that fails one is dropped. */
  async onSinks(
    sinks: ChildMask,
    steps: (fd: Fd, index: number) => readonly Step[],
  ): Promise<void> {
    const { set, ctx } = this.#job
    await set.onAll(sinks & this.activeSinks, async (child, index) => {
      const own = steps(this.#writer, index)
      if (own.length === 0) return
      const reply = await child.compound(ctx, { steps: own })
      const last = reply.ok ? reply.replies.at(-1) : reply
      if (last !== undefined && !last.ok) this.fail(index, last.errno)
    })
  }

  /**
   * Fsyncs the replicas that are not sinks. Once the blame is cleared, data that one of them lost
   * in a power failure would never be healed. Returns the errno of each brick that failed.
   */
  async syncOthers(sinks: ChildMask): Promise<Map<number, Errno>> {
    const { set, ctx, members } = this.#job
    const others = without(set.dataBricks & set.up & members, sinks)
    const replies = await set.onAll(others, child =>
      child.fsync(ctx, { fd: this.#reader, datasync: true }),
    )
    const lost = new Map<number, Errno>()
    for (const [index, reply] of replies.entries())
      if (reply?.ok === false) lost.set(index, reply.errno)
    return lost
  }

  /** The query for the source's extents, in windows. A hole counts as data where a sink has old data. */
  extentQuery(stat: Iatt, window: number): ExtentQuery {
    const { set, ctx } = this.#job
    const seeker = (index: number): Seeker => seekerOf(set.child(index), ctx, this.#reader)
    const sinks = indices(this.activeSinks).filter(sink => (this.#sizes[sink] ?? 0) > 0)
    const files = [seeker(this.source), ...sinks.map(seeker)] as const
    return { files, stat, maxBytes: window, alignBytes: window }
  }

  async reserve(extent: Extent): Promise<void> {
    const { set, ctx } = this.#job
    await set.onAll(this.activeSinks & set.dataBricks, async (child, sink) => {
      const failed = await reserve(child, ctx, this.#writer, extent)
      if (failed !== undefined) this.fail(sink, failed.errno)
    })
  }

  /**
   * Gives the sinks the source's size. The sinks `cut` first lose their last block: a partial write
   * must read that block, and so can never repair a bad sector. The caller holds the whole lock.
   */
  resize(size: number, cut: ChildMask): Promise<void> {
    return this.onSinks(this.activeSinks, (fd, sink) => {
      const truncate = (offset: number): Step => ({ fop: 'ftruncate', args: { fd, offset } })
      const own = this.#sizes[sink] ?? 0
      if (!has(cut, sink)) return own === size ? [] : [truncate(size)]
      const kept = Math.floor(Math.min(own, size) / BLOCK_BYTES) * BLOCK_BYTES
      this.#sizes[sink] = kept
      return [truncate(kept), truncate(size)]
    })
  }

  /** Copies one window. An errno when no source can be read. */
  async window(offset: number, length: number): Promise<Errno | undefined> {
    let errno: Errno | undefined
    for (const source of [this.source, ...indices(without(this.#sources, only(this.source)))]) {
      this.source = source
      errno = await this.#copyWindow(offset, length)
      if (errno === undefined) return void this.usedSources.add(source)
    }
    return errno
  }

  async #copyWindow(offset: number, length: number): Promise<Errno | undefined> {
    const sinks = await this.#differing(offset, length)
    if (sinks === NO_CHILDREN) return undefined
    const { set, ctx } = this.#job
    const reply = await set
      .child(this.source)
      .readv(ctx, { fd: this.#reader, size: length, offset, flags: 0, xdata: this.#readXdata })
    if (!reply.ok) return reply.errno
    // A short read before the end of the file would leave the sinks with a gap that counts as
    // healed.
    if (reply.data.length < Math.min(length, reply.stat.size - offset)) return Errno.EIO
    await this.write(sinks, offset, reply.data)
    return undefined
  }

  async write(sinks: ChildMask, offset: number, data: Buffer): Promise<void> {
    await this.#job.set.onAll(sinks & this.activeSinks, async (child, sink) => {
      for (const piece of this.#pieces(sink, offset, data)) {
        const errno = await this.#writePiece(child, piece)
        if (errno !== undefined) return this.fail(sink, errno)
      }
    })
  }

  async #writePiece(child: Subvolume, { offset, data, hole }: Piece): Promise<Errno | undefined> {
    const { ctx } = this.#job
    const fd = this.#writer
    // If the file system cannot punch holes, write the zeros.
    if (hole && (await child.discard(ctx, { fd, offset, length: data.length })).ok) return undefined
    // Only the write after a short one shows whether the disk is full or has a bad sector.
    for (let done = 0; done < data.length;) {
      const rest = { fd, data: data.subarray(done), offset: offset + done, flags: 0 }
      const reply = await child.writev(ctx, rest)
      if (!reply.ok) return reply.errno
      if (reply.written === 0) return Errno.ENOSPC
      done += reply.written
    }
    return undefined
  }

  /** The sinks on which this range differs from the source. */
  async #differing(offset: number, length: number): Promise<ChildMask> {
    const asked = indices(this.activeSinks).filter(sink => (this.#sizes[sink] ?? 0) > offset)
    if (!this.#compare || asked.length === 0) return this.activeSinks
    const { set, ctx } = this.#job
    const xdata = new Dict().setInt('check-zero-filled', 1)
    const members = asked.reduce((all, sink) => all | only(sink), only(this.source))
    const ofSink = xdata.clone().setInt(FROM_DISK, 1)
    const sums = await set.onAll(members, (child, index) =>
      child.rchecksum(ctx, {
        fd: this.#reader,
        offset,
        length,
        xdata: index === this.source ? xdata : ofSink,
      }),
    )
    const own = sums[this.source]
    if (own?.ok !== true) return this.activeSinks
    // Equal zeros are written only to fill a hole: a write unshares the blocks of a snapshot.
    const zeros = own.xdata?.getNumber('buf-has-zeroes') === 1 && !this.#sparse
    let differing = this.activeSinks
    for (const sink of asked) {
      const sum = sums[sink]
      if (sum?.ok !== true || sum.weak !== own.weak || !sum.strong.equals(own.strong)) continue
      if (zeros && (await this.#mayHaveHole(sink, offset, length))) continue
      differing = without(differing, only(sink))
    }
    return differing
  }

  /** Also true if the sink fails the seek. The ranges of one copy must come in ascending order. */
  async #mayHaveHole(sink: number, offset: number, length: number): Promise<boolean> {
    const end = offset + length
    if (end <= (this.#nextHoles.get(sink) ?? 0)) return false
    const { set, ctx } = this.#job
    const hole = await set.child(sink).seek(ctx, { fd: this.#reader, offset, what: Seek.HOLE })
    if (hole.ok) this.#nextHoles.set(sink, hole.offset)
    return !hole.ok || hole.offset < end
  }

  /**
   * Splits a window into writes and holes. For a sparse source, pages of zeros become holes, and
   * are skipped beyond the sink's old size. Otherwise each written block would allocate the zeros
   * around it.
   */
  #pieces(sink: number, offset: number, data: Buffer): Piece[] {
    if (!this.#sparse) return data.length === 0 ? [] : [{ offset, data, hole: false }]
    const pieces = extentsIn(data).map(part => ({
      offset: offset + part.offset,
      data: data.subarray(part.offset, part.offset + part.length),
      hole: part.kind === 'hole',
    }))
    const size = this.#sizes[sink] ?? 0
    return pieces.filter(piece => !piece.hole || piece.offset < size)
  }
}

/** A part of a window; `hole`: it is all zeros, and needs no blocks. */
interface Piece {
  readonly offset: number
  readonly data: Buffer
  readonly hole: boolean
}
