/** The handler of each FUSE opcode. */

import { Errno } from '@ashlar/core'
import { GETATTR_FH, Opcode } from '../protocol/constants.ts'
import { BATCH_FORGET_IN, FORGET_IN, FORGET_ONE, GETATTR_IN } from '../protocol/table.ts'
import * as attributes from './attributes.ts'
import * as data from './data.ts'
import * as directories from './directories.ts'
import * as entries from './entries.ts'
import * as locks from './locks.ts'
import type { Request } from './request.ts'
import type { BridgeState } from './state.ts'
import { syncfs } from './syncfs.ts'
import * as xattrs from './xattrs.ts'

/** Replies to a request, now or later. The request's buffer is valid until the first `await`. */
export type Handler = (state: BridgeState, request: Request) => Promise<void> | void

function forget(state: BridgeState, request: Request): void {
  const { nlookup } = request.take(FORGET_IN)
  state.nodes.forget(request.nodeid, nlookup)
}

function batchForget(state: BridgeState, request: Request): void {
  const { count } = request.take(BATCH_FORGET_IN)
  for (let i = 0; i < count; i++) {
    const { nodeid, nlookup } = request.take(FORGET_ONE)
    state.nodes.forget(nodeid, nlookup)
  }
}

function getattr(state: BridgeState, request: Request): Promise<void> | void {
  const node = state.nodes.get(request.nodeid)
  if (node === undefined || (request.head(GETATTR_IN).flags & GETATTR_FH) === 0)
    return attributes.getattr(state, request)
  node.cache.sizeRequests += 1
  return attributes.getattr(state, request).finally(() => (node.cache.sizeRequests -= 1))
}

/** Fails every request. After ENOSYS the kernel stops sending the opcode and uses a fallback. */
function refuse(errno: number): Handler {
  return (state, request) => state.device.replyError(request.unique, errno)
}

const nothing: Handler = () => {}

const TABLE: readonly (readonly [number, Handler])[] = [
  [Opcode.LOOKUP, entries.lookup],
  [Opcode.FORGET, forget],
  [Opcode.GETATTR, getattr],
  [Opcode.SETATTR, attributes.setattr],
  [Opcode.READLINK, attributes.readlink],
  [Opcode.SYMLINK, entries.symlink],
  [Opcode.MKNOD, entries.mknod],
  [Opcode.MKDIR, entries.mkdir],
  [Opcode.UNLINK, entries.unlink],
  [Opcode.RMDIR, entries.rmdir],
  [Opcode.RENAME, entries.rename],
  [Opcode.LINK, entries.link],
  [Opcode.OPEN, data.open],
  [Opcode.READ, data.read],
  [Opcode.WRITE, data.write],
  [Opcode.STATFS, attributes.statfs],
  [Opcode.RELEASE, data.release],
  [Opcode.FSYNC, data.fsync],
  [Opcode.SETXATTR, xattrs.setxattr],
  [Opcode.GETXATTR, xattrs.getxattr],
  [Opcode.LISTXATTR, xattrs.listxattr],
  [Opcode.REMOVEXATTR, xattrs.removexattr],
  [Opcode.FLUSH, data.flush],
  [Opcode.OPENDIR, directories.opendir],
  [Opcode.READDIR, directories.readdir],
  [Opcode.RELEASEDIR, directories.releasedir],
  [Opcode.FSYNCDIR, directories.fsyncdir],
  [Opcode.GETLK, locks.getlk],
  [Opcode.SETLK, locks.setlk],
  [Opcode.SETLKW, locks.setlkw],
  // With default_permissions the kernel checks modes and ACLs itself.
  [Opcode.ACCESS, refuse(Errno.ENOSYS)],
  [Opcode.CREATE, entries.create],
  [Opcode.INTERRUPT, locks.interrupt],
  [Opcode.BMAP, refuse(Errno.ENOSYS)],
  [Opcode.DESTROY, (state, request) => state.ok(request)],
  [Opcode.IOCTL, refuse(Errno.ENOTTY)],
  [Opcode.POLL, refuse(Errno.ENOSYS)],
  [Opcode.NOTIFY_REPLY, nothing],
  [Opcode.BATCH_FORGET, batchForget],
  [Opcode.FALLOCATE, data.fallocate],
  [Opcode.READDIRPLUS, directories.readdirplus],
  [Opcode.RENAME2, entries.rename2],
  [Opcode.LSEEK, data.lseek],
  [Opcode.COPY_FILE_RANGE, data.copyFileRange32],
  [Opcode.SYNCFS, syncfs],
  [Opcode.TMPFILE, refuse(Errno.EOPNOTSUPP)],
  [Opcode.STATX, refuse(Errno.ENOSYS)],
  [Opcode.COPY_FILE_RANGE_64, data.copyFileRange64],
]

/** Handlers by opcode, with holes for unsupported ones. The bridge handles INIT itself. */
export const HANDLERS: readonly (Handler | undefined)[] = index()

function index(): (Handler | undefined)[] {
  const handlers: (Handler | undefined)[] = []
  for (const [opcode, handler] of TABLE) handlers[opcode] = handler
  return handlers
}

/** Operations that change names, attributes or data; OPEN does when it truncates. */
export const CHANGING: ReadonlySet<number> = new Set([
  Opcode.SETATTR,
  Opcode.SYMLINK,
  Opcode.MKNOD,
  Opcode.MKDIR,
  Opcode.UNLINK,
  Opcode.RMDIR,
  Opcode.RENAME,
  Opcode.LINK,
  Opcode.WRITE,
  Opcode.SETXATTR,
  Opcode.REMOVEXATTR,
  Opcode.CREATE,
  Opcode.FALLOCATE,
  Opcode.RENAME2,
  Opcode.COPY_FILE_RANGE,
  Opcode.COPY_FILE_RANGE_64,
])
