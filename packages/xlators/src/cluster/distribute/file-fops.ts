/** The fops on a file that need more than a retry when it migrates: how each is repeated or undone (migration.ts). */

import {
  callFop,
  type Ctx,
  Dict,
  Errno,
  failure,
  type Fd,
  type FopArgs,
  type Iatt,
  type Inode,
  inodeLoc,
  inPlace,
  isAppend,
  KEEP_MARKS,
  KeepMarks,
  LockCommand,
  LockType,
  OpenFlag,
  type Reply,
  SetAttr,
  stepsOf,
  type Subvolume,
  takesLock,
  undoOfGrant,
  unlockOf,
  type WriteThenSetattr,
} from '@ashlar/core'
import { markedPhase } from '@ashlar/formats'
import { reportingCopy, reportingCopyUnlessOpen } from './migration/copy-report.ts'
import { isFailure, locate } from './locate.ts'
import { onFile } from './migration/migration.ts'
import { lockAsOwner, MOVABLE } from './migration/open-files.ts'
import { type Distribution, internalCtx } from './volume.ts'

/** Makes the destination brick fail the migrator's later writes, which could carry older data. */
export const PROTECT_WRITES = 'trusted.glusterfs.protect.writes'

function protecting(xdata: Dict | undefined): Dict {
  return (xdata?.clone() ?? new Dict()).setInt(PROTECT_WRITES, 1)
}

/**
 * Changes are repeated through an anonymous fd. An fd kept open on the destination would lead to a
 * deleted file once that migration is aborted, and miss the next one.
 */
async function withAnonymousFd<R>(
  volume: Distribution,
  inode: Inode,
  use: (fd: Fd) => Promise<R>,
): Promise<R> {
  const fd = volume.self.anonymousFd(inode, OpenFlag.RDWR)
  try {
    return await use(fd)
  } finally {
    fd.unref()
  }
}

export function writev(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['writev'],
  call = (child: Subvolume): Promise<Reply<'writev'>> =>
    child.writev(ctx, reportingCopyUnlessOpen(volume, args)),
): Promise<Reply<'writev'>> {
  const { inode } = args.fd
  const appends = isAppend(args)
  return onFile<'writev'>(volume, ctx, {
    class: 'change',
    inode,
    fd: args.fd,
    once: appends,
    call,
    repeat: (destination, caller, { prestat, written }) =>
      withAnonymousFd(volume, inode, async fd => {
        const reply = await destination.writev(caller, {
          fd,
          data: args.data.subarray(0, written),
          // The destination has another size, so an append goes where it landed on the source.
          offset: appends ? prestat.size : args.offset,
          flags: inPlace(args.flags | (args.fd.flags & OpenFlag.SYNC)),
          xdata: protecting(args.xdata),
        })
        return reply.ok && reply.written < written ? failure(Errno.ENOSPC) : reply
      }),
  })
}

type DataFop = 'ftruncate' | 'fallocate' | 'discard' | 'zerofill' | 'fsync'

export function changeData<F extends DataFop>(
  volume: Distribution,
  ctx: Ctx,
  name: F,
  args: FopArgs[F],
): Promise<Reply<F>> {
  const { inode } = args.fd
  return onFile<F>(volume, ctx, {
    class: 'change',
    inode,
    fd: args.fd,
    call: child =>
      callFop(child, name, ctx, name === 'fsync' ? args : reportingCopyUnlessOpen(volume, args)),
    repeat: (destination, caller) =>
      withAnonymousFd(volume, inode, fd => {
        const xdata = name === 'fsync' ? args.xdata : protecting(args.xdata)
        return callFop<DataFop>(destination, name, caller, { ...args, fd, xdata })
      }),
  })
}

export function truncate(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['truncate'],
): Promise<Reply<'truncate'>> {
  return onFile<'truncate'>(volume, ctx, {
    class: 'change',
    inode: args.loc.inode,
    call: child => child.truncate(ctx, reportingCopy(volume, args)),
    repeat: (destination, caller) =>
      destination.truncate(caller, { ...args, xdata: protecting(args.xdata) }),
  })
}

/** O_TRUNC becomes a separate truncation, because the reply to an open does not show a migration. */
export async function open(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['open'],
): Promise<Reply<'open'>> {
  const { fd, loc, flags } = args
  const truncates = (flags & OpenFlag.TRUNC) !== 0
  const plain = truncates ? { ...args, flags: flags & ~OpenFlag.TRUNC } : args
  const isReadOnly = (flags & OpenFlag.ACCMODE) === OpenFlag.RDONLY
  const request = isReadOnly ? plain : reportingCopy(volume, plain)
  const reply = await onFile<'open'>(volume, ctx, {
    class: 'read',
    inode: loc.inode,
    call: async child => {
      const opened = await child.open(ctx, request)
      if (opened.ok && !loc.inode.isDirectory) volume.files.opened(fd, child)
      return opened
    },
  })
  if (!reply.ok || !truncates) return reply
  const truncated = isReadOnly
    ? await truncate(volume, ctx, { loc, offset: 0 })
    : await changeData(volume, ctx, 'ftruncate', { fd, offset: 0 })
  return truncated.ok ? reply : truncated
}

const EXCLUSIVE_CHANGES = SetAttr.MODE | SetAttr.UID | SetAttr.GID

interface SentSetattr {
  readonly child: Subvolume
  readonly reply: Reply<'setattr'>
}

/** Sends both fops to the subvolume as one compound. Each then follows a migration on its own. */
export async function writeThenSetattr(
  volume: Distribution,
  pair: WriteThenSetattr,
): Promise<Reply<'compound'>> {
  const { write, setattr: change } = pair
  const guarded = (change.args.valid & EXCLUSIVE_CHANGES) !== 0
  const args = guarded ? keepingMarks(change.args, false) : change.args
  const steps = stepsOf({
    write: { ...write, args: reportingCopyUnlessOpen(volume, write.args) },
    setattr: { ...change, args },
  })
  let sent: SentSetattr | undefined
  const written = await writev(volume, write.ctx, write.args, async child => {
    sent = undefined
    const answer = await child.compound(write.ctx, { steps })
    if (!answer.ok) return answer
    const [reply, changed] = answer.replies as [Reply<'writev'>, Reply<'fsetattr'>?]
    if (changed?.ok === true) sent = { child, reply: changed }
    return reply
  })
  if (!written.ok) return { ok: true, replies: [written] }
  return { ok: true, replies: [written, await setattr(volume, change.ctx, change.args, sent)] }
}

/**
 * A change of mode or owner can erase the marks on the source, and would make the destination look
 * like a second data file. It therefore waits for the migration. Ashlar bricks reject the first
 * attempt; on GlusterFS bricks it is undone. Times are repeated. `sent` is a first attempt that has
 * already succeeded.
 */
export function setattr(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['setattr'] | FopArgs['fsetattr'],
  sent?: SentSetattr,
): Promise<Reply<'setattr'>> {
  let unchecked = sent
  const { stat, valid } = args
  const fd = 'fd' in args ? args.fd : undefined
  const { inode } = 'fd' in args ? args.fd : args.loc
  const root = internalCtx(ctx)
  const exclusive = (valid & EXCLUSIVE_CHANGES) !== 0
  const setMode = (on: Subvolume, like: Iatt): Promise<Reply<'setattr'>> =>
    fd === undefined
      ? on.setattr(root, { loc: inodeLoc(inode), stat: like, valid: SetAttr.MODE })
      : on.fsetattr(root, { fd, stat: like, valid: SetAttr.MODE })
  return onFile<'setattr'>(volume, ctx, {
    class: exclusive ? 'exclusive' : 'change',
    inode,
    fd,
    call: (child, locked = false) => {
      const first = unchecked
      unchecked = undefined
      if (first?.child === child && !locked) return Promise.resolve(first.reply)
      const request = reportingCopyUnlessOpen(volume, exclusive ? keepingMarks(args, locked) : args)
      return 'fd' in request ? child.fsetattr(ctx, request) : child.setattr(ctx, request)
    },
    repeat: (destination, caller) =>
      destination.setattr(caller, { loc: inodeLoc(inode), stat, valid }),
    undo: async (source, { prestat, poststat }) => {
      if (prestat.mode === poststat.mode) return
      const restored = await setMode(source, prestat)
      // The migrator has reached phase 2 in the meantime: the stub must keep its mode.
      if (!restored.ok || restored.prestat.mode === poststat.mode) return
      if (markedPhase(restored.prestat) === 'moved') await setMode(source, restored.prestat)
    },
  })
}

/** Under the migration lock, marks of phase 1 are those of a crashed migrator, and may be erased. */
function keepingMarks<A extends { readonly xdata?: Dict | undefined }>(
  args: A,
  locked: boolean,
): A {
  const kept = locked ? KeepMarks.STUB : KeepMarks.STUB_OR_COPYING
  return { ...args, xdata: (args.xdata?.clone() ?? new Dict()).setUint(KEEP_MARKS, kept) }
}

/**
 * The probe finds a lock that was granted on a stub, where it would exclude no other client. It must follow
 * the reply, because even a request that does not block can wait for a brick through a whole migration.
 */
export async function lk(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['lk'],
): Promise<Reply<'lk'>> {
  const { fd, command, flock } = args
  const unlocks = command !== LockCommand.GETLK && flock.type === LockType.UNLCK
  const held = { ...flock, lkOwner: ctx.lkOwner }
  if (unlocks) volume.files.granted(ctx, fd, held)
  const xdata = args.xdata?.clone().merge(MOVABLE) ?? MOVABLE
  const request = takesLock(args) ? { ...args, xdata } : args
  const reply = await onFile<'lk'>(volume, ctx, {
    class: 'lock',
    inode: fd.inode,
    fd,
    probe: unlocks ? undefined : 'after',
    call: child => child.lk(ctx, request),
    undo: async source => {
      if (takesLock(args))
        await source.lk(ctx, { fd, command: LockCommand.SETLK, flock: unlockOf(flock) })
    },
    withdraw: async child => {
      if (!takesLock(args)) return
      const own = [...fd.inode.fds]
        .flatMap(each => volume.files.locksOf(each))
        .filter(lock => lock.lkOwner === ctx.lkOwner)
      const { replaced, unlocks: added } = undoOfGrant(own, held)
      for (const lock of [...added, ...replaced]) await lockAsOwner(child, fd, lock)
    },
  })
  if (reply.ok && takesLock(args)) volume.files.granted(ctx, fd, held)
  return reply
}

export async function inodelk(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['inodelk'],
): Promise<Reply<'inodelk'>> {
  const { loc, command, flock } = args
  const { upperLocks } = volume
  const unlocks = command !== LockCommand.GETLK && flock.type === LockType.UNLCK
  const released = unlocks ? upperLocks.release(ctx, args) : undefined
  if (released !== undefined) return released
  const takes = command !== LockCommand.GETLK && !unlocks
  const wasHeld = upperLocks.has(ctx, args)
  const unlock = { ...args, command: LockCommand.SETLK, flock: unlockOf(flock) }
  let asked: Subvolume | undefined
  const reply = await onFile<'inodelk'>(volume, ctx, {
    class: 'read',
    inode: loc.inode,
    probe: takes ? 'after' : undefined,
    call: child => (asked = child).inodelk(ctx, args),
    undo: async source => takes && source.inodelk(ctx, unlock),
  })
  if (!takes || asked === undefined) return reply
  if (reply.ok) upperLocks.granted(ctx, args, asked)
  // The lock may have been granted, and the probe have failed.
  else if (!wasHeld && reply.errno !== Errno.EAGAIN) await asked.inodelk(ctx, unlock)
  return reply
}

/** Returns EXDEV unless both files stay on one subvolume. Callers then fall back to reads and writes. */
export async function copyFileRange(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['copy_file_range'],
): Promise<Reply<'copy_file_range'>> {
  const source = await locate(volume, ctx, args.source.inode)
  if (isFailure(source)) return source
  const target = await locate(volume, ctx, args.target.inode)
  if (isFailure(target)) return target
  const child = source.cached
  if (child === undefined || target.cached === undefined) return failure(Errno.EISDIR)
  const { files } = volume
  const together = files.isUsableOn(args.source, child) && files.isUsableOn(args.target, child)
  if (target.cached !== child || !together) return failure(Errno.EXDEV)
  const reply = await child.copy_file_range(ctx, args)
  const moving = reply.ok
    ? markedPhase(reply.stat) !== undefined || markedPhase(reply.poststat) !== undefined
    : reply.errno === Errno.ESTALE || reply.errno === Errno.ENOENT
  return moving ? failure(Errno.EXDEV) : reply
}
