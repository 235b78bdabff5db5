/** readv and seek on a sharded file. */

import {
  type Ctx,
  Errno,
  type Failure,
  failure,
  type Fd,
  type FopArgs,
  OpenFlag,
  type ReadReply,
  type Reply,
  Seek,
  unguarded,
} from '@ashlar/core'
import { piecesOf } from '@ashlar/formats'
import type { Blocks } from './blocks.ts'
import { asRoot, isFailure } from './calls.ts'
import type { Self } from './options.ts'
import type { Caller, ShardedFile } from './sharded-file.ts'

/** A seek inspects at most so many blocks, and reports the rest of the file as data. */
const SEEK_BLOCKS_MAX = 1024

/** One fop on a sharded file. */
export interface Io extends Caller {
  readonly self: Self
  readonly blocks: Blocks
  readonly file: ShardedFile
}

/** Block 0 uses the caller's fd and credentials. Returns undefined for a missing block. */
export function onBlock<R extends { readonly ok: true }>(
  io: Io & { readonly fd: Fd },
  index: number,
  creates: boolean,
  call: (ctx: Ctx, fd: Fd) => Promise<R | Failure>,
): Promise<R | Failure | undefined> {
  if (index === 0) return call(io.ctx, io.fd)
  const root = asRoot(io.ctx)
  // Other fops share the lookup and the creation of a block, which need no lock.
  return io.blocks.use(unguarded(root), { base: io.file.inode.gfid, index, creates }, fd =>
    call(root, fd),
  )
}

export async function readv(
  io: Io & { readonly fd: Fd },
  args: FopArgs['readv'],
): Promise<Reply<'readv'>> {
  const { file, self } = io
  const { offset, flags, xdata } = args
  if ((args.fd.flags & OpenFlag.ACCMODE) === OpenFlag.WRONLY && offset >= file.blockSize)
    return failure(Errno.EBADF)
  // Another client may have enlarged the file.
  let current = file.lock.isCurrent
  if (!current && offset + args.size > file.visibleSize) {
    const failed = await file.refresh(io)
    if (failed !== undefined) return failed
    current = true
  }
  const length = Math.max(0, Math.min(args.size, file.visibleSize - offset))
  const pieces = [...piecesOf(offset, length, file.blockSize)]
  const replies = await Promise.all(
    pieces.map(piece =>
      onBlock<ReadReply>(io, piece.index, false, (ctx, fd) =>
        self.child.readv(ctx, { fd, size: piece.length, offset: piece.offset, flags, xdata }),
      ),
    ),
  )
  const failed = replies.find(isFailure)
  if (failed !== undefined) return failed
  const parts = replies as (ReadReply | undefined)[]
  const [first] = parts
  if (first?.data.length === length) {
    const eof = offset + length >= file.visibleSize
    return { ok: true, data: first.data, stat: file.attributes(), eof, done: first.done }
  }
  const data = Buffer.alloc(length)
  let copied = 0
  for (const [i, part] of parts.entries()) {
    copied += part?.data.copy(data, pieces[i]?.start) ?? 0
    part?.done?.()
  }
  // A gap is a hole, unless another client has truncated the file.
  const stale = copied < length && !current ? await file.refresh(io) : undefined
  if (stale !== undefined) return stale
  const valid = data.subarray(0, Math.max(0, file.visibleSize - offset))
  return {
    ok: true,
    data: valid,
    stat: file.attributes(),
    eof: offset + length >= file.visibleSize,
  }
}

export async function seek(
  io: Io & { readonly fd: Fd },
  { offset, what }: FopArgs['seek'],
): Promise<Reply<'seek'>> {
  const { file, self } = io
  if (what !== Seek.DATA && what !== Seek.HOLE) return failure(Errno.EINVAL)
  const failed = await file.refresh(io)
  if (failed !== undefined) return failed
  const { visibleSize: size, blockSize } = file
  if (offset < 0 || offset >= size) return failure(Errno.ENXIO)
  let inspected = 0
  for (const piece of piecesOf(offset, size - offset, blockSize)) {
    const at = offset + piece.start
    if (++inspected > SEEK_BLOCKS_MAX) return { ok: true, offset: what === Seek.DATA ? at : size }
    const isCached = io.blocks.isCached(file.inode.gfid, piece.index)
    const found = await onBlock(io, piece.index, false, async (ctx, fd) => {
      // Only its attributes show that a cached block has been deleted.
      const [sought, inspection] = await Promise.all([
        self.child.seek(ctx, { fd, offset: piece.offset, what }),
        isCached ? self.child.fstat(ctx, { fd }) : { ok: true as const },
      ])
      if (!sought.ok && sought.errno !== Errno.ENXIO) return sought
      return inspection.ok ? { ...inspection, sought } : inspection
    })
    if (found?.ok === false) return found
    const reply = found?.sought
    if (reply?.ok !== true) {
      if (what === Seek.HOLE) return { ok: true, offset: at }
    } else if (reply.offset < piece.offset + piece.length) {
      return { ok: true, offset: at + reply.offset - piece.offset }
    }
  }
  return what === Seek.HOLE ? { ok: true, offset: size } : failure(Errno.ENXIO)
}
