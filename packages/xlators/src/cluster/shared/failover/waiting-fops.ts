/** Makes the fops of a set wait for an awaited brick (absences.ts), instead of failing without it. */

import {
  asWriteThenSetattr,
  type Ctx,
  EntrylkCommand,
  Errno,
  extendGuard,
  type Failure,
  type Fd,
  type FopArgs,
  type FopName,
  type Gfid,
  type Iatt,
  isAppend,
  type Layer,
  type Loc,
  LockType,
  MODIFYING_FOPS,
  NULL_GFID,
  OpenFlag,
  type Step,
  wrapFops,
} from '@ashlar/core'
import { NO_CHILDREN } from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'
import type { Failover, Use } from './index.ts'
import { wasUnsent } from './unsent.ts'

interface Args {
  readonly loc?: Loc
  readonly oldloc?: Loc
  readonly newloc?: Loc
  readonly fd?: Fd
  readonly flags?: number
  readonly steps?: readonly Step[]
  readonly flock?: { readonly type: number }
  readonly command?: number
}
type AnyReply =
  | { readonly ok: true; readonly stat?: Iatt; readonly replies?: readonly AnyReply[] }
  | Failure
type AnyFop = (ctx: Ctx, args: Args) => Promise<AnyReply>

/** One run of a fop. */
interface Attempt {
  readonly ctx: Ctx
  readonly args: Args
  /** `ChildSet.generation` when it began. */
  readonly generation: number
  /** `Absences.returns` when it began. */
  readonly returns: number
  /** `ChildSet.disconnects` when it had finished waiting for bricks. */
  disconnects: number
}

const READS: readonly FopName[] = [
  ...(['lookup', 'stat', 'fstat', 'access', 'readlink', 'readv', 'seek', 'statfs'] as const),
  ...(['getxattr', 'fgetxattr', 'opendir', 'readdir', 'readdirp'] as const),
]
const SYNCS: readonly FopName[] = ['fsync', 'fsyncdir']
/** They need only a quorum. A flush releases POSIX locks. */
const LOCKS: readonly FopName[] = ['lk', 'flush', 'inodelk', 'finodelk', 'entrylk', 'fentrylk']
const IDEMPOTENT: readonly FopName[] = [
  ...SYNCS,
  'open',
  'flush',
  'fallocate',
  ...(['writev', 'truncate', 'ftruncate', 'discard', 'zerofill', 'setattr', 'fsetattr'] as const),
]
/** A compound with one of them is not repeated: that step may have succeeded, or have reported a disk's error. */
const ALONE: readonly FopName[] = [...SYNCS, 'open']
/** They are rolled back if they miss the quorum. */
const CREATIONS: readonly FopName[] = ['create', 'mknod', 'mkdir', 'symlink', 'link']
const ENTRY_CHANGES: readonly FopName[] = [...CREATIONS, 'unlink', 'rmdir', 'rename']
/** A failed fop is repeated at least so often while a brick is awaited. */
const REPEAT_MS = 1000
/** A fop is no longer repeated when bricks have come back so often since it began. */
const RETURNS_MAX = 32

function subjectsOf(fop: FopName, { loc, oldloc, newloc, fd, steps }: Args): Gfid[] {
  if (steps !== undefined) return steps.flatMap(step => subjectsOf(step.fop, step.args as Args))
  const locs = [loc, oldloc, newloc].filter(each => each !== undefined)
  const parents = ENTRY_CHANGES.includes(fop)
    ? locs.map(each => each.parent?.gfid ?? each.pargfid)
    : []
  // The first lookup of a gfid, as after a graph switch, has an inode that is not linked yet.
  const inodes = locs.map(({ inode, gfid }) => (inode.linked ? inode.gfid : gfid))
  return [...parents, ...inodes, fd?.inode.gfid ?? NULL_GFID].filter(gfid => gfid !== NULL_GFID)
}

/**
 * Whether a change may have failed for a brick's absence, and can run twice. `isSteady`: no brick has
 * disconnected meanwhile, so the client knows what each has done.
 */
function isRepeatable(
  fop: FopName,
  args: Args,
  reply: AnyReply | undefined,
  isSteady = false,
): boolean {
  if (reply === undefined) return false
  if (reply.ok) {
    const { steps = [] } = args
    return (
      steps.every(step => isIdempotent(step.fop, step.args as Args) && !ALONE.includes(step.fop)) &&
      steps.some((step, at) => isRepeatable(step.fop, step.args as Args, reply.replies?.[at]))
    )
  }
  // A brick releases internal locks with the connection, but keeps POSIX locks.
  const leavesNothing = requestsLock(fop, args)
    ? isSteady || fop !== 'lk'
    : isSteady && CREATIONS.includes(fop)
  if (!isIdempotent(fop, args) && !leavesNothing && !wasUnsent(reply)) return false
  // A disk reports a failed writeback only once, so a second sync would hide it.
  const mayHide = SYNCS.includes(fop) && !wasUnsent(reply)
  return reply.errno === Errno.ENOTCONN || (reply.errno === Errno.EIO && !mayHide)
}

function requestsLock(fop: FopName, { flock, command }: Args): boolean {
  if (!LOCKS.includes(fop) || fop === 'flush') return false
  return flock === undefined ? command !== EntrylkCommand.UNLOCK : flock.type !== LockType.UNLCK
}

/** A transaction's pre-checks also see entries, which a brick can lack although it has their inodes. */
function lacksQuorum(reply: AnyReply): boolean {
  return !reply.ok && reply.errno === Errno.ENOTCONN && wasUnsent(reply)
}

function isIdempotent(fop: FopName, args: Args): boolean {
  return IDEMPOTENT.includes(fop) && !(fop === 'writev' && isAppend(args as FopArgs['writev']))
}

export function waitingForAbsentBricks(set: ChildSet, failover: Failover): Layer {
  const { absences, changes } = failover

  /** Whether a failure may be due to an absence. `returns` is the count at the start of the attempt. */
  const wasAbsent = (returns: number): boolean =>
    set.awaited !== NO_CHILDREN || returns !== absences.returns

  /**
   * Whether an EIO or ENOTCONN comes from an absence, and not from damage. The inode behind a name is
   * not known, and a stale brick can still have an entry that was removed.
   */
  const isDueToAbsence = async (fop: FopName, use: Use, { args, generation }: Attempt) =>
    absences.dropped !== NO_CHILDREN ||
    generation !== set.generation ||
    (fop === 'lookup' && args.loc?.name !== '') ||
    CREATIONS.includes(fop) ||
    (await failover.needsAbsent(subjectsOf(fop, args), use)) ||
    generation !== set.generation

  function repeating(
    run: (attempt: Attempt) => Promise<AnyReply>,
    mustRepeat: (reply: AnyReply, attempt: Attempt) => boolean | Promise<boolean>,
  ): AnyFop {
    const begin = (ctx: Ctx, args: Args): Attempt => {
      const { generation, disconnects } = set
      return { ctx, args, generation, returns: absences.returns, disconnects }
    }
    const repeat = async (firstReply: AnyReply, first: Attempt): Promise<AnyReply> => {
      let [reply, attempt] = [firstReply, first]
      while (
        wasAbsent(attempt.returns) &&
        attempt.returns - first.returns < RETURNS_MAX &&
        (await mustRepeat(reply, attempt)) &&
        !failover.hasGivenUp(first.ctx)
      ) {
        if (attempt.generation === set.generation && set.awaited !== NO_CHILDREN)
          await absences.change(REPEAT_MS)
        attempt = begin(first.ctx, first.args)
        reply = await run(attempt)
      }
      return reply
    }
    return (ctx, args) => {
      const first = begin(ctx, args)
      return run(first).then(reply => (wasAbsent(first.returns) ? repeat(reply, first) : reply))
    }
  }

  function reading(fop: FopName, call: AnyFop): AnyFop {
    const run = ({ ctx, args }: Attempt): Promise<AnyReply> => call(ctx, args)
    return repeating(run, (reply, attempt) => {
      // Only an EIO can also mean damage.
      if (!reply.ok)
        return (
          reply.errno === Errno.ENOTCONN ||
          (reply.errno === Errno.EIO && isDueToAbsence(fop, 'read', attempt))
        )
      // A lookup succeeds with stale attributes, so that a damaged file can be deleted.
      return (
        fop === 'lookup' &&
        reply.stat?.isRegular === true &&
        failover.ready(attempt.ctx, [reply.stat.gfid], 'read')
      )
    })
  }

  function changing(fop: FopName, call: AnyFop): AnyFop {
    const run = async (attempt: Attempt): Promise<AnyReply> => {
      const { ctx, args } = attempt
      const subjects = (): Gfid[] => (LOCKS.includes(fop) ? [] : subjectsOf(fop, args))
      if (failover.unsettled) {
        const removed = fop === 'rmdir' ? args.loc?.inode : args.newloc?.inode
        if (removed?.isDirectory === true) await failover.ready(ctx, [removed.gfid], 'removal')
        const reads =
          fop === 'open' && ((args.flags ?? 0) & (OpenFlag.ACCMODE | OpenFlag.TRUNC)) === 0
        await failover.ready(ctx, subjects(), reads ? 'read' : 'change')
        attempt.disconnects = set.disconnects
      }
      const extending = LOCKS.includes(fop) ? undefined : extendGuard(ctx)
      if (extending !== undefined) await extending
      const mayRepeat = LOCKS.includes(fop) || isIdempotent(fop, args)
      const change = { subjects, bricks: mayRepeat ? set.all : set.up }
      changes.add(change)
      try {
        return await call(ctx, args)
      } finally {
        changes.delete(change)
      }
    }
    return repeating(
      run,
      (reply, attempt) =>
        isRepeatable(fop, attempt.args, reply, attempt.disconnects === set.disconnects) &&
        (lacksQuorum(reply) || isDueToAbsence(fop, 'change', attempt)),
    )
  }

  /**
   * Most compounds run as single fops, each of which waits by itself. Counted as a change in flight,
   * such a compound would hold up the stop of the brick that its step waits for.
   */
  function compounding(call: AnyFop): AnyFop {
    const whole = changing('compound', call)
    return (ctx, args) =>
      (asWriteThenSetattr(ctx, args.steps ?? []) === undefined ? call : whole)(ctx, args)
  }

  const changers: FopName[] = [...MODIFYING_FOPS, ...SYNCS, ...LOCKS, 'open']
  return inner => ({
    ...wrapFops<Args, AnyReply>(inner, READS, (call, fop) => reading(fop, call)),
    ...wrapFops<Args, AnyReply>(inner, changers, (call, fop) => changing(fop, call)),
    ...wrapFops<Args, AnyReply>(inner, ['compound'], compounding),
  })
}
