/**
 * Lists a directory on one subvolume, including the linkto files and subdirectories that
 * distribute's readdir hides.
 */

import {
  type Ctx,
  Dict,
  type DirentPlus,
  type Failure,
  type Loc,
  OpenFlag,
  type Subvolume,
} from '@ashlar/core'
import { LINKTO_BYTES_MAX } from './linkto.ts'
import type { Distribution } from './volume.ts'

const LISTING_BYTES = 65_536

/** Yields the entries page by page, without `.` and `..`. A failure is the last value. */
export async function* listSubvolume(
  volume: Distribution,
  ctx: Ctx,
  { child, loc }: { readonly child: Subvolume; readonly loc: Loc },
): AsyncGenerator<readonly DirentPlus[] | Failure, void> {
  const fd = volume.self.openFd(loc.inode, { flags: OpenFlag.DIRECTORY, pid: ctx.pid })
  try {
    const opened = await child.opendir(ctx, { loc, fd })
    if (!opened.ok) return yield opened
    fd.bind()
    for (let offset = 0n, eof = false; !eof; ) {
      const xdata = new Dict().setUint(volume.linktoKey, LINKTO_BYTES_MAX)
      const reply = await child.readdirp(ctx, { fd, size: LISTING_BYTES, offset, xdata })
      if (!reply.ok) return yield reply
      yield reply.entries.filter(({ name }) => name !== '.' && name !== '..')
      const last = reply.entries.at(-1)
      eof = reply.eof || last === undefined
      offset = last?.offset ?? offset
    }
  } finally {
    fd.unref()
  }
}
