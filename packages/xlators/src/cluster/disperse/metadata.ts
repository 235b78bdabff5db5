/** Attributes and xattrs: changes under the lock, queries by majority, and the virtual xattrs. */

import {
  type ChangeReply,
  type Ctx,
  Dict,
  type DictReply,
  Errno,
  failure,
  type Failure,
  type Inode,
  isComparedXattr,
  type PlainFop,
  type Reply,
} from '@ashlar/core'
import { isEcXattr, NO_CHILDREN, withoutEcXattrs } from '@ashlar/formats'
import { failuresIn, worstOf } from '../shared/replies.ts'
import { type Replies, type Success, vote } from './combine.ts'
import type { DisperseSet } from './disperse-set.ts'
import { Change } from './inode-lock.ts'
import {
  type Call,
  type ChangeCall,
  EVERYTHING,
  READ_ALL,
  type Transactions,
} from './transactions.ts'

const PATHINFO: ReadonlySet<string> = new Set(['trusted.glusterfs.pathinfo', 'glusterfs.pathinfo'])
const NODE_UUIDS = 'trusted.glusterfs.list-node-uuids'
const NO_NODE = '00000000-0000-0000-0000-000000000000'
const CLEAR_LOCKS_PREFIX = 'glusterfs.clrlk'

/** Equal for bricks that agree on the xattrs that belong to the volume. */
export function xattrsKey(dict: Dict | undefined): string {
  const names = [...(dict?.keys() ?? [])].filter(name => isComparedXattr(name) && !isEcXattr(name))
  return JSON.stringify(names.sort().map(name => [name, dict?.getBytes(name)?.toString('latin1')]))
}

export class MetadataFops {
  readonly #set: DisperseSet
  readonly #transactions: Transactions

  constructor(set: DisperseSet, transactions: Transactions) {
    this.#set = set
    this.#transactions = transactions
  }

  setattr(ctx: Ctx, inode: Inode, call: ChangeCall<ChangeReply>): Promise<Reply<'setattr'>> {
    const set = this.#set
    return this.#transactions.run(ctx, inode, Change.METADATA, EVERYTHING, async lock => {
      const reply = await this.#transactions.apply(ctx, [lock], call)
      if (!reply.ok) return reply
      const prestat = set.fileStat(reply.prestat, lock.size)
      return { ...reply, prestat, poststat: set.fileStat(reply.poststat, lock.size) }
    })
  }

  /** Sets or removes the xattrs `names`. */
  changeXattrs<R extends Success>(
    ctx: Ctx,
    inode: Inode,
    names: Iterable<string>,
    call: ChangeCall<R>,
    xdata?: Dict,
  ): Promise<R | Failure> {
    if ([...names].some(isEcXattr)) return Promise.resolve(failure(Errno.EPERM))
    return this.#transactions.run(ctx, inode, Change.METADATA, EVERYTHING, async lock => {
      const sent = this.#set.unsynced.serial
      const reply = await this.#transactions.apply(ctx, [lock], call)
      if (reply.ok) this.#set.unsynced.wroteXattrs(inode.gfid, lock.good, sent, xdata)
      return reply
    })
  }

  async getxattr(
    ctx: Ctx,
    inode: Inode,
    name: string,
    call: Call<DictReply>,
  ): Promise<Reply<'getxattr'>> {
    if (isEcXattr(name)) return failure(Errno.ENODATA)
    if (PATHINFO.has(name) || name === NODE_UUIDS || name.startsWith(CLEAR_LOCKS_PREFIX))
      return this.#fromAll(name, call)
    const reply = await this.query('getxattr', ctx, inode, call, ({ dict }) => xattrsKey(dict))
    return reply.ok ? { ...reply, dict: withoutEcXattrs(reply.dict) } : reply
  }

  /** Any majority includes a good brick, so its reply is valid without the lock. */
  async query<R extends Success>(
    fop: PlainFop,
    ctx: Ctx,
    inode: Inode,
    call: Call<R>,
    keyOf?: (reply: R) => string,
  ): Promise<R | Failure> {
    const set = this.#set
    if (!this.#transactions.holds(inode)) {
      const decided = (some: Replies<R>): boolean =>
        vote(set, some, set.all, keyOf).agreeing !== NO_CHILDREN
      const { reply, agreeing } = vote(
        set,
        await set.late.most(set.up, call, decided),
        set.all,
        keyOf,
      )
      if (agreeing !== NO_CHILDREN) return reply
    }
    return this.#transactions.run(ctx, inode, Change.READ, { ...READ_ALL, end: 0 }, lock =>
      this.#transactions.fromOne(fop, inode.gfid, lock.good, call),
    )
  }

  async #fromAll(name: string, call: Call<DictReply>): Promise<Reply<'getxattr'>> {
    const set = this.#set
    const replies = await set.onAll(set.up, call)
    const dicts = replies.map(reply => (reply?.ok === true ? reply.dict : undefined))
    if (!dicts.some(Boolean)) return worstOf(failuresIn(replies))
    const texts = dicts.map(dict => dict?.getString(name))
    const dict = new Dict()
    if (name === NODE_UUIDS) dict.setString(name, texts.map(text => text ?? NO_NODE).join(' '))
    else if (PATHINFO.has(name))
      dict.setString(name, `(<EC:${set.name}> ${texts.filter(Boolean).join(' ')})`)
    else for (const each of dicts) dict.merge(each)
    return { ok: true, dict }
  }
}
