/**
 * Acquires and releases distribute's locks.
 *
 * All locks of an operation are first requested in parallel without blocking. On contention they
 * are released and requested again, blocking, in the order that all clients use.
 *
 * On a subvolume that accepts compounds, its locks take one round trip, and the fops to run under
 * them (`work`) can join that compound. **The caller must ensure that such work needs no lock on
 * another subvolume.**
 */

import {
  assert,
  callFop,
  type Ctx,
  Errno,
  failure,
  type Failure,
  LockHandle,
  MODIFYING_FOPS,
  onBug,
  type PlainFop,
  type Reply,
  runEach,
  SpecialPid,
  type Step,
  type Subvolume,
  type Env,
} from '@ashlar/core'
import { type LockRequest, lockStep } from './locks.ts'
import { type Distribution, internalCtx } from '../volume.ts'

/** A fop to run under the locks on `on`. */
export interface Work {
  readonly on: Subvolume
  readonly step: Step
}

/** The locks of one operation. The caller must call `release`, or declare them with `using`. */
export class HeldLocks {
  readonly ok = true
  readonly #env: Env
  readonly #lock: LockHandle
  readonly #replies: ReadonlyMap<Work, Reply<PlainFop>>
  #held: readonly LockRequest[]

  constructor(
    env: Env,
    lock: LockHandle,
    held: readonly LockRequest[],
    replies: ReadonlyMap<Work, Reply<PlainFop>> = new Map(),
  ) {
    this.#env = env
    this.#lock = lock
    this.#held = held
    this.#replies = replies
  }

  /** `ctx`, for changes that must not be made once the locks are lost. */
  guard(ctx: Ctx): Ctx {
    return this.#lock.guard(ctx)
  }

  /** The subvolume of each held lock. */
  get subvolumes(): readonly Subvolume[] {
    return this.#held.map(({ on }) => on)
  }

  /** The reply to `work`, whose fop is `fop`; undefined if it has not run. */
  reply<F extends PlainFop>(work: Work | undefined, _fop: F): Reply<F> | undefined {
    return work === undefined ? undefined : (this.#replies.get(work) as Reply<F> | undefined)
  }

  /**
   * Runs the last fop under these locks. If it succeeds, the same compound releases the locks on
   * `on`. The caller must still call `release` for the others, and after a failure.
   */
  async finish<F extends PlainFop>(
    ctx: Ctx,
    on: Subvolume,
    step: Extract<Step, { fop: F }>,
  ): Promise<Reply<F>> {
    const here = this.#held.filter(request => request.on === on)
    if (!on.capabilities().compounds || here.length === 0)
      return callFop(on, step.fop as F, ctx, step.args as never)
    const steps = [step, ...here.map(request => lockStep(this.#lock.owner, request, 'unlock'))]
    const reply = await on.compound(ctx, { steps })
    if (!reply.ok) return reply
    const gone = new Set(here.slice(0, reply.replies.length - 1))
    this.#held = this.#held.filter(request => !gone.has(request))
    return reply.replies[0] as Reply<F>
  }

  /** Sends the unlocks asynchronously. */
  release(): void {
    const held = this.#held
    this.#held = []
    for (const [on, requests] of bySubvolume(held)) {
      this.#unlock(on, requests).catch(onBug(this.#env, 'an unlock'))
    }
  }

  [Symbol.dispose](): void {
    this.release()
  }

  async #unlock(on: Subvolume, requests: readonly LockRequest[]): Promise<void> {
    const lazy: Ctx = { ...this.#lock.owner, lazy: true }
    const steps = requests.map(request => lockStep(lazy, request, 'unlock'))
    await runEach(on, on.capabilities().compounds, lazy, steps)
  }
}

function runStep(on: Subvolume, ctx: Ctx, step: Step): Promise<Reply<PlainFop>> {
  return callFop<PlainFop>(on, step.fop, step.ctx ?? ctx, step.args)
}

/**
 * The pid of all locks. A brick delays the unlink of a file that a client has locked, which
 * deadlocks if the lock holder waits for the unlinker's entry lock. It does not wait for the locks
 * of internal processes (`pl_inode_has_owners`, xlators/features/locks/src/common.c).
 */
const LOCKS_PID = SpecialPid.NO_ROOT_SQUASH

/** A missing file cannot migrate, so an `optional` lock on it may fail with these. */
const GONE: ReadonlySet<number> = new Set([Errno.ENOENT, Errno.ESTALE, Errno.EIO])

function isOptionalMiss(request: LockRequest, reply: Failure): boolean {
  return request.kind === 'inode' && request.optional === true && GONE.has(reply.errno)
}

interface Options {
  /**
   * False: fail with EAGAIN on contention. For repairs, whose caller may already hold the same
   * lock.
   */
  readonly wait?: boolean
  /**
   * Runs in order on its subvolume, up to the first failure; in parallel on a subvolume without
   * compounds.
   */
  readonly work?: readonly Work[]
}

/**
 * Takes all locks or none. To avoid deadlock, requests must be in the order that all clients use:
 * migration locks, then `namespaceLocks`, each sorted by `namespaceOrder`.
 */
export async function acquire(
  volume: Distribution,
  ctx: Ctx,
  requests: readonly LockRequest[],
  { wait = true, work = [] }: Options = {},
): Promise<HeldLocks | Failure> {
  for (const { on, step } of work)
    assert(
      !MODIFYING_FOPS.has(step.fop) || requests.every(request => request.on === on),
      'a change runs before locks on other subvolumes are held',
    )
  const lock = newLock(volume, ctx)
  const replies = new Map<Work, Reply<PlainFop>>()
  const tries = await Promise.all(
    [...bySubvolume(requests)].map(([on, group]) =>
      tryAll(ctx, lock.owner, on, group, { work: work.filter(each => each.on === on), replies }),
    ),
  )
  const held = tries.flatMap(each => each.held)
  const refused = tries.flatMap(each => each.refused)
  if (refused.length === 0) {
    await catchUp(lock.guard(ctx), work, replies)
    return new HeldLocks(volume.self.env, lock, held, replies)
  }
  new HeldLocks(volume.self.env, lock, held).release()
  const final = refused.find(reply => reply.errno !== Errno.EAGAIN)
  if (final !== undefined) return final
  return wait ? acquireInOrder(volume, ctx, { requests, work }) : failure(Errno.EAGAIN)
}

/**
 * `acquire` for a heal, which a lookup can start. It does not wait if `ctx` is guarded by distribute's locks: the
 * heal's are out of order then, and can conflict with the caller's own.
 */
export function acquireForHeal(
  volume: Distribution,
  ctx: Ctx,
  requests: readonly LockRequest[],
): Promise<HeldLocks | Failure> {
  let { guard } = ctx
  while (guard !== undefined && !(guard.lock instanceof DistributeLock)) guard = guard.outer
  return acquire(volume, ctx, requests, { wait: guard === undefined })
}

class DistributeLock extends LockHandle {}

function newLock(volume: Distribution, ctx: Ctx): LockHandle {
  return new DistributeLock('volume', {
    ...internalCtx(ctx, volume.transactionOwner()),
    pid: LOCKS_PID,
  })
}

interface Tried {
  readonly held: LockRequest[]
  readonly refused: Failure[]
}

/** Requests the locks of one subvolume without blocking, and runs its work under them. */
async function tryAll(
  ctx: Ctx,
  owner: Ctx,
  on: Subvolume,
  requests: readonly LockRequest[],
  { work, replies }: { work: readonly Work[]; replies: Map<Work, Reply<PlainFop>> },
): Promise<Tried> {
  const held: LockRequest[] = []
  const refused: Failure[] = []
  const judge = (request: LockRequest, reply: Reply<PlainFop>): void => {
    if (reply.ok) held.push(request)
    else if (!isOptionalMiss(request, reply)) refused.push(reply)
  }
  const steps = requests.map(request => lockStep(owner, request, 'try'))
  if (!on.capabilities().compounds) {
    const answers = await Promise.all(steps.map(step => runStep(on, ctx, step)))
    answers.forEach((reply, i) => judge(requests[i] as LockRequest, reply))
    return { held, refused }
  }
  for (let next = 0; next < steps.length && refused.length === 0;) {
    const reply = await on.compound(ctx, {
      steps: [...steps.slice(next), ...work.map(each => each.step)],
    })
    if (!reply.ok) {
      refused.push(reply)
      // Any of them may have been granted, so all are released. A disconnect has released them
      // already.
      if (reply.errno !== Errno.ENOTCONN) held.push(...requests.slice(next))
      break
    }
    const locked = reply.replies.slice(0, steps.length - next)
    locked.forEach((answer, i) => judge(requests[next + i] as LockRequest, answer))
    reply.replies
      .slice(steps.length - next)
      .forEach((answer, i) => replies.set(work[i] as Work, answer))
    next += locked.length
  }
  return { held, refused }
}

/** Runs the work that could not share a compound with its locks. */
async function catchUp(
  ctx: Ctx,
  work: readonly Work[],
  replies: Map<Work, Reply<PlainFop>>,
): Promise<void> {
  const subvolumes = new Set(work.map(({ on }) => on))
  await Promise.all(
    [...subvolumes].map(async on => {
      const here = work.filter(each => each.on === on)
      if (here.some(each => replies.has(each))) return
      if (!on.capabilities().compounds) {
        const answers = await Promise.all(here.map(({ step }) => runStep(on, ctx, step)))
        answers.forEach((answer, i) => replies.set(here[i] as Work, answer))
        return
      }
      const reply = await on.compound(ctx, { steps: here.map(each => each.step) })
      const answers = reply.ok ? reply.replies : [reply]
      answers.forEach((answer, i) => replies.set(here[i] as Work, answer))
    }),
  )
}

async function acquireInOrder(
  volume: Distribution,
  ctx: Ctx,
  { requests, work }: { requests: readonly LockRequest[]; work: readonly Work[] },
): Promise<HeldLocks | Failure> {
  const lock = newLock(volume, ctx)
  const held: LockRequest[] = []
  for (const request of requests) {
    const reply = await runStep(request.on, ctx, lockStep(lock.owner, request, 'wait'))
    if (reply.ok) held.push(request)
    else if (!isOptionalMiss(request, reply)) {
      new HeldLocks(volume.self.env, lock, held).release()
      return reply
    }
  }
  const replies = new Map<Work, Reply<PlainFop>>()
  await catchUp(lock.guard(ctx), work, replies)
  return new HeldLocks(volume.self.env, lock, held, replies)
}

function bySubvolume(requests: readonly LockRequest[]): Map<Subvolume, LockRequest[]> {
  const groups = new Map<Subvolume, LockRequest[]>()
  for (const request of requests) {
    const group = groups.get(request.on)
    if (group === undefined) groups.set(request.on, [request])
    else group.push(request)
  }
  return groups
}
