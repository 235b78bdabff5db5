/**
 * Reads a whole directory from one brick, a page at a time.
 */

import {
  type Ctx,
  Dict,
  type Dirent,
  type DirentPlus,
  Errno,
  failure,
  type Failure,
  type Inode,
  inodeLoc,
  OpenFlag,
  type Subvolume,
} from '@ashlar/core'
import type { ChildSet } from '../child-set.ts'

const PAGE_BYTES = 128 * 1024
/** A listing with more pages than this is taken to be looping. */
const PAGES_MAX = 1_000_000

export interface Reading {
  readonly set: ChildSet
  readonly child: Subvolume
  readonly ctx: Ctx
  readonly directory: Inode
  /** Use readdirp, which returns each entry's attributes. */
  readonly plus?: boolean
  readonly xdata?: Dict
}

/**
 * Calls `page` for each page of entries until it returns false. Returns the brick's failure, if
 * any.
 */
export async function readDirectory(
  reading: Reading,
  page: (entries: readonly (Dirent & Partial<DirentPlus>)[]) => Promise<boolean>,
): Promise<Failure | undefined> {
  const { child, ctx, directory, plus = false, xdata } = reading
  const fd = reading.set.self.openFd(directory, { flags: OpenFlag.DIRECTORY, pid: ctx.pid })
  try {
    const opened = await child.opendir(ctx, { loc: inodeLoc(directory), fd })
    if (!opened.ok) return opened
    fd.bind()
    let offset = 0n
    for (let pages = 0; pages < PAGES_MAX; pages++) {
      const args = { fd, size: PAGE_BYTES, offset, xdata }
      const reply = plus ? await child.readdirp(ctx, args) : await child.readdir(ctx, args)
      if (!reply.ok) return reply.errno === Errno.ENOENT ? undefined : reply
      const { entries } = reply
      const last = entries.at(-1)
      const wanted = entries.filter(entry => entry.name !== '.' && entry.name !== '..')
      if (wanted.length > 0 && !(await page(wanted))) return undefined
      if (last === undefined || reply.eof) return undefined
      offset = last.offset
    }
    return failure(Errno.ELOOP)
  } finally {
    fd.unref()
  }
}
