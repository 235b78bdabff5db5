/**
 * OptionalLock: tries an inode's lock and sets its dirty mark within another compound, which saves the
 * round trip for them. It never waits, so it needs no lock order. The lock is kept only if every brick
 * grants it; otherwise the next operation locks the inode as usual.
 */

import {
  type Ctx,
  Dict,
  Errno,
  failure,
  type FopArgs,
  type Gfid,
  type Inode,
  LOCK_OPTIONAL,
  type LockHandle,
  type PlainFop,
  type Reply,
  type Step,
  type Subvolume,
} from '@ashlar/core'
import { NO_CHILDREN, only, ZERO_PAIR } from '@ashlar/formats'
import { succeeded } from '../shared/replies.ts'
import { lockStep, StateRequest, unlock } from './acquire.ts'
import type { DisperseSet } from './disperse-set.ts'
import { type Change, InodeLock } from './inode-lock.ts'

const OPTIONAL = new Dict().setInt(LOCK_OPTIONAL, 1)

export class OptionalLock {
  readonly gfid: Gfid
  readonly steps: readonly Step[]
  /** A brick has reported contention. */
  contended = false
  readonly #set: DisperseSet
  readonly #lock: LockHandle
  readonly #inode: Inode
  readonly #change: Change
  readonly #request: StateRequest
  readonly #replies: (Reply<'xattrop'> | undefined)[]
  #locked = NO_CHILDREN

  constructor(set: DisperseSet, caller: Ctx, inode: Inode, change: Change) {
    this.gfid = inode.gfid
    this.#set = set
    this.#lock = set.newLock(caller)
    this.#inode = inode
    this.#change = change
    this.#request = new StateRequest(set, inode.type, change)
    this.#replies = set.children.map(() => undefined)
    const ctx = this.#lock.owner
    const { args } = lockStep(set.name, ctx, inode, 'try')
    this.steps = [
      { fop: 'inodelk', ctx, args: { ...args, xdata: OPTIONAL } },
      { ...set.xattropStep(inode, this.#request.dict, this.#request.xdata), ctx },
    ]
  }

  /** Creates and locks the file on one brick. */
  async create(child: Subvolume, ctx: Ctx, args: FopArgs['create']): Promise<Reply<'create'>> {
    const reply = await child.compound(ctx, { steps: [{ fop: 'create', args }, ...this.steps] })
    if (!reply.ok) return reply
    this.replied(child.index, reply.replies.slice(1))
    return (reply.replies[0] ?? failure(Errno.EIO)) as Reply<'create'>
  }

  /** Takes a brick's replies to those `steps` that have run. */
  replied(index: number, [granted, state]: readonly Reply<PlainFop>[]): void {
    if (granted?.ok === true) this.#locked |= only(index)
    this.#replies[index] = state as Reply<'xattrop'> | undefined
  }

  /** Undefined if the lock cannot be kept: call `abandon` then. */
  complete(): InodeLock | undefined {
    const set = this.#set
    if (this.contended || !this.#lock.isIntact) return undefined
    if (succeeded(this.#replies) !== set.all) return undefined
    const acquired = this.#request.acquired(set.all, set.all, this.#replies)
    if (acquired.undo.abandoned !== NO_CHILDREN) return undefined
    return InodeLock.from(set, this.#lock, this.#inode, this.#change, acquired)
  }

  /** Removes the dirty marks and releases the lock. */
  async abandon(): Promise<void> {
    const marked = { mark: this.#change, xdata: this.#request.ending() }
    await this.#set.onAll(this.#locked, (child, index) => {
      const parting = this.#replies[index]?.ok === true ? marked : { mark: ZERO_PAIR }
      return unlock(this.#set, child, this.#lock.owner, this.#inode, parting)
    })
  }
}
