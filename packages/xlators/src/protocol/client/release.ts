/**
 * Delays an fd's RELEASE until all fops on it have their replies.
 *
 * A brick reads the next request while it handles one, so a RELEASE can overtake an earlier fop: any
 * fop on a GlusterFS brick (`notify_handled` in socket.c), and on an Ashlar brick a later step of a
 * compound, or a fop that waits for the caller's groups or the throttle. That fop would fail with
 * EBADF, or reach the file that has got the fd's number since. Reference counts do not prevent this,
 * because some callers borrow any open fd of a file.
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
        (ctx: Ctx, args: FopArgs[FdFop]) => {
          const reply = fop(ctx, args)
          // A step after a failed one never gets a reply, so a compound holds the fds of its steps.
          if (link.collecting === undefined) holdOpen(link, args.fd, reply)
          return reply
        },
      ]
    }),
  ) as Pick<Fops, FdFop>
}

/** Delays the release of `fd` until `reply` has settled. */
export function holdOpen(link: Link, fd: Fd, reply: Promise<unknown>): void {
  const remote = link.fds.get(fd)
  if (remote === undefined) return
  remote.inFlight += 1
  reply.then(remote.replied, remote.replied)
}
