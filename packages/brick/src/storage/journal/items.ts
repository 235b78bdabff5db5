/** The entries, objects and ranges that a fop is about to change. A fop that fails may have run in part. */

import {
  changesOf,
  type FopArgs,
  type Gfid,
  type Inode,
  LINKTO_KEY,
  type Loc,
  missedRangeIn,
  nameByteLength,
  NULL_GFID,
  OpenFlag,
  type PlainFop,
} from '@ashlar/core'
import { type Item, NAME_BYTES_MAX } from '@ashlar/formats'
import type { Brick } from '../posix/brick.ts'

/** Ranges are widened to whole pages, so that small writes share a record. */
const PAGE_BYTES = 4096

/** Replicate and disperse update these for other changes, and disperse even for a read. */
const BOOKKEEPING = /^trusted\.(afr|ec)\./

type EntryItem = Extract<Item, { kind: 'entry' }>

/** The state of a brick before a fop. */
export interface BrickView {
  sizeOf(inode: Inode): number
  appends(write: FopArgs['writev']): boolean | number
  /** None if the fop cannot reach the entry either. */
  entryOf(loc: Loc): EntryItem[]
}

export function itemsOf(brick: Brick, fop: PlainFop, args: FopArgs[PlainFop]): readonly Item[] {
  const view: BrickView = {
    sizeOf: inode => (typeof brick.object(inode) === 'number' ? 0 : brick.stat.size),
    appends: write => brick.appends(write),
    entryOf: loc => entryOf(brick, loc),
  }
  return itemsIn(view, fop, args)
}

export function itemsIn(view: BrickView, fop: PlainFop, args: FopArgs[PlainFop]): readonly Item[] {
  const change = changesOf(fop, args)
  if (change === undefined) return []
  if (!('loc' in change)) {
    const { gfid } = change.inode
    if (change.kind === 'counters' && [...change.dict.keys()].every(key => BOOKKEEPING.test(key))) {
      const missed = missedRangeIn(args.xdata)
      const again =
        missed === undefined ? [] : [range(gfid, missed.start, missed.end - missed.start)]
      return [{ kind: 'object', gfid } as const, ...again].map(item => ({
        ...item,
        origin: 'heal',
      }))
    }
    if (change.kind !== 'data') return [{ kind: 'object', gfid }]
    const appends = fop === 'writev' && view.appends(args as FopArgs['writev'])
    if (appends === false) return [range(gfid, change.offset, change.length)]
    const size = view.sizeOf(change.inode)
    // After a read error, the disk may still answer storage, which then writes at either place.
    return [tail(gfid, appends === true ? size : Math.min(size, change.offset))]
  }
  const entries = view.entryOf(change.loc)
  if (change.kind === 'rename') return [...view.entryOf(change.oldloc), ...entries]
  if (change.kind === 'link') return [...entries, { kind: 'object', gfid: change.inode.gfid }]
  const previous = entries[0]?.previous
  if (change.kind === 'remove' || previous === undefined) return entries
  const truncates = fop === 'create' && ((args as FopArgs['create']).flags & OpenFlag.TRUNC) !== 0
  // Heal and rebalance delete a file or a whole tree, and create it again with the same gfid.
  const emptied =
    previous === NULL_GFID ? args.xdata?.getGfid('gfid-req') : truncates ? previous : undefined
  if (emptied === undefined) return entries
  // A linkto file has the gfid of a file whose data has not changed.
  const linkto = args.xdata?.has(LINKTO_KEY) === true
  return [...entries, { ...tail(emptied, 0), ...(linkto && { origin: 'rebalance' }) }]
}

/** For a fop that was running when the first consumer subscribed. An append's offset is unknown by now. */
export function itemsAfter(brick: Brick, fop: PlainFop, args: FopArgs[PlainFop]): readonly Item[] {
  const write = args as FopArgs['writev']
  return fop === 'writev' && brick.appends(write) !== false
    ? [tail(write.fd.inode.gfid, 0)]
    : itemsOf(brick, fop, args)
}

export function tail(gfid: Gfid, offset: number): Item {
  return range(gfid, offset, Number.POSITIVE_INFINITY)
}

function range(gfid: Gfid, offset: number, length: number): Item {
  const start = Math.max(0, offset - (offset % PAGE_BYTES))
  const end = Math.ceil((offset + length) / PAGE_BYTES) * PAGE_BYTES
  return { kind: 'range', gfid, offset: start, length: end - start }
}

function entryOf(brick: Brick, loc: Loc): EntryItem[] {
  const entry = brick.entry(loc)
  if (typeof entry === 'number' || nameByteLength(entry.name) > NAME_BYTES_MAX) return []
  return [
    { kind: 'entry', gfid: entry.parent, name: entry.name, previous: brick.storedGfid(entry) },
  ]
}
