/**
 * readdir and readdirp: lists a directory's subvolumes sequentially. A subdirectory is listed from
 * its hashed subvolume only, so that it appears once. Linkto files are hidden, and so is the copy of a migration
 * while its source is authoritative. A listing that has skipped a subvolume that is down returns
 * the entries of the others, and then ENOTCONN instead of its end.
 *
 * A reader with an entry lease (core/names-lease.ts) also receives the hidden entries, without
 * attributes: a name that exists on one subvolume only, or is moving between two, must not be
 * cached as absent. It receives a subdirectory's attributes with the entry of the last subvolume.
 * Facts: `dht_do_readdir`, xlators/cluster/dht/src/dht-common.c.
 */

import {
  type Ctx,
  decodeDirectoryOffset,
  Dict,
  type DirentPlus,
  EMPTY_IATT,
  Errno,
  failure,
  type FopArgs,
  NAMES_LEASE,
  type ReaddirpReply,
  type Reply,
  type Subvolume,
  WHOLE_LISTING,
} from '@ashlar/core'
import { hideMarks } from '@ashlar/formats'
import { mayKeepName } from '../contested-entries.ts'
import { CONTESTED_KEY } from '../contested-mark.ts'
import { asDirectory } from '../directories/directory-stats.ts'
import { MDS_BYTES } from '../directories/directory-view.ts'
import { overdueNames, revealDirectories } from './hidden-directories.ts'
import { isLinktoEntry, LINKTO_BYTES_MAX } from '../linkto.ts'
import type { RequestPage } from './listing-prefetch.ts'
import { keepsFile, sourceOfListed } from '../migration/unfinished-copy.ts'
import type { Distribution } from '../volume.ts'

const DT_DIR = 4
/**
 * The subvolume lacks the directory. A GlusterFS brick returns ENOTDIR after a lookup has raced
 * with a rename of the directory: its gfid handle then has the old name.
 */
const LACKING: ReadonlySet<number> = new Set([Errno.ENOENT, Errno.ESTALE, Errno.ENOTDIR])
const DOWN = failure(Errno.ENOTCONN)
/** Following subvolumes whose first page is requested in parallel with a subvolume's own. */
const SUBVOLUMES_AHEAD = 8
const NAME_ONLY = { stat: EMPTY_IATT, dict: undefined }

/** The subvolume of an offset, which encodes the position of its leaf. */
function childOf(volume: Distribution, offset: bigint): Subvolume | undefined {
  const leaves = volume.self.graph.leaves
  if (offset === 0n) return volume.children[0]
  const leaf = leaves[decodeDirectoryOffset(offset, leaves.length).leaf]
  return volume.children.find(child => leaf !== undefined && child.leaves.includes(leaf))
}

export async function readdirp(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['readdirp'],
): Promise<Reply<'readdirp'>> {
  const xdata = (args.xdata?.clone() ?? new Dict()).setUint(volume.linktoKey, LINKTO_BYTES_MAX)
  const leased = xdata.delete(NAMES_LEASE)
  const complete = xdata.delete(WHOLE_LISTING)
  if (leased && !volume.single) xdata.setUint(volume.mdsKey, MDS_BYTES)
  if (!volume.single) xdata.setUint(CONTESTED_KEY, 0)
  if (args.offset === 0n) {
    volume.beginListing(args.fd)
    volume.partialListings.begin(args.fd)
    volume.ahead.rewind(args.fd)
  }
  const first = childOf(volume, args.offset)
  if (first === undefined) return failure(Errno.EINVAL)
  const ask = (from: Subvolume, at: bigint): Promise<Reply<'readdirp'>> =>
    from.readdirp(ctx, { fd: args.fd, size: args.size, offset: at, xdata })
  let child: Subvolume = first
  let offset = args.offset
  let answered = false
  let isPartial = args.offset !== 0n && volume.partialListings.has(args.fd, first.index)
  for (;;) {
    const next: Subvolume | undefined = volume.children[child.index + 1]
    const asked = volume.self.env.clock.monotonic()
    let reply: Reply<'readdirp'> = DOWN
    if (volume.single || volume.childUp[child.index] === true) {
      const page: Promise<Reply<'readdirp'>> =
        volume.ahead.take(args.fd, child, { offset, size: args.size }) ?? ask(child, offset)
      if (offset === 0n) prefetchFirstPages(volume, args, child, ask)
      reply = await page
    }
    if (!reply.ok) {
      if (reply.errno === Errno.ENOTCONN) {
        if (complete || next === undefined) return reply
        volume.partialListings.add(args.fd)
        isPartial = true
      } else if (!LACKING.has(reply.errno)) return reply
      if (next === undefined) {
        if (isPartial) return DOWN
        const lacksIt = reply.errno === Errno.ENOTDIR || answered
        return lacksIt ? { ok: true, entries: [], eof: true } : reply
      }
      child = next
      offset = 0n
      continue
    }
    answered = true
    const ended = reply.eof || reply.entries.length === 0
    if (!leased && !volume.single) {
      const seen = reply.entries.filter(each => isSubdirectory(volume, each)).map(each => each.name)
      const names = overdueNames(volume, { fd: args.fd, child, names: seen, ended })
      if (names.length > 0 && (await revealDirectories(volume, ctx, { fd: args.fd, child, names })))
        continue
    }
    const entries: DirentPlus[] = []
    for (const entry of reply.entries) {
      const source = volume.single ? undefined : sourceOfListed(volume, entry)
      if (leased && isSubdirectory(volume, entry)) {
        const askedAt = reply.askedAt ?? asked
        const whole = volume.directories.add(args.fd, { index: child.index, entry, askedAt })
        const { stat, dict } = whole ?? NAME_ONLY
        entries.push({ ...entry, stat, dict })
      } else if (entry.dict?.has(CONTESTED_KEY) === true && isShown(volume, args, child, entry)) {
        const name = { pargfid: args.fd.inode.gfid, name: entry.name }
        if (await mayKeepName(volume, ctx, child, name)) entries.push({ ...entry, ...NAME_ONLY })
      } else if (source !== undefined && isShown(volume, args, child, entry)) {
        // The source lists the file. A client that took the copy for it would write only there.
        const name = { pargfid: args.fd.inode.gfid, name: entry.name }
        const isKept = await keepsFile(volume, ctx, source, name)
        if (isKept === false) entries.push(shown(volume, child, entry))
        else if (isKept === undefined || leased) entries.push({ ...entry, ...NAME_ONLY })
      } else if ((complete && entry.type === DT_DIR) || isShown(volume, args, child, entry))
        entries.push(shown(volume, child, entry))
      else if (leased) entries.push({ ...entry, stat: EMPTY_IATT, dict: undefined })
    }
    prefetch(volume, args, { child, offset, reply, ended }, ask)
    const lastShown = entries.at(-1)
    if (ended && (next !== undefined || isPartial) && lastShown !== undefined)
      volume.ahead.ended(args.fd, child, { offset: lastShown.offset, size: args.size })
    if (lastShown !== undefined)
      return {
        ok: true,
        entries,
        eof: ended && next === undefined && !isPartial,
        isPartial,
        xdata: reply.xdata,
        askedAt: reply.askedAt,
      }
    if (!ended) {
      const last = reply.entries.at(-1)?.offset ?? offset
      // A subvolume whose offset does not advance would be listed for ever.
      if (last === offset) return failure(Errno.EIO)
      offset = last
    } else if (next === undefined) {
      return isPartial ? DOWN : { ok: true, entries: [], eof: true, xdata: reply.xdata }
    } else {
      child = next
      offset = 0n
    }
  }
}

/** Requests the first pages of the subvolumes after `child`: a small directory has no others. */
function prefetchFirstPages(
  volume: Distribution,
  { fd, size }: FopArgs['readdirp'],
  { index }: Subvolume,
  ask: RequestPage,
): void {
  for (const later of volume.children.slice(index + 1, index + 1 + SUBVOLUMES_AHEAD))
    if (volume.childUp[later.index] === true) volume.ahead.askFirst(fd, later, size, ask)
}

/** Prefetches this subvolume's next pages, and those of the next subvolume. */
function prefetch(
  volume: Distribution,
  args: FopArgs['readdirp'],
  at: { child: Subvolume; offset: bigint; reply: ReaddirpReply; ended: boolean },
  ask: RequestPage,
): void {
  const last = at.reply.entries.at(-1)
  if (!at.ended && last !== undefined) {
    volume.ahead.ask(args.fd, at.child, { offset: last.offset, size: args.size }, ask)
  }
  const next = volume.children[at.child.index + 1]
  if (at.offset === 0n && next !== undefined && volume.childUp[next.index] === true) {
    volume.ahead.ask(args.fd, next, { offset: 0n, size: args.size }, ask)
  }
}

/** True for a subdirectory, which every subvolume lists. */
function isSubdirectory(volume: Distribution, { name, type }: DirentPlus): boolean {
  return !volume.single && type === DT_DIR && name !== '.' && name !== '..'
}

function isShown(
  volume: Distribution,
  args: FopArgs['readdirp'],
  child: Subvolume,
  entry: DirentPlus,
): boolean {
  if (entry.name === '.' || entry.name === '..') return volume.single || child === volume.firstUp()
  if (isLinktoEntry(volume, entry)) return false
  if (volume.single) return true
  if (entry.type !== DT_DIR) return !volume.isUncertain(args.fd.inode, entry.name)
  const hashed = volume.listedChild(args.fd, entry.name)
  if (hashed !== undefined && volume.childUp[hashed.index] === true) return child === hashed
  return child === volume.firstUp()
}

function shown(volume: Distribution, child: Subvolume, entry: DirentPlus): DirentPlus {
  if (entry.dict?.delete(volume.linktoKey) === true) hideMarks(entry.stat)
  if (entry.type !== DT_DIR) {
    if (!volume.single && !entry.stat.isEmpty) volume.listed.note(entry.stat.gfid, child)
    return entry
  }
  // One subvolume's attributes of a directory are incomplete, especially its times. The reader
  // looks it up.
  if (!volume.single) return { ...entry, stat: EMPTY_IATT }
  if (entry.stat !== EMPTY_IATT) asDirectory(entry.stat)
  return entry
}

export async function readdir(
  volume: Distribution,
  ctx: Ctx,
  args: FopArgs['readdir'],
): Promise<Reply<'readdir'>> {
  return readdirp(volume, ctx, args)
}
