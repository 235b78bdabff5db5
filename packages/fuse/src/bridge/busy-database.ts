/**
 * Refuses SQLite's first lock on a database while another mount holds its `-shm` file.
 *
 * Only mount-lock.ts protects the data. But SQLite treats a refusal on the `-shm` file as a race:
 * it retries for 10 s, and then fails with "locking protocol". After a refusal on the database, it
 * obeys the program's busy timeout, and reports "database is locked".
 */

import {
  type Ctx,
  entryLoc,
  Errno,
  failure,
  type Flock,
  inodeLoc,
  LockCommand,
  LockType,
  OpenFlag,
  type Reply,
  unlockOf,
} from '@ashlar/core'
import type { OpenFile } from './files.ts'
import { setLock } from './lock-requests.ts'
import { MOUNT_LOCK } from './mount-lock.ts'
import { SHARED_MEMORY_SUFFIX } from './nodes.ts'
import type { BridgeState } from './state.ts'

/** SQLite's lock-byte page begins here. A reader first takes a read lock on this byte. */
const PENDING_BYTE = 0x4000_0000n

/** A connection in WAL mode keeps its first lock, so later requests need no check. */
const admitted = new WeakSet<OpenFile>()

export function opensDatabase(file: OpenFile, { type, start, len }: Flock): boolean {
  const isPending = start === PENDING_BYTE && len === 1n && type === LockType.RDLCK
  return isPending && file.locks.size === 0 && !admitted.has(file)
}

/** The check runs beside the request, and so adds no round trip unless the `-shm` file exists. */
export async function lockDatabase(
  state: BridgeState,
  ctx: Ctx,
  file: OpenFile,
  flock: Flock,
): Promise<Reply<'lk'>> {
  const [reply, isBusy] = await Promise.all([
    setLock(state, ctx, file, flock),
    isUsedElsewhere(state, ctx, file),
  ])
  if (!reply.ok) return reply
  if (!isBusy) {
    admitted.add(file)
    return reply
  }
  await setLock(state, ctx, file, unlockOf(flock))
  return failure(Errno.EAGAIN)
}

/** False in any doubt. */
async function isUsedElsewhere({ graph }: BridgeState, ctx: Ctx, file: OpenFile): Promise<boolean> {
  const { top, inodes } = graph
  const entry = file.fd.inode.firstDentry
  if (entry === undefined) return false
  const loc = entryLoc(entry.parent, `${entry.name}${SHARED_MEMORY_SUFFIX}`, inodes.create())
  const found = await top.lookup(ctx, { loc })
  if (!found.ok || !found.stat.isRegular) return false
  // The inode gets no dentry, because the kernel has not seen this lookup.
  const inode = inodes.link(inodes.ref(inodes.find(found.stat.gfid) ?? loc.inode), found.stat)
  using fd = graph.openFd(inode, { flags: OpenFlag.RDWR, pid: ctx.pid })
  inodes.unref(inode)
  if (!(await top.open(ctx, { loc: inodeLoc(inode), fd, flags: fd.flags })).ok) return false
  const query = { fd: fd.bind(), command: LockCommand.GETLK, flock: MOUNT_LOCK }
  const reply = await top.lk({ ...ctx, lkOwner: MOUNT_LOCK.lkOwner }, query)
  return reply.ok && reply.flock.type !== LockType.UNLCK
}
