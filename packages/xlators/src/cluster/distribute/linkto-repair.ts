/**
 * Repairs linkto files after a lookup on all subvolumes: removes stale ones and creates a missing
 * one.
 */

import {
  type Ctx,
  delay,
  Errno,
  type Failure,
  inodeLoc,
  isGone,
  type Loc,
  type LookupReply,
  parseVolfile,
  type Subvolume,
} from '@ashlar/core'
import { markedPhase, OPEN_FD_COUNT } from '@ashlar/formats'
import { lookupName } from './contested-entries.ts'
import { lookupXdata } from './directories/directory-view.ts'
import { acquire } from './locks/held-locks.ts'
import { placementOn } from './directories/layout-check.ts'
import { isLinkto, linktoTarget, makeLinkto, removeStaleLinkto, replaceLinkto } from './linkto.ts'
import { migrateLock, namespaceLocks } from './locks/locks.ts'
import { isDurablyGone, syncName } from './name-sync.ts'
import { type Distribution, internalCtx, newInodeLoc } from './volume.ts'

/** A subvolume's entry for the name. */
export interface Found {
  readonly child: Subvolume
  readonly reply: LookupReply
}

/** How long a lookup waits for the newest volfile. */
const VOLFILE_MS = 2000

/**
 * True if one of `links` may lead to a subvolume that add-brick has added, and that this client has not
 * learnt of yet. Removing that linkto file would hide the file from the other clients.
 */
export async function mayLeadToNewSubvolume(
  volume: Distribution,
  links: readonly Found[],
): Promise<boolean> {
  const { env, graph } = volume.self
  const unknown = links
    .filter(({ reply }) => linktoTarget(volume, reply.xdata) === undefined)
    .map(({ reply }) => reply.xdata?.getString(volume.linktoKey))
  if (unknown.length === 0 || graph.process.newestVolfile === undefined) return false
  const text = await Promise.race([graph.process.newestVolfile(), delay(env.clock, VOLFILE_MS)])
  return text === undefined || parseVolfile(text).nodes.some(({ name }) => unknown.includes(name))
}

/**
 * Removes stale linkto files that no client has open; they would make a create fail. A linkto file
 * that another client has just created ahead of its data file looks the same, so this needs the
 * entry lock. Without `wait` it does nothing on contention.
 */
export async function dropStaleLinks(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  links: readonly Found[],
  { wait } = { wait: false },
): Promise<void> {
  const hashed = volume.hashedChild(loc.parent, loc.name)
  const unused = links.filter(({ reply }) => isUnused(reply))
  if (loc.name === '' || loc.parent === undefined || hashed === undefined) return
  if (unused.length === 0 || volume.childUp[hashed.index] !== true) return
  const name = namespaceLocks(hashed, inodeLoc(loc.parent), loc.name)
  const locks = await acquire(volume, ctx, name, { wait })
  if (!locks.ok) return
  using _held = locks
  if (await mayLayoutBeStale(volume, ctx, loc, hashed)) return
  await Promise.all(
    unused.map(async ({ child }) => {
      if (await isStale(volume, ctx, loc, { child, hashed }))
        await removeStaleLinkto(ctx, loc, child)
    }),
  )
}

/** After a fix-layout, a repair by the cached layout would remove the linkto file that is needed. */
async function mayLayoutBeStale(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  hashed: Subvolume,
): Promise<boolean> {
  return loc.parent === undefined || (await placementOn(volume, ctx, loc, hashed)) !== 'current'
}

/**
 * True if the entry is still a linkto file, and is not on the hashed subvolume or has no data file.
 * It is checked again because a GlusterFS brick blocks even a conditional unlink if a locked file
 * has replaced it.
 */
async function isStale(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  { child, hashed }: { child: Subvolume; hashed: Subvolume },
): Promise<boolean> {
  const args = { loc: newInodeLoc(loc), xdata: lookupXdata(volume, undefined) }
  const link = await child.lookup(internalCtx(ctx), args)
  if (!link.ok || !isLinkto(volume, link.stat, link.xdata)) return false
  const target = linktoTarget(volume, link.xdata)
  if (child !== hashed || target === undefined || target === child) return true
  const there = await target.lookup(internalCtx(ctx), args)
  if (!there.ok) return isGone(there) && isDurablyGone(volume, ctx, target, loc)
  return isLinkto(volume, there.stat, there.xdata) || there.stat.gfid !== link.stat.gfid
}

/**
 * Call after EEXIST, which would contradict a lookup that has just found the name free. That lookup may have left a
 * stale linkto file. Returns true if the call is worth repeating, or the error of the sync that must precede the removal.
 */
export async function freeStaleName(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  hashed: Subvolume,
): Promise<boolean | Failure> {
  if (!volume.absent.wasMissed(loc)) return false
  const reply = await lookupName(volume, ctx, hashed, loc)
  if (!reply.ok) return isGone(reply)
  if (!isLinkto(volume, reply.stat, reply.xdata)) return false
  const target = linktoTarget(volume, reply.xdata)
  if (target === undefined || !isGone(await lookupName(volume, ctx, target, loc))) return false
  const unsynced = await syncName(volume, ctx, target, loc)
  if (unsynced !== undefined) return unsynced
  await dropStaleLinks(volume, ctx, loc, [{ child: hashed, reply }], { wait: true })
  return true
}

/**
 * Ensures a linkto file on the hashed subvolume if the file is cached elsewhere, and removes all
 * others.
 */
export async function repairLinkto(
  volume: Distribution,
  ctx: Ctx,
  loc: Loc,
  file: Found,
  links: readonly Found[],
): Promise<void> {
  const hashed = volume.hashedChild(loc.parent, loc.name)
  if (loc.name === '' || loc.parent === undefined || hashed === undefined) return
  const valid = links.find(
    ({ child, reply }) =>
      child === hashed &&
      linktoTarget(volume, reply.xdata) === file.child &&
      reply.stat.gfid === file.reply.stat.gfid,
  )
  // Only the copy of an interrupted migration leads a drain of its subvolume to the marked source.
  const { stat, xdata } = file.reply
  const isCopy = ({ child, reply }: Found): boolean =>
    markedPhase(stat) === 'copying' &&
    child === linktoTarget(volume, xdata) &&
    reply.stat.gfid === stat.gfid
  // Without its linkto file the name is missing, so a wrong one stays until its successor can be created.
  const wrong = links.find(link => link.child === hashed && link !== valid)
  await dropStaleLinks(
    volume,
    ctx,
    loc,
    links.filter(link => link.child !== hashed && !isCopy(link)),
  )
  if (hashed === file.child || valid !== undefined || volume.childUp[hashed.index] !== true) return
  const name = namespaceLocks(hashed, inodeLoc(loc.parent), loc.name)
  // A migration to the hashed subvolume would use the new linkto file as its destination.
  using inode = volume.self.inodes.ref(volume.self.inodes.link(volume.self.inodes.create(), stat))
  const migration = wrong === undefined ? [] : [migrateLock(file.child, inodeLoc(inode))]
  const locks = await acquire(volume, ctx, [...migration, ...name], { wait: false })
  if (!locks.ok) return
  using _held = locks
  if (await mayLayoutBeStale(volume, ctx, loc, hashed)) return
  const args = { loc: newInodeLoc(loc), xdata: lookupXdata(volume, undefined) }
  const [there, still] = await Promise.all([
    hashed.lookup(internalCtx(ctx), args),
    file.child.lookup(internalCtx(ctx), args),
  ])
  if (!still.ok || still.stat.gfid !== stat.gfid) return
  const request = { loc, gfid: stat.gfid, on: hashed, to: file.child, owner: stat }
  if (!there.ok) {
    if (there.errno === Errno.ENOENT) await makeLinkto(volume, ctx, request)
  } else if (
    wrong !== undefined &&
    isUnused(there) &&
    (await isStale(volume, ctx, loc, { child: hashed, hashed }))
  )
    await replaceLinkto(volume, locks.guard(ctx), request, there.stat.gfid)
}

function isUnused({ xdata }: LookupReply): boolean {
  return (xdata?.getNumber(OPEN_FD_COUNT) ?? 0) === 0
}
