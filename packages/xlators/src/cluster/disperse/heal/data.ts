/**
 * Data heal. Sinks are marked as healing, then rebuilt a window at a time under the lock, with the
 * holes and the preallocation of the good fragments. They keep the ranges that no brick has changed.
 * Clients write to marked sinks too, so the file stays in use. The same pass verifies a suspect file
 * and repairs the fragments that fail. Facts: xlators/cluster/ec/src/ec-heal.c.
 */

import {
  type Ctx,
  Dict,
  Errno,
  errnoText,
  type Extent,
  extentsIn,
  type Fd,
  isSparse,
  limitOf,
  OpenFlag,
  reserve,
  type Seeker,
  seekerOf,
} from '@ashlar/core'
import {
  type ChildMask,
  CHUNK_BYTES,
  fragmentBytes,
  has,
  KEEPS_RECORD,
  type HealScope,
  indices,
  NO_CHILDREN,
  READ_SUSPECT,
  where,
  WHOLE_FILE,
  withDataOf,
  ZERO_PAIR,
} from '@ashlar/formats'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import { verifySource } from '../../shared/heal/inspect-brick.ts'
import { chooseScope, type HealedFile, scopedExtents } from '../../shared/heal/scope.ts'
import type { DisperseSet } from '../disperse-set.ts'
import { BATCHED, Change, type InodeLock } from '../inode-lock.ts'
import { readStripes, writeStripes } from '../stripes.ts'
import {
  brickNames,
  DISCONNECTED,
  firstFailure,
  locked,
  STOPPED,
  type Unhealed,
  unhealed,
} from './outcome.ts'

/** The most that one brick reads or writes for a window. */
const FRAGMENT_BYTES_MAX = 1024 * 1024

export interface Rebuild {
  /** The lock under which the sinks were prepared. It has been released. */
  readonly start: InodeLock
  /** The 512-byte blocks that a good fragment occupies. */
  readonly blocks: number
  readonly sinks: ChildMask
  readonly scope: HealScope
  readonly stopped: () => boolean
}

/** The bricks to rebuild. A brick that missed only metadata changes keeps its fragment. */
export function dataSinks(set: DisperseSet, { states, good, initial }: InodeLock): ChildMask {
  const expected = fragmentBytes(set, initial.size)
  const current = withDataOf(states, initial)
  const outdated = where(set.count, index => {
    const state = states[index]
    if (state === undefined) return false
    const whole = (state.fragmentBytes ?? expected) === expected
    return !has(current, index) || !whole || state.dirty[0] !== 0 || initial.suspect
  })
  return outdated & ~good
}

function fileOf(set: DisperseSet, { inode, present, size }: InodeLock): HealedFile {
  return { set, gfid: inode.gfid, bricks: present, size: fragmentBytes(set, size) }
}

/** The ranges to rebuild or verify. */
export async function dataScope(
  set: DisperseSet,
  lock: InodeLock,
  sinks: ChildMask,
): Promise<HealScope> {
  if (sinks === NO_CHILDREN && !lock.suspect) return WHOLE_FILE
  const isEmpty = indices(sinks).some(sink => lock.states[sink]?.fragmentBytes === 0)
  const file = fileOf(set, lock)
  const { runs, tail } = await chooseScope(file, isEmpty ? 'a sink is empty' : undefined)
  // A truncate stores the size before it cuts the fragments, so an interrupted one is in no record.
  const padded = lock.size % set.stripeBytes === 0 ? file.size : file.size - CHUNK_BYTES
  const end = Math.min(tail, padded)
  return {
    runs: runs.filter(([start]) => start < end).map(run => [run[0], Math.min(run[1], end)]),
    tail: end,
  }
}

/**
 * Marks the sinks and empties the scope's tail on them. Cuts off what an interrupted write left past
 * the end of the file.
 */
export async function prepareSinks(
  set: DisperseSet,
  lock: InodeLock,
  sinks: ChildMask,
  { tail }: HealScope,
): Promise<Unhealed | undefined> {
  const { ctx, inode, states } = lock
  const fd = set.self.anonymousFd(inode, OpenFlag.RDWR)
  // If too few sources are readable, a sink's old fragment is all from which an operator can rescue data.
  if (lock.size > 0 && indices(sinks).some(sink => (states[sink]?.fragmentBytes ?? 0) > tail)) {
    const offset = Math.min(set.stripeFloor(tail * set.dataCount), set.stripeFloor(lock.size - 1))
    const data = Buffer.allocUnsafe(set.stripeBytes)
    // For a healer's read, a brick would verify its whole fragment while clients wait for this lock.
    const plain = await readStripes(set, lock, { ctx: { ...ctx, pid: 0 }, fd, offset, data })
    const read = plain.ok ? plain : await decode(set, lock, fd, offset, data)
    if (!read.ok) return read
  }
  const xdata = tail > 0 ? new Dict().setInt(KEEPS_RECORD, 1) : undefined
  const mark = { version: ZERO_PAIR, healing: 1 }
  const marks = await set.addTo(sinks & ~lock.healing, ctx, inode, () => mark, xdata)
  const unmarked = firstFailure(set, marks, 'mark its fragment')
  if (unmarked !== undefined) return unmarked
  const offset = fragmentBytes(set, lock.size)
  const emptied = await set.onAll(sinks, child => child.ftruncate(ctx, { fd, offset: tail }))
  const long = lock.good & where(set.count, index => (states[index]?.fragmentBytes ?? 0) > offset)
  const sized = await set.onAll(sinks | long, child => child.ftruncate(ctx, { fd, offset }))
  return firstFailure(set, emptied, 'truncate') ?? firstFailure(set, sized, 'truncate')
}

/**
 * Heals the file up to its size at the start, and flushes the bricks. Clients have written anything
 * beyond to the sinks, and likewise anything that they have put into a hole since.
 */
export async function rebuild(set: DisperseSet, job: Rebuild): Promise<Unhealed | undefined> {
  const { start, sinks, scope } = job
  const { inode } = start
  const units = set.options['self-heal-window-size']
  const wanted = units * limitOf(set.env, 'healWindowUnitBytes', start.size / units)
  const windowBytes = set.stripeFloor(Math.min(wanted, FRAGMENT_BYTES_MAX * set.dataCount))
  const window = Buffer.allocUnsafe(Math.min(windowBytes, set.stripeCeiling(start.size)))
  const fd = set.self.anonymousFd(inode, OpenFlag.RDWR)
  const maxBytes = windowBytes / set.dataCount
  const size = fragmentBytes(set, start.size)
  // A fragment that is too short must fail to decode, and not pass for a hole.
  const short = indices(start.good).some(i => (start.states[i]?.fragmentBytes ?? size) < size)
  if (short) return unhealed(Errno.EIO, `fewer than ${set.dataCount} fragments are complete`)
  // A fragment that fails now fails the later reads too, and those turn to other bricks.
  if (start.size > windowBytes) await set.onAll(start.good, child => verifySource(child, fd))
  // A hole counts as data where a sink has old data.
  const seeking = [...indices(start.good), ...(scope.runs.length > 0 ? indices(sinks) : [])]
  const files = seeking.map(index => seekerOf(set.child(index), HEAL_CTX, fd))
  const stat = { size, blocks: job.blocks }
  const target = { fd, sinks, window, punchesBefore: isSparse(stat) ? scope.tail : 0 }
  const extents = scopedExtents(fileOf(set, start), scope, {
    files: files as [Seeker, ...Seeker[]],
    stat,
    maxBytes,
    alignBytes: CHUNK_BYTES,
  })

  let batch: Extent[] = []
  const healBatch = async (): Promise<Unhealed | undefined> => {
    if (job.stopped()) return STOPPED
    const data = batch
    batch = []
    if (data.length === 0) return undefined
    return locked(set, inode, lock => healWindow(set, lock, target, data))
  }
  for await (const extent of extents) {
    if (extent.kind === 'hole') continue
    const fits = extent.offset + extent.length - (batch[0] ?? extent).offset <= maxBytes
    let failed = extent.kind === 'data' && fits ? undefined : await healBatch()
    if (extent.kind === 'data') batch.push(extent)
    else {
      const replies = await set.onAll(sinks, child => reserve(child, HEAL_CTX, fd, extent))
      failed ??= firstFailure(set, replies, 'preallocate')
    }
    if (failed !== undefined) return failed
  }
  const failed = await healBatch()
  if (failed !== undefined) return failed
  const synced = await set.onAll(start.present, child =>
    child.fsync(HEAL_CTX, { fd, datasync: false, xdata: BATCHED }),
  )
  return firstFailure(set, synced, 'flush')
}

interface Target {
  readonly fd: Fd
  readonly sinks: ChildMask
  readonly window: Buffer
  /** Before this offset of a fragment, zeros become holes. The sinks were emptied from there on. */
  readonly punchesBefore: number
}

/** Fills `data`, if need be from fragments that have failed their signatures. */
async function decode(
  set: DisperseSet,
  lock: InodeLock,
  fd: Fd,
  offset: number,
  data: Buffer,
): Promise<{ readonly ok: true; readonly damaged: ChildMask } | Unhealed> {
  const request = { ctx: lock.ctx, fd, offset, data }
  let read = await readStripes(set, lock, request)
  if (!read.ok)
    read = await readStripes(set, lock, { ...request, xdata: new Dict().setInt(READ_SUSPECT, 1) })
  if (read.ok) return read
  const range = `bytes ${offset} to ${Math.min(offset + data.length, lock.size) - 1}`
  return unhealed(read.errno, `${range} cannot be decoded: ${errnoText(read.errno)}`)
}

/** Decodes one window, and writes its `extents`, whose offsets are those of a fragment. */
async function healWindow(
  set: DisperseSet,
  lock: InodeLock,
  { fd, sinks, window, punchesBefore }: Target,
  extents: readonly Extent[],
): Promise<Unhealed | undefined> {
  const { dataCount } = set
  const { ctx } = lock
  const lost = sinks & ~lock.healing
  if (lost !== NO_CHILDREN) return unhealed(Errno.ENOTCONN, `${brickNames(set, lost)} failed`)
  const offset = (extents[0] as Extent).offset * dataCount
  if (offset >= lock.size) return undefined
  const last = extents.at(-1) as Extent
  const end = Math.min((last.offset + last.length) * dataCount, set.stripeCeiling(lock.size))
  const data = window.subarray(0, end - offset)
  const read = await decode(set, lock, fd, offset, data)
  if (!read.ok) return read
  if (!lock.handle.isIntact) return DISCONNECTED
  const padding = data.subarray(lock.size - offset)
  if (padding.some(byte => byte !== 0)) {
    padding.fill(0)
    const failed = await rewriteLastStripe(set, lock, fd, data.subarray(-set.stripeBytes))
    if (failed !== undefined) return failed
  }
  // Writing to a fragment that has failed its signature would invalidate the signature, and the
  // next window would be decoded from the damage. Its repair follows this heal.
  const targets = sinks | (lock.suspect ? read.damaged & lock.good : NO_CHILDREN)
  if (targets === NO_CHILDREN) return undefined
  const failures = await Promise.all(
    extents.map(async extent => {
      const from = extent.offset * dataCount
      const part = data.subarray(from - offset, from - offset + extent.length * dataCount)
      if (part.length === 0) return undefined
      const replies = await writeStripes(set, targets, { ctx, fd, offset: from, data: part })
      const failed = firstFailure(set, replies, 'write')
      if (failed !== undefined || extent.offset >= punchesBefore) return failed
      return punchZeros(set, sinks, { ctx, fd, offset: from, data: part })
    }),
  )
  return failures.find(failed => failed !== undefined)
}

/** Frees the blocks of the stripes of zeros in `data`, which the sinks have just written. */
async function punchZeros(
  set: DisperseSet,
  sinks: ChildMask,
  { ctx, fd, offset, data }: { ctx: Ctx; fd: Fd; offset: number; data: Buffer },
): Promise<Unhealed | undefined> {
  for (const part of extentsIn(data)) {
    const start = set.stripeCeiling(offset + part.offset) / set.dataCount
    const length = set.stripeFloor(offset + part.offset + part.length) / set.dataCount - start
    if (part.kind !== 'hole' || length <= 0) continue
    const replies = await set.onAll(sinks, async child => {
      const reply = await child.discard(ctx, { fd, offset: start, length })
      return reply.ok || reply.errno === Errno.EOPNOTSUPP ? undefined : reply
    })
    const failed = firstFailure(set, replies, 'punch a hole')
    if (failed !== undefined) return failed
  }
  return undefined
}

/** This changes every good fragment, so it is logged like a client's write. */
async function rewriteLastStripe(
  set: DisperseSet,
  lock: InodeLock,
  fd: Fd,
  data: Buffer,
): Promise<Unhealed | undefined> {
  const refused = await lock.prepare(Change.DATA)
  if (refused !== undefined) return unhealed(refused.errno, errnoText(refused.errno))
  const request = { ctx: lock.ctx, fd, offset: set.stripeFloor(lock.size), data }
  lock.changed()
  return lock.undo.numbered(undefined, async xdata => {
    const replies = await writeStripes(set, lock.good, { ...request, xdata })
    const failed = firstFailure(set, replies, 'write')
    if (failed !== undefined) lock.interrupted()
    return failed
  })
}
