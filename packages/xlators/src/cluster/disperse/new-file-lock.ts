/**
 * NewFileLock: takes a file's lock and sets its dirty mark in the compound that creates the file,
 * so that the first write needs no round trip for them. The lock is kept only if every brick
 * grants it; otherwise the first write locks the file as usual.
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
  type Reply,
  S_IFREG,
  type Step,
  type Subvolume,
} from '@ashlar/core'
import { NO_CHILDREN, only, ZERO_PAIR } from '@ashlar/formats'
import { succeeded } from '../shared/replies.ts'
import { lockStep, StateRequest, unlock } from './acquire.ts'
import type { DisperseSet } from './disperse-set.ts'
import { Change, InodeLock } from './inode-lock.ts'

const OPTIONAL = new Dict().setInt(LOCK_OPTIONAL, 1)

export class NewFileLock {
  readonly gfid: Gfid
  /** A brick has reported contention. */
  contended = false
  readonly #set: DisperseSet
  readonly #lock: LockHandle
  /** Not in the inode table: the caller links its own inode, and only if the create succeeds. */
  readonly #inode: Inode
  readonly #request: StateRequest
  readonly #steps: readonly Step[]
  readonly #replies: (Reply<'xattrop'> | undefined)[]
  #locked = NO_CHILDREN

  constructor(set: DisperseSet, caller: Ctx, gfid: Gfid) {
    this.gfid = gfid
    this.#set = set
    this.#lock = set.newLock(caller)
    this.#inode = Object.assign(set.self.inodes.create(), { gfid, type: S_IFREG })
    this.#request = new StateRequest(set, S_IFREG, Change.DATA)
    this.#replies = set.children.map(() => undefined)
    const ctx = this.#lock.owner
    const { args } = lockStep(set.name, ctx, this.#inode, 'try')
    this.#steps = [
      { fop: 'inodelk', ctx, args: { ...args, xdata: OPTIONAL } },
      { ...set.xattropStep(this.#inode, this.#request.dict, this.#request.xdata), ctx },
    ]
  }

  /** Creates and locks the file on one brick. */
  async create(child: Subvolume, ctx: Ctx, args: FopArgs['create']): Promise<Reply<'create'>> {
    const reply = await child.compound(ctx, { steps: [{ fop: 'create', args }, ...this.#steps] })
    if (!reply.ok) return reply
    const [created = failure(Errno.EIO), granted, state] = reply.replies
    if (granted?.ok === true) this.#locked |= only(child.index)
    this.#replies[child.index] = state as Reply<'xattrop'> | undefined
    return created as Reply<'create'>
  }

  /** Call once the file exists. Undefined if the lock cannot be kept: call `abandon` then. */
  complete(): InodeLock | undefined {
    const set = this.#set
    if (this.contended || !this.#lock.isIntact) return undefined
    if (succeeded(this.#replies) !== set.all) return undefined
    const acquired = this.#request.acquired(set.all, set.all, this.#replies)
    if (acquired.undo.abandoned !== NO_CHILDREN) return undefined
    return InodeLock.from(set, this.#lock, this.#inode, Change.DATA, acquired)
  }

  /** Removes the dirty marks and releases the lock. */
  async abandon(): Promise<void> {
    const marked = { mark: Change.DATA, xdata: this.#request.ending() }
    await this.#set.onAll(this.#locked, (child, index) => {
      const parting = this.#replies[index]?.ok === true ? marked : { mark: ZERO_PAIR }
      return unlock(this.#set, child, this.#lock.owner, this.#inode, parting)
    })
  }
}
