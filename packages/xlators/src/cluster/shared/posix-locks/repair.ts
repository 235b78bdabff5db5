/** Puts a file's locks on the connected bricks that lack them, and decides whether they still hold. */

import { delay, Errno, type Fd, LockCommand, LockType } from '@ashlar/core'
import {
  type ChildMask,
  has,
  indices,
  LOCK_UNBROKEN,
  NO_CHILDREN,
  only,
  without,
} from '@ashlar/formats'
import type { LockBricks } from './lock-bricks.ts'
import type { Held, LockedFile } from './locked-file.ts'
import { reclaim, sendAsOwner } from './requests.ts'

/** A brick that keeps no state may not have released the previous connection's locks yet. */
const STATELESS_ATTEMPTS = 5
const STATELESS_RETRY_MS = 100

/** The caller holds the file's mutex. Returns the fds that have lost a lock. */
export async function place(file: LockedFile): Promise<Fd[]> {
  const { bricks } = file
  await bricks.onAll(file.unplaced, async index => {
    const connection = bricks.connections[index]
    const lacking = file.locks.filter(({ cover }) => !has(cover.placed, index))
    // The parts of a split lock share one cover.
    const refused = new Set<Held['cover']>()
    for (const lock of lacking) {
      if (!(await placeOn(bricks, index, lock))) refused.add(lock.cover)
      if (bricks.connections[index] !== connection) return
    }
    for (const { cover } of lacking) if (!refused.has(cover)) cover.placed |= only(index)
  })
  const lost = file.locks.filter(({ cover }) => !bricks.upholds(cover.unbroken))
  for (const { fd } of lost) fd.lockLost = true
  file.remove(held => lost.some(({ cover }) => cover === held.cover))
  await bricks.onAll(lost.length === 0 ? NO_CHILDREN : bricks.connected, async index => {
    for (const lock of lost)
      await sendAsOwner(bricks, index, lock.fd, { ...lock, type: LockType.UNLCK })
  })
  return [...new Set(lost.map(({ fd }) => fd))]
}

async function placeOn(bricks: LockBricks, index: number, lock: Held): Promise<boolean> {
  const connection = bricks.connections[index]
  const isFirst = has(lock.cover.unbroken, index)
  let reply = await reclaim(bricks, index, lock)
  for (
    let attempt = 1;
    isFirst && !bricks.keepsState(index) && attempt < STATELESS_ATTEMPTS;
    attempt++
  ) {
    if (reply.ok || reply.errno !== Errno.EAGAIN) break
    await delay(bricks.set.self.env.clock, STATELESS_RETRY_MS)
    reply = await reclaim(bricks, index, lock)
  }
  const isUnanswered =
    !reply.ok && reply.errno === Errno.ENOTCONN && bricks.connections[index] !== connection
  const isUnbroken =
    reply.ok && (reply.xdata?.has(LOCK_UNBROKEN) === true || bricks.isBelieved(index))
  if (!isUnanswered && !isUnbroken) lock.cover.unbroken = without(lock.cover.unbroken, only(index))
  return reply.ok
}

/** True if `confirm` would change anything. */
export function needsConfirmation(file: LockedFile): boolean {
  const hasGap = ({ cover }: Held): boolean => without(cover.placed, cover.unbroken) !== NO_CHILDREN
  return file.locks.length > 0 && file.holds && (!file.isVerified || file.locks.some(hasGap))
}

/**
 * Proves that the locks hold now, by a reply from enough of the bricks that have had them without a gap. A
 * connection that only seems to be open proves nothing. Then every brick that has them counts as unbroken.
 */
export function confirm(file: LockedFile): Promise<void> {
  const { bricks } = file
  const { connections } = bricks
  const states = file.locks.map(({ cover }) => ({ cover, ...cover }))
  const witnesses = states.reduce(
    (mask, { placed, unbroken }) => mask | (placed & unbroken),
    NO_CHILDREN,
  )
  const any = file.locks[0] as Held
  let replied: ChildMask = NO_CHILDREN
  let isProved = false
  const heard = (index: number): void => {
    replied |= only(index) & bricks.unchangedSince(connections)
    if (
      isProved ||
      !states.every(({ placed, unbroken }) => bricks.upholds(placed & unbroken & replied))
    )
      return
    isProved = true
    const steady = bricks.unchangedSince(connections)
    for (const { cover, placed } of states) cover.unbroken |= placed & cover.placed & steady
    file.verified = connections.map((each, at) => (has(steady, at) ? each : file.verified[at]))
    bricks.wake()
  }
  const probes = indices(witnesses).map(async index => {
    if ((await sendAsOwner(bricks, index, any.fd, any, LockCommand.GETLK)).ok) heard(index)
  })
  return Promise.all(probes).then(() => {})
}
