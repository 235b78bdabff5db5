/**
 * Runs a fop on a file's cached subvolume and follows the file when rebalance migrates it
 * (migration-marks.ts). The attributes in the reply show the phase, and the fop's class decides:
 *
 *   class      while the file is being copied                        once it has moved
 *   read       the reply stands                                      for all classes, the reply
 *   change     it is repeated on the destination, because the        describes an empty stub: it is
 *              migrator may already have copied that range           undone, fds are reopened on the
 *   exclusive  it is undone, and runs again after the migration      destination, and the fop runs
 *   lock       the reply stands, unless the migration has committed  there, as after ENOENT or ESTALE
 *
 * Facts: xlators/cluster/dht/src/dht-helper.c, dht-inode-read.c, dht-inode-write.c.
 */

import {
  assert,
  type Ctx,
  type Dict,
  Errno,
  type Failure,
  failure,
  type Fd,
  type FopName,
  type FopReplies,
  type Gfid,
  type Iatt,
  type Inode,
  inodeLoc,
  isGone,
  onBug,
  type Reply,
  reportsLinkto,
  ROOT_CTX,
  type Subvolume,
} from '@ashlar/core'
import { hideMarks, markedPhase, type MigrationPhase } from '@ashlar/formats'
import { finishAbandoned } from './abandoned-migration.ts'
import { acquire, type HeldLocks } from '../locks/held-locks.ts'
import { isLinkto } from '../linkto.ts'
import { isFailure, locate } from '../locate.ts'
import { migrateLock } from '../locks/locks.ts'
import {
  awaitOutcome,
  destinationOf,
  findElsewhere,
  lookupOn,
  misnamedDestination,
  sourceInsteadOf,
} from './migration-target.ts'
import { reopen, reopenAll } from './reopening.ts'
import { type Distribution, type InodeState, internalCtx } from '../volume.ts'

/** Attempts of one fop on a file that keeps moving; then EBUSY. */
const ATTEMPTS_MAX = 8
/** The attributes that bricks return in the xdata of an xattr change (`GF_PRESTAT`, `GF_POSTSTAT`). */
const PRESTAT = 'virt-gf-prestat'
const POSTSTAT = 'virt-gf-poststat'

export type FopClass = 'read' | 'change' | 'exclusive' | 'lock'

export interface FileFop<F extends FopName> {
  readonly class: FopClass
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
  /** Reverts the effect on the source before the fop runs again. */
  undo?(source: Subvolume, reply: FopReplies[F]): Promise<unknown>
  /** Takes a lock back from a subvolume that may still have the file. The owner keeps its earlier locks. */
  readonly withdraw?: (child: Subvolume) => Promise<void>
}

export function onFile<F extends FopName>(
  volume: Distribution,
  ctx: Ctx,
  fop: FileFop<F>,
): Promise<Reply<F>> {
  if (volume.filesCanMove) return follow(volume, ctx, fop)
  return fop.call(volume.children[0] as Subvolume).then(reply => {
    // The volume may have grown during the call, and GlusterFS's bricks show that only by the marks.
    const stat = reply.ok ? telltale(reply, fop.class === 'exclusive') : undefined
    const isMarked = reply.ok
      ? stat !== undefined && markedPhase(stat) !== undefined
      : protectsMarks(fop, reply)
    if (!isMarked && !volume.filesCanMove) return reply
    const unchecked = [reply]
    const call: FileFop<F>['call'] = async (child, locked) =>
      unchecked.pop() ?? fop.call(child, locked)
    return follow(volume, ctx, { ...fop, call }, volume.children[0])
  })
}

/** Moves an idle program's descriptors off the stub. The destination would otherwise free the file with its last name. */
export function followMoved(volume: Distribution, gfid: Gfid, source: Subvolume): void {
  const inode = volume.self.inodes.find(gfid)
  if (inode === undefined) return
  for (const fd of volume.files.openOn(inode, source)) {
    const call = (child: Subvolume): Promise<Reply<'fstat'>> => child.fstat(ROOT_CTX, { fd })
    onFile<'fstat'>(volume, ROOT_CTX, { class: 'read', inode, fd: fd.ref(), call })
      .finally(() => fd.unref())
      .catch(onBug(volume.self.env, 'following a migration'))
  }
}

/** The brick has refused a change in order to protect the marks (`KEEP_MARKS`). */
function protectsMarks(fop: Pick<FileFop<FopName>, 'class'>, { errno }: Failure): boolean {
  return fop.class === 'exclusive' && errno === Errno.EBUSY
}

/** `asked`: the subvolume that has already replied to the first attempt. */
async function follow<F extends FopName>(
  volume: Distribution,
  ctx: Ctx,
  fop: FileFop<F>,
  asked?: Subvolume,
): Promise<Reply<F>> {
  const { inode } = fop
  const state: InodeState | Failure =
    asked === undefined ? await locate(volume, ctx, inode) : { cached: asked }
  if (isFailure(state)) return state
  if (state.cached === undefined) {
    const any = volume.firstUp()
    return any === undefined ? failure(Errno.ENOTCONN) : fop.call(any)
  }
  let child = state.cached
  let waits = fop.class === 'exclusive' && state.migrating === true
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    // The migrator holds this lock from before the first mark until the source is unlinked.
    let lock: HeldLocks | Failure | undefined
    if (waits) lock = await acquire(volume, ctx, [migrateLock(child, inodeLoc(inode), true)])
    if (lock?.ok === false) return lock
    let outcome: Outcome<F>
    try {
      const moved =
        lock?.ok === true ? await afterMigrator(volume, lock.guard(ctx), inode, child) : undefined
      outcome = moved ?? (await new Attempt(volume, ctx, fop, child, waits).run())
    } finally {
      lock?.release()
    }
    if ('ok' in outcome) return outcome
    waits = outcome.waits
    if (waits) continue
    // The file may have moved on since, and be on its way back.
    const next = await sourceInsteadOf(volume, ctx, inode, outcome.retryOn, child)
    if (next !== undefined && 'ok' in next) return next
    child = next ?? outcome.retryOn
    volume.states.set(inode, { cached: child })
    await reopenAll(volume, ctx, inode, child)
  }
  return failure(Errno.EBUSY)
}

type Outcome<F extends FopName> =
  Reply<F> | { readonly retryOn: Subvolume; readonly waits: boolean }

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

/** One run of a fop on the subvolume that is believed to have the file. */
class Attempt<F extends FopName> {
  readonly #volume: Distribution
  readonly #ctx: Ctx
  readonly #fop: FileFop<F>
  readonly #child: Subvolume
  /** The file's migration lock is held. */
  readonly #locked: boolean

  constructor(volume: Distribution, ctx: Ctx, fop: FileFop<F>, child: Subvolume, locked: boolean) {
    this.#volume = volume
    this.#ctx = ctx
    this.#fop = fop
    this.#child = child
    this.#locked = locked
  }

  async run(): Promise<Outcome<F>> {
    const [volume, ctx, fop, child] = [this.#volume, this.#ctx, this.#fop, this.#child]
    const { fd } = fop
    const wasUp = volume.childUp[child.index] === true
    const usable = fd === undefined || volume.files.isUsableOn(fd, child)
    const unopened = usable ? undefined : await reopen(volume, ctx, fd, child)
    const isGuarded = fop.class === 'change' && ctx.guard !== undefined
    const unlocked = isGuarded ? await volume.upperLocks.extend(ctx, fop.inode, child) : undefined
    const calling = unopened ?? unlocked ?? fop.call(child, this.#locked)
    const probing = fop.probe === 'parallel' ? probe(ctx, fop, child) : undefined
    const reply: Reply<F> = await calling
    const early = reply.ok ? undefined : this.#failed(reply, wasUp)
    if (early !== undefined) return early
    let stat = reply.ok ? telltale(reply, fop.class === 'exclusive') : undefined
    if (
      reply.ok &&
      reportsLinkto(reply) &&
      (stat === undefined || markedPhase(stat) === undefined)
    ) {
      const source = await sourceInsteadOf(volume, ctx, fop.inode, child)
      if (source !== undefined) return 'ok' in source ? source : this.#retryOn(source, reply)
    }
    if (stat === undefined) {
      if (reply.ok && fop.probe === undefined) return reply
      const probed = await (probing ?? probe(ctx, fop, child))
      const isGrant = reply.ok && fop.class === 'lock'
      if (isGrant && !probed.ok && !isGone(probed)) return this.#unproven(reply, probed)
      if (!probed.ok) return isGone(probed) ? this.#retryElsewhere(reply) : reply
      stat = probed.stat
    }
    const phase = markedPhase(stat)
    if (phase === undefined) return reply
    const destination = await destinationOf(volume, ctx, fop, child, phase)
    if (destination === undefined)
      return stat.nlink === 0 ? this.#deleted(reply, phase) : this.#withoutDestination(reply, phase)
    if ('ok' in destination) {
      if (reply.ok) await fop.withdraw?.(child)
      return destination
    }
    return phase === 'moved' ? this.#moved(reply, destination) : this.#copying(reply, destination)
  }

  /** Undefined if only the file's attributes can show whether a migration has caused the failure. */
  #failed(reply: Failure, wasUp: boolean): Outcome<F> | Promise<Outcome<F>> | undefined {
    const fop = this.#fop
    // remove-brick stops a drained brick while clients still take it for the cached subvolume.
    const unreachable = reply.errno === Errno.ENOTCONN && (!wasUp || fop.once !== true)
    if (unreachable || isGone(reply) || reply.errno === Errno.EREMOTE)
      return this.#retryElsewhere(reply, unreachable)
    const marked = protectsMarks(fop, reply)
    if (marked && !this.#locked) return { retryOn: this.#child, waits: true }
    // A stub has no permission bits.
    return fop.probe === undefined && reply.errno !== Errno.EACCES && !marked ? reply : undefined
  }

  /** Either a user has set these mode bits, or the migration was aborted after the reply. */
  async #withoutDestination(reply: Reply<F>, phase: MigrationPhase): Promise<Reply<F>> {
    if (!reply.ok || phase === 'moved') return reply
    const now = await probe(this.#ctx, this.#fop, this.#child)
    return now.ok && markedPhase(now.stat) === undefined ? withoutMarks(reply) : reply
  }

  /** A file that was deleted during its migration can keep the marks. */
  async #deleted(reply: Reply<F>, phase: MigrationPhase): Promise<Reply<F>> {
    const { fd } = this.#fop
    if (fd === undefined) return phase === 'moved' ? failure(Errno.ESTALE) : reply
    const name = this.#volume.linktoKey
    const linkto = await this.#child.fgetxattr(internalCtx(this.#ctx), { fd, name })
    return linkto.ok ? withoutMarks(reply) : reply
  }

  async #moved(reply: Reply<F>, destination: Subvolume): Promise<Outcome<F>> {
    const { fd, inode, once } = this.#fop
    if (fd !== undefined) this.#volume.files.leadsToStub(fd, this.#child)
    if (once === true && !this.#locked)
      await migratorDone(this.#volume, this.#ctx, inode, this.#child)
    return this.#retryOn(destination, reply)
  }

  async #copying(reply: Reply<F>, destination: Subvolume): Promise<Outcome<F>> {
    const [fop, child] = [this.#fop, this.#child]
    const state = this.#volume.states.get(fop.inode)
    if (state?.cached === child) state.migrating = true
    if (fop.class === 'lock') return this.#unlessCommitted(reply, destination)
    if (!reply.ok || fop.class === 'read') return withoutMarks(reply)
    // Marks that are still there under the lock were left by a migrator that crashed.
    if (fop.class === 'exclusive')
      return this.#locked ? withoutMarks(reply) : this.#retryOn(child, reply, true)
    assert(fop.repeat !== undefined, 'a change can be repeated on the destination')
    const done = { child, destination, reply: reply as FopReplies[F] }
    return (await repeat(this.#volume, this.#ctx, fop, done)) ?? withoutMarks(reply)
  }

  /** A lock is not repeated, so the source's reply is void once the migration has committed. */
  async #unlessCommitted(reply: Reply<F>, destination: Subvolume): Promise<Outcome<F>> {
    const [volume, ctx, fop, source] = [this.#volume, this.#ctx, this.#fop, this.#child]
    const copy = await lookupOn(volume, ctx, fop.inode, destination)
    if (copy.ok && !isLinkto(volume, copy.stat, copy.xdata)) {
      // First, because a migrator that resumes would wait for this lock's confirmation.
      await this.#undo(reply)
      const next = await awaitOutcome(volume, ctx, { inode: fop.inode, source, destination })
      return 'ok' in next ? next : { retryOn: next, waits: false }
    }
    // The destination may lack the file because that has already moved on.
    const now = copy.ok ? undefined : await probe(ctx, fop, source)
    if (reply.ok && now?.ok === false && !isGone(now)) return this.#unproven(reply, now)
    const hasMoved = now?.ok === true && markedPhase(now.stat) === 'moved'
    return hasMoved ? this.#retryOn(destination, reply) : withoutMarks(reply)
  }

  /** The file may have left the subvolume that has granted a lock, or found it free. */
  async #unproven(reply: Reply<F>, failed: Failure): Promise<Outcome<F>> {
    const outcome = await this.#retryElsewhere(reply, failed.errno === Errno.ENOTCONN)
    if (outcome !== reply) return outcome
    await this.#fop.withdraw?.(this.#child)
    return failed
  }

  async #retryElsewhere(reply: Reply<F>, finished = false): Promise<Outcome<F>> {
    const { inode } = this.#fop
    const next = await findElsewhere(this.#volume, this.#ctx, inode, this.#child, finished)
    return next === undefined ? reply : this.#retryOn(next, reply)
  }

  async #retryOn(next: Subvolume, reply: Reply<F>, waits = false): Promise<Outcome<F>> {
    await this.#undo(reply)
    return { retryOn: next, waits }
  }

  async #undo(reply: Reply<F>): Promise<void> {
    if (reply.ok) await this.#fop.undo?.(this.#child, reply as FopReplies[F])
  }
}

function withoutMarks<R extends { readonly ok: boolean }>(reply: R): R {
  if (reply.ok) for (const each of attributesOf(reply)) if (each !== undefined) hideMarks(each)
  return reply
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
    let repeated =
      (await volume.upperLocks.extend(ctx, fop.inode, destination)) ??
      (await fop.repeat(destination, internalCtx(ctx), done.reply))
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
