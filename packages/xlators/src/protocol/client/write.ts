/**
 * writev. An Ashlar brick decides for each write whether it is an append. A GlusterFS brick appends
 * if and only if the fd was opened with O_APPEND, so a write that differs needs another fd there.
 */

import {
  type Ctx,
  failure,
  type FopArgs,
  isAppend,
  OpenFlag,
  type Reply,
  WRITE_IN_PLACE,
} from '@ashlar/core'
import { fopProgram } from '@ashlar/wire'
import type { Link } from './link.ts'
import { BRICK_CREDENTIAL } from './peer.ts'
import { appendsUnopened, openLate } from './recovery.ts'
import { FD_ANONYMOUS } from './remote-fd.ts'

const P = fopProgram.procedures

type Write = FopArgs['writev']

export function writev(link: Link, ctx: Ctx, args: Write): Promise<Reply<'writev'>> {
  // A compound opens its fds before it collects the steps.
  if (link.collecting !== undefined || !appendsUnopened(link, args))
    return writeOpened(link, ctx, args)
  return openLate(link, args.fd).then(refused =>
    refused === 0 ? writeOpened(link, ctx, args) : failure(refused),
  )
}

function writeOpened(link: Link, ctx: Ctx, args: Write): Promise<Reply<'writev'>> {
  const number = link.writableNumber(args.fd)
  if (typeof number !== 'number') return Promise.resolve(number)
  // On an Ashlar brick a write's own flags decide whether it appends, and not those of its fd.
  return link.peer.capabilities.isAshlar
    ? send(link, ctx, args, number, args.flags)
    : writeToGlusterfs(link, ctx, args, number)
}

async function writeToGlusterfs(
  link: Link,
  ctx: Ctx,
  args: Write,
  number: number,
): Promise<Reply<'writev'>> {
  const { fd } = args
  const flags = args.flags & ~WRITE_IN_PLACE
  const appends = isAppend(args)
  if (appends === ((fd.flags & OpenFlag.APPEND) !== 0)) return send(link, ctx, args, number, flags)
  // The other fd lacks the O_SYNC of the original, so the write carries it.
  const synced = flags | (fd.flags & OpenFlag.SYNC)
  if (!appends) return send(link, ctx, args, FD_ANONYMOUS, synced)
  const { gfid } = fd.inode
  const open = { gfid, flags: OpenFlag.WRONLY | OpenFlag.APPEND, xdata: undefined }
  const opened = await link.call(P.OPEN, ctx, open)
  // The file was unlinked or made read-only since it was opened: only the original fd can write.
  if ('ok' in opened) return send(link, ctx, args, number, flags)
  const reply = await send(link, ctx, args, opened.fd, synced)
  // A disconnect fails the write and has already released the fd.
  if (link.peer.ready)
    link.peer.rpc.cast(
      fopProgram,
      P.RELEASE,
      { gfid, fd: opened.fd, xdata: undefined },
      BRICK_CREDENTIAL,
    )
  return reply
}

async function send(
  link: Link,
  ctx: Ctx,
  { fd, data, offset, xdata }: Write,
  number: number,
  flags: number,
): Promise<Reply<'writev'>> {
  const { gfid } = fd.inode
  const size = data.length
  const reply = await link.call(P.WRITE, ctx, {
    gfid,
    fd: number,
    offset,
    size,
    flags,
    xdata,
    data,
  })
  if ('ok' in reply) return reply
  const { prestat, poststat } = reply
  return { ok: true, xdata: reply.xdata, prestat, poststat, written: reply.ret }
}
