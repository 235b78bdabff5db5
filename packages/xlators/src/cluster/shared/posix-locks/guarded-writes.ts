/** Holds back the writes and syncs through an fd whose POSIX locks are in doubt, and fails them if one is lost. */

import {
  type Ctx,
  Errno,
  type Failure,
  failure,
  type Fd,
  LOCK_LOST,
  lockVerdict,
  type Step,
  type Xlator,
} from '@ashlar/core'

const GUARDED = [
  'writev',
  'ftruncate',
  'fallocate',
  'discard',
  'zerofill',
  'fsync',
  'copy_file_range',
  'compound',
] as const

interface Args {
  readonly fd?: Fd
  readonly target?: Fd
  readonly steps?: readonly Step[]
}
type AnyReply = { readonly ok: true } | Failure
type AnyFop = (ctx: Ctx, args: Args) => Promise<AnyReply>

/** The fd with locks through which the fop changes a file. */
function lockedFd({ fd, target = fd, steps }: Args): Fd | undefined {
  if (target !== undefined)
    return target.lockGuards !== undefined || target.lockLost ? target : undefined
  for (const { fop, args } of steps ?? []) {
    const found = lockedFd(args as Args)
    if (found !== undefined && (GUARDED as readonly string[]).includes(fop)) return found
  }
  return undefined
}

/** Wraps the fops of `xlator` in place, and returns it. */
export function guardWrites<X extends Xlator>(xlator: X): X {
  const fops = xlator as unknown as Partial<Record<(typeof GUARDED)[number], AnyFop>>
  for (const fop of GUARDED) {
    const call = fops[fop]?.bind(xlator)
    if (call === undefined) continue
    const guarded = async (ctx: Ctx, args: Args, fd: Fd): Promise<AnyReply> => {
      const verdict = lockVerdict(ctx, fd)
      const reply = (verdict && (await verdict)) ?? (await call(ctx, args))
      if (reply.ok) return reply
      if (fd.lockLost) return LOCK_LOST
      // A brick has reconnected during the fop, and protocol/client has held the write back.
      return reply.errno === Errno.EBADFD ? failure(Errno.ENOTCONN) : reply
    }
    fops[fop] = (ctx, args) => {
      const fd = lockedFd(args)
      return fd === undefined ? call(ctx, args) : guarded(ctx, args, fd)
    }
  }
  return xlator
}
