/** Answers `REPORT_LINKTO`, by which a client learns that it may have reached the copy of a migration. */

import {
  type Ctx,
  Dict,
  type FopArgs,
  LINKTO_KEY,
  type Reply,
  REPORT_LINKTO,
  reportsLinkto,
} from '@ashlar/core'
import type { Brick } from './brick.ts'
import { isReadError } from './xattr-space.ts'

type Reporting =
  | 'open'
  | 'truncate'
  | 'ftruncate'
  | 'writev'
  | 'fallocate'
  | 'discard'
  | 'zerofill'
  | `${'' | 'f'}${'setattr' | 'setxattr' | 'removexattr'}`
type Fop<F extends Reporting> = (ctx: Ctx, args: FopArgs[F]) => Promise<Reply<F>>

/** Reads the xattr first, because the migrator can remove it while the fop runs. An unreadable one counts as present. */
export function reportingLinkto<F extends Reporting>(brick: Brick, fop: Fop<F>): Fop<F> {
  const report = (reply: Reply<F>): Reply<F> =>
    reply.ok
      ? { ...reply, xdata: (reply.xdata?.clone() ?? new Dict()).setUint(REPORT_LINKTO, 1) }
      : reply
  return (ctx, args) => {
    if (!reportsLinkto(args)) return fop(ctx, args)
    const request: FopArgs[Reporting] = args
    const { inode } = 'loc' in request ? request.loc : request.fd
    const value = brick.xattrs.get(brick.filePath(inode), LINKTO_KEY)
    const isAbsent = typeof value === 'number' && !isReadError(value)
    return isAbsent ? fop(ctx, args) : fop(ctx, args).then(report)
  }
}
