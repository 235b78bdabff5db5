/**
 * CopySource: a shared data lock on the source of a copy, and the check that all its replicas are equal.
 * The caller holds the target's lock, so waiting for this one could deadlock with a copy in the other direction.
 */

import {
  type Ctx,
  type Fd,
  type FopArgs,
  LockCommand,
  type LockHandle,
  LockType,
  type Reply,
  type StatReply,
} from '@ashlar/core'
import {
  BAD_INODE,
  type ChildMask,
  indices,
  isClean,
  markedPhase,
  NEWER_THAN_LOSS,
  NO_CHILDREN,
  only,
} from '@ashlar/formats'
import type { ReplicaSet } from '../replica-set.ts'
import { gfidLoc, unlockAll } from './lock-calls.ts'

export class CopySource {
  readonly lock: LockHandle
  readonly #set: ReplicaSet
  readonly #fd: Fd
  #locked: ChildMask = NO_CHILDREN

  constructor(set: ReplicaSet, ctx: Ctx, fd: Fd) {
    this.lock = set.newLock(ctx)
    this.#set = set
    this.#fd = fd
  }

  /** Returns the file's size, or undefined in any doubt. `release` must follow in both cases. */
  async acquire(): Promise<number | undefined> {
    const set = this.#set
    const { owner } = this.lock
    const { pid, lkOwner } = owner
    const request: FopArgs['inodelk'] = {
      loc: gfidLoc(this.#fd.inode),
      domain: set.name,
      command: LockCommand.SETLK,
      flock: { type: LockType.RDLCK, whence: 0, start: 0n, len: 0n, pid, lkOwner },
    }
    const query = { fd: this.#fd, xdata: set.requestChangelog().setUint(NEWER_THAN_LOSS, 1) }
    const replies = await set.onAll(set.all, async (child, index) => {
      const reply = await child.compound(owner, {
        steps: [
          { fop: 'inodelk', args: request },
          { fop: 'fstat', args: query },
        ],
      })
      if (!reply.ok) return reply
      if (reply.replies[0]?.ok === true) this.#locked |= only(index)
      return reply.replies[1] as Reply<'fstat'> | undefined
    })
    if (!replies.every(reply => reply?.ok === true && this.#isSound(reply))) return undefined
    const replicas = indices(set.dataBricks).map(index => replies[index] as StatReply)
    // A blackout can leave replicas different under clean changelogs, and the copy would sync that difference.
    if (!replicas.every(({ xdata }) => xdata?.has(NEWER_THAN_LOSS) === true)) return undefined
    const sizes = replicas.map(({ stat }) => stat.size)
    return new Set(sizes).size === 1 ? sizes[0] : undefined
  }

  release(): void {
    unlockAll(this.#set, this.#locked, this.lock, [{ kind: 'data', loc: gfidLoc(this.#fd.inode) }])
  }

  /** The data of a migrated file is stale here. */
  #isSound({ stat, xdata }: StatReply): boolean {
    if (!stat.isRegular || markedPhase(stat) !== undefined || xdata?.has(BAD_INODE) === true)
      return false
    return isClean(this.#set.changelog(xdata))
  }
}
