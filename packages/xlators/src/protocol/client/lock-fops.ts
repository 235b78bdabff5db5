/**
 * Lock fops. The caller's signal cancels a blocking inodelk or entrylk. If the brick grants it
 * afterwards, the lock is released immediately. ../../cluster/shared/posix-locks does that for lk.
 */

import {
  type Ctx,
  EntrylkCommand,
  Errno,
  type Failure,
  failure,
  type Flock,
  type Fops,
  LockCommand,
  LockType,
  onBug,
} from '@ashlar/core'
import { fopProgram } from '@ashlar/wire'
import { gfidOf, type Link } from './link.ts'
import { locksUnopened, openLate } from './recovery.ts'

const P = fopProgram.procedures

type LockFops = Pick<Fops, 'lk' | 'inodelk' | 'finodelk' | 'entrylk' | 'fentrylk'>

/** Waits for `request`. If the caller cancels, returns EINTR and runs `undo` on a late grant. */
function interruptible<R extends object>(
  link: Link,
  ctx: Ctx,
  waits: boolean,
  request: Promise<R | Failure>,
  undo: () => Promise<unknown>,
): Promise<R | Failure> {
  const { signal } = ctx
  if (!waits || signal === undefined) return request
  return new Promise(resolve => {
    let given = false
    const giveUp = (): void => {
      given = true
      resolve(failure(Errno.EINTR))
    }
    if (signal.aborted) giveUp()
    else signal.addEventListener('abort', giveUp, { once: true })
    request.then(
      reply => {
        signal.removeEventListener('abort', giveUp)
        if (given && !('ok' in reply)) undo().catch(onBug(link.self.env, 'an unlock'))
        else resolve(reply)
      },
      (bug: unknown) => {
        resolve(failure(Errno.EIO))
        onBug(link.self.env, 'a lock request')(bug)
      },
    )
  })
}

function rangeLock<R extends object>(
  link: Link,
  ctx: Ctx,
  command: number,
  flock: Flock,
  ask: (flock: Flock, command: number) => Promise<R | Failure>,
): Promise<R | Failure> {
  return interruptible(link, ctx, command === LockCommand.SETLKW, ask(flock, command), () =>
    ask({ ...flock, type: LockType.UNLCK }, LockCommand.SETLK),
  )
}

function nameLock<R extends object>(
  link: Link,
  ctx: Ctx,
  command: number,
  ask: (command: number) => Promise<R | Failure>,
): Promise<R | Failure> {
  return interruptible(link, ctx, command === EntrylkCommand.LOCK, ask(command), () =>
    ask(EntrylkCommand.UNLOCK),
  )
}

/** The fops of the lock family over one link. */
export function lockFops(link: Link): LockFops {
  return {
    async lk(ctx, args) {
      const { fd, command, flock, xdata } = args
      if (locksUnopened(link, args)) {
        const refused = await openLate(link, fd)
        if (refused !== 0) return failure(refused)
      }
      link.fds.markLocking(fd)
      const reply = await link.call(P.LK, ctx, {
        gfid: fd.inode.gfid,
        fd: link.fdNumber(fd),
        command,
        type: flock.type,
        flock,
        xdata,
      })
      return 'ok' in reply ? reply : { ok: true, xdata: reply.xdata, flock: reply.flock }
    },

    async inodelk(ctx, { loc, domain, command, flock, xdata }) {
      const gfid = gfidOf(loc)
      const ask = (lock: Flock, how: number) =>
        link.call(P.INODELK, ctx, {
          gfid,
          command: how,
          type: lock.type,
          flock: lock,
          domain,
          xdata,
        })
      const reply = await rangeLock(link, ctx, command, flock, ask)
      return 'ok' in reply ? reply : { ok: true, xdata: reply.xdata }
    },

    async finodelk(ctx, { fd, domain, command, flock, xdata }) {
      const number = link.fdNumber(fd)
      const { gfid } = fd.inode
      const ask = (lock: Flock, how: number) =>
        link.call(P.FINODELK, ctx, {
          gfid,
          fd: number,
          command: how,
          type: lock.type,
          flock: lock,
          domain,
          xdata,
        })
      const reply = await rangeLock(link, ctx, command, flock, ask)
      return 'ok' in reply ? reply : { ok: true, xdata: reply.xdata }
    },

    async entrylk(ctx, { loc, domain, name, command, type, xdata }) {
      const gfid = gfidOf(loc)
      const named = name === undefined ? 0 : 1
      const ask = (how: number) =>
        link.call(P.ENTRYLK, ctx, {
          gfid,
          command: how,
          type,
          named,
          name: name ?? '',
          domain,
          xdata,
        })
      const reply = await nameLock(link, ctx, command, ask)
      return 'ok' in reply ? reply : { ok: true, xdata: reply.xdata }
    },

    async fentrylk(ctx, { fd, domain, name, command, type, xdata }) {
      const number = link.fdNumber(fd)
      const { gfid } = fd.inode
      const named = name === undefined ? 0 : 1
      const ask = (how: number) =>
        link.call(P.FENTRYLK, ctx, {
          gfid,
          fd: number,
          command: how,
          type,
          named,
          name: name ?? '',
          domain,
          xdata,
        })
      const reply = await nameLock(link, ctx, command, ask)
      return 'ok' in reply ? reply : { ok: true, xdata: reply.xdata }
    },
  }
}
