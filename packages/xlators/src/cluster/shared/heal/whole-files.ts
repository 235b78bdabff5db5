/**
 * Copies small files to the bricks that lack them, in batches (core/batches.ts). Replicate and disperse
 * supply the rules: which files are simple enough, and what each sink gets. Every other name is left
 * to the ordinary heal.
 *
 * A file stays locked on all holders from its read until the sinks have it on their disks. Only then
 * are its counters lowered. The blame of the directory is not touched here.
 */

import {
  BATCH_FILES_MAX,
  type BatchLink,
  type BatchRead,
  type Ctx,
  type Dict,
  Errno,
  type Gfid,
  type Inode,
  isOverallocated,
  type LockHandle,
  Semaphore,
  type WholeFile,
} from '@ashlar/core'
import { type ChildMask, first, has, indices, NO_CHILDREN, only, without } from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'

/** Files in the batches of one set at a time. More would only make clients wait longer for their locks. */
const FILES_IN_FLIGHT = 2 * BATCH_FILES_MAX
const budgets = new WeakMap<ChildSet, Semaphore>()

/** One file by brick. Every holder has it, with the same gfid. */
export type Copies = readonly (WholeFile | undefined)[]

export interface WholeCopy {
  forSink(index: number): WholeFile
  /** What a holder adds to its counters once every sink has the file. */
  countersFor(index: number): Dict | undefined
}

export interface CopyRules extends Pick<BatchRead, 'sizeMax' | 'xdata'> {
  /** The holders whose content is needed. */
  readonly readers: ChildMask
  /** How the counters are added (`Xattrop`). */
  readonly op: number
  /** Undefined leaves the file to the ordinary heal. */
  plan(copies: Copies): WholeCopy | undefined | Promise<WholeCopy | undefined>
}

export interface WholeFilesJob {
  readonly set: ChildSet
  /** Holds the directory on all bricks. A brick that loses it loses the locks of the files too. */
  readonly lock: LockHandle
  readonly directory: Inode
  /** The bricks that lack entries of the directory. All others are its holders. */
  readonly sinks: ChildMask
  readonly rules: CopyRules
}

export interface CopiedNames {
  /** How many of the names have been tried. At least one. */
  readonly tried: number
  readonly copied: ReadonlySet<string>
}

interface Planned {
  readonly name: string
  readonly gfid: Gfid
  readonly copy: WholeCopy
}

export function offersBatches(set: ChildSet): boolean {
  return set.up === set.all && set.children.every(child => child.batches?.isOffered() === true)
}

/** Runs `action` when the set has room for a batch of `files`. Call it before locking the directory. */
export function withRoomFor<R>(set: ChildSet, files: number, action: () => Promise<R>): Promise<R> {
  const budget = budgets.getOrInsertComputed(set, () => new Semaphore(FILES_IN_FLIGHT))
  return budget.run(action, files)
}

/** Copies a first part of at most BATCH_FILES_MAX names. */
export async function copyWholeFiles(
  job: WholeFilesJob,
  names: readonly string[],
): Promise<CopiedNames> {
  const { set, rules } = job
  const holders = without(set.all, job.sinks)
  const ctx = { ...job.lock.owner, lkOwner: set.nextOwner() }
  const { sizeMax, xdata } = rules
  const read = { directory: job.directory.gfid, names, domain: set.name, sizeMax, xdata }
  const replies = await set.onAll(holders, (_, index) =>
    linkTo(set, index).read(ctx, { ...read, withContent: has(rules.readers, index) }),
  )
  const locked = replies.map(reply => (reply?.ok === true ? reply.files : []))
  const tried = Math.min(...indices(holders).map(index => locked[index]?.length ?? 0))
  const plans = names.slice(0, tried).map(async (name, at) => {
    const copies = locked.map(files => files[at])
    const gfid = copies[first(holders)]?.stat.gfid
    if (gfid === undefined || indices(holders).some(index => !isCopyOf(gfid, copies[index])))
      return []
    const copy = await rules.plan(copies)
    return copy === undefined ? [] : [{ name, gfid, copy }]
  })
  const planned = (await Promise.all(plans)).flat()
  const errnos = await write(job, ctx, planned)
  const written = planned.filter((_, n) => errnos[n] === 0)
  await release(job, ctx, locked, written)
  const postponed = planned.find((_, n) => errnos[n] === Errno.EAGAIN)
  const count = postponed === undefined ? tried : names.indexOf(postponed.name)
  return { tried: count || names.length, copied: new Set(written.map(({ name }) => name)) }
}

/** A batch writes every byte, so it would lose holes and reserved space. */
function isCopyOf(gfid: Gfid, file: WholeFile | undefined): boolean {
  if (file?.stat.gfid !== gfid) return false
  const { stat, content } = file
  return !isOverallocated(stat) && stat.blocks * 512 >= content.length
}

/** Returns 0 for each file that every sink has stored, and otherwise the errno of one. */
async function write(job: WholeFilesJob, ctx: Ctx, planned: Planned[]): Promise<number[]> {
  const { set, sinks } = job
  if (planned.length === 0 || !job.lock.isIntact) return planned.map(() => Errno.ENOTCONN)
  const replies = await set.onAll(sinks, (_, index) => {
    const files = planned.map(({ name, copy }) => ({ name, ...copy.forSink(index) }))
    return linkTo(set, index).write(ctx, { directory: job.directory.gfid, files })
  })
  const errnoOf = (index: number, n: number): number => {
    const reply = replies[index]
    return reply?.ok === true ? (reply.errnos[n] as number) : Errno.EIO
  }
  return planned.map(
    (_, n) =>
      indices(sinks)
        .map(index => errnoOf(index, n))
        .find(Boolean) ?? 0,
  )
}

/** A counter that stays raised keeps its file in the heal index, and the next pass heals it. */
async function release(
  { set, rules, lock }: WholeFilesJob,
  ctx: Ctx,
  locked: readonly Copies[],
  written: readonly Planned[],
): Promise<void> {
  const healed = new Map(lock.isIntact ? written.map(({ gfid, copy }) => [gfid, copy]) : [])
  let bricks = NO_CHILDREN
  const requests = locked.map((copies, index) => {
    const gfids = copies.filter(file => file !== undefined).map(({ stat }) => stat.gfid)
    if (gfids.length > 0) bricks |= only(index)
    return gfids.map(gfid => ({ gfid, counters: healed.get(gfid)?.countersFor(index) }))
  })
  await set.onAll(bricks, (_, index) =>
    linkTo(set, index).release(ctx, {
      domain: set.name,
      op: rules.op,
      files: requests[index] ?? [],
    }),
  )
}

function linkTo(set: ChildSet, index: number): BatchLink {
  return set.child(index).batches as BatchLink
}
