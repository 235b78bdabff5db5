/** Holds back the writes and syncs through an fd whose POSIX locks are in doubt, and fails them if one is lost. */

import {
  type Ctx,
  Errno,
  type Failure,
  failure,
  type Fd,
  type Layer,
  LOCK_LOST,
  lockVerdict,
  type Step,
  wrapFops,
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

export const guardingWrites: Layer = inner =>
  wrapFops<Args, AnyReply>(inner, GUARDED, call => {
    const guarded = async (ctx: Ctx, args: Args, fd: Fd): Promise<AnyReply> => {
      const verdict = lockVerdict(ctx, fd)
      const reply = (verdict && (await verdict)) ?? (await call(ctx, args))
      if (reply.ok) return reply
      if (fd.lockLost) return LOCK_LOST
      // A brick has reconnected during the fop, and protocol/client has held the write back.
      return reply.errno === Errno.EBADFD ? failure(Errno.ENOTCONN) : reply
    }
    return (ctx, args) => {
      const fd = lockedFd(args)
      return fd === undefined ? call(ctx, args) : guarded(ctx, args, fd)
    }
  })
