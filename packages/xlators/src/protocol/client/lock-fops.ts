/**
 * Lock fops. The caller's signal cancels a blocking request. If the brick grants it afterwards, the
 * lock is released immediately.
 */

import {
  type Ctx,
  EntrylkCommand,
  Errno,
  type Failure,
  failure,
  type Fd,
  type Flock,
  type Fops,
  type Gfid,
  HeldLocks,
  LockCommand,
  LockType,
  onBug,
} from '@ashlar/core'
import { NOT_CONNECTED } from '@ashlar/transport'
import { fopProgram } from '@ashlar/wire'
import { gfidOf, type Link } from './link.ts'
import { lockLate, locksUnopened, openLate } from './recovery.ts'

const P = fopProgram.procedures

type LockFops = Pick<Fops, 'lk' | 'inodelk' | 'finodelk' | 'entrylk' | 'fentrylk'>

/** Waits for `request`. If the caller cancels, returns EINTR and runs `undo` on a late grant. */
async function interruptible<R extends object>(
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

interface RequestedLock {
  readonly gfid: Gfid
  readonly flock: Flock
}

/**
 * The requests that undo the late grant of a cancelled POSIX lock. Its owner may have held a read lock on the
 * range, or have asked again, as programs do after a signal. A plain unlock would release those too.
 */
function unwantedParts(
  link: Link,
  fd: Fd,
  late: Flock,
  requested: ReadonlySet<RequestedLock>,
): Flock[] {
  const held = [...fd.inode.fds].flatMap(each => link.fds.get(each)?.locks?.locks() ?? [])
  const asked = [...requested]
    .filter(({ gfid }) => gfid === fd.inode.gfid)
    .map(({ flock }) => flock)
  const outside = (kept: readonly Flock[], type: Flock['type']): Flock[] => {
    const parts = new HeldLocks()
    parts.granted(late)
    for (const flock of kept) parts.granted({ ...flock, type: LockType.UNLCK })
    return parts.locks().map(part => ({ ...part, type }))
  }
  const wanted = [...held, ...asked]
  const exclusive = wanted.filter(({ type }) => type === LockType.WRLCK)
  const shared = wanted.some(
    ({ type, lkOwner }) => type === LockType.RDLCK && lkOwner === late.lkOwner,
  )
  return [...(shared ? outside(exclusive, LockType.RDLCK) : []), ...outside(wanted, LockType.UNLCK)]
}

/** The fops of the lock family over one link. */
export function lockFops(link: Link): LockFops {
  const requested = new Set<RequestedLock>()
  return {
    async lk(ctx, args) {
      const { fd, command, flock, xdata } = args
      const changes = command === LockCommand.SETLK || command === LockCommand.SETLKW
      if (args.whenBack === true && !link.peer.ready) {
        link.fds.markLocking(fd)
        link.fds.obtain(fd)
        link.fds.locked(fd, { ...flock, lkOwner: ctx.lkOwner })
        link.changesLocks(() => lockLate(link, fd))
        return NOT_CONNECTED
      }
      // A compound opens its fds before it collects the steps.
      if (link.collecting === undefined && locksUnopened(link, args)) {
        const refused = await openLate(link, fd)
        if (refused !== 0) return failure(refused)
      }
      const number = link.fdNumber(fd)
      if (typeof number !== 'number') return number
      link.fds.markLocking(fd)
      const { gfid } = fd.inode
      const ask = (lock: Flock, how: number, through = number) =>
        link.call(P.LK, ctx, {
          gfid,
          fd: through,
          command: how,
          type: lock.type,
          flock: lock,
          xdata,
        })
      if (changes && flock.type === LockType.UNLCK) {
        // Record the unlock first, so that a reconnect does not reacquire the lock.
        link.fds.locked(fd, { ...flock, lkOwner: ctx.lkOwner })
        link.changesLocks(() => ask(flock, command, link.fds.numberOf(fd)))
        const reply = await ask(flock, command)
        return 'ok' in reply ? reply : { ok: true, xdata: reply.xdata, flock: reply.flock }
      }
      const own = { ...flock, lkOwner: ctx.lkOwner }
      const request = { gfid, flock: own }
      if (changes) requested.add(request)
      const reply = await interruptible(
        link,
        ctx,
        command === LockCommand.SETLKW,
        ask(flock, command),
        () =>
          Promise.all(
            unwantedParts(link, fd, own, requested).map(part => ask(part, LockCommand.SETLK)),
          ),
      )
      requested.delete(request)
      if ('ok' in reply) return reply
      if (changes) link.fds.locked(fd, own)
      return { ok: true, xdata: reply.xdata, flock: reply.flock }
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
      if (typeof number !== 'number') return number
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
      if (typeof number !== 'number') return number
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
