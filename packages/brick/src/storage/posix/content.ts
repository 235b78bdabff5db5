/**
 * Returns a small file's content with its lookup (`glusterfs.content`) or with a readdirp, which
 * saves the read request. Cached content is read on the event loop, and other content on a worker
 * thread, so that a slow disk delays only the request that needs it.
 */

import {
  ACL_ACCESS_KEY,
  type Ctx,
  Dict,
  type DirentPlus,
  Errno,
  type FopArgs,
  forEachConcurrently,
  type Iatt,
  LISTED_CONTENT,
  type LookupReply,
  type Reply,
} from '@ashlar/core'
import { LOOKUP_CONTENT } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import type { Brick, Entry } from './brick.ts'

/** Larger files are never included, whatever the request's limit. */
export const CONTENT_BYTES_MAX = 1024 * 1024

/** Longest time that a listing runs before it yields to the event loop. */
export const TURN_MS = 4
/** Files that a listing reads in parallel. */
const BATCH = 32
/** Gfid handles that it reads from a slow disk in parallel. Other requests need threads too. */
const HANDLES_AT_ONCE = 8

/** Adds the content to a lookup's reply. The value in the request is the size limit in bytes. */
export function withContent(
  brick: Brick,
  ctx: Ctx,
  args: FopArgs['lookup'],
  reply: Reply<'lookup'>,
): Reply<'lookup'> | Promise<Reply<'lookup'>> {
  const limit = reply.ok ? args.xdata?.getNumber(LOOKUP_CONTENT) : undefined
  if (!reply.ok || limit === undefined || !isWanted(ctx, reply.stat, limit)) return reply
  // In the lookup's own section the name is safe, and a cold handle would cost further disk reads.
  const entry = brick.entry(args.loc)
  const fd = openContent(brick, ctx, reply.stat, typeof entry === 'number' ? undefined : entry)
  const content = contentOf(fd, reply.stat.size)
  if (content instanceof Promise)
    return content.then(read => (read === undefined ? reply : filled(reply, read)))
  return content === undefined ? reply : filled(reply, content)
}

/** True if a listing should include this entry's content. */
export function isListed(ctx: Ctx, xdata: Dict | undefined, stat: Iatt): boolean {
  const limit = xdata?.getNumber(LISTED_CONTENT)
  return limit !== undefined && isWanted(ctx, stat, limit)
}

/** The entries of a listing with the contents of those that `isListed`. */
export async function withContents(
  brick: Brick,
  ctx: Ctx,
  xdata: Dict | undefined,
  entries: readonly DirentPlus[],
): Promise<DirentPlus[]> {
  const described: DirentPlus[] = []
  const { clock } = brick.self.env
  let turn = clock.monotonic()
  for (let from = 0; from < entries.length; from += BATCH) {
    if (clock.monotonic() - turn > TURN_MS) {
      await sys.nextTurn()
      turn = clock.monotonic()
    }
    const batch = entries.slice(from, from + BATCH)
    const wanted = batch.map(({ stat }) => (isListed(ctx, xdata, stat) ? stat : undefined))
    if (brick.disk.slow)
      await forEachConcurrently(
        wanted.filter(stat => stat !== undefined),
        HANDLES_AT_ONCE,
        ({ gfid }) => brick.disk.warm({ gfid }),
      )
    const read = await contentsOf(brick, ctx, wanted)
    for (const [i, entry] of batch.entries()) {
      const content = read[i]
      if (content === undefined) described.push(entry)
      else {
        const dict = (entry.dict ?? new Dict()).setBytes(LISTED_CONTENT, content)
        described.push({ ...entry, dict })
      }
    }
  }
  return described
}

/** Starts readahead on all files before waiting for any, so that the disk reads overlap. */
function contentsOf(
  brick: Brick,
  ctx: Ctx,
  files: readonly (Iatt | undefined)[],
): Promise<(Buffer | undefined)[]> {
  const asked = files.map(stat => {
    if (stat === undefined) return undefined
    const fd = openContent(brick, ctx, stat)
    if (fd >= 0) sys.readahead(fd, 0, stat.size)
    return { fd, size: stat.size }
  })
  return Promise.all(asked.map(async file => file && contentOf(file.fd, file.size)))
}

/**
 * Without `entry`, opens by gfid handle, which is safe against a concurrent rename. Negative if there is nothing to
 * read, or if an ACL might deny the read.
 */
function openContent(brick: Brick, ctx: Ctx, { gfid, size, uid }: Iatt, entry?: Entry): number {
  if (size === 0) return -Errno.ENODATA
  const path = entry?.name ?? brick.handles.path(gfid)
  const fd = sys.openat(
    entry?.directoryFd ?? sys.AT_FDCWD,
    path,
    sys.O.RDONLY | sys.O.NOFOLLOW | brick.openFlags,
  )
  if (fd < 0 || ctx.uid === 0 || ctx.uid === uid) return fd
  const acl = brick.xattrs.get(fd, ACL_ACCESS_KEY)
  if (acl === -Errno.ENODATA || acl === -Errno.EOPNOTSUPP) return fd
  sys.close(fd)
  return -Errno.EACCES
}

/** Reads and closes the result of `openContent`; undefined after an error or a short read. */
function contentOf(fd: number, size: number): Buffer | undefined | Promise<Buffer | undefined> {
  const content = Buffer.allocUnsafe(size)
  if (fd < 0) return size === 0 ? content : undefined
  if (sys.preadv2(fd, content, 0, sys.RWF_NOWAIT) >= size) {
    sys.close(fd)
    return content
  }
  return sys.preadAsync(fd, content, 0).then(read => {
    sys.close(fd)
    return read === size ? content : undefined
  })
}

function filled(reply: LookupReply, content: Buffer): LookupReply {
  return { ...reply, xdata: (reply.xdata ?? new Dict()).setBytes(LOOKUP_CONTENT, content) }
}

const S_IRUSR = 0o400
const S_IRGRP = 0o040
const S_IROTH = 0o004

/**
 * Search permission on the directory allows a stat but not a read, so the mode bits are checked.
 * A caller whose access depends on its groups or on an ACL has to open the file.
 */
function isWanted(ctx: Ctx, stat: Iatt, limit: number): boolean {
  if (!stat.isRegular || stat.size > Math.min(limit, CONTENT_BYTES_MAX)) return false
  if (ctx.uid === 0) return true
  const needed = ctx.uid === stat.uid ? S_IRUSR : S_IRGRP | S_IROTH
  return (stat.mode & needed) === needed
}
