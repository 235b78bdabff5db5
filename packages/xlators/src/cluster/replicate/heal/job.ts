/**
 * HealJob: the inode of one heal and its identity (caller, lock owner, lock domains), and the
 * outcomes of a heal.
 */

import {
  type Ctx,
  Errno,
  type Fd,
  type Gfid,
  type Inode,
  inodeLoc,
  type Loc,
  type LockHandle,
} from '@ashlar/core'
import type { ChildMask } from '@ashlar/formats'
import { healLock } from '../../shared/heal/context.ts'
import type { ReplicaSet } from '../replica-set.ts'

/** How a heal ended. */
export type Outcome =
  /** No heal was needed. */
  { readonly kind: 'clean' } | { readonly kind: 'healed' } | Unhealed

/** The heal failed, with a reason for `heal info`. */
export interface Unhealed {
  readonly kind: 'failed'
  readonly errno: Errno
  readonly reason: string
  /** There is no heal source, and no policy or user has chosen one. */
  readonly splitBrain: boolean
  /** A brick does not have the inode at all. */
  readonly missing?: boolean
  /** The heal needs a brick that is down. */
  readonly waiting?: boolean
}

export const CLEAN: Outcome = { kind: 'clean' }
export const HEALED: Outcome = { kind: 'healed' }

export function unhealed(errno: Errno, reason: string, splitBrain = false): Unhealed {
  return { kind: 'failed', errno, reason, splitBrain }
}

export class HealJob {
  readonly set: ReplicaSet
  readonly lock: LockHandle
  /** The lock's owner. A brick that has lost the heal's locks gets no further request from it. */
  readonly ctx: Ctx
  /** The lock domain that transactions use too. */
  readonly domain: string
  /** The lock domain that only heals use, to exclude each other. */
  readonly healDomain: string
  readonly inode: Inode
  /** The bricks that take part: all, or the quorum of a partial heal. */
  readonly members: ChildMask

  /** The job holds a reference to the inode until `end`. */
  constructor(set: ReplicaSet, gfid: Gfid, type = 0, members = set.all) {
    const { inodes } = set.self
    this.set = set
    this.members = members
    this.domain = set.name
    this.healDomain = `${set.name}:self-heal`
    this.lock = healLock(set)
    this.ctx = this.lock.owner
    this.inode = inodes.ref(inodes.link(inodes.create(), { gfid, type }))
  }

  end(): void {
    this.set.self.inodes.unref(this.inode)
  }

  [Symbol.dispose](): void {
    this.end()
  }

  get isPartial(): boolean {
    return this.members !== this.set.all
  }

  get loc(): Loc {
    return inodeLoc(this.inode)
  }

  /** An anonymous fd, which needs no open or release on the bricks. */
  fd(flags: number): Fd {
    return this.set.self.anonymousFd(this.inode, flags)
  }

  brick(index: number): string {
    return this.set.child(index).name
  }
}
