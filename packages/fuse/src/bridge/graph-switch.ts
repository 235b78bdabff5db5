/**
 * Migrates open files during a graph switch. Dentries and nodes are resolved lazily; open files are
 * reopened immediately, with their locks. A file whose brick is down, or fails for a while, is
 * reopened later. A file that is gone or loses a lock is marked lost, so that the application
 * cannot continue as if it still held the lock.
 */

import {
  Backoff,
  causeOf,
  type Ctx,
  delay,
  Dict,
  Errno,
  failure,
  type Failure,
  Fd,
  type Graph,
  inodeLoc,
  LOCK_CARRIED,
  LOCK_INFO,
  LockCommand,
  mayReopenLater,
  needsNextGraph,
  ONLY_GRANTED,
  OpenFlag,
  reopenXdata,
  type Reply,
  ROOT_CTX,
} from '@ashlar/core'
import { directoryKeyOf, isWritable, type OpenFile, pendingError } from './files.ts'
import { leafOrder } from './listing-offsets.ts'
import type { Node } from './nodes.ts'
import type { BridgeState } from './state.ts'

/** Flags that would change a file that is opened again. */
const ONCE_ONLY = OpenFlag.CREAT | OpenFlag.EXCL | OpenFlag.TRUNC

/** Initial retry interval for files whose brick is down. */
const REOPEN_RETRY_MS = 500
const REOPEN_RETRY_MAX_MS = 5000
/**
 * A switch pauses for so long in all while bricks lack descriptors or memory. The mount waits
 * meanwhile.
 */
const SHORTAGE_WAIT_MS_MAX = 30_000
const SHORTAGE_RETRY_MS = 50

/** The pauses that a switch has left. */
interface RetryBudget {
  leftMs: number
}

/**
 * Makes `next` the graph of the bridge. The caller has stopped new requests. Returns the fds of the
 * old graph, which it releases once the requests that use them are done. If no request runs
 * (`isQuiet`), each fd is released as soon as its file has moved, so that the bricks need no second
 * descriptor for every file.
 */
export async function moveToGraph(
  state: BridgeState,
  next: Graph,
  isQuiet: boolean,
): Promise<Fd[]> {
  const moved = Promise.withResolvers<void>()
  state.moved = moved.promise
  try {
    return await moveFiles(state, next, isQuiet)
  } finally {
    moved.resolve()
  }
}

async function moveFiles(state: BridgeState, next: Graph, isQuiet: boolean): Promise<Fd[]> {
  const old = state.graph
  for (const file of state.files) file.directoryKey = directoryKeyOf(file)
  state.graph = next
  state.switched = true
  state.invalidations.uncertainRenames.inherit(state.options.entryTimeout)
  state.nodes.rebind(state.nodes.root, next.inodes.root)
  for (const waiting of state.waiting.values()) {
    waiting.reason ??= 'switched'
    waiting.controller.abort()
  }
  const left: Fd[] = []
  const leaves = leafOrder(old)
  const budget = { leftMs: SHORTAGE_WAIT_MS_MAX }
  for (const file of state.files) {
    if (file.reopenState === 'lost') continue
    const before = file.fd
    if (file.stream?.isPartial === true) file.listedOn = []
    file.stream = undefined
    if (file.node.inode.isDirectory) file.listedOn ??= leaves
    state.files.record(file)
    if (file.reopenState === 'open') await flushWrites(state, old, file)
    const moved = await reopenWithLocks(state, file, old, budget)
    if ('ok' in moved) {
      file.fd = placeholderFd(next, before)
      settle(state, file, moved)
      if (!holdsFile(before, moved)) left.push(before)
    } else {
      file.fd = moved
      file.reopenState = 'open'
      if (isQuiet) before.unref()
      else left.push(before)
    }
  }
  void state.unopened.keep()
  void reopenDisconnected(state, next)
  return left
}

/** True if `old` must stay open until its graph stops, so that the bricks keep the file even without a name. */
function holdsFile(old: Fd, moved: Fd | Failure): boolean {
  return 'ok' in moved && moved.errno === Errno.ENOTCONN && !old.anonymous
}

/**
 * Sends a request that concerns locks. A switch does not wait for it for ever, and on the previous graph it
 * neither finds nor changes the locks that have moved. It is then undone there, and sent again.
 */
export async function onCurrentGraph<R>(
  state: BridgeState,
  file: OpenFile,
  send: (graph: Graph, fd: Fd) => Promise<R>,
  undo?: (graph: Graph, fd: Fd, reply: R) => Promise<unknown> | undefined,
): Promise<R | Failure> {
  for (;;) {
    const { graph } = state
    const fd = file.fd.ref()
    const reply = await send(graph, fd)
    const isCurrent = graph === state.graph
    if (!isCurrent) {
      await state.moved
      await undo?.(graph, fd, reply)
    }
    fd.unref()
    if (isCurrent) return reply
    if (file.reopenState !== 'open') return failure(state.files.errorOf(file.handle))
  }
}

/** Adds a file whose open has outlasted a switch. Takes over `fd`, which is of the previous graph. */
export async function addLateFile(
  state: BridgeState,
  node: Node,
  fd: Fd,
  opener: Ctx,
): Promise<OpenFile> {
  await state.moved
  const moved = await reopen(state, { node, fd, opener })
  const file = state.files.add(node, 'ok' in moved ? placeholderFd(state.graph, fd) : moved, opener)
  if ('ok' in moved) {
    settle(state, file, moved)
    void state.unopened.keep()
    void reopenDisconnected(state, state.graph)
  }
  if (!holdsFile(fd, moved)) fd.unref()
  return file
}

/** Stands in for a file that is not open on the graph, until the kernel releases the handle. */
export function placeholderFd(
  graph: Graph,
  before: Pick<Fd, 'flags' | 'pid' | 'writesLost' | 'writeError'>,
): Fd {
  const { flags, pid } = before
  return new Fd({ inode: graph.inodes.root, flags, pid, anonymous: true }).inheritErrors(before)
}

/** Syncs a file's writes through `old`, the graph that it is open on. A failure counts as that of a write. */
export async function flushWrites(state: BridgeState, old: Graph, file: OpenFile): Promise<void> {
  const syncing = Promise.all([file.syncing, sync(state, old, file)])
  file.syncing = syncing
  await syncing
  if (file.syncing === syncing) file.syncing = undefined
}

async function sync(state: BridgeState, old: Graph, file: OpenFile): Promise<void> {
  const { fd, acknowledged, dirty } = file
  if (fd.inode.isDirectory || !(isWritable(fd) || dirty)) return
  const xdata = new Dict().setInt('last-fsync', 1)
  const { lostWrites } = old.info
  const args = { fd: fd.ref(), datasync: false, xdata }
  const failed = await lostWrites.syncInternally(fd, () => old.top.fsync(ROOT_CTX, args))
  // A migration has synced the data that this graph cannot reach.
  if (failed !== undefined && !needsNextGraph(failed) && (dirty || failed.errno !== Errno.ENOTCONN))
    lostWrites.recordFailure(fd, failed)
  fd.unref()
  if (pendingError(file) !== undefined) state.files.record(file)
  else if (failed === undefined) state.files.markFlushed(file, acknowledged)
}

/** Records that a file could not be reopened on the current graph. */
export function settle(state: BridgeState, file: OpenFile, { errno }: Failure): void {
  file.reopenState = errno === Errno.ENOTCONN ? 'disconnected' : 'lost'
  if (file.reopenState === 'disconnected') return
  state.files.lost(file)
  state.env.log.warning('an open file was lost', {
    path: file.node.inode.path(),
    errno,
  })
}

/** Retries disconnected files until all are reopened or the graph changes again. */
export async function reopenDisconnected(state: BridgeState, graph: Graph): Promise<void> {
  const connected = (): string =>
    graph.info.leaves.filter(leaf => graph.xlator(leaf)?.isConnected?.()).join()
  const backoff = new Backoff(REOPEN_RETRY_MS, REOPEN_RETRY_MAX_MS)
  let bricks = connected()
  for (;;) {
    const disconnected = state.files.disconnected()
    if (disconnected.length === 0) return
    // Calls on these files fail meanwhile, so a brick's return ends the pause.
    for (let ms = backoff.next(); ms > 0 && connected() === bricks; ms -= REOPEN_RETRY_MS)
      await delay(state.env.clock, REOPEN_RETRY_MS)
    if (connected() !== bricks) backoff.reset()
    bricks = connected()
    for (const file of disconnected) {
      if ((await state.handover) === false || state.graph !== graph) return
      if (!state.files.has(file)) continue
      const moved = await reopenWithLocks(state, file)
      if ('ok' in moved) {
        if (state.graph === graph) settle(state, file, moved)
      } else if (state.graph === graph && state.files.has(file)) {
        file.fd.unref()
        file.fd = moved
        file.reopenState = 'open'
      } else moved.unref()
    }
  }
}

/** Reopens a file on the current graph, with its locks. `old` is the graph that holds them. */
async function reopenWithLocks(
  state: BridgeState,
  file: OpenFile,
  old?: Graph,
  budget?: RetryBudget,
): Promise<Fd | Failure> {
  const fd = await reopen(state, file, budget)
  if (!dependsOnLocks(file)) return fd
  // The locks end with the old graph, and a rival may hold them before the bricks are back.
  if ('ok' in fd) return fd.errno === Errno.ENOTCONN ? failure(Errno.ENOLCK) : fd
  const info = old === undefined ? undefined : await readLockInfo(old, file)
  if (Buffer.isBuffer(info)) await moveLocks(state, fd, info)
  const xdata = Buffer.isBuffer(info) ? new Dict().setInt(LOCK_CARRIED, 1) : undefined
  const problem =
    info !== undefined && 'ok' in info ? info : await requestLocks(state, file, fd, xdata)
  if (problem === undefined) return fd
  fd.unref()
  return problem.errno === Errno.ENOTCONN ? failure(Errno.ENOLCK) : problem
}

/** True if the file has locks, or has lost one. */
export function dependsOnLocks({ locks, fd }: OpenFile): boolean {
  return locks.size > 0 || fd.lockLost
}

type Opened = Pick<OpenFile, 'node' | 'fd' | 'opener'>

/**
 * Fails with ENOTCONN if a later attempt may succeed. Waits out a shortage while `budget` lasts.
 */
export async function reopen(
  state: BridgeState,
  file: Opened,
  budget: RetryBudget = { leftMs: 0 },
): Promise<Fd | Failure> {
  for (;;) {
    const fd = await openAgain(state, file)
    if (!('ok' in fd) || !mayReopenLater(fd)) return fd
    if (causeOf('open', fd.errno) !== 'shortage' || budget.leftMs <= 0)
      return failure(Errno.ENOTCONN)
    budget.leftMs -= SHORTAGE_RETRY_MS
    await delay(state.env.clock, SHORTAGE_RETRY_MS)
  }
}

async function openAgain(state: BridgeState, file: Opened): Promise<Fd | Failure> {
  const { graph } = state
  const before = file.fd
  if (state.removedDirectories.has(file.node)) return graph.anonymousFd(graph.inodes.root, 0)
  const inode = await state.resolve(file.node.id)
  if ('ok' in inode) return inode
  if (state.graph !== graph) return failure(Errno.ESTALE)
  const loc = inodeLoc(inode)
  const flags = before.flags & ~ONCE_ONLY
  const fd = graph.openFd(inode, { flags, pid: before.pid })
  const open = (ctx: Ctx) =>
    inode.isDirectory
      ? graph.top.opendir(ctx, { loc, fd, xdata: reopenXdata() })
      : graph.top.open(ctx, { loc, fd, flags, xdata: reopenXdata() })
  // As root, because the mode may have changed since the open; as the opener where root is squashed.
  let reply = await open(ROOT_CTX)
  if (!reply.ok && reply.errno === Errno.EACCES) reply = await open(file.opener)
  if (!reply.ok) {
    fd.unref()
    return reply
  }
  return fd.bind().inheritErrors(before)
}

/**
 * The value with which another connection claims the file's locks; a failure unless they are known to hold.
 * From now on `old` does not restore them after a reconnect.
 */
export async function readLockInfo(
  old: Graph,
  { fd }: OpenFile,
): Promise<Buffer | Failure | undefined> {
  if (fd.lockLost) return failure(Errno.EBADFD)
  if (fd.anonymous) return undefined
  const reply = await old.top.fgetxattr(ROOT_CTX, { fd, name: LOCK_INFO })
  if (reply.ok) return reply.dict.getBytes(LOCK_INFO)
  return reply.errno === Errno.EBADFD || reply.errno === Errno.ENOTCONN
    ? failure(Errno.EBADFD)
    : undefined
}

/** Migrates the locks of `readLockInfo` to the new connections. `requestLocks` detects a failure. */
export function moveLocks(state: BridgeState, fd: Fd, info: Buffer): Promise<Reply<'fsetxattr'>> {
  const dict = new Dict().setBytes(LOCK_INFO, info)
  const xdata = new Dict().setInt(ONLY_GRANTED, 1)
  return state.graph.top.fsetxattr(ROOT_CTX, { fd, dict, flags: 0, xdata })
}

/** Requests each lock again, which registers it with the new graph's translators. */
export async function requestLocks(
  state: BridgeState,
  file: OpenFile,
  fd: Fd,
  xdata?: Dict,
): Promise<Failure | undefined> {
  const { top } = state.graph
  for (const flock of file.locks.locks()) {
    const ctx = { ...ROOT_CTX, pid: flock.pid, lkOwner: flock.lkOwner }
    const reply = await top.lk(ctx, { fd, command: LockCommand.SETLK, flock, xdata })
    if (reply.ok) continue
    state.env.log.warning('a lock was lost', {
      path: fd.inode.path(),
      errno: reply.errno,
    })
    return reply
  }
  return undefined
}
