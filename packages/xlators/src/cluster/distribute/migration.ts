/**
 * Runs a fop on a file's cached subvolume and follows the file when rebalance migrates it
 * (migration-marks.ts). The attributes in the reply show the phase:
 *
 *   copying  the reply stands, but a change is repeated on the destination: the migrator may already
 *            have copied that range
 *   moved    the reply describes an empty stub and is discarded; fds are reopened on the destination
 *            and the fop runs again there, as it does after ENOENT or ESTALE
 *
 * Facts: xlators/cluster/dht/src/dht-helper.c, dht-inode-read.c, dht-inode-write.c.
 */

import {
  type Ctx,
  type Dict,
  Errno,
  type Failure,
  failure,
  type Fd,
  type FopName,
  type FopReplies,
  type Iatt,
  type Inode,
  inodeLoc,
  isBrickFault,
  type Reply,
  type Subvolume,
} from '@ashlar/core'
import { hideMarks, markedPhase, type MigrationPhase } from '@ashlar/formats'
import { finishAbandoned } from './abandoned-migration.ts'
import { lookupXdata } from './directory-view.ts'
import { acquire, type HeldLocks } from './held-locks.ts'
import { isLinkto, linktoTarget } from './linkto.ts'
import { isFailure, locate } from './locate.ts'
import { migrateLock } from './locks.ts'
import { type Distribution, internalCtx, isGone } from './volume.ts'

/** Attempts of one fop on a file that keeps moving; then EBUSY. */
const ATTEMPTS_MAX = 8
/** The attributes that bricks return in the xdata of an xattr change (`GF_PRESTAT`, `GF_POSTSTAT`). */
const PRESTAT = 'virt-gf-prestat'
const POSTSTAT = 'virt-gf-poststat'

export interface FileFop<F extends FopName> {
  readonly inode: Inode
  readonly fd?: Fd | undefined
  /** `locked`: the file's migration lock is held. */
  call(child: Subvolume, locked?: boolean): Promise<Reply<F>>
  /** For a reply without attributes: when to send the stat that reveals the phase. */
  readonly probe?: 'after' | 'parallel' | undefined
  /** Must not run twice, so it is not retried after a disconnect that leaves its outcome unknown. */
  readonly once?: boolean
  /** Applies a change that succeeded on the source to the destination. Must be idempotent. */
  repeat?(
    destination: Subvolume,
    caller: Ctx,
    reply: FopReplies[F],
  ): Promise<{ readonly ok: true } | Failure>
  /** Cannot be repeated on the destination: waits for the migration to end and runs again. */
  readonly exclusive?: boolean
  /** Is not repeated, so its result on the source is void once the migration has committed. */
  readonly untilCommit?: boolean
  /** Reverts the effect on the source before the fop runs again. */
  undo?(source: Subvolume, reply: FopReplies[F]): Promise<unknown>
}

export function onFile<F extends FopName>(
  volume: Distribution,
  ctx: Ctx,
  fop: FileFop<F>,
): Promise<Reply<F>> {
  if (!volume.single) return follow(volume, ctx, fop)
  const child = volume.children[0] as Subvolume
  return fop.call(child).then(reply => {
    const stat = reply.ok ? telltale(reply, false) : undefined
    const phase = stat && markedPhase(stat)
    if (phase === undefined) return reply
    // The file may be migrating to a subvolume that this client has not learnt of yet.
    return destinationOf(volume, ctx, fop, child, phase).then(found =>
      found !== undefined && 'ok' in found ? found : reply,
    )
  })
}

async function follow<F extends FopName>(
  volume: Distribution,
  ctx: Ctx,
  fop: FileFop<F>,
): Promise<Reply<F>> {
  const { inode } = fop
  const state = await locate(volume, ctx, inode)
  if (isFailure(state)) return state
  if (state.cached === undefined) {
    const any = volume.firstUp()
    return any === undefined ? failure(Errno.ENOTCONN) : fop.call(any)
  }
  let child = state.cached
  let waits = fop.exclusive === true && state.migrating === true
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    // The migrator holds this lock from before the first mark until the source is unlinked.
    let lock: HeldLocks | Failure | undefined
    if (waits) lock = await acquire(volume, ctx, [migrateLock(child, inodeLoc(inode), true)])
    if (lock?.ok === false) return lock
    let outcome: Outcome<F>
    try {
      const moved = waits ? await afterMigrator(volume, ctx, inode, child) : undefined
      outcome = moved ?? (await attemptOn(volume, ctx, fop, child, waits))
    } finally {
      lock?.release()
    }
    if ('ok' in outcome) return outcome
    waits = outcome.waits
    child = outcome.retryOn
    if (waits) continue
    volume.states.set(inode, { cached: child })
    await volume.files.reopenAll(ctx, inode, child)
  }
  return failure(Errno.EBUSY)
}

type Outcome<F extends FopName> =
  | Reply<F>
  | { readonly retryOn: Subvolume; readonly waits: boolean }

/** Under the migration lock: moves on to the destination if a crashed migrator had committed. */
async function afterMigrator(
  volume: Distribution,
  ctx: Ctx,
  inode: Inode,
  source: Subvolume,
): Promise<Failure | { retryOn: Subvolume; waits: boolean } | undefined> {
  const found = await lookupOn(volume, ctx, inode, source)
  const next = found.ok ? await finishAbandoned(volume, ctx, { inode, source }, found) : undefined
  return next === undefined || 'ok' in next ? next : { retryOn: next, waits: false }
}

async function attemptOn<F extends FopName>(
  volume: Distribution,
  ctx: Ctx,
  fop: FileFop<F>,
  child: Subvolume,
  locked: boolean,
): Promise<Outcome<F>> {
  const { fd, inode } = fop
  const wasUp = volume.childUp[child.index] === true
  const usable = fd === undefined || volume.files.isUsableOn(fd, child)
  const unopened = usable ? undefined : await volume.files.reopen(ctx, fd, child)
  const calling = unopened === undefined ? fop.call(child, locked) : Promise.resolve(unopened)
  const probing = fop.probe === 'parallel' ? probe(ctx, fop, child) : undefined
  const reply: Reply<F> = await calling
  const retryOn = async (next: Subvolume, waits = false): Promise<Outcome<F>> => {
    if (reply.ok) await fop.undo?.(child, reply as FopReplies[F])
    return { retryOn: next, waits }
  }

  if (!reply.ok) {
    // remove-brick stops a drained brick while clients still take it for the cached subvolume.
    const unreachable = reply.errno === Errno.ENOTCONN && (!wasUp || fop.once !== true)
    if (unreachable || isGone(reply) || reply.errno === Errno.EREMOTE) {
      const next = await findElsewhere(volume, ctx, inode, child, unreachable)
      return next === undefined ? reply : retryOn(next)
    }
    // The brick has protected the marks (`KEEP_MARKS`).
    const marked = fop.exclusive === true && reply.errno === Errno.EBUSY
    if (marked && !locked) return retryOn(child, true)
    // A stub has no permission bits.
    if (fop.probe === undefined && reply.errno !== Errno.EACCES && !marked) return reply
  }

  let stat = reply.ok ? telltale(reply, fop.exclusive === true) : undefined
  if (stat === undefined) {
    if (reply.ok && fop.probe === undefined) return reply
    const probed = await (probing ?? probe(ctx, fop, child))
    if (!probed.ok) {
      const next = isGone(probed) ? await findElsewhere(volume, ctx, inode, child) : undefined
      return next === undefined ? reply : retryOn(next)
    }
    stat = probed.stat
  }
  const phase = markedPhase(stat)
  if (phase === undefined) return reply

  const destination = await destinationOf(volume, ctx, fop, child, phase)
  if (destination === undefined) {
    // A file that was deleted during its migration keeps the marks, and no lookup finds it.
    if (fd !== undefined && stat.nlink === 0) {
      const linkto = await child.fgetxattr(internalCtx(ctx), { fd, name: volume.linktoKey })
      if (reply.ok && linkto.ok)
        for (const each of attributesOf(reply)) if (each !== undefined) hideMarks(each)
    }
    return reply
  }
  if ('ok' in destination) return destination
  if (phase === 'moved') {
    if (fd !== undefined) volume.files.leadsToStub(fd, child)
    if (fop.once === true && !locked) await migratorDone(volume, ctx, inode, child)
    return retryOn(destination)
  }
  const state = volume.states.get(inode)
  if (state?.cached === child) state.migrating = true
  if (fop.untilCommit === true) {
    const copy = await lookupOn(volume, ctx, inode, destination)
    if (copy.ok && !isLinkto(volume, copy.stat, copy.xdata)) {
      // First, because a migrator that resumes would wait for this lock's confirmation.
      if (reply.ok) await fop.undo?.(child, reply as FopReplies[F])
      const next = await awaitOutcome(volume, ctx, { inode, source: child, destination })
      return 'ok' in next ? next : { retryOn: next, waits: false }
    }
    // The parallel probe may be older than the reply.
    const now = copy.ok ? undefined : await probe(ctx, fop, child)
    if (now?.ok === true && markedPhase(now.stat) === 'moved') return retryOn(destination)
  }
  if (!reply.ok) return reply
  // Marks that are still there under the lock were left by a migrator that crashed.
  if (fop.exclusive === true && !locked) return retryOn(child, true)
  const failed = await repeat(volume, ctx, fop, {
    child,
    destination,
    reply: reply as FopReplies[F],
  })
  for (const each of attributesOf(reply)) if (each !== undefined) hideMarks(each)
  return failed ?? reply
}

/**
 * Waits until the migrator has ended, and returns the subvolume that has the file then. `ended` runs
 * before another migration can begin.
 */
export async function awaitOutcome(
  volume: Distribution,
  ctx: Ctx,
  { inode, source, destination }: { inode: Inode; source: Subvolume; destination: Subvolume },
  ended?: () => Promise<void>,
): Promise<Subvolume | Failure> {
  const lock = await acquire(volume, ctx, [migrateLock(source, inodeLoc(inode), true)])
  try {
    await ended?.()
    const found = await lookupOn(volume, ctx, inode, source)
    if (found.ok && isLinkto(volume, found.stat, found.xdata)) return destination
    if (found.ok)
      return lock.ok
        ? ((await finishAbandoned(volume, ctx, { inode, source }, found)) ?? source)
        : lock
    const copy = await lookupOn(volume, ctx, inode, destination)
    if (copy.ok && copy.xdata?.has(volume.linktoKey) !== true) return destination
    if (!isGone(found)) return found
    if (copy.ok) return isLinkto(volume, copy.stat, copy.xdata) ? source : destination
    return isGone(copy) ? source : copy
  } finally {
    if (lock.ok) lock.release()
  }
}

/** Until then the destination may lack another client's append, whose place this one would take. */
async function migratorDone(
  volume: Distribution,
  ctx: Ctx,
  inode: Inode,
  source: Subvolume,
): Promise<void> {
  const lock = await acquire(volume, ctx, [migrateLock(source, inodeLoc(inode), true)])
  if (lock.ok) lock.release()
}

/** A failure on the destination matters only while the migration has not been aborted. */
async function repeat<F extends FopName>(
  volume: Distribution,
  ctx: Ctx,
  fop: FileFop<F>,
  done: { child: Subvolume; destination: Subvolume; reply: FopReplies[F] },
): Promise<Failure | undefined> {
  let { destination } = done
  for (let attempt = 0; fop.repeat !== undefined && attempt < ATTEMPTS_MAX; attempt++) {
    // The destination has no permission bits yet. Where root is squashed, its owner may still pass.
    let repeated = await fop.repeat(destination, internalCtx(ctx), done.reply)
    if (!repeated.ok && (repeated.errno === Errno.EACCES || repeated.errno === Errno.EPERM))
      repeated = await fop.repeat(destination, ctx, done.reply)
    if (repeated.ok) return undefined
    const next = await destinationOf(volume, ctx, fop, done.child, 'copying')
    if (next === undefined || 'ok' in next) return next
    // Rebalance marks the source only after it has created the destination file.
    if (next === destination)
      return isGone(repeated) ? misnamedDestination(volume, ctx, fop.inode, done.child) : repeated
    destination = next
  }
  return fop.repeat === undefined ? undefined : failure(Errno.EBUSY)
}

interface Attributes {
  readonly stat?: Iatt
  readonly prestat?: Iatt
  readonly poststat?: Iatt
  readonly xdata?: Dict | undefined
}

/** The attributes in a reply, before and after the fop. */
function attributesOf(reply: object): [before: Iatt | undefined, after: Iatt | undefined] {
  const { stat, prestat, poststat, xdata } = reply as Attributes
  return [prestat ?? xdata?.getIatt(PRESTAT), poststat ?? stat ?? xdata?.getIatt(POSTSTAT)]
}

/** The attributes that show the phase. A fop that changes the mode may have erased the marks. */
function telltale(reply: object, changesMode: boolean): Iatt | undefined {
  const [before, after] = attributesOf(reply)
  const erased = changesMode && before !== undefined && markedPhase(before) !== undefined
  const stat = erased ? before : after
  return stat?.isEmpty === false ? stat : undefined
}

function probe(
  ctx: Ctx,
  { fd, inode }: Pick<FileFop<FopName>, 'fd' | 'inode'>,
  child: Subvolume,
): Promise<Reply<'stat'>> {
  return fd === undefined ? child.stat(ctx, { loc: inodeLoc(inode) }) : child.fstat(ctx, { fd })
}

function lookupOn(
  volume: Distribution,
  ctx: Ctx,
  inode: Inode,
  child: Subvolume,
): Promise<Reply<'lookup'>> {
  const args = { loc: inodeLoc(inode), xdata: lookupXdata(volume, undefined) }
  return child.lookup(internalCtx(ctx), args)
}

/**
 * The subvolume to which a marked file migrates. undefined if it does not migrate: a user set the
 * bits, or the migration was aborted. Never cached, because the next migration may go elsewhere.
 */
export async function destinationOf(
  volume: Distribution,
  ctx: Ctx,
  { fd, inode }: Pick<FileFop<FopName>, 'fd' | 'inode'>,
  source: Subvolume,
  phase: MigrationPhase,
): Promise<Subvolume | Failure | undefined> {
  const found = await lookupOn(volume, ctx, inode, source)
  if (!found.ok && !isGone(found)) return found
  let xattrs = found.ok ? found.xdata : undefined
  // Older Ashlar bricks return the xattr in a lookup only for a marked file, and a chmod may just
  // have erased the marks.
  if (found.ok && markedPhase(found.stat) === undefined) {
    const args = { loc: inodeLoc(inode), name: volume.linktoKey }
    const read = await source.getxattr(internalCtx(ctx), args)
    if (!read.ok && isBrickFault('getxattr', read) && !isGone(read)) return read
    xattrs = read.ok ? read.dict : undefined
  }
  if (xattrs?.has(volume.linktoKey) === true) {
    const target = linktoTarget(volume, xattrs)
    // The destination is in a volfile that this client has not loaded yet.
    if (target === undefined) return failure(Errno.ENOTCONN)
    return target === source ? misnamedDestination(volume, ctx, inode, source) : target
  }
  const search = found.ok ? undefined : await searchElsewhere(volume, ctx, inode, source)
  const elsewhere = search?.found
  // The migration may have completed on a subvolume that is unreachable, without this change.
  if (elsewhere === undefined && search?.complete === false) return failure(Errno.ENOTCONN)
  if (elsewhere !== undefined || phase === 'copying' || fd === undefined) return elsewhere
  // The fd may lead to an unlinked stub of a file that has since migrated back, or been deleted.
  const stub = await source.fgetxattr(internalCtx(ctx), { fd, name: volume.linktoKey })
  // After any other failure it may be a stub, which would read as empty.
  if (!stub.ok) return stub.errno === Errno.ENODATA ? undefined : stub
  return found.ok ? source : failure(Errno.ESTALE)
}

/**
 * Call if a marked file's linkto xattr names no subvolume that has its destination. Usually the
 * migration was aborted. But remove-brick renames subvolumes, so that the value can be that of a newer
 * graph. Going on with the source alone would then lose the change.
 */
async function misnamedDestination(
  volume: Distribution,
  ctx: Ctx,
  inode: Inode,
  source: Subvolume,
): Promise<Failure | undefined> {
  const others = volume.upChildren().filter(child => child !== source)
  const replies = await Promise.all(others.map(child => lookupOn(volume, ctx, inode, child)))
  const isCopy = (reply: Reply<'lookup'>): boolean =>
    reply.ok && (reply.stat.size > 0 || linktoTarget(volume, reply.xdata) !== source)
  return replies.some(isCopy) ? failure(Errno.ENOTCONN) : undefined
}

/**
 * The subvolume other than `former` that has the file's data. With `finished`, a destination that
 * still has its linkto xattr does not count: `former` may be authoritative.
 */
async function findElsewhere(
  volume: Distribution,
  ctx: Ctx,
  inode: Inode,
  former: Subvolume,
  finished = false,
): Promise<Subvolume | undefined> {
  return (await searchElsewhere(volume, ctx, inode, former, finished)).found
}

/** Like `findElsewhere`. `complete`: every other subvolume has replied. */
async function searchElsewhere(
  volume: Distribution,
  ctx: Ctx,
  inode: Inode,
  former: Subvolume,
  finished = false,
): Promise<{ readonly found: Subvolume | undefined; readonly complete: boolean }> {
  if (!inode.linked) return { found: undefined, complete: true }
  const others = volume.upChildren().filter(child => child !== former)
  const replies = await Promise.all(others.map(child => lookupOn(volume, ctx, inode, child)))
  const found = others.find((_, i) => {
    const reply = replies[i]
    if (reply?.ok !== true || isLinkto(volume, reply.stat, reply.xdata)) return false
    return !finished || reply.xdata?.has(volume.linktoKey) !== true
  })
  const answered = replies.filter(reply => reply.ok || isGone(reply)).length
  return { found, complete: answered === volume.children.length - 1 }
}
