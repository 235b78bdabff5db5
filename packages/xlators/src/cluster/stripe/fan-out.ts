/** Sends a fop to every piece of a file, and turns a failure of any piece into that of the file. */

import {
  type Ctx,
  type Dict,
  Errno,
  failure,
  type Failure,
  type Fd,
  type Iatt,
  type Inode,
  type Loc,
  NULL_GFID,
  type Subvolume,
} from '@ashlar/core'
import { mergeStats } from './attributes.ts'
import { missingPiece, piecesOf } from './lookup.ts'
import { firstFailure, isAbsent, type Pieces, type StripeSet } from './stripe-set.ts'

/** A regular file, as one fop addresses it. */
export interface StripedFile {
  readonly ok: true
  readonly set: StripeSet
  readonly ctx: Ctx
  readonly loc: Loc
  readonly pieces: Pieces
}

/** Unlike `inodeLoc`, does not compute a path, which reads and writes never need. */
export function pathlessLoc(inode: Inode): Loc {
  return { gfid: inode.gfid, pargfid: NULL_GFID, name: '', path: '', inode, parent: undefined }
}

/** Returns undefined if `loc` is not a regular file. */
export async function stripedFile(
  set: StripeSet,
  ctx: Ctx,
  loc: Loc,
): Promise<StripedFile | Failure | undefined> {
  const pieces = await piecesOf(set, ctx, loc)
  return pieces?.ok === true ? { ok: true, set, ctx, loc, pieces } : pieces
}

/** For fops that only regular files support. */
export async function openFile(set: StripeSet, ctx: Ctx, fd: Fd): Promise<StripedFile | Failure> {
  const file = await stripedFile(set, ctx, pathlessLoc(fd.inode))
  return file ?? failure(fd.inode.isDirectory ? Errno.EISDIR : Errno.EINVAL)
}

/** Returns the replies by piece index, or one failure. */
export async function onPieces<R extends { readonly ok: true }>(
  file: StripedFile,
  call: (child: Subvolume, index: number) => Promise<R | Failure> | R,
): Promise<R[] | Failure> {
  const replies = await Promise.all(file.pieces.children.map(async (child, i) => call(child, i)))
  const failed = firstFailure(replies)
  return failed === undefined
    ? (replies as R[])
    : explain(file, failed, replies[file.pieces.primary])
}

/**
 * A caller would take ENOENT or ESTALE of one piece to mean that the file has been deleted. Only the reply of the
 * `primary` piece means that, whereas a lookup could reach a replica on which the removal is late.
 */
export function explain(
  file: StripedFile,
  failed: Failure,
  primary?: { readonly ok: true } | Failure,
): Promise<Failure> | Failure {
  if (primary !== undefined && isAbsent(primary)) return failure(Errno.ESTALE)
  return isAbsent(failed) ? missingPiece(file.set, file.ctx, file.loc) : failed
}

/** The attributes of each piece, by index. Those in `known` are not requested again. */
export async function statPieces(
  file: StripedFile,
  fd: Fd,
  known: readonly (Iatt | undefined)[] = [],
  xdata?: Dict,
): Promise<Iatt[] | Failure> {
  const replies = await onPieces<{ readonly ok: true; readonly stat: Iatt }>(file, (child, i) => {
    const stat = known[i]
    return stat === undefined || stat.isEmpty
      ? child.fstat(file.ctx, { fd, xdata })
      : { ok: true, stat }
  })
  return 'ok' in replies ? replies : replies.map(reply => reply.stat)
}

export async function statFile(file: StripedFile, fd: Fd, xdata?: Dict): Promise<Iatt | Failure> {
  const stats = await statPieces(file, fd, [], xdata)
  return 'ok' in stats ? stats : mergeStats(file.pieces, stats)
}
