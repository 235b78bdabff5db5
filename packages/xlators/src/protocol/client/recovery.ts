/**
 * Recovery after a reconnect: reopens files before child-up is reported (`client_post_handshake`,
 * client-handshake.c). A GlusterFS brick gets the files that were opened in its absence only on demand.
 */

import {
  awaitingXdata,
  type Ctx,
  Errno,
  failure,
  type Fd,
  type FopArgs,
  type Gfid,
  isAppend,
  isGone,
  LockCommand,
  LockType,
  NULL_GFID,
  OpenFlag,
} from '@ashlar/core'
import { isFailure } from '@ashlar/transport'
import { fopProgram } from '@ashlar/wire'
import { type Link, openFlagsToWire } from './link.ts'
import { BRICK_CREDENTIAL } from './peer.ts'
import { asCreator, FD_ANONYMOUS, type RemoteFd } from './remote-fd.ts'

const P = fopProgram.procedures

/** Files opened at a time. */
const REOPEN_PARALLEL = 64

/** Reopens all files of the link. One that cannot be reopened uses an anonymous fd from then on. */
export async function recover(link: Link, filesOfSet: ReadonlyMap<Fd, Ctx>): Promise<void> {
  // The reply to an open can be handled after the disconnect, with a number of the old connection.
  link.fds.lose()
  if (link.peer.capabilities.isAshlar)
    for (const [fd, opener] of filesOfSet) if (fd.inode.linked) link.fds.obtain(fd, opener)
  const waiting = [...link.fds]
  const workers = Array.from({ length: Math.min(REOPEN_PARALLEL, waiting.length) }, async () => {
    for (let remote = waiting.pop(); remote !== undefined; remote = waiting.pop()) {
      await reopen(link, remote)
    }
  })
  await Promise.all(workers)
}

/** Reopens a file with the connection's credential; permission was checked at the first open. */
async function reopen(link: Link, remote: RemoteFd): Promise<Errno> {
  const { rpc } = link.peer
  const { gfid } = remote
  if (gfid === NULL_GFID) return Errno.ESTALE
  const credential = { ...BRICK_CREDENTIAL, groups: remote.opener }
  const reply = remote.directory
    ? await rpc.call(fopProgram, P.OPENDIR, { gfid, xdata: undefined }, credential)
    : await rpc.call(
        fopProgram,
        P.OPEN,
        {
          gfid,
          flags: openFlagsToWire(remote.flags),
          xdata: remote.hasCreated ? asCreator() : undefined,
        },
        credential,
      )
  if (isFailure(reply)) return reply.errno
  if (reply.ret < 0) {
    // A file that the brick lacks is tried until it is healed.
    if (remote.refusal !== reply.errno)
      link.self.env.log.warning('a file could not be opened again', { errno: reply.errno })
    remote.refusal = reply.errno
    if (!remote.directory && !isGone(failure(reply.errno))) await askToKeep(link, gfid)
    return reply.errno
  }
  if (!link.fds.has(remote)) {
    // Released while it was being opened.
    const row = remote.directory ? P.RELEASEDIR : P.RELEASE
    rpc.cast(fopProgram, row, { gfid, fd: reply.fd, xdata: undefined }, BRICK_CREDENTIAL)
    return Errno.EBADF
  }
  remote.number = reply.fd
  return 0
}

/** Without a descriptor, a brick whose disk has failed the open would free a deleted file. */
async function askToKeep({ peer }: Link, gfid: Gfid): Promise<void> {
  if (!peer.capabilities.isAshlar) return
  const args = { gfid, pargfid: NULL_GFID, flags: 0, name: '', xdata: awaitingXdata() }
  await peer.rpc.call(fopProgram, P.LOOKUP, args, BRICK_CREDENTIAL)
}

/** True for an append whose fd is not open on the brick. An anonymous fd would lose O_APPEND. */
export function appendsUnopened({ fds }: Link, args: FopArgs['writev']): boolean {
  const { fd } = args
  return (fd.flags & OpenFlag.APPEND) !== 0 && isAppend(args) && fds.numberOf(fd) === FD_ANONYMOUS
}

/** True for a lock whose fd is not open on the brick. It would end with the anonymous fd. */
export function locksUnopened({ fds }: Link, { fd, command, flock }: FopArgs['lk']): boolean {
  if (command === LockCommand.GETLK || flock.type === LockType.UNLCK) return false
  return !fd.anonymous && fds.numberOf(fd) === FD_ANONYMOUS
}

/**
 * Opens an fd that is not open on this brick, because the brick was down or the reopen failed
 * (`afr_fix_open`, afr-open.c). Returns 0 or an errno.
 */
export function openLate(link: Link, fd: Fd, opener?: Ctx): Promise<Errno> {
  // Until the brick is ready, `recover` does the opening.
  if (!link.peer.ready) return Promise.resolve(Errno.ENOTCONN)
  const late = link.fds.obtain(fd, opener)
  late.opening ??= reopen(link, late).finally(() => {
    late.opening = undefined
  })
  return late.opening
}
