/**
 * getxattr: reads from a good replica, hides replicate's own xattrs from users, and serves the
 * virtual xattrs that query all bricks.
 */

import { type Ctx, Dict, Errno, failure, type Inode, type Reply, valueText } from '@ashlar/core'
import { type ChildMask, NO_CHILDREN } from '@ashlar/formats'
import { failuresIn, worstOf } from '../shared/replies.ts'
import type { ReadSelector } from './read-selector.ts'
import type { ReplicaSet } from './replica-set.ts'
import { SPLIT_BRAIN_STATUS, splitBrainStatus } from './split-brain-status.ts'

const RESERVED_PREFIX = 'trusted.afr.'
const PATHINFO: ReadonlySet<string> = new Set(['trusted.glusterfs.pathinfo', 'glusterfs.pathinfo'])
const NODE_UUIDS: ReadonlySet<string> = new Set(['trusted.glusterfs.list-node-uuids'])
const CLEAR_LOCKS_PREFIX = 'glusterfs.clrlk'

/** True for the changelog xattrs, which users can neither read nor write. */
export function isReserved(name: string): boolean {
  return name.startsWith(RESERVED_PREFIX)
}

type Ask = (index: number) => Promise<Reply<'getxattr'>>

export class Xattrs {
  readonly #set: ReplicaSet
  readonly #selector: ReadSelector

  constructor(set: ReplicaSet, selector: ReadSelector) {
    this.#set = set
    this.#selector = selector
  }

  /** getxattr and fgetxattr; `ask` sends it to one brick. */
  async get(ctx: Ctx, inode: Inode, name: string, ask: Ask): Promise<Reply<'getxattr'>> {
    if (isReserved(name) && ctx.pid >= 0) return failure(Errno.ENODATA)
    if (PATHINFO.has(name)) return this.#joined(name, ask, `(<REPLICATE:${this.#set.name}> `, ')')
    if (NODE_UUIDS.has(name)) return this.#joined(name, ask, '', '')
    if (name === SPLIT_BRAIN_STATUS) return splitBrainStatus(this.#set, inode)
    if (name.startsWith(CLEAR_LOCKS_PREFIX)) return this.#fromAll(ask)
    const reply = await this.#selector.read('getxattr', ctx, inode, 'metadata', ask)
    if (reply.ok && ctx.pid >= 0) {
      for (const key of [...reply.dict.keys()]) if (isReserved(key)) reply.dict.delete(key)
    }
    return reply
  }

  /** Concatenates the values from all bricks. */
  async #joined(name: string, ask: Ask, before: string, after: string): Promise<Reply<'getxattr'>> {
    const replies = await this.#askAll(ask)
    const texts: string[] = []
    // The last brick comes first, as GlusterFS has it.
    for (const reply of replies.toReversed()) {
      if (reply?.ok !== true) continue
      const entry = reply.dict.get(name)
      const text = entry === undefined ? undefined : valueText(entry)
      if (text !== undefined) texts.push(text)
    }
    if (texts.length === 0) return worstOf(failuresIn(replies))
    return { ok: true, dict: new Dict().setString(name, `${before}${texts.join(' ')}${after}`) }
  }

  async #fromAll(ask: Ask): Promise<Reply<'getxattr'>> {
    const replies = await this.#askAll(ask)
    const merged = new Dict()
    let some = false
    for (const reply of replies) {
      if (reply?.ok !== true) continue
      some = true
      merged.merge(reply.dict)
    }
    return some ? { ok: true, dict: merged } : worstOf(failuresIn(replies))
  }

  async #askAll(ask: Ask): Promise<(Reply<'getxattr'> | undefined)[]> {
    const up: ChildMask = this.#set.up
    return up === NO_CHILDREN ? [] : this.#set.onAll(up, (_, index) => ask(index))
  }
}
