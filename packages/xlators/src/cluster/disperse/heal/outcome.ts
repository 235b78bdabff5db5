/** How the heal of one inode ended, and the helpers that its steps share. */

import { errnoText, Errno, type Failure, type Inode, isGone } from '@ashlar/core'
import { type ChildMask, indices } from '@ashlar/formats'
import { HEAL_CTX } from '../../shared/heal/context.ts'
import type { Lookups } from '../../shared/replies.ts'
import type { DisperseSet } from '../disperse-set.ts'
import { Change, type InodeLock } from '../inode-lock.ts'
import { takeLock } from '../undo/recovery.ts'

export interface Unhealed extends Failure {
  /** A sentence for `heal info` and the log. */
  readonly reason: string
}

export function unhealed(errno: Errno, reason: string): Unhealed {
  return { ok: false, errno, reason }
}

export const DISCONNECTED = unhealed(Errno.ENOTCONN, 'a brick disconnected during the heal')
export const STOPPED = unhealed(Errno.ECANCELED, 'healing was stopped')

export function brickNames(set: DisperseSet, bricks: ChildMask): string {
  return indices(bricks)
    .map(index => set.child(index).name)
    .join(', ')
}

/** The first failure among the replies, as `<brick> cannot <action>: <error>`. */
export function firstFailure(
  set: DisperseSet,
  replies: readonly ({ readonly ok: true } | Failure | undefined)[],
  action: string,
): Unhealed | undefined {
  for (const [index, reply] of replies.entries()) {
    if (reply?.ok !== false) continue
    const reason = `${set.child(index).name} cannot ${action}: ${errnoText(reply.errno)}`
    return unhealed(reply.errno, reason)
  }
  return undefined
}

/** A brick that cannot answer is no evidence that it lacks the file. */
export function failedLookup(
  set: DisperseSet,
  replies: Lookups,
  name: string,
): Unhealed | undefined {
  const errors = replies.map(reply => (reply?.ok === false && !isGone(reply) ? reply : undefined))
  return firstFailure(set, errors, `look up ${name}`)
}

/** Runs `action` under the lock that clients take. */
export async function locked<R>(
  set: DisperseSet,
  inode: Inode,
  action: (lock: InodeLock) => Promise<R>,
): Promise<R | Unhealed> {
  const lock = await takeLock(set, { ...HEAL_CTX, lkOwner: set.nextOwner() }, inode, Change.NONE)
  if (!lock.ok) {
    const tooFew = `fewer than ${set.dataCount} bricks have matching fragments`
    return unhealed(lock.errno, lock.errno === Errno.EIO ? tooFew : errnoText(lock.errno))
  }
  await using held = lock
  return await action(held)
}
