/**
 * Delays an fd's RELEASE until all fops on it have their replies.
 *
 * A GlusterFS brick reads the next request while it handles one (`notify_handled` in socket.c), so
 * a RELEASE can overtake the fop before it, which then fails with EBADF. Reference counts do not
 * prevent this, because some callers borrow any open fd of a file. Ashlar bricks keep the order.
 */

import {
  type Ctx,
  type Fd,
  type FopArgs,
  type Fops,
  NULL_GFID,
  type PlainFop,
  type Reply,
  ROOT_CTX,
} from '@ashlar/core'
import { LAZY_MS } from '@ashlar/transport'
import { fopProgram } from '@ashlar/wire'
import { credentialOf } from './caller.ts'
import type { Link } from './link.ts'

const P = fopProgram.procedures
/** Maximum delay of a RELEASE that frees no locks. A timer per file costs as much as a message. */
const RELEASE_MS = 20

/** Closes the brick's fd for `fd`, if there is one. */
export function releaseRemote(link: Link, fd: Fd): void {
  const remote = link.fds.remove(fd)
  if (remote?.open !== true) return
  const { gfid, number } = remote
  const row = remote.directory ? P.RELEASEDIR : P.RELEASE
  const args = { gfid: gfid === NULL_GFID ? fd.inode.gfid : gfid, fd: number, xdata: undefined }
  const lazyMs = link.fds.isLocking(fd) ? LAZY_MS : RELEASE_MS
  const send = (): void =>
    link.peer.rpc.cast(fopProgram, row, args, credentialOf(ROOT_CTX, true), lazyMs)
  // A disconnect fails the pending fops immediately, and the release is then dropped.
  if (remote.inFlight > 0) remote.whenIdle = send
  else send()
}

const BY_FD = [
  'fstat',
  'readv',
  'writev',
  'flush',
  'fsync',
  'fsyncdir',
  'ftruncate',
  'fsetattr',
  'fsetxattr',
  'fgetxattr',
  'fremovexattr',
  'fxattrop',
  'readdir',
  'readdirp',
  'rchecksum',
  'fallocate',
  'discard',
  'zerofill',
  'seek',
  'lk',
  'finodelk',
  'fentrylk',
] as const satisfies readonly PlainFop[]
type FdFop = (typeof BY_FD)[number]

/** Wraps the fd-based fops so that each delays its fd's release. */
export function beforeRelease(link: Link, fops: Pick<Fops, FdFop>): Pick<Fops, FdFop> {
  return Object.fromEntries(
    BY_FD.map(name => {
      const fop = fops[name] as (ctx: Ctx, args: FopArgs[FdFop]) => Promise<Reply<FdFop>>
      return [
        name,
        (ctx: Ctx, args: FopArgs[FdFop]) => counted(link, args.fd, () => fop(ctx, args)),
      ]
    }),
  ) as Pick<Fops, FdFop>
}

function counted<R>(link: Link, fd: Fd, ask: () => Promise<R>): Promise<R> {
  const remote = link.peer.compounds ? undefined : link.fds.get(fd)
  if (remote === undefined) return ask()
  remote.inFlight += 1
  return ask().finally(() => {
    remote.inFlight -= 1
    if (remote.inFlight === 0) remote.whenIdle?.()
  })
}
