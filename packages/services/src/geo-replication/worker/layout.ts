/** Turns the ranges of a brick's files, which may be fragments, pieces or shards, into ranges of files. */

import {
  Dict,
  Errno,
  forEachConcurrently,
  type Gfid,
  GFID_TO_PATH,
  inodeLoc,
  NULL_GFID,
  type Range,
  type RangeSet,
  SHARD_DIRECTORY,
  SHARD_DIRECTORY_GFID,
  type Subvolume,
  type Volfile,
} from '@ashlar/core'
import { decodeShardXattrs, parseBlockName } from '@ashlar/formats'
import {
  blocksOf,
  type Geometry,
  PIECE_XATTRS,
  readLabel,
  requestingXattrs,
  toFile,
} from '@ashlar/xlators'
import type { RemoteJournal } from '../../remote-journal.ts'
import { FopError, GEO_CTX, GfidVolume, succeeded } from '../volume.ts'
import { type Changes, ObjectChange } from './changes.ts'
import type { Failures } from './failures.ts'
import { traceBlocks } from './untraced.ts'

/** Sending a range of up to this size is cheaper than comparing it. */
const SMALL_RANGE_BYTES = 128 * 1024
/** A longer range of a fragment is mostly data that was written, and not the rest of a stripe. */
const FRAGMENT_BYTES_MIN = 128 * 1024
/** A range of a piece with more blocks is mapped to one range that covers them. */
const PIECE_BLOCKS_MAX = 4096
const LOOKUPS_AT_ONCE = 32

export interface BrickLayout {
  /** The translator of the brick's replica or disperse set, or the brick's own. */
  readonly set: string
  /** So many bricks of the set have journaled every change that a client can see. */
  readonly quorum: number
  /** The bytes of a file for each byte of a fragment. */
  readonly scale: number
  /** The stripe translator above the set. */
  readonly stripe: string | undefined
}

interface Brick {
  readonly journal: RemoteJournal
  readonly layout: BrickLayout
}

/** How sure it is that the secondary lacks the data of a range. */
type Certainty = 'certain' | 'likely' | 'unlikely'

/** By brick id. */
export function layoutsOf({ nodes }: Volfile): Map<string, BrickLayout> {
  const parentOf = (name: string) => nodes.find(({ subvolumes }) => subvolumes.includes(name))
  const layouts = new Map<string, BrickLayout>()
  for (const { name } of nodes.filter(({ type }) => type === 'protocol/client')) {
    const parent = parentOf(name)
    const count = parent?.subvolumes.length ?? 1
    const dispersed = parent?.type === 'cluster/disperse'
    const replicated = parent?.type === 'cluster/replicate'
    const set = dispersed || replicated ? parent.name : name
    const scale = dispersed ? count - Number(parent.options.get('redundancy')) : 1
    const above = parentOf(set)
    const stripe = above?.type === 'cluster/stripe' ? above.name : undefined
    layouts.set(name, { set, quorum: replicated ? Math.ceil(count / 2) : scale, scale, stripe })
  }
  return layouts
}

export class RangeMapper {
  readonly #changes: Changes
  /** The ranges of stripe pieces, by gfid and set. Each file has its own geometry. */
  readonly #pieces = new Map<string, { gfid: Gfid; brick: Brick; change: ObjectChange }>()

  constructor(changes: Changes) {
    this.#changes = changes
  }

  add(brick: Brick, gfid: Gfid, [start, end]: Range, certainty: Certainty): void {
    const { scale, stripe, set } = brick.layout
    let change = this.#changes.object(gfid)
    if (stripe !== undefined && (start > 0 || end < Number.POSITIVE_INFINITY)) {
      const piece = this.#pieces.get(gfid + set) ?? { gfid, brick, change: new ObjectChange() }
      this.#pieces.set(gfid + set, piece)
      change = piece.change
    }
    const length = end - start
    const compares =
      certainty === 'unlikely' ||
      (certainty === 'likely' && length > SMALL_RANGE_BYTES) ||
      (scale > 1 && length < FRAGMENT_BYTES_MIN)
    change[compares ? 'verify' : 'send'].add(start * scale, end * scale)
  }

  /** Maps the ranges that need a lookup. */
  async finish(volume: GfidVolume, failures: Failures): Promise<void> {
    await forEachConcurrently([...this.#pieces.values()], LOOKUPS_AT_ONCE, async piece => {
      const file = this.#changes.object(piece.gfid)
      const label = await labelOf(volume, piece.brick, piece.gfid)
      // The piece has been deleted or migrated.
      if (label === undefined) file.whole = true
      else
        for (const kind of ['send', 'verify'] as const)
          for (const range of piece.change[kind].list()) addPiece(file[kind], label, range)
    })
    const { graph } = volume
    const shard = graph.volfile.nodes.find(({ type }) => type === 'features/shard')
    if (shard === undefined) return
    // Shard hides its xattrs.
    const below = graph.xlator(shard.subvolumes[0] as string) as Subvolume
    await mapShards(new GfidVolume(graph, below), this.#changes, failures)
  }
}

async function labelOf({ graph }: GfidVolume, { journal, layout }: Brick, gfid: Gfid) {
  const { inodes } = graph
  const inode = inodes.ref(inodes.link(inodes.create(), { gfid, type: 0 }))
  const xdata = new Dict().setInt(PIECE_XATTRS, 0)
  const reply = await journal.client.lookup(GEO_CTX, { loc: inodeLoc(inode), xdata })
  inodes.unref(inode)
  return reply.ok ? readLabel(reply.xdata, layout.stripe ?? '') : undefined
}

function addPiece(file: RangeSet, label: Geometry & { index: number }, [start, end]: Range): void {
  const { index, blockSize, coalesce } = label
  if (!coalesce || end === Number.POSITIVE_INFINITY) file.add(toFile(label, index, start), end)
  else if (end - start > PIECE_BLOCKS_MAX * blockSize)
    file.add(toFile(label, index, start), toFile(label, index, end))
  else
    for (const { offset, length } of blocksOf(label, index, { offset: start, length: end - start }))
      file.add(offset, offset + length)
}

/** Replaces the changes of blocks by changes of their files. A base file's own are those of block 0. */
async function mapShards(volume: GfidVolume, changes: Changes, failures: Failures): Promise<void> {
  const blocks = new Map<Gfid, [index: number, change: ObjectChange][]>()
  const addBlock = (base: Gfid, index: number, change: ObjectChange): void => {
    if (!blocks.has(base)) blocks.set(base, [])
    blocks.get(base)?.push([index, change])
  }
  // A block that is created has a range of its own. One that is removed has only this entry.
  for (const [name, { previous }] of changes.entries.get(SHARD_DIRECTORY_GFID) ?? []) {
    const block = parseBlockName(name)
    if (block !== undefined && previous !== NULL_GFID)
      addBlock(block.base, block.index, Object.assign(new ObjectChange(), { whole: true }))
  }
  const untraced = new Map<Gfid, ObjectChange>()
  await forEachConcurrently([...changes.objects], LOOKUPS_AT_ONCE, async ([gfid, change]) => {
    changes.objects.delete(gfid)
    await failures.attempt({ gfid }, async () => {
      const block = await blockOf(volume, gfid)
      if (block === 'untraced') return void untraced.set(gfid, change)
      if (block === undefined || block.index === 0) changes.object(gfid).whole ||= change.whole
      if (block === undefined) changes.objects.set(gfid, change)
      else addBlock(block.base, block.index, change)
    })
  })
  const traced = await traceBlocks(volume, [...untraced.keys()])
  for (const [at, [gfid, change]] of [...untraced].entries()) {
    const block = traced[at]
    if (block instanceof FopError) failures.add({ gfid }, block.message)
    else if (block === undefined) changes.objects.set(gfid, change)
    else addBlock(block.base, block.index, change)
  }
  await forEachConcurrently([...blocks], LOOKUPS_AT_ONCE, async ([gfid, parts]) => {
    await failures.attempt({ gfid }, async () => {
      using base = await volume.find(gfid, requestingXattrs(undefined))
      const size = decodeShardXattrs(base?.xdata)?.blockSize
      if (size === undefined) return
      const file = changes.object(gfid)
      for (const [index, change] of parts) {
        if (change.whole) change.verify.add(0, size)
        for (const kind of ['send', 'verify'] as const)
          for (const [start, end] of change[kind].list(0, size))
            file[kind].add(index * size + start, index * size + end)
      }
    })
  })
}

/** Undefined unless the object is a block or a base file. `untraced`: its brick has no path for it. */
async function blockOf(volume: GfidVolume, gfid: Gfid) {
  using found = await volume.find(gfid, requestingXattrs(undefined))
  if (found?.stat.isRegular !== true) return undefined
  if (decodeShardXattrs(found.xdata) !== undefined) return { base: gfid, index: 0 }
  const reply = await volume.top.getxattr(GEO_CTX, { loc: found.loc, name: GFID_TO_PATH })
  if (!reply.ok && reply.errno === Errno.ENODATA) return 'untraced'
  const path = succeeded(reply, 'find the path').dict.getString(GFID_TO_PATH) ?? ''
  const prefix = `/${SHARD_DIRECTORY}/`
  return path.startsWith(prefix) ? parseBlockName(path.slice(prefix.length)) : undefined
}
