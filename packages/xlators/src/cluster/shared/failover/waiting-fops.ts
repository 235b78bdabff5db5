/** Makes the fops of a set wait for a brick that failover has taken away, instead of failing without it. */

import {
  type Ctx,
  Errno,
  type Failure,
  type Fd,
  FOP_NAMES,
  type FopArgs,
  type FopName,
  type Gfid,
  type Iatt,
  isAppend,
  type Loc,
  MODIFYING_FOPS,
  NULL_GFID,
  OpenFlag,
  type Step,
  type Xlator,
} from '@ashlar/core'
import { NO_CHILDREN } from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'
import type { Failover } from './index.ts'

interface Args {
  readonly loc?: Loc
  readonly oldloc?: Loc
  readonly newloc?: Loc
  readonly fd?: Fd
  readonly flags?: number
  readonly steps?: readonly Step[]
}
type AnyReply =
  | { readonly ok: true; readonly stat?: Iatt; readonly replies?: readonly AnyReply[] }
  | Failure
type AnyFop = (ctx: Ctx, args: Args) => Promise<AnyReply>

const READS: readonly FopName[] = [
  ...(['lookup', 'stat', 'fstat', 'access', 'readlink', 'readv', 'seek', 'statfs'] as const),
  ...(['getxattr', 'fgetxattr', 'opendir', 'readdir', 'readdirp'] as const),
]
const SYNCS: readonly FopName[] = ['fsync', 'fsyncdir']
/** They need only a quorum. */
const LOCKS: readonly FopName[] = ['lk', 'inodelk', 'finodelk', 'entrylk', 'fentrylk']
const IDEMPOTENT: readonly FopName[] = [
  ...SYNCS,
  'fallocate',
  ...(['writev', 'truncate', 'ftruncate', 'discard', 'zerofill', 'setattr', 'fsetattr'] as const),
]
const ENTRY_CHANGES: readonly FopName[] = [
  'create',
  'mknod',
  'mkdir',
  'symlink',
  'link',
  'unlink',
  'rmdir',
  'rename',
]
/** A failed fop is repeated at least so often while a brick is awaited. */
const REPEAT_MS = 1000
/** A fop is no longer repeated when bricks have come back so often since it began. */
const RETURNS_MAX = 32

function subjectsOf(fop: FopName, { loc, oldloc, newloc, fd, steps }: Args): Gfid[] {
  if (steps !== undefined) return steps.flatMap(step => subjectsOf(step.fop, step.args as Args))
  if (LOCKS.includes(fop)) return []
  const locs = [loc, oldloc, newloc].filter(each => each !== undefined)
  const parents = ENTRY_CHANGES.includes(fop)
    ? locs.map(each => each.parent?.gfid ?? each.pargfid)
    : []
  const inodes = [...locs, ...(fd === undefined ? [] : [fd])].map(({ inode }) => inode.gfid)
  return [...parents, ...inodes].filter(gfid => gfid !== NULL_GFID)
}

/** Whether a change may have failed for a brick's absence, and can run twice. */
function isRepeatable(fop: FopName, args: Args, reply: AnyReply | undefined): boolean {
  if (reply === undefined) return false
  if (reply.ok) {
    const { steps = [] } = args
    return (
      steps.every(step => isIdempotent(step.fop, step.args as Args) && !SYNCS.includes(step.fop)) &&
      steps.some((step, at) => isRepeatable(step.fop, step.args as Args, reply.replies?.[at]))
    )
  }
  if (!isIdempotent(fop, args)) return false
  // A disk reports a failed writeback only once, so a second sync would hide it.
  return reply.errno === Errno.ENOTCONN || (reply.errno === Errno.EIO && !SYNCS.includes(fop))
}

function isIdempotent(fop: FopName, args: Args): boolean {
  return IDEMPOTENT.includes(fop) && !(fop === 'writev' && isAppend(args as FopArgs['writev']))
}

/** Wraps the fops of `xlator` in place. */
export function waitForAbsentBricks(xlator: Xlator, set: ChildSet, failover: Failover): void {
  const { absences, changes } = failover

  /** Whether a failure may be due to an absence. `returns` is the count at the start of the attempt. */
  const wasAbsent = (returns: number): boolean =>
    set.awaited !== NO_CHILDREN || returns !== absences.returns

  function repeating(
    call: AnyFop,
    mustRepeat: (reply: AnyReply, args: Args) => boolean | Promise<boolean>,
  ): AnyFop {
    const repeat = async (
      ctx: Ctx,
      args: Args,
      first: AnyReply,
      began: number,
    ): Promise<AnyReply> => {
      let reply = first
      let returns = began
      while (
        wasAbsent(returns) &&
        returns - began < RETURNS_MAX &&
        ctx.signal?.aborted !== true &&
        (await mustRepeat(reply, args))
      ) {
        if (returns === absences.returns && set.awaited !== NO_CHILDREN)
          await absences.change(REPEAT_MS)
        returns = absences.returns
        reply = await call(ctx, args)
      }
      return reply
    }
    return (ctx, args) => {
      const { returns } = absences
      return call(ctx, args).then(reply =>
        wasAbsent(returns) ? repeat(ctx, args, reply, returns) : reply,
      )
    }
  }

  function reading(fop: FopName, call: AnyFop): AnyFop {
    return repeating(call, reply => {
      if (!reply.ok) return reply.errno === Errno.ENOTCONN || reply.errno === Errno.EIO
      // A lookup succeeds with stale attributes, so that a damaged file can be deleted.
      return (
        fop === 'lookup' &&
        reply.stat?.isRegular === true &&
        failover.ready([reply.stat.gfid], 'read')
      )
    })
  }

  function changing(fop: FopName, call: AnyFop): AnyFop {
    const run: AnyFop = async (ctx, args) => {
      const subjects = (): Gfid[] => subjectsOf(fop, args)
      if (failover.unsettled) {
        const removed = fop === 'rmdir' ? args.loc?.inode : args.newloc?.inode
        if (removed?.isDirectory === true) await failover.ready([removed.gfid], 'removal')
        const reads =
          fop === 'open' && ((args.flags ?? 0) & (OpenFlag.ACCMODE | OpenFlag.TRUNC)) === 0
        await failover.ready(subjects(), reads ? 'read' : 'change')
      }
      changes.add(subjects)
      try {
        return await call(ctx, args)
      } finally {
        changes.delete(subjects)
      }
    }
    if (fop !== 'compound' && !IDEMPOTENT.includes(fop)) return run
    return repeating(run, (reply, args) => isRepeatable(fop, args, reply))
  }

  const fops = xlator as Partial<Record<FopName, AnyFop>>
  const others: readonly FopName[] = [...SYNCS, ...LOCKS, 'open', 'compound']
  for (const fop of [...FOP_NAMES, 'compound'] as const) {
    const call = fops[fop]?.bind(xlator)
    if (call === undefined) continue
    if (READS.includes(fop)) fops[fop] = reading(fop, call)
    else if (MODIFYING_FOPS.has(fop) || others.includes(fop)) fops[fop] = changing(fop, call)
  }
}
