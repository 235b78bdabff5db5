/** Makes the fops of a set wait for an awaited brick (absences.ts), instead of failing without it. */

import {
  asWriteThenSetattr,
  type Ctx,
  Errno,
  extendGuard,
  failure,
  FOP_NAMES,
  type FopArgs,
  type FopName,
  type Fops,
  type Gfid,
  isIdempotent,
  type Layer,
  type Loc,
  NULL_GFID,
  OpenFlag,
  UNLINKED_LOOKUP,
  wrapFops,
} from '@ashlar/core'
import { NO_CHILDREN } from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'
import { NO_QUORUM } from '../replies.ts'
import { lookUpEntry } from './entry-lookup.ts'
import type { Failover, Use } from './index.ts'
import {
  type AnyFop,
  type AnyReply,
  type Args,
  isRepeatable,
  kindOf,
  withOutcome,
} from './repetition.ts'
import { SIZED_CHANGES, withCurrentSize } from './stale-sizes.ts'

type EntryOnly = NonNullable<Ctx['entryOnly']>

/** One run of a fop. */
interface Attempt {
  readonly ctx: Ctx
  readonly args: Args
  /** `ChildSet.generation` when it began. */
  readonly generation: number
  /** `Absences.returns` when it began. */
  readonly returns: number
  /** Its reply is that of `lookUpEntry`. */
  isProvisional?: true
}

/** A failed fop is repeated at least so often while a brick is awaited. */
const REPEAT_MS = 1000
/** A fop is no longer repeated when bricks have come back so often since it began. */
const RETURNS_MAX = 32

function subjectsOf(fop: FopName, { loc, oldloc, newloc, fd, target, steps }: Args): Gfid[] {
  if (steps !== undefined) return steps.flatMap(step => subjectsOf(step.fop, step.args as Args))
  // The target of a copy is an fd, and that of a symbolic link a path.
  if (typeof target === 'object') return [target.inode.gfid]
  const locs = [loc, oldloc, newloc].filter(each => each !== undefined)
  const parents =
    kindOf(fop) === 'creation' || kindOf(fop) === 'removal'
      ? locs.map(each => each.parent?.gfid ?? each.pargfid)
      : []
  // The first lookup of a gfid, as after a graph switch, has an inode that is not linked yet.
  const inodes = locs.map(({ inode, gfid }) => (inode.linked ? inode.gfid : gfid))
  return [...parents, ...inodes, fd?.inode.gfid ?? NULL_GFID].filter(gfid => gfid !== NULL_GFID)
}

/** A transaction's pre-checks also see entries, which a brick can lack although it has their inodes. */
function lacksQuorum(reply: AnyReply): boolean {
  return !reply.ok && reply.errno === Errno.ENOTCONN && reply.outcome === 'unsent'
}

/** The inode whose removal may have made the bricks disagree on a failed fop. A descriptor outlives a removal. */
function contestedInode(fop: FopName, args: Args, reply: AnyReply): Gfid | undefined {
  if (reply.ok || (reply.errno !== Errno.ENOTCONN && reply.errno !== Errno.EIO)) return undefined
  if (args.xdata?.has(UNLINKED_LOOKUP) === true) return undefined
  if (fop === 'link') return reply.outcome && args.oldloc?.inode.gfid
  // Callers of a lookup take its ESTALE for proof, and delete shards and linkto files.
  if (fop === 'lookup' || kindOf(fop) === 'creation' || kindOf(fop) === 'removal') return undefined
  // Shard uses its blocks through anonymous fds, which keep no file on the bricks.
  if (args.fd?.anonymous === true && [...args.fd.inode.fds].every(({ anonymous }) => anonymous))
    return args.fd.inode.gfid
  return args.loc?.inode.linked === true ? args.loc.inode.gfid : undefined
}

/** A translator above may have changed other sets in the same call. */
function withoutOutcome(reply: AnyReply): AnyReply {
  return reply.ok || reply.outcome === undefined ? reply : failure(reply.errno, reply.xdata)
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
    kindOf(fop) === 'creation' ||
    (await failover.needsAbsent(subjectsOf(fop, args), use)) ||
    generation !== set.generation

  function repeating(
    fop: FopName,
    run: (attempt: Attempt) => Promise<AnyReply>,
    mustRepeat: (reply: AnyReply, attempt: Attempt) => boolean | Promise<boolean>,
  ): AnyFop {
    const begin = (ctx: Ctx, args: Args): Attempt => {
      const { generation } = set
      return { ctx, args, generation, returns: absences.returns }
    }
    const repeat = async (firstReply: AnyReply, first: Attempt): Promise<AnyReply> => {
      let [reply, attempt] = [firstReply, first]
      const isDue = async (): Promise<boolean> =>
        wasAbsent(attempt.returns) &&
        attempt.returns - first.returns < RETURNS_MAX &&
        mustRepeat(reply, attempt)
      if (!(await isDue())) return withoutOutcome(reply)
      using _ = set.self.graph.brickWaits.begin()
      do {
        // The caches above would serve a lookup's stale attributes to other callers.
        if (failover.hasGivenUp(first.ctx))
          return reply.ok && reply.stat !== undefined ? NO_QUORUM : withoutOutcome(reply)
        if (attempt.generation === set.generation && set.awaited !== NO_CHILDREN)
          await absences.change(REPEAT_MS)
        attempt = begin(first.ctx, first.args)
        reply = await run(attempt)
      } while (await isDue())
      return withoutOutcome(reply)
    }
    return (ctx, args) => {
      const first = begin(ctx, args)
      const conclude = (reply: AnyReply): AnyReply | Promise<AnyReply> =>
        wasAbsent(first.returns) ? repeat(reply, first) : withoutOutcome(reply)
      return run(first).then(reply => {
        const gfid = contestedInode(fop, args, reply)
        if (gfid === undefined) return conclude(reply)
        return failover
          .isJustRemoved(gfid)
          .then(is => (is ? failure(Errno.ESTALE) : conclude(reply)))
      })
    }
  }

  function reading(fop: FopName, call: AnyFop): AnyFop {
    const runForEntry = async (attempt: Attempt, entryOnly: EntryOnly): Promise<AnyReply> => {
      const { ctx, args } = attempt
      const entry = await lookUpEntry(set, ctx, args as FopArgs['lookup'])
      if (entry === undefined || (await failover.isReady([entry.stat.gfid], 'read')))
        return call(ctx, args)
      attempt.isProvisional = entryOnly.isProvisional = true
      return entry
    }
    const run = (attempt: Attempt): Promise<AnyReply> => {
      const { ctx, args } = attempt
      return fop === 'lookup' && ctx.entryOnly !== undefined && set.awaited !== NO_CHILDREN
        ? runForEntry(attempt, ctx.entryOnly)
        : call(ctx, args)
    }
    return repeating(fop, run, (reply, attempt) => {
      // Only an EIO can also mean damage.
      if (!reply.ok)
        return (
          reply.errno === Errno.ENOTCONN ||
          (reply.errno === Errno.EIO && isDueToAbsence(fop, 'read', attempt))
        )
      // A lookup succeeds with stale attributes, so that a damaged file can be deleted.
      return (
        fop === 'lookup' &&
        attempt.isProvisional !== true &&
        reply.stat?.isRegular === true &&
        failover.ready(attempt.ctx, [reply.stat.gfid], 'read')
      )
    })
  }

  /** Waits until a change can begin. */
  async function prepare(fop: FopName, ctx: Ctx, args: Args, subjects: Gfid[]): Promise<void> {
    const removed = kindOf(fop) === 'removal' ? (args.loc ?? args.newloc)?.inode : undefined
    if (removed?.isDirectory === true) await failover.ready(ctx, [removed.gfid], 'removal')
    const spared: Gfid[] = []
    for (const file of [args.oldloc?.inode, removed]) {
      if (ctx.entryOnly === undefined || file?.linked !== true || file.isDirectory) continue
      await failover.ready(ctx, [file.gfid], file === removed ? 'unlink' : 'entry')
      ctx.entryOnly.isProvisional = true
      spared.push(file.gfid)
    }
    const reads = fop === 'open' && ((args.flags ?? 0) & (OpenFlag.ACCMODE | OpenFlag.TRUNC)) === 0
    await failover.ready(
      ctx,
      subjects.filter(gfid => !spared.includes(gfid)),
      reads ? 'read' : 'change',
    )
  }

  function changing(fop: FopName, call: AnyFop): AnyFop {
    const isLock = kindOf(fop) === 'lock'
    const run = async ({ ctx, args }: Attempt): Promise<AnyReply> => {
      const subjects = (): Gfid[] => (isLock ? [] : subjectsOf(fop, args))
      if (failover.unsettled) await prepare(fop, ctx, args, subjects())
      const { disconnects } = set
      const extending = isLock ? undefined : extendGuard(ctx)
      if (extending !== undefined) await extending
      const mayRepeat = isLock || (fop !== 'compound' && isIdempotent(fop, args))
      const change = { subjects, bricks: mayRepeat ? set.all : set.up }
      changes.add(change)
      try {
        const reply = await call(ctx, args)
        return reply.ok ? reply : withOutcome(fop, args, reply, disconnects === set.disconnects)
      } finally {
        changes.delete(change)
      }
    }
    return repeating(
      fop,
      run,
      (reply, attempt) =>
        isRepeatable(fop, attempt.args, reply) &&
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

  const waiting = FOP_NAMES.filter(fop => kindOf(fop) !== 'internal')
  return inner => {
    const fops = wrapFops<Args, AnyReply>(inner, waiting, (call, fop) =>
      kindOf(fop) === 'read' ? reading(fop, call) : changing(fop, call),
    ) as Fops
    const stat: AnyFop = (ctx, { fd, loc, oldloc }) =>
      fd === undefined ? fops.stat(ctx, { loc: (loc ?? oldloc) as Loc }) : fops.fstat(ctx, { fd })
    return {
      ...fops,
      ...wrapFops<Args, AnyReply>(fops, SIZED_CHANGES, call => withCurrentSize(call, stat)),
      ...wrapFops<Args, AnyReply>(inner, ['compound'], compounding),
    }
  }
}
