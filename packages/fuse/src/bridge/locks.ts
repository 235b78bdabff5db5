/** POSIX locks and flock, including blocking requests and their cancellation. */

import {
  delay,
  Errno,
  failure,
  type Flock,
  LockCommand,
  LockType,
  type Reply,
  undoOfGrant,
} from '@ashlar/core'
import { LK_FLOCK, OUT_HEADER_BYTES } from '../protocol/constants.ts'
import { INTERRUPT_IN, LK_IN, LK_OUT } from '../protocol/table.ts'
import { lockDatabase, opensDatabase } from './busy-database.ts'
import type { OpenFile } from './files.ts'
import { onCurrentGraph } from './graph-switch.ts'
import type { RunningRequest } from './late-grants.ts'
import { requestLock, setLock } from './lock-requests.ts'
import { belowMountLock, mountLockOf, queryUnderMountLock, underMountLock } from './mount-lock.ts'
import { foldGfid, type Node } from './nodes.ts'
import type { Request } from './request.ts'
import type { BridgeState, Waiting } from './state.ts'

/** The kernel's end of a range without end (OFFSET_MAX). */
const OFFSET_MAX = 0x7fff_ffff_ffff_ffffn

/** Sets let a blocked request outlast an outage of this length, but a new graph does not know that it has blocked. */
const RESUMED_OUTAGE_MS_MAX = 600_000
const RESUMED_POLL_MS = 200

interface LockRequest {
  readonly file: OpenFile
  readonly flock: Flock
  readonly isFlock: boolean
}

function takeLock(state: BridgeState, request: Request): LockRequest | undefined {
  const { fh, owner, start, end, type, pid, lkFlags } = request.take(LK_IN)
  const file = state.file(request, fh)
  if (file === undefined) return undefined
  // A flock is a lock on the whole file; GlusterFS makes no other difference between the two.
  const whole = (lkFlags & LK_FLOCK) !== 0
  const asked: Flock = {
    type,
    whence: 0,
    start: whole ? 0n : start,
    len: whole || end >= OFFSET_MAX ? 0n : end - start + 1n,
    pid,
    lkOwner: owner,
  }
  const flock = file.node.isSharedMemory ? belowMountLock(asked) : asked
  if (flock !== undefined) return { file, isFlock: whole, flock }
  state.fail(request, failure(Errno.EINVAL))
  return undefined
}

export async function getlk(state: BridgeState, request: Request): Promise<void> {
  const wanted = takeLock(state, request)
  if (wanted === undefined) return
  const { file, flock } = wanted
  const ctx = state.callers.ctx(request, flock.lkOwner)
  const query = (range: Flock): Promise<Reply<'lk'>> =>
    onCurrentGraph(state, file, ({ top }, fd) =>
      top.lk(ctx, { fd, command: LockCommand.GETLK, flock: range }),
    )
  const reply = await (file.node.isSharedMemory
    ? queryUnderMountLock(state, wanted, query)
    : query(flock))
  if (!reply.ok) {
    state.failInode(request, reply)
    return
  }
  const found = reply.flock
  LK_OUT.encode(state.device.scratch, OUT_HEADER_BYTES, {
    start: found.start,
    end: found.len === 0n ? OFFSET_MAX : found.start + found.len - 1n,
    type: found.type,
    pid: found.pid,
  })
  state.device.reply(request.unique, LK_OUT.size)
}

export async function setlk(state: BridgeState, request: Request): Promise<void> {
  const wanted = takeLock(state, request)
  if (wanted !== undefined) await setNonBlocking(state, request, wanted)
}

/** Acquires or releases a lock without blocking. */
async function setNonBlocking(
  state: BridgeState,
  request: Request,
  wanted: LockRequest,
): Promise<void> {
  const { file, flock } = wanted
  const unlocks = flock.type === LockType.UNLCK
  if (!unlocks) file.node.locked = true
  const ctx = state.callers.ctx(request, flock.lkOwner)
  const send = (): Promise<Reply<'lk'>> =>
    (opensDatabase(file, flock) ? lockDatabase : setLock)(state, ctx, file, flock)
  const sending = file.node.isSharedMemory ? underMountLock(state, ctx, wanted, send) : send()
  const reply = await (unlocks ? state.outlasting(request, ctx, sending) : sending)
  if (reply === undefined) return
  if (!reply.ok) return state.failInode(request, reply)
  await replyGranted(state, request, wanted)
}

/**
 * Invalidates the kernel's cache of the file before reporting a granted lock. The previous holder
 * may have changed the file through another mount.
 */
async function replyGranted(
  state: BridgeState,
  request: Request,
  { file, flock }: LockRequest,
): Promise<void> {
  if (flock.type !== LockType.UNLCK) {
    state.invalidating += 1
    state.cache.changedHere(file.node)
    for (const directory of directoriesOf(state, file)) {
      await state.invalidations.shareDirectory(directory)
      await state.cache.revokeNames(directory)
    }
    // They stay shared, so the next lock needs no search.
    file.directoryKey = 0
    await state.invalidations.dataNow(file.node)
    if (file.node.isSharedMemory) await mountLockOf(state, file.node).dropStalePages()
    state.invalidating -= 1
  }
  state.ok(request)
}

function directoriesOf({ nodes }: BridgeState, { node, directoryKey }: OpenFile): Node[] {
  const { dentries } = node.inode
  if (dentries.size > 0 || directoryKey === 0)
    return [...dentries].flatMap(({ parent }) => nodes.find(parent.gfid) ?? [])
  return [...nodes].filter(
    ({ inode, gfid }) => inode.isDirectory && foldGfid(gfid) === directoryKey,
  )
}

/**
 * Acquires a lock, blocking. An interrupted caller gets EINTR immediately, and a lock granted
 * afterwards is released. After a graph switch the request restarts on the new graph, even if it
 * was interrupted meanwhile: a GlusterFS brick migrates blocked requests to the new connection, and
 * only that connection can release the lock.
 */
export async function setlkw(state: BridgeState, request: Request): Promise<void> {
  const wanted = takeLock(state, request)
  if (wanted === undefined) return
  const { file, flock } = wanted
  // An unlock never blocks, even when sent as SETLKW, so a graph switch must wait for it.
  if (flock.type === LockType.UNLCK) return setNonBlocking(state, request, wanted)
  file.node.locked = true
  const waiting: Waiting = {
    reason: undefined,
    controller: new AbortController(),
    message: request.message(),
  }
  state.waiting.set(request.unique, waiting)
  const mountLock = file.node.isSharedMemory ? mountLockOf(state, file.node) : undefined
  const leave = mountLock?.join(file)
  const refused = mountLock && (await awaitMountLock(state, request, wanted, waiting))
  const outcome = refused ?? (await block(state, request, wanted, waiting))
  state.waiting.delete(request.unique)
  if (outcome === 'left') return
  if (leave !== undefined) await leave(state.callers.ctx(request))
  if (outcome === 'interrupted') state.device.replyError(request.unique, Errno.EINTR)
  else if (outcome === undefined) await replyGranted(state, request, wanted)
  else state.failInode(request, failure(outcome))
}

/** An errno, or undefined for a grant. `left`: a successor runs the request again. */
type Outcome = number | 'interrupted' | 'left' | undefined

/** Polls, because all programs of the mount share the lock's owner, and one may be interrupted. */
async function awaitMountLock(
  state: BridgeState,
  request: Request,
  { file, flock }: LockRequest,
  waiting: Waiting,
): Promise<Outcome> {
  const { clock } = state.env
  const ctx = state.callers.ctx(request)
  for (let blockedAt = request.isInherited ? request.receivedAt : Number.NEGATIVE_INFINITY; ;) {
    const refused = await mountLockOf(state, file.node).take(ctx, file, flock.pid)
    const isTaken = refused?.errno === Errno.EAGAIN
    if (isTaken) blockedAt = clock.monotonic()
    const isOutage =
      refused?.errno === Errno.ENOTCONN && clock.monotonic() - blockedAt < RESUMED_OUTAGE_MS_MAX
    if (isTaken || isOutage) await delay(clock, RESUMED_POLL_MS)
    if ((await state.handover) === false || !state.device.isOpen) return 'left'
    await state.moved
    if (waiting.reason === 'interrupted') return 'interrupted'
    if (isTaken || isOutage) continue
    if (refused !== undefined) return refused.errno
    waiting.reason = undefined
    waiting.controller = new AbortController()
    return file.reopenState === 'open' ? undefined : state.files.errorOf(file.handle)
  }
}

async function block(
  state: BridgeState,
  request: Request,
  wanted: LockRequest,
  waiting: Waiting,
): Promise<Outcome> {
  const { file, flock } = wanted
  let running = state.lateGrants.begin(file.fd.inode, flock)
  let outcome = await waitForLock(state, request, wanted, waiting, running)
  const { clock } = state.env
  let resumedAt = request.isInherited ? request.receivedAt : Number.NEGATIVE_INFINITY
  const isOutage = (): boolean =>
    outcome === Errno.ENOTCONN &&
    waiting.reason !== 'interrupted' &&
    clock.monotonic() - resumedAt < RESUMED_OUTAGE_MS_MAX
  // Linux reports no deadlock for flock and OFD locks, which another thread can still release.
  const isFalseDeadlock = (): boolean =>
    outcome === Errno.EDEADLK && (wanted.isFlock || state.callers.mayWaitForOfdLock(request.pid))
  while (outcome === 'switched' || isOutage() || isFalseDeadlock()) {
    running.end()
    if (outcome === 'switched') resumedAt = clock.monotonic()
    else if (outcome === Errno.ENOTCONN || !wanted.isFlock) await delay(clock, RESUMED_POLL_MS)
    // flock(2) has no EDEADLK: a conversion gives up the old lock before it waits.
    else await unlockAll(state, request, file, flock.lkOwner)
    await state.moved
    if (outcome === Errno.ENOTCONN && waiting.reason === 'interrupted') outcome = 'interrupted'
    else if (file.reopenState !== 'open')
      outcome = file.reopenState === 'disconnected' ? Errno.ENOTCONN : Errno.EBADF
    else {
      waiting.controller = new AbortController()
      if (waiting.reason === 'interrupted') waiting.controller.abort()
      else waiting.reason = undefined
      running = state.lateGrants.begin(file.fd.inode, flock)
      outcome = await waitForLock(state, request, wanted, waiting, running)
    }
  }
  // A successor runs the request again. A lock granted meanwhile moves to it, or ends with this process.
  const serving = state.handover === undefined || (await state.handover)
  if (outcome === undefined && file.reopenState === 'lost') outcome = Errno.EBADF
  if (serving && outcome === undefined) state.files.granted(file, flock)
  running.end()
  return serving ? outcome : 'left'
}

/** Returns undefined if the lock was granted, otherwise the errno or the reason for cancelling. */
async function waitForLock(
  state: BridgeState,
  request: Request,
  wanted: LockRequest,
  waiting: Waiting,
  { turn }: RunningRequest,
): Promise<number | 'interrupted' | 'switched' | undefined> {
  const { file, flock } = wanted
  const { graph } = state
  const { signal } = waiting.controller
  const ctx = state.callers.ctx(request, flock.lkOwner, signal)
  const fd = file.fd.ref()
  const send = (): Promise<Reply<'lk'>> =>
    requestLock(state, graph, ctx, { fd, command: LockCommand.SETLKW, flock })
  const granted = turn === undefined ? send() : turn.then(send)
  const cancelled = new Promise<undefined>(resolve => {
    if (signal.aborted) resolve(undefined)
    signal.addEventListener('abort', () => resolve(undefined), { once: true })
  })
  const reply = await Promise.race([granted, cancelled])
  if (reply !== undefined && waiting.reason === undefined) {
    fd.unref()
    return reply.ok ? undefined : reply.errno
  }
  // The request was cancelled: undo a later grant.
  const undo = async (): Promise<void> => {
    const { replaced, unlocks } = undoOfGrant(state.files.locksOn(file.node), flock)
    const undoing = { ...ctx, signal: undefined }
    for (const part of [...replaced, ...unlocks])
      await graph.top.lk(undoing, { fd, command: LockCommand.SETLK, flock: part })
    fd.unref()
  }
  void granted.then(late =>
    late.ok ? state.lateGrants.add(fd.inode, { flock, undo }) : fd.unref(),
  )
  return waiting.reason ?? 'interrupted'
}

/** The caller received a signal. Only blocked lock requests can be cancelled. */
export function interrupt(state: BridgeState, request: Request): void {
  const { unique } = request.take(INTERRUPT_IN)
  const waiting = state.waiting.get(unique)
  if (waiting === undefined) return
  waiting.reason = 'interrupted'
  waiting.controller.abort()
}

/** Releases all locks of an owner on a file, for the flock of a closed file. */
export async function unlockAll(
  state: BridgeState,
  request: Request,
  file: OpenFile,
  lkOwner: string,
): Promise<void> {
  const flock = { type: LockType.UNLCK, whence: 0, start: 0n, len: 0n, pid: request.pid, lkOwner }
  const ctx = state.callers.ctx(request, lkOwner)
  state.files.granted(file, flock)
  await onCurrentGraph(state, file, ({ top }, fd) =>
    top.lk(ctx, { fd, command: LockCommand.SETLK, flock }),
  )
}
