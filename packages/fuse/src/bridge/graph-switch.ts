/**
 * Migrates open files during a graph switch. Dentries and nodes are resolved lazily; open files are
 * reopened immediately, with their locks. A file whose brick is down is reopened when the brick
 * returns. A file that was deleted or loses a lock is marked lost, so that the application cannot
 * continue as if it still held the lock.
 */

import {
  type Ctx,
  delay,
  Dict,
  Errno,
  type Failure,
  failure,
  type Fd,
  type Graph,
  inodeLoc,
  LOCK_INFO,
  LockCommand,
  ONLY_GRANTED,
  OpenFlag,
  ROOT_CTX,
} from '@ashlar/core'
import type { OpenFile } from './files.ts'
import type { BridgeState } from './state.ts'

/** Flags that would change a file that is opened again. */
const ONCE_ONLY = OpenFlag.CREAT | OpenFlag.EXCL | OpenFlag.TRUNC

/** Initial retry interval for files whose brick is down. */
const REOPEN_RETRY_MS = 500
const REOPEN_RETRY_MAX_MS = 5000

/**
 * Makes `next` the graph of the bridge. The caller has stopped new requests. Returns the fds of the
 * old graph, which it releases once the requests that use them are done.
 */
export async function moveToGraph(state: BridgeState, next: Graph): Promise<Fd[]> {
  let moved = (): void => {}
  state.moved = new Promise(resolve => {
    moved = resolve
  })
  try {
    return await moveFiles(state, next)
  } finally {
    moved()
  }
}

async function moveFiles(state: BridgeState, next: Graph): Promise<Fd[]> {
  const old = state.graph
  state.graph = next
  state.switched = true
  state.nodes.rebind(state.nodes.root, next.inodes.root)
  for (const waiting of state.waiting.values()) {
    waiting.reason ??= 'switched'
    waiting.controller.abort()
  }
  const left: Fd[] = []
  for (const file of state.files) {
    if (file.reopenState === 'lost') continue
    const before = file.fd
    left.push(before)
    file.stream = undefined
    if (file.reopenState === 'open') await save(old, file)
    const moved = await reopen(state, file, old)
    if ('ok' in moved) {
      // The table gives up its reference when the kernel releases the handle.
      file.fd = next.anonymousFd(next.inodes.root, before.flags)
      settle(state, file, moved)
    } else {
      file.fd = moved
      file.reopenState = 'open'
    }
  }
  void reopenDisconnected(state, next)
  return left
}

/** Flushes pending writes through the old graph. */
async function save(old: Graph, file: OpenFile): Promise<void> {
  const { fd } = file
  const writable = (fd.flags & OpenFlag.ACCMODE) !== OpenFlag.RDONLY
  if (fd.inode.isDirectory || !writable) return
  const xdata = new Dict().setInt('last-fsync', 1)
  const reply = await old.top.fsync(ROOT_CTX, { fd, datasync: false, xdata })
  if (!reply.ok && file.dirty) file.writeError ??= reply.errno
}

/** Records that a file could not be reopened on the current graph. */
function settle(state: BridgeState, file: OpenFile, { errno }: Failure): void {
  file.reopenState = errno === Errno.ENOTCONN ? 'disconnected' : 'lost'
  if (file.reopenState === 'disconnected') return
  state.files.unlocked(file)
  state.env.log.warning('an open file was lost in a graph switch', {
    path: file.node.inode.path(),
    errno,
  })
}

/** Retries disconnected files until all are reopened or the graph changes again. */
async function reopenDisconnected(state: BridgeState, graph: Graph): Promise<void> {
  let wait = REOPEN_RETRY_MS
  for (;;) {
    const disconnected = [...state.files].filter(file => file.reopenState === 'disconnected')
    if (disconnected.length === 0) return
    await delay(state.env.clock, wait)
    wait = Math.min(2 * wait, REOPEN_RETRY_MAX_MS)
    for (const file of disconnected) {
      if (state.graph !== graph) return
      if (!state.files.has(file)) continue
      const moved = await reopen(state, file)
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
async function reopen(state: BridgeState, file: OpenFile, old?: Graph): Promise<Fd | Failure> {
  const { graph } = state
  const before = file.fd
  const inode = await state.resolve(file.node.id)
  if ('ok' in inode) return inode
  if (state.graph !== graph) return failure(Errno.ESTALE)
  const loc = inodeLoc(inode)
  const flags = before.flags & ~ONCE_ONLY
  const fd = graph.openFd(inode, { flags, pid: before.pid })
  const open = (ctx: Ctx) =>
    inode.isDirectory
      ? graph.top.opendir(ctx, { loc, fd })
      : graph.top.open(ctx, { loc, fd, flags })
  // As root, because the mode may have changed since the open; as the opener where root is squashed.
  let reply = await open(ROOT_CTX)
  if (!reply.ok && reply.errno === Errno.EACCES) reply = await open(file.opener)
  if (!reply.ok) {
    fd.unref()
    return reply
  }
  fd.bind()
  const problem = await moveLocks(state, file, fd, old)
  if (problem === undefined) return fd
  fd.unref()
  return problem
}

/**
 * Migrates the locks to the new connections with the lockinfo xattr, then requests each again. That
 * registers them with the new graph's translators and detects any that were lost.
 */
async function moveLocks(
  state: BridgeState,
  file: OpenFile,
  fd: Fd,
  old: Graph | undefined,
): Promise<Failure | undefined> {
  if (file.locks.size === 0) return undefined
  const { top } = state.graph
  const xdata = new Dict().setInt(ONLY_GRANTED, 1)
  const info = await old?.top.fgetxattr(ROOT_CTX, { fd: file.fd, name: LOCK_INFO })
  if (info?.ok === true && info.dict.has(LOCK_INFO))
    await top.fsetxattr(ROOT_CTX, { fd, dict: info.dict, flags: 0, xdata })
  for (const flock of file.locks.locks()) {
    const ctx = { ...ROOT_CTX, pid: flock.pid, lkOwner: flock.lkOwner }
    const reply = await top.lk(ctx, { fd, command: LockCommand.SETLK, flock })
    if (reply.ok) continue
    state.env.log.warning('a lock was lost in a graph switch', {
      path: fd.inode.path(),
      errno: reply.errno,
    })
    return reply
  }
  return undefined
}
