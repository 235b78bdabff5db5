/**
 * Takes an inode's lock on all bricks and reads each brick's state under it. The lock is a
 * whole-file write inodelk in the translator's domain, for reads too. Facts:
 * xlators/cluster/ec/src/ec-locks.c.
 */

import {
  type Ctx,
  Dict,
  Errno,
  type Failure,
  failure,
  type Inode,
  inodeLoc,
  isGone,
  LockCommand,
  type LockHandle,
  LockType,
  type Reply,
  S_IFDIR,
  S_IFREG,
  type Step,
  type Subvolume,
} from '@ashlar/core'
import {
  type ChildMask,
  decodeState,
  EC_CONFIG_KEY,
  encodeDelta,
  FRAGMENT_BYTES_KEY,
  has,
  isZeroPair,
  NO_CHILDREN,
  only,
  type Pair,
  pairDifference,
  resolveFragments,
  SessionAction,
  type FragmentStates,
  ZERO_PAIR,
} from '@ashlar/formats'
import { type LockHow, lockAll } from '../shared/lock-forwarding.ts'
import { failuresIn, succeeded, whose } from '../shared/replies.ts'
import { vote } from './combine.ts'
import type { DisperseSet } from './disperse-set.ts'
import { UndoSession } from './undo/session.ts'

const NO_CONFIG = Buffer.alloc(8)
const REQUEST_LENGTH = new Dict().setInt(FRAGMENT_BYTES_KEY, 1)

type StateReplies = readonly (Reply<'xattrop'> | undefined)[]

export interface Acquired {
  readonly ok: true
  readonly locked: ChildMask
  /** As before the dirty mark. Undefined where the brick has no usable fragment. */
  readonly states: FragmentStates
  /** The bricks that have replied that they do not have the inode. */
  readonly lacking: ChildMask
  /** The error for the case that the states have no majority. */
  readonly failure: Failure
  readonly undo: UndoSession
  /** A brick that is up was left out, because its reply was late. */
  readonly partial?: boolean
}

export function lockStep(
  domain: string,
  ctx: Ctx,
  inode: Inode,
  how: LockHow,
): Extract<Step, { fop: 'inodelk' }> {
  const command = how === 'wait' ? LockCommand.SETLKW : LockCommand.SETLK
  const type = how === 'unlock' ? LockType.UNLCK : LockType.WRLCK
  const flock = { type, whence: 0, start: 0n, len: 0n, pid: ctx.pid, lkOwner: ctx.lkOwner }
  return { fop: 'inodelk', args: { loc: inodeLoc(inode), domain, command, flock } }
}

/** The update that precedes an unlock. */
export interface Parting {
  /** Subtracted from the dirty counters. */
  readonly mark: Pair
  readonly version?: Pair | undefined
  /** Ends the undo log. */
  readonly xdata?: Dict | undefined
}

export function unlockSteps(
  set: DisperseSet,
  ctx: Ctx,
  inode: Inode,
  { mark, version, xdata }: Parting,
): { readonly update: Step | undefined; readonly unlock: Extract<Step, { fop: 'inodelk' }> } {
  const release = { ...lockStep(set.name, ctx, inode, 'unlock'), ctx }
  if (isZeroPair(mark) && xdata === undefined) return { update: undefined, unlock: release }
  const delta = encodeDelta({ version, dirty: pairDifference(ZERO_PAIR, mark) })
  return { update: { ...set.xattropStep(inode, delta, xdata), ctx }, unlock: release }
}

export async function unlock(
  set: DisperseSet,
  child: Subvolume,
  ctx: Ctx,
  inode: Inode,
  parting: Parting,
): Promise<void> {
  const { update, unlock: release } = unlockSteps(set, ctx, inode, parting)
  if (update !== undefined) {
    const reply = await child.compound(ctx, { steps: [update, release] })
    if (!reply.ok || reply.replies.length === 2) return
  }
  await child.inodelk(ctx, release.args)
}

/** The xattrop that follows a lock: it adds the dirty mark, reads the state and begins the undo log. */
export class StateRequest {
  readonly dict: Dict
  readonly xdata: Dict | undefined
  readonly #set: DisperseSet
  readonly #type: number
  readonly #mark: Pair
  readonly #undo: UndoSession
  readonly #action: SessionAction

  /** The `type` of a file can be unknown. */
  constructor(set: DisperseSet, type: number, mark: Pair) {
    this.#set = set
    this.#type = type
    this.#mark = mark
    this.#undo = new UndoSession(set.env.random)
    this.#action = mark[0] === 0 ? SessionAction.QUERY : SessionAction.BEGIN
    this.dict = encodeDelta({ version: ZERO_PAIR, dirty: mark })
    if (type === S_IFDIR) return
    this.dict.merge(encodeDelta({ size: 0 })).setBytes(EC_CONFIG_KEY, NO_CONFIG)
    // The size is not known yet, so only an empty file begins with an appending session.
    const appendsFrom = this.#action === SessionAction.BEGIN ? 0 : undefined
    const xdata = type === S_IFREG ? REQUEST_LENGTH : undefined
    this.xdata = this.#undo.request(this.#action, xdata, appendsFrom)
  }

  /** The xdata that ends the undo log, if this request has begun one. */
  ending(): Dict | undefined {
    const began = this.xdata !== undefined && this.#action === SessionAction.BEGIN
    return began ? this.#undo.request(SessionAction.END) : undefined
  }

  /** Takes the replies. Only the bricks `held` certainly have the lock still. */
  acquired(locked: ChildMask, held: ChildMask, replies: StateReplies): Acquired {
    const set = this.#set
    const states = replies.map((reply, index) => {
      if (!has(held, index) || reply?.ok !== true || !fitsGeometry(set, this.#type, reply.dict))
        return undefined
      const state = decodeState(reply.dict, reply.xdata?.getNumber(FRAGMENT_BYTES_KEY))
      return { ...state, dirty: pairDifference(state.dirty, this.#mark) }
    })
    this.#undo.observe(this.#action, replies)
    const lacking = whose(replies, set.all, reply => !reply.ok && isGone(reply))
    return { ok: true, locked, states, lacking, failure: errorOf(set, replies), undo: this.#undo }
  }
}

/**
 * Also adds `mark` to the dirty counters. Without contention all of this takes one round trip. With
 * `skipsLate`, a quorum of clean, current fragments is enough.
 */
export async function acquire(
  set: DisperseSet,
  lock: LockHandle,
  inode: Inode,
  mark: Pair,
  skipsLate = false,
): Promise<Acquired | Failure> {
  const ctx = lock.owner
  const request = new StateRequest(set, inode.type, mark)
  const read = set.xattropStep(inode, request.dict, request.xdata)
  const replies: (Reply<'xattrop'> | undefined)[] = set.children.map(() => undefined)
  let locked = NO_CHILDREN
  let skipped = NO_CHILDREN

  const ask = async (child: Subvolume, how: LockHow): Promise<Reply<'inodelk'>> => {
    const { index } = child
    const marked = replies[index]?.ok === true
    replies[index] = undefined
    locked &= ~only(index)
    if (how === 'unlock') {
      const parting = marked ? { mark, xdata: request.ending() } : { mark: ZERO_PAIR }
      await unlock(set, child, ctx, inode, parting)
      return { ok: true }
    }
    const steps = [lockStep(set.name, ctx, inode, how)]
    const reply = await child.compound(ctx, { steps: how === 'try' ? [...steps, read] : steps })
    const granted = reply.ok ? (reply.replies[0] ?? failure(Errno.EIO)) : reply
    if (has(skipped, index)) {
      if (granted.ok) await unlock(set, child, ctx, inode, { mark: ZERO_PAIR })
      return granted
    }
    if (granted.ok) locked |= only(index)
    if (!granted.ok) replies[index] = granted
    else if (reply.ok) replies[index] = reply.replies[1] as Reply<'xattrop'> | undefined
    return granted
  }
  const enough = (grants: readonly (Reply<'inodelk'> | undefined)[]): boolean => {
    const granted = succeeded(grants)
    if (granted !== locked || failuresIn(grants).length > 0 || !lock.isIntact) return false
    const { states, undo } = new StateRequest(set, inode.type, mark).acquired(
      locked,
      locked,
      replies,
    )
    if (undo.abandoned !== NO_CHILDREN || resolveFragments(set, states)?.suspect !== false)
      return false
    skipped = set.all & ~granted
    return true
  }
  const result = await lockAll(set, {
    waits: true,
    lock,
    ask,
    enough: skipsLate ? enough : undefined,
  })
  if (!result.ok) return isGone(result) ? errorOf(set, replies) : result

  await set.onAll(locked, async (child, index) => {
    replies[index] ??= await (read.fop === 'xattrop'
      ? child.xattrop(ctx, read.args)
      : child.fxattrop(ctx, read.args))
  })
  // A brick that has reconnected meanwhile may have released the lock.
  const acquired = request.acquired(locked, locked & ~set.lostBy(lock), replies)
  return skipped === NO_CHILDREN ? acquired : { ...acquired, partial: true }
}

function fitsGeometry(set: DisperseSet, type: number, xattrs: Dict): boolean {
  const config = xattrs.getBytes(EC_CONFIG_KEY) ?? NO_CONFIG
  return config.equals(set.config) || (type !== S_IFREG && config.equals(NO_CONFIG))
}

/** The inode counts as deleted only if a majority lacks it. */
function errorOf(set: DisperseSet, replies: StateReplies): Failure {
  const { reply, agreeing } = vote(set, replies, set.all)
  return reply.ok || agreeing === NO_CHILDREN ? set.noQuorum : reply
}
