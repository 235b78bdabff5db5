/** What the three calls of a batch share. */

import { type Clock, type Ctx, type Inode, inodeLoc, LockCommand, type Reply } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import type { Brick as Storage } from '../../storage/posix/brick.ts'
import { TURN_MS } from '../../storage/posix/content.ts'
import type { Brick } from '../brick.ts'
import type { Session } from '../session.ts'

export interface BatchRequest {
  readonly brick: Brick
  readonly storage: Storage
  readonly session: Session
  readonly ctx: Ctx
  /** Call for each inode that the batch locks or creates (liveness/recent-heals.ts). */
  readonly healing: (inode: Inode) => void
}

/** A disconnect or a fence ends the caller's locks, so the batch must begin no further file. */
export function isAbandoned({ session }: BatchRequest): boolean {
  return session.closed || session.fenced
}

/** Takes or releases the lock on all of a file, without waiting. */
export function setLock(
  { brick, ctx }: BatchRequest,
  inode: Inode,
  domain: string,
  type: number,
): Promise<Reply<'inodelk'>> {
  const flock = { type, whence: 0, start: 0n, len: 0n, pid: ctx.pid, lkOwner: ctx.lkOwner }
  const lock = { loc: inodeLoc(inode), domain, command: LockCommand.SETLK, flock }
  return brick.child.inodelk(ctx, lock)
}

/** Returns a function to await between files. It lets pings and other clients' requests run. */
export function takingTurns(clock: Clock): () => Promise<void> {
  let began = clock.monotonic()
  return async () => {
    if (clock.monotonic() - began <= TURN_MS) return
    await sys.nextTurn()
    began = clock.monotonic()
  }
}
