/**
 * Extended attributes, and which of them the kernel may see or set
 * (xlators/mount/fuse/src/fuse-bridge.c).
 *
 * The kernel requests ACLs and `security.*` constantly, so those that are disabled or known to be
 * absent (absent-xattrs.ts) are answered here without a fop.
 */

import {
  ACL_ACCESS_KEY,
  type Ctx,
  Dict,
  Errno,
  encodeName,
  type Failure,
  failure,
  gfidText,
  gfidToBytes,
  type Inode,
  inodeLoc,
  KERNEL_XATTR_KEYS,
  nameByteLength,
  type Reply,
  SpecialPid,
  valueBytes,
} from '@ashlar/core'
import { Init, OUT_HEADER_BYTES, SETXATTR_ACL_KILL_SGID } from '../protocol/constants.ts'
import { GETXATTR_IN, GETXATTR_OUT, SETXATTR_EXT_IN, SETXATTR_IN } from '../protocol/table.ts'
import { dropGroupPrivilege, setPermissions } from './attributes.ts'
import type { Request } from './request.ts'
import type { BridgeState } from './state.ts'

const ACL_PREFIX = 'system.posix_acl_'
const ACL_HEADER_BYTES = 4
const ACL_ENTRY_BYTES = 8
/** ACL_USER_OBJ, ACL_GROUP_OBJ and ACL_OTHER. */
const MINIMAL_TAGS = [0x01, 0x04, 0x20] as const
/** The gfid and volume id cannot be changed through a mount. */
const IDENTITIES: ReadonlySet<string> = new Set(['trusted.gfid', 'trusted.glusterfs.volume-id'])
const NO_ANSWER = new Set<number>([Errno.ENOENT, Errno.ESTALE])

/** The xattrs that a gsyncd mount may set. The others are internal to the source volume. */
const GSYNCD_MAY_SET =
  /^(user\.|trusted\.SGI_|system\.posix_acl_|glusterfs\.gfid\.newfile$|trusted\.glusterfs\.shard\.|trusted\.glusterfs\.lockinfo$|trusted\.glusterfs\.volume-mark|trusted\.glusterfs\.[^.]+\.xtime$)/

/** The errno for a name that this mount does not carry, or undefined. */
function refusal(name: string, { cache, options }: BridgeState): number | undefined {
  // The session counts, not the option: a process can take over a mount whose kernel checks no ACLs.
  if (name.startsWith(ACL_PREFIX)) return cache.checksAcls ? undefined : Errno.EOPNOTSUPP
  if (name === 'security.selinux') return options.selinux ? undefined : Errno.EOPNOTSUPP
  return undefined
}

/** True if the request's node is known not to have this xattr. */
function isAbsent(state: BridgeState, request: Request, name: string): boolean {
  const node = state.nodes.get(request.nodeid)
  return node !== undefined && state.cache.lacks(node, name)
}

/** Call before and after a setxattr. */
function forgetAbsence(state: BridgeState, request: Request, name: string): void {
  const absent = state.nodes.get(request.nodeid)?.cache.absent
  if (absent === undefined || !KERNEL_XATTR_KEYS.includes(name)) return
  absent.forget()
  absent.setAt = state.env.clock.monotonic()
}

/**
 * The permission bits of an ACL that has only the three entries of a mode. The format is that of
 * linux/posix_acl_xattr.h: a version, then entries of a tag, permissions and an id, sorted by tag.
 */
function modeOfMinimalAcl(acl: Buffer): number | undefined {
  if (acl.length !== ACL_HEADER_BYTES + MINIMAL_TAGS.length * ACL_ENTRY_BYTES) return undefined
  let mode = 0
  for (const [index, tag] of MINIMAL_TAGS.entries()) {
    const at = ACL_HEADER_BYTES + index * ACL_ENTRY_BYTES
    if (acl.readUInt16LE(at) !== tag) return undefined
    mode = (mode << 3) | (acl.readUInt16LE(at + 2) & 7)
  }
  return mode
}

export async function setxattr(state: BridgeState, request: Request): Promise<void> {
  const extended = ((state.session?.flags ?? 0) & Init.SETXATTR_EXT) !== 0
  const head = extended
    ? request.take(SETXATTR_EXT_IN)
    : { setxattrFlags: 0, ...request.take(SETXATTR_IN) }
  const name = request.name()
  const value = request.bytes(head.size)
  const refused = IDENTITIES.has(name) ? Errno.EPERM : refusal(name, state)
  if (refused !== undefined) return state.fail(request, failure(refused))
  if (state.options.clientPid === SpecialPid.GSYNCD && !GSYNCD_MAY_SET.test(name))
    return state.ok(request)
  if (name === 'inode-invalidate') {
    const node = state.nodes.get(request.nodeid)
    if (node !== undefined) state.invalidations.everything(node.inode)
    return state.ok(request)
  }
  const inode = state.ready(request.nodeid) ?? (await state.resolveFor(request))
  if ('ok' in inode) return state.failInode(request, inode)
  const ctx = state.callers.ctx(request)
  const mode = name === ACL_ACCESS_KEY ? modeOfMinimalAcl(value) : undefined
  if (mode !== undefined) {
    const problem = await setMinimalAcl(state, request, inode, mode, head.setxattrFlags)
    return problem === undefined ? state.ok(request) : state.failInode(request, problem)
  }
  forgetAbsence(state, request, name)
  const { top } = state.graph
  const args = { dict: new Dict().setBytes(name, value), flags: head.flags }
  let reply: Reply<'setxattr'> = await top.setxattr(ctx, { loc: inodeLoc(inode), ...args })
  if (!reply.ok && NO_ANSWER.has(reply.errno)) {
    const fd = state.openFd(inode)
    if (fd !== undefined) reply = await top.fsetxattr(ctx, { fd, ...args })
  }
  forgetAbsence(state, request, name)
  if (!reply.ok) return state.failInode(request, reply)
  if ((head.setxattrFlags & SETXATTR_ACL_KILL_SGID) !== 0) {
    const problem = await dropGroupPrivilege(state, request.nodeid, inode, ctx)
    if (problem !== undefined) return state.failInode(request, problem)
  }
  state.ok(request)
}

/**
 * `cp -p`, `mv` and `install` set a mode in this way. As on a local file system, it removes the ACL and
 * is then a chmod, which write-behind can delay and which begins the retention of a WORM file.
 */
async function setMinimalAcl(
  state: BridgeState,
  request: Request,
  inode: Inode,
  permissions: number,
  flags: number,
): Promise<Failure | undefined> {
  const node = state.nodes.get(request.nodeid)
  if (node === undefined) return failure(Errno.ESTALE)
  const ctx = state.callers.ctx(request)
  if (!isAbsent(state, request, ACL_ACCESS_KEY)) {
    const removed = await remove(state, ctx, inode, ACL_ACCESS_KEY)
    if (!removed.ok && !isNoAcl(removed.errno)) return removed
  }
  const dropsGroup = (flags & SETXATTR_ACL_KILL_SGID) !== 0
  return await setPermissions(state, ctx, node, inode, { permissions, dropsGroup })
}

/** A brick's file system may not support ACLs. The kernel would fail a permission check with that error. */
function isNoAcl(errno: number): boolean {
  return errno === Errno.ENODATA || errno === Errno.EOPNOTSUPP
}

async function remove(
  state: BridgeState,
  ctx: Ctx,
  inode: Inode,
  name: string,
): Promise<Reply<'removexattr'>> {
  const { top } = state.graph
  const reply = await top.removexattr(ctx, { loc: inodeLoc(inode), name })
  if (reply.ok || !NO_ANSWER.has(reply.errno)) return reply
  const fd = state.openFd(inode)
  return fd === undefined ? reply : await top.fremovexattr(ctx, { fd, name })
}

export async function removexattr(state: BridgeState, request: Request): Promise<void> {
  const name = request.name()
  const refused = IDENTITIES.has(name) ? Errno.EPERM : refusal(name, state)
  if (refused !== undefined) return state.fail(request, failure(refused))
  // `cp -a` removes the default ACL of each directory that it has created.
  if (name.startsWith(ACL_PREFIX) && isAbsent(state, request, name)) return state.ok(request)
  const inode = state.ready(request.nodeid) ?? (await state.resolveFor(request))
  if ('ok' in inode) return state.failInode(request, inode)
  const reply = await remove(state, state.callers.ctx(request), inode, name)
  if (reply.ok) state.ok(request)
  else state.failInode(request, reply)
}

export async function getxattr(state: BridgeState, request: Request): Promise<void> {
  const { size } = request.take(GETXATTR_IN)
  const name = request.name()
  const refused = refusal(name, state)
  if (refused !== undefined) {
    const errno = name.startsWith(ACL_PREFIX) ? Errno.EOPNOTSUPP : Errno.ENODATA
    return state.fail(request, failure(errno))
  }
  if (isAbsent(state, request, name)) return state.fail(request, failure(Errno.ENODATA))
  const inode = state.ready(request.nodeid) ?? (await state.resolveFor(request))
  if ('ok' in inode) return state.failInode(request, inode)
  if (name === 'glusterfs.gfid') return answer(state, request, size, gfidToBytes(inode.gfid))
  if (name === 'glusterfs.gfid.string')
    return answer(state, request, size, Buffer.from(gfidText(inode.gfid)))
  const reply = await fetch(state, state.callers.ctx(request), inode, name)
  if (!reply.ok && KERNEL_XATTR_KEYS.includes(name) && isNoAcl(reply.errno))
    return state.fail(request, failure(Errno.ENODATA))
  if (!reply.ok) return state.failInode(request, reply)
  const entry = reply.dict.get(name)
  const value = entry === undefined ? undefined : valueBytes(entry)
  if (value === undefined) state.fail(request, failure(Errno.ENODATA))
  else answer(state, request, size, value)
}

async function fetch(
  state: BridgeState,
  ctx: Ctx,
  inode: Inode,
  name: string,
): Promise<Reply<'getxattr'>> {
  const { top } = state.graph
  const reply = await top.getxattr(ctx, { loc: inodeLoc(inode), name })
  if (reply.ok || !NO_ANSWER.has(reply.errno)) return reply
  const fd = state.openFd(inode)
  return fd === undefined ? reply : await top.fgetxattr(ctx, { fd, name })
}

export async function listxattr(state: BridgeState, request: Request): Promise<void> {
  const { size } = request.take(GETXATTR_IN)
  const inode = state.ready(request.nodeid) ?? (await state.resolveFor(request))
  if ('ok' in inode) return state.failInode(request, inode)
  const reply = await fetch(state, state.callers.ctx(request), inode, '')
  if (!reply.ok) return state.failInode(request, reply)
  const names: string[] = []
  let length = 0
  for (const name of reply.dict.keys()) {
    if (hidden(name, state)) continue
    names.push(name)
    length += nameByteLength(name) + 1
  }
  const list = Buffer.alloc(length)
  let at = 0
  for (const name of names) at += encodeName(name).copy(list, at) + 1
  answer(state, request, size, list)
}

/** True for xattrs that listxattr omits. */
function hidden(name: string, { cache, options }: BridgeState): boolean {
  if (name.startsWith('glusterfs.')) return true
  if (options.clientPid === SpecialPid.GSYNCD && name.includes('.selinux')) return true
  return !cache.checksAcls && name.startsWith(ACL_PREFIX)
}

/** With size 0 the kernel asks how long the value is. */
function answer(state: BridgeState, request: Request, size: number, value: Buffer): void {
  if (size === 0) {
    GETXATTR_OUT.encode(state.device.scratch, OUT_HEADER_BYTES, { size: value.length })
    state.device.reply(request.unique, GETXATTR_OUT.size)
  } else if (value.length > size) {
    state.fail(request, failure(Errno.ERANGE))
  } else {
    state.device.replyBytes(request.unique, value)
  }
}
