/**
 * Lookup. The first child decides which object a name leads to. Its counterparts on the other
 * children are identified by gfid, so an interrupted rename leaves a file readable.
 */

import {
  type Ctx,
  Dict,
  Errno,
  failure,
  type Failure,
  type FopArgs,
  gfidText,
  hasLinktoMode,
  type Loc,
  type LookupReply,
  type Reply,
  S_IFREG,
  type Subvolume,
  UNLINKED_LOOKUP,
} from '@ashlar/core'
import { evenIfNameless } from '../shared/heal/nameless.ts'
import { fenceXdata, ReadFence } from '../shared/read-fence.ts'
import { mergeStats } from './attributes.ts'
import { isPieceXattr, readLabel, requestLabel } from './piece-xattrs.ts'
import { ACL_KEYS, createDirectories, repairPermissions, samePermissions } from './repair.ts'
import { asRoot, gfidOf, isAbsent, type Pieces, type StripeSet } from './stripe-set.ts'

const ACL_REQUEST = Dict.from(Object.fromEntries(ACL_KEYS.map(key => [key, 0])))

/** Of a lookup whose file is deleted meanwhile. */
const ATTEMPTS_MAX = 4
/** Compare it by identity. */
const DELETED: Failure = Object.freeze(failure(Errno.ESTALE))

export async function lookup(
  set: StripeSet,
  ctx: Ctx,
  args: FopArgs['lookup'],
): Promise<Reply<'lookup'>> {
  const isByName = args.loc.name !== '' && !args.loc.inode.linked
  for (let attempt = 1; ; attempt++) {
    const reply = await lookUpPieces(set, ctx, args)
    // A rename may have replaced the file, and its name has then never been missing.
    if (reply !== DELETED || !isByName || attempt === ATTEMPTS_MAX) return reply
  }
}

async function lookUpPieces(
  set: StripeSet,
  ctx: Ctx,
  args: FopArgs['lookup'],
): Promise<Reply<'lookup'>> {
  const { loc } = args
  const own = requestLabel(ACL_REQUEST.clone(), set.self.name)
  if (args.xdata?.has(UNLINKED_LOOKUP) === true) own.setUint(UNLINKED_LOOKUP, 1)
  const xdata = own.clone().merge(args.xdata)
  const pending = set.rest.map(child => child.lookup(ctx, { loc, xdata: own }))
  const [found, ...named] = await Promise.all([set.first.lookup(ctx, { loc, xdata }), ...pending])
  if (!found.ok) return found
  if (!found.stat.isRegular && !found.stat.isDirectory) return withoutOwnKeys(found, args.xdata)

  const byGfid = set.gfidLoc(found.stat.gfid, loc.inode)
  const others = await Promise.all(
    named.map(async (reply, i) => {
      const settled = reply.ok ? reply.stat.gfid === byGfid.gfid : reply.errno === Errno.ENOTCONN
      const child = set.rest[i] as Subvolume
      return settled ? reply : child.lookup(asRoot(ctx), { loc: byGfid, xdata: own })
    }),
  )
  if (others.some(reply => reply.ok && !samePermissions(found, reply)))
    await repairPermissions(set, ctx, byGfid)
  if (found.stat.isDirectory) {
    if (loc.name !== '' && others.some(isAbsent)) await createDirectories(set, ctx, loc)
    return withoutOwnKeys(found, args.xdata)
  }
  let replies = [found, ...others]
  let pieces = assemble(set, replies)
  if (pieces === undefined) {
    // A replica that a heal has just created lacks the label, and one that it has not reached lacks the piece.
    const fenced = fenceXdata(ReadFence.OWN_READS).merge(own)
    replies = await Promise.all(
      set.children.map(child => child.lookup(asRoot(ctx), { loc: byGfid, xdata: fenced })),
    )
    pieces = assemble(set, replies)
    replies[0] = replies[0]?.ok === true ? { ...found, stat: replies[0].stat } : found
  }
  const file = await describeFile(set, ctx, loc, replies, pieces)
  return file.ok ? withoutOwnKeys(file, args.xdata) : file
}

/** `replies` is by child; the first has succeeded. */
async function describeFile(
  set: StripeSet,
  ctx: Ctx,
  loc: Loc,
  replies: readonly Reply<'lookup'>[],
  pieces: Pieces | undefined,
): Promise<Reply<'lookup'>> {
  const found = replies[0] as LookupReply
  const { gfid } = found.stat
  if (pieces !== undefined) {
    set.remember(loc.inode, gfid, { ...pieces, isProvisional: hasLinktoMode(found.stat) })
    const stats = pieces.children.map(child => (replies[child.index] as LookupReply).stat)
    return { ...found, stat: mergeStats(pieces, stats) }
  }
  const unanswered = replies.find(reply => !reply.ok && !isAbsent(reply))
  if (unanswered !== undefined) return unanswered
  const error = await missingPiece(set, ctx, set.gfidLoc(gfid, loc.inode))
  if (error.errno !== Errno.EIO) return error
  // The lookup succeeds so that the file can be deleted. With a size of 0 the kernel would send no
  // read, and the file would appear empty instead of failing.
  set.remember(loc.inode, gfid, error)
  const stat = found.stat.clone()
  stat.size = Math.max(stat.size, 1)
  return { ...found, stat }
}

/**
 * Returns undefined unless every piece is present once and all agree on the geometry. Children
 * without a piece are allowed: GlusterFS could raise the stripe count of a volume with files.
 */
function assemble(set: StripeSet, replies: readonly Reply<'lookup'>[]): Pieces | undefined {
  const labels = replies.map(reply =>
    reply.ok ? readLabel(reply.xdata, set.self.name) : undefined,
  )
  const [primary] = labels
  if (primary === undefined || primary.count > labels.length) return undefined
  const { blockSize, count, coalesce } = primary
  const byIndex = new Map<number, Subvolume>()
  for (const child of set.children) {
    const label = labels[child.index]
    if (label === undefined) continue
    const agrees =
      label.blockSize === blockSize && label.count === count && label.coalesce === coalesce
    if (!agrees || byIndex.has(label.index)) return undefined
    byIndex.set(label.index, child)
  }
  if (byIndex.size < count) return undefined
  const children = Array.from({ length: count }, (_, index) => byIndex.get(index) as Subvolume)
  return { ok: true, blockSize, count, coalesce, children, primary: primary.index }
}

/** The error for an absent piece: ESTALE if the file has been deleted, otherwise EIO. */
export async function missingPiece(set: StripeSet, ctx: Ctx, loc: Loc): Promise<Failure> {
  const gfid = gfidOf(loc)
  const again = await set.first.lookup(asRoot(ctx), { loc: set.gfidLoc(gfid, loc.inode) })
  if (!again.ok) return isAbsent(again) ? DELETED : again
  set.self.env.log.error('a piece of a striped file is missing or has invalid xattrs', {
    gfid: gfidText(gfid),
  })
  return failure(Errno.EIO)
}

function withoutOwnKeys(reply: LookupReply, requested: Dict | undefined): LookupReply {
  if (reply.xdata === undefined) return reply
  const xdata = new Dict()
  for (const [key, value] of reply.xdata) {
    const own = isPieceXattr(key) || (ACL_KEYS.includes(key) && requested?.has(key) !== true)
    if (!own) xdata.set(key, value)
  }
  return { ...reply, xdata }
}

/** The pieces of a regular file, looked up if they are not known; undefined for any other type. */
export async function piecesOf(
  set: StripeSet,
  ctx: Ctx,
  loc: Loc,
): Promise<Pieces | Failure | undefined> {
  const { inode } = loc
  if (inode.linked && inode.type !== 0 && inode.type !== S_IFREG) return undefined
  const known = set.pieces.get(inode)
  if (known?.ok === true && known.isProvisional !== true) return known
  const target = set.gfidLoc(gfidOf(loc), inode)
  const found = await lookup(set, asRoot(ctx), { loc: target, xdata: evenIfNameless() })
  if (!found.ok) return found
  return found.stat.isRegular ? set.pieces.get(target.inode) : undefined
}
