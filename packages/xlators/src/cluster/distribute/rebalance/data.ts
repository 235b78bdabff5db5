/**
 * Copies a file's data while clients write to it, and verifies the copy.
 *
 * A client writes to the source and then repeats the write on the destination. The migrator can
 * read a block before such a write and store it after the repeat, which would lose the write. So a
 * second pass reads both files, and rewrites what differs. A byte is right once, after the
 * migrator's last write to it, it is either equal in both files or seen to change on the source:
 * in that case a client's repeat comes later still.
 */

import {
  delay,
  Errno,
  type Extent,
  extentsIn,
  extentsOf,
  failure,
  type Fd,
  type Iatt,
  isAtLimit,
  isSparse,
  limitOf,
  reserve,
  type Seeker,
  seekerOf,
  type Subvolume,
} from '@ashlar/core'
import { ReadFence, fenceXdata } from '../../shared/read-fence.ts'
import { MigrationError, type Move, must, stepError, throwIfStopped, together } from './steps.ts'

/** Comparisons of one block, or of the sizes, before the attempt is given up. */
const ROUNDS_MAX = 60
/** Gives a repeat that is in flight time to arrive. */
const SETTLE_MS = 20

export interface OpenCopies {
  readonly sourceFd: Fd
  readonly destinationFd: Fd
}

type Copy = Move & OpenCopies
type End = readonly [subvolume: Subvolume, fd: Fd]

/** `stat`: the source when it was marked. Later changes reach the destination through clients. */
export async function copyData(copy: Copy, stat: Iatt): Promise<void> {
  await eachExtent(copy, stat, [], async extent => {
    const { kind, offset, length } = extent
    if (kind === 'reserved') {
      const failed = await reserve(copy.destination, copy.ctx, copy.destinationFd, extent)
      if (failed !== undefined) throw stepError('fallocate', failed)
    }
    if (kind !== 'data') return
    const data = await read(copy, [copy.source, copy.sourceFd], offset, length)
    for (const part of isSparse(stat) ? extentsIn(data) : [{ kind, offset: 0, length }]) {
      const bytes = data.subarray(part.offset, part.offset + part.length)
      if (part.kind === 'data') await write(copy, bytes, offset + part.offset)
    }
    copy.copied(length)
  })
}

/** Returns the attributes of the source that the verification covers. */
export async function verifyData(copy: Copy): Promise<Iatt> {
  await syncSource(copy)
  const stat = await sourceOnceNotShorter(copy)
  let repaired = false
  let holes = false
  // A client may have punched a hole into the source before the migrator stored that range.
  await eachExtent(copy, stat, [[copy.destination, copy.destinationFd]], async extent => {
    holes ||= extent.kind === 'hole'
    if (extent.kind === 'data' && (await verifyBlock(copy, extent.offset, extent.length)))
      repaired = true
  })
  // A repair that races with a truncation extends the destination.
  if (repaired) await sourceOnceNotShorter(copy)
  // The files may end in a hole, where no block was compared.
  if (holes) await verifyBlock(copy, stat.size - 1, 1)
  return stat
}

/** Makes the marks durable, and later reads of the source current: they may go to any replica. */
export async function syncSource({ ctx, source, sourceFd: fd }: Copy): Promise<void> {
  const xdata = fenceXdata(ReadFence.OWN_READS)
  await must('fsync', source.fsync(ctx, { fd, datasync: false, xdata }))
}

/** Waits for the repeats of appends, without which the next append would overwrite them. */
export async function awaitSize(copy: Copy, size: number): Promise<void> {
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const reply = await copy.destination.fstat(copy.ctx, { fd: copy.destinationFd })
    if (!reply.ok || reply.stat.size >= size) return
    await delay(copy.volume.self.env.clock, SETTLE_MS)
  }
}

/** The destination is longer if the migrator has stored a block behind a client's truncation. */
async function sourceOnceNotShorter(copy: Copy): Promise<Iatt> {
  const { ctx, source, destination } = copy
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const there = await must('stat of the copy', destination.fstat(ctx, { fd: copy.destinationFd }))
    const { stat } = await must('stat', source.fstat(ctx, { fd: copy.sourceFd }))
    if (there.stat.size <= stat.size) return stat
    await delay(copy.volume.self.env.clock, SETTLE_MS)
  }
  throw new MigrationError('retry', 'the file was truncated during the copy')
}

/** Returns true if it had to write. */
async function verifyBlock(copy: Copy, start: number, length: number): Promise<boolean> {
  let [offset, end] = [start, start + length]
  let repaired = false
  /** The source's bytes at `offset`, as read since the last write. */
  let previous: Buffer | undefined
  for (let round = 0; round < ROUNDS_MAX; round++) {
    throwIfStopped(copy)
    const [wanted, stored] = await together([
      read(copy, [copy.source, copy.sourceFd], offset, end - offset),
      read(copy, [copy.destination, copy.destinationFd], offset, end - offset),
    ])
    const span = wanted.equals(stored) ? undefined : wrongSpan(wanted, stored, previous)
    if (span === undefined) return repaired
    const [from, to] = span
    const data = wanted.subarray(from, to)
    // Never beyond the destination's end: a GlusterFS client repeats an append with O_APPEND.
    const writable = Math.min(to, stored.length) - from
    if (previous !== undefined && writable > 0) {
      await write(copy, data.subarray(0, writable), offset + from)
      await syncSource(copy)
      repaired = true
      previous = undefined
    } else {
      if (previous !== undefined) await delay(copy.volume.self.env.clock, SETTLE_MS)
      previous = data
    }
    ;[offset, end] = [offset + from, offset + to]
  }
  throw new MigrationError('retry', `the copy keeps differing at offset ${offset}`)
}

/** The range of the bytes that differ, and that the source has not changed since `previous`. */
function wrongSpan(
  wanted: Buffer,
  stored: Buffer,
  previous: Buffer | undefined,
): [from: number, to: number] | undefined {
  const isWrong = (at: number): boolean =>
    wanted[at] !== stored[at] && (previous === undefined || previous[at] === wanted[at])
  let from = 0
  while (from < wanted.length && !isWrong(from)) from++
  if (from === wanted.length) return undefined
  let to = wanted.length
  while (!isWrong(to - 1)) to--
  return [from, to]
}

/** Runs `work` on the extents of the source. A block is data also where one of `others` has data. */
async function eachExtent(
  copy: Copy,
  stat: Iatt,
  others: readonly End[],
  work: (extent: Extent) => Promise<void>,
): Promise<void> {
  const seeker = ([subvolume, fd]: End): Seeker => seekerOf(subvolume, copy.ctx, fd)
  const files = [seeker([copy.source, copy.sourceFd]), ...others.map(seeker)] as const
  const { env } = copy.volume.self
  const blockBytes = limitOf(env, 'migrationBlockBytes', stat.size)
  const extents = extentsOf({ files, stat, maxBytes: blockBytes, alignBytes: blockBytes })
  const running: Promise<void>[] = []
  try {
    for await (const extent of extents) {
      throwIfStopped(copy)
      if (isAtLimit(env, 'migrationWindowBlocks', running.length)) await running.shift()
      const block = work(extent)
      block.catch(() => undefined)
      running.push(block)
    }
  } finally {
    await Promise.allSettled(running)
  }
  await Promise.all(running)
}

/** Returns fewer bytes only at the end of the file. */
async function read(copy: Copy, end: End, offset: number, size: number): Promise<Buffer> {
  const [subvolume, fd] = end
  if (size === 0) return Buffer.alloc(0)
  const step = subvolume === copy.source ? 'read' : 'read of the copy'
  const { data, eof } = await must(step, subvolume.readv(copy.ctx, { fd, size, offset, flags: 0 }))
  if (eof || data.length === 0 || data.length >= size) return data
  return Buffer.concat([data, await read(copy, end, offset + data.length, size - data.length)])
}

async function write(copy: Copy, data: Buffer, offset: number): Promise<void> {
  if (data.length === 0) return
  const args = { fd: copy.destinationFd, data, offset, flags: 0 }
  const { written } = await must('write', copy.destination.writev(copy.ctx, args))
  if (written < data.length) throw stepError('write', failure(Errno.ENOSPC))
}
