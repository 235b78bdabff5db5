/** One attempt to get a lock from a set without blocking. It ends with the lock in the record, or on no brick. */

import {
  assert,
  type Ctx,
  delay,
  Dict,
  Errno,
  type Failure,
  failure,
  type Flock,
  type FopArgs,
  LOCK_CARRIED,
  LockCommand,
  LockType,
  overlappingLocks,
  type Reply,
  unheldParts,
} from '@ashlar/core'
import {
  type ChildMask,
  first,
  has,
  indices,
  LOCK_CLAIMANT,
  LOCK_GRACE,
  NO_CHILDREN,
  without,
} from '@ashlar/formats'
import { failuresIn, succeeded, whose, worstOf } from '../replies.ts'
import type { LockBricks } from './lock-bricks.ts'
import type { LockedFile } from './locked-file.ts'
import { rollBack } from './requests.ts'

/** The pauses of the request that has the first brick, while its rivals give theirs up. */
const CONTEST_MS = [1, 2, 4, 8, 16, 32, 64, 128, 256, 512]
/** For so many of these pauses, a request that has its turn expects a rival with a quorum to give way. */
const TURN_ROUNDS = 7
/** For so many of them, a request that has won waits for its rivals to give up the other bricks. */
const COMPLETING_ROUNDS = 5

/**
 * The place of a request in the first brick's queue, which orders the blocking ones. A `newcomer` does not overrule
 * that brick, which may just have granted the lock to a waiter. That waiter is `due`.
 */
export type Turn = 'newcomer' | 'due' | 'none'

export type Outcome =
  | { readonly kind: 'granted'; readonly reply: Reply<'lk'> }
  /** `brick` is the first that has a conflicting lock on `flock`. `hasYielded`: a quorum would have overruled it. */
  | {
      readonly kind: 'taken'
      readonly brick: number
      readonly flock: Flock
      readonly hasYielded?: true
    }
  /** Bricks that are needed are not ready, or have reconnected meanwhile. */
  | { readonly kind: 'later' }
  | { readonly kind: 'failed'; readonly reply: Failure }

type Replies = readonly (Reply<'lk'> | undefined)[]

/** The caller holds the file's mutex. A lock that is granted after `cancelled` has aborted is released. */
export async function attempt(
  file: LockedFile,
  ctx: Ctx,
  args: FopArgs['lk'],
  cancelled: AbortSignal | undefined,
  turn: Turn,
): Promise<Outcome> {
  const { bricks } = file
  const { fd, flock } = args
  // A new grant would hide that the lock which it replaces was lost.
  if (!file.holds || fd.lockLost) return { kind: 'later' }
  const { connections, knowingAbsence } = bricks
  const asked = without(bricks.connected, bricks.recovering)
  // A downgrade cannot be undone, so the parts that can conflict go first.
  const downgrades =
    flock.type === LockType.RDLCK &&
    overlappingLocks(file.locks, flock).some(({ type }) => type === LockType.WRLCK)
  const parts = downgrades ? [...unheldParts(file.locks, flock), flock] : [flock]
  const changed = new Map<Flock, ChildMask>()
  for (const part of parts) {
    const { replies, touched } = await contest(bricks, asked, ctx, { ...args, flock: part }, turn)
    const steady = bricks.unchangedSince(connections)
    const granted = succeeded(replies) & steady
    changed.set(part, touched)
    const isUnwanted = cancelled?.aborted === true && !(downgrades && part === flock)
    const hasWon = wins(bricks, replies, granted)
    const brick = first(granted | conflictsIn(replies))
    const yields = hasWon && turn === 'newcomer' && !downgrades && !has(granted, brick)
    if (isUnwanted || !hasWon || yields) {
      for (const [each, members] of changed) await rollBack(file, members & steady, fd, each)
      if (isUnwanted) return { kind: 'later' }
      return yields
        ? { kind: 'taken', brick, flock, hasYielded: true }
        : refusal(bricks, replies, steady, part)
    }
    if (part !== flock) continue
    assert(bricks.set.hasQuorum(granted), "a program's lock is granted by a quorum in one round")
    if (file.locks.length === 0) file.verified = connections
    file.record({
      ...flock,
      fd,
      cover: { placed: granted, unbroken: granted | (knowingAbsence & steady) },
    })
    return { kind: 'granted', reply: replies[first(granted)] as Reply<'lk'> }
  }
  return { kind: 'later' }
}

/** F_GETLK: reports a holder if a request would be refused. Undefined if bricks that are needed are not ready. */
export async function query(
  bricks: LockBricks,
  ctx: Ctx,
  args: FopArgs['lk'],
): Promise<Reply<'lk'> | undefined> {
  // A brick would count the query against those of this client's locks that it has yet to reclaim.
  const asked = without(bricks.connected, bricks.recovering)
  const answers = await bricks.onAll(asked, index => bricks.child(index).lk(ctx, args))
  const replies = answers.map(reply =>
    reply?.ok === true && reply.flock.type !== LockType.UNLCK
      ? failure(Errno.EAGAIN, reply.xdata)
      : reply,
  )
  const free = succeeded(replies)
  if (wins(bricks, replies, free)) return answers[first(free)]
  const outcome = refusal(bricks, replies, bricks.connected, args.flock)
  if (outcome.kind === 'taken') return answers[outcome.brick]
  return outcome.kind === 'failed' ? outcome.reply : undefined
}

/**
 * Asks all bricks. If simultaneous requests split them, the one that has the first brick asks again. So does a
 * winner that lacks a brick: the failure of one more would leave its lock in doubt.
 */
async function contest(
  bricks: LockBricks,
  asked: ChildMask,
  ctx: Ctx,
  args: FopArgs['lk'],
  turn: Turn,
): Promise<{ replies: Replies; touched: ChildMask }> {
  const { connections } = bricks
  const request = { ...args, command: LockCommand.SETLK }
  let touched = NO_CHILDREN
  let overruled = NO_CHILDREN
  for (let round = 0; ; round++) {
    const members = asked & bricks.unchangedSince(connections)
    if (!bricks.set.hasQuorum(members)) return { replies: [], touched }
    const replies = await bricks.onAll(members, index =>
      bricks.child(index).lk(ctx, has(overruled, index) ? despiteGrace(request) : request),
    )
    const granted = succeeded(replies)
    const conflicts = conflictsIn(replies)
    // A brick whose disk fails may have granted the lock all the same.
    touched |= whose(replies, members, reply => reply.ok || reply.errno !== Errno.EAGAIN)
    const pause = CONTEST_MS[round]
    const hasFirst = has(granted, first(granted | conflicts))
    let isOpen = conflicts !== NO_CHILDREN
    if (!wins(bricks, replies, granted))
      isOpen &&=
        hasFirst && ((turn === 'due' && round < TURN_ROUNDS) || !hasRivalWon(bricks, replies))
    else if (turn === 'newcomer' && !hasFirst) isOpen = false
    else {
      const inGrace = whose(
        replies,
        without(members, overruled),
        reply => !reply.ok && isInGrace(reply),
      )
      overruled |= inGrace
      isOpen = inGrace !== NO_CHILDREN || (isOpen && round < COMPLETING_ROUNDS)
    }
    if (!isOpen || pause === undefined) return { replies, touched }
    await delay(bricks.set.self.env.clock, pause)
  }
}

/** A quorum has granted the range, so no absent holder can reclaim it. */
function despiteGrace(request: FopArgs['lk']): FopArgs['lk'] {
  return { ...request, xdata: (request.xdata?.clone() ?? new Dict()).setInt(LOCK_CARRIED, 1) }
}

/**
 * A holder that names itself learns of a lost lock, so a quorum may overrule its leftovers on the other bricks.
 * Any other conflict is final.
 */
function wins(bricks: LockBricks, replies: Replies, granted: ChildMask): boolean {
  const conflicts = conflictsIn(replies)
  if (conflicts === NO_CHILDREN) return bricks.set.hasQuorum(granted)
  return (
    bricks.decides(granted) &&
    indices(conflicts).every(index => holderIn(replies[index]) !== undefined)
  )
}

function hasRivalWon(bricks: LockBricks, replies: Replies): boolean {
  const holders = new Set(replies.flatMap(reply => holderIn(reply) ?? []))
  return [...holders].some(holder =>
    bricks.decides(whose(replies, bricks.all, reply => holderIn(reply) === holder)),
  )
}

function refusal(bricks: LockBricks, replies: Replies, steady: ChildMask, flock: Flock): Outcome {
  const conflicts = conflictsIn(replies)
  if (conflicts !== NO_CHILDREN) return { kind: 'taken', brick: first(conflicts), flock }
  const failed = whose(replies, steady, reply => !reply.ok && !isInGrace(reply))
  if (bricks.set.hasQuorum(without(bricks.connected, failed))) return { kind: 'later' }
  return { kind: 'failed', reply: worstOf(failuresIn(replies).filter(reply => !isInGrace(reply))) }
}

function conflictsIn(replies: Replies): ChildMask {
  return whose(
    replies,
    ~NO_CHILDREN,
    reply => !reply.ok && reply.errno === Errno.EAGAIN && !isInGrace(reply),
  )
}

function isInGrace({ xdata }: Failure): boolean {
  return xdata?.has(LOCK_GRACE) === true
}

function holderIn(reply: Reply<'lk'> | undefined): string | undefined {
  return reply?.ok === false ? reply.xdata?.getString(LOCK_CLAIMANT) : undefined
}
