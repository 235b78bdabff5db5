/** Lists a directory of one subvolume, a page at a time. */

import { crossing, extensionKey } from '../base/extension-keys.ts'
import { type Ctx, type Dirent, type DirentPlus, failure, type Failure, OpenFlag } from './fops.ts'
import type { Dict } from '../base/dict.ts'
import { Errno } from '../base/errno.ts'
import type { Loc } from './loc.ts'
import type { Subvolume, XlatorSelf } from '../xlator.ts'

const PAGE_BYTES = 128 * 1024
/** A listing with more pages than this is taken to be looping. */
const PAGES_MAX = 1_000_000

/**
 * In readdirp xdata: distribute fails as soon as the listing reaches a subvolume that is down, and
 * lists a subdirectory once for each subvolume that has it.
 */
export const WHOLE_LISTING = extensionKey(
  'whole-listing',
  crossing('it must pass shard, and distribute consumes it'),
)

export interface Listing {
  readonly self: Pick<XlatorSelf, 'openFd'>
  readonly child: Subvolume
  readonly ctx: Ctx
  readonly loc: Loc
  /** Use readdirp, which returns each entry's attributes. */
  readonly plus?: boolean
  readonly xdata?: Dict
}

export type Page = readonly (Dirent & Partial<DirentPlus>)[]

/** Yields the entries without `.` and `..`, and never an empty page. A failure is the last value. */
export async function* listDirectory(listing: Listing): AsyncGenerator<Page | Failure, void> {
  const { self, child, ctx, loc, plus = false, xdata } = listing
  using fd = self.openFd(loc.inode, { flags: OpenFlag.DIRECTORY, pid: ctx.pid })
  const opened = await child.opendir(ctx, { loc, fd })
  if (!opened.ok) return yield opened
  fd.bind()
  for (let offset = 0n, pages = 0; pages < PAGES_MAX; pages++) {
    const args = { fd, size: PAGE_BYTES, offset, xdata }
    const reply = plus ? await child.readdirp(ctx, args) : await child.readdir(ctx, args)
    // A directory that is deleted while it is open has no further entries.
    if (!reply.ok) return reply.errno === Errno.ENOENT ? undefined : yield reply
    const page = reply.entries.filter(({ name }) => name !== '.' && name !== '..')
    if (page.length > 0) yield page
    const last = reply.entries.at(-1)
    if (last === undefined || reply.eof) return
    offset = last.offset
  }
  yield failure(Errno.ELOOP)
}
