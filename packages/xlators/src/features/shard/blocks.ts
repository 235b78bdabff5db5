/**
 * Blocks: finds, creates and deletes the files in `/.shard`. A missing block reads as zeros, so
 * absence is never cached, and only ENOENT counts as absence.
 */

import {
  confirmGuard,
  type Ctx,
  Dict,
  entryLoc,
  Errno,
  exceeds,
  failure,
  type Failure,
  type Fd,
  type Gfid,
  GfidSource,
  type Iatt,
  type Inode,
  inodeLoc,
  isGone,
  listDirectory,
  type Loc,
  OpenFlag,
  S_IFREG,
  UNLINK_GFID,
  WHOLE_LISTING,
} from '@ashlar/core'
import { blockName, parseBlockName, SHARD_DIRECTORY, SHARD_DIRECTORY_GFID } from '@ashlar/formats'
import { syncEntries } from '../../barriers.ts'
import { hold, isFailure, untilFailure } from './calls.ts'
import { InternalDirectory } from './directory.ts'
import type { Self } from './options.ts'

/** Attempts on a block that lookups find and calls do not. Then EIO, because ESTALE would be about the whole file. */
const ATTEMPTS_MAX = 4
/** Upper bound of `shard-deletion-rate`. */
const PARALLEL_DELETIONS_MAX = 1024
const BLOCK_MODE = S_IFREG | 0o600

export interface Block {
  readonly base: Gfid
  readonly index: number
  /** Anonymous. It holds a reference on the block's inode. */
  readonly fd: Fd
}

/** The blocks `from` up to, but not including, `to`. */
export interface BlockRun {
  readonly base: Gfid
  readonly from: number
  readonly to: number
}

export class Blocks {
  readonly directory: InternalDirectory
  readonly #self: Self
  readonly #gfids: GfidSource
  /** By `keyOf`, least recently used first. */
  readonly #cached = new Map<string, Block>()
  readonly #byGfid = new Map<Gfid, Block>()
  readonly #indicesByBase = new Map<Gfid, Set<number>>()
  readonly #creating = new Map<string, Promise<Failure | undefined>>()

  constructor(self: Self) {
    this.#self = self
    this.#gfids = new GfidSource(self.env.random)
    this.directory = new InternalDirectory(self, SHARD_DIRECTORY, SHARD_DIRECTORY_GFID)
  }

  get size(): number {
    return this.#cached.size
  }

  /** The base file of a cached block. */
  baseOf(gfid: Gfid): Gfid | undefined {
    return this.#byGfid.get(gfid)?.base
  }

  isCached(base: Gfid, index: number): boolean {
    return this.#cached.has(keyOf(base, index))
  }

  /** Calls `use` on a block. Returns undefined if the block is missing and `creates` is false. */
  async use<R extends { readonly ok: true }>(
    ctx: Ctx,
    { base, index, creates }: { base: Gfid; index: number; creates: boolean },
    use: (fd: Fd) => Promise<R | Failure>,
  ): Promise<R | Failure | undefined> {
    const key = keyOf(base, index)
    /** The block that `use` has not found. Only a lookup proves that its unsynced writes are no longer needed. */
    let missed: Gfid | undefined
    const found = (current: Gfid | undefined): undefined => {
      if (missed !== undefined && missed !== current)
        this.#self.graph.lostWrites.removePart(missed, 'missing')
    }
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      if (!this.#cached.has(key)) {
        const failed = await (creates
          ? this.#obtain(ctx, base, index)
          : this.#load(ctx, base, index))
        if (failed?.errno === Errno.ENOENT && !creates) return found(undefined)
        if (failed !== undefined && !isGone(failed)) return failed
      }
      const block = this.#cached.get(key)
      if (block === undefined) continue
      found(block.fd.inode.gfid)
      this.#cached.delete(key)
      this.#cached.set(key, block)
      block.fd.ref()
      const reply = await use(block.fd)
      block.fd.unref()
      const { gfid } = block.fd.inode
      // If a lookup has just found the block again, only one replica lacks its name.
      if (reply.ok ? gfid === missed || !isNameless(reply) : !isGone(reply)) return reply
      // Another client may have truncated the file.
      missed = gfid
      if (this.#cached.get(key) === block) this.#evict(key)
    }
    return failure(Errno.EIO)
  }

  /** The indices of a run that may exist. */
  async candidates(ctx: Ctx, run: BlockRun): Promise<Iterable<number> | Failure> {
    return this.#isListed(run) ? this.#list(ctx, run) : indicesOf(run)
  }

  #isListed({ from, to }: BlockRun): boolean {
    return exceeds(this.#self.env, 'shardProbedBlocks', to - from)
  }

  /** Deletes the blocks of a run, and reports the sectors of each to `freed`. */
  async remove(
    ctx: Ctx,
    run: BlockRun,
    freed?: (sectors: number) => void,
  ): Promise<Failure | undefined> {
    const limit = Math.min(this.#self.options['shard-deletion-rate'], PARALLEL_DELETIONS_MAX)
    // A listing can miss a block that rebalance moves meanwhile, so it is repeated.
    for (let pass = this.#isListed(run) ? 2 : 1; pass > 0; pass--) {
      const indices = await this.candidates(ctx, run)
      if (isFailure(indices)) return indices
      const failed = await untilFailure(indices, limit, async index => {
        const result = await this.#unlink(ctx, run.base, index)
        if (isFailure(result)) return result.errno === Errno.ENOENT ? undefined : result
        freed?.(result.blocks)
        return undefined
      })
      if (failed !== undefined) return failed
    }
    return undefined
  }

  /** Makes the deletions of blocks durable. */
  async sync(ctx: Ctx): Promise<Failure | undefined> {
    const directory = await this.directory.find(ctx)
    if (directory === undefined || isFailure(directory)) return directory
    return syncEntries(this.#self, ctx, this.#self.child, directory)
  }

  /** Call when the file has no blocks from `from` on. A replica that has missed their deletion would still serve them. */
  forget(base: Gfid, from: number): void {
    for (const index of this.#indicesByBase.get(base) ?? []) {
      if (index < from) continue
      const key = keyOf(base, index)
      const { gfid } = (this.#cached.get(key) as Block).fd.inode
      this.#self.graph.lostWrites.removePart(gfid, 'deleted')
      this.#evict(key)
    }
  }

  clear(): void {
    for (const key of this.#cached.keys()) this.#evict(key)
  }

  async #unlink(ctx: Ctx, base: Gfid, index: number): Promise<Iatt | Failure> {
    const { child, inodes } = this.#self
    this.#evict(keyOf(base, index))
    const found = await this.#lookup(ctx, base, index)
    if (isFailure(found)) return found
    // The next holder of the size lock may have created this block, or may do so before the unlink arrives.
    const lost = await confirmGuard(ctx)
    if (lost !== undefined) return lost
    const inode = hold(inodes, found.loc.inode, found.stat)
    const loc = { ...found.loc, gfid: inode.gfid, inode }
    const xdata = new Dict().setGfid(UNLINK_GFID, inode.gfid)
    const reply = await child.unlink(ctx, { loc, xflags: 0, xdata })
    if (reply.ok) this.#self.graph.lostWrites.removePart(inode.gfid, 'deleted')
    inodes.unref(inode)
    return reply.ok ? found.stat : reply
  }

  /** Distribute lists nothing of a subvolume that lacks the directory, so a lookup must first prove that none hides it. */
  async #list(ctx: Ctx, { base, from, to }: BlockRun): Promise<number[] | Failure> {
    const probe = await this.#lookup(ctx, base, 0)
    if (isFailure(probe) && probe.errno !== Errno.ENOENT) return probe
    const directory = await this.directory.find(ctx)
    if (directory === undefined || isFailure(directory)) return directory ?? []
    const indices = new Set<number>()
    const self = this.#self
    for await (const page of listDirectory({
      self,
      child: self.child,
      ctx,
      loc: inodeLoc(directory),
      xdata: new Dict().setInt(WHOLE_LISTING, 1),
    })) {
      if (isFailure(page)) return page
      for (const { name } of page) {
        const block = parseBlockName(name)
        if (block?.base === base && block.index >= from && block.index < to)
          indices.add(block.index)
      }
    }
    return [...indices]
  }

  #lookup(ctx: Ctx, base: Gfid, index: number): Promise<{ loc: Loc; stat: Iatt } | Failure> {
    return this.directory.repairing(ctx, async () => {
      const directory = await this.directory.find(ctx)
      if (directory === undefined || isFailure(directory)) return directory ?? failure(Errno.ENOENT)
      const loc = entryLoc(directory, blockName(base, index), this.#self.inodes.create())
      const reply = await this.#self.child.lookup(ctx, { loc })
      return reply.ok ? { loc, stat: reply.stat } : reply
    })
  }

  async #load(ctx: Ctx, base: Gfid, index: number): Promise<Failure | undefined> {
    const found = await this.#lookup(ctx, base, index)
    if (isFailure(found)) return found
    this.#cache(base, index, found.loc.inode, found.stat)
    return undefined
  }

  /** Concurrent writes to a new block share its creation. */
  #obtain(ctx: Ctx, base: Gfid, index: number): Promise<Failure | undefined> {
    const key = keyOf(base, index)
    const creating =
      this.#creating.get(key) ??
      this.#create(ctx, base, index).finally(() => this.#creating.delete(key))
    this.#creating.set(key, creating)
    return creating
  }

  async #create(ctx: Ctx, base: Gfid, index: number): Promise<Failure | undefined> {
    const directory = await this.directory.obtain(ctx)
    if (isFailure(directory)) return directory
    // A mknod alone would hide a block that is not on its hashed subvolume.
    const missing = await this.#load(ctx, base, index)
    if (missing?.errno !== Errno.ENOENT) return missing
    const loc = entryLoc(directory, blockName(base, index), this.#self.inodes.create())
    const xdata = new Dict().setGfid('gfid-req', this.#gfids.next())
    const args = { loc, mode: BLOCK_MODE, rdev: 0, umask: 0, xdata }
    const reply = await this.#self.child.mknod(ctx, args)
    if (!reply.ok) return reply.errno === Errno.EEXIST ? this.#load(ctx, base, index) : reply
    this.#cache(base, index, loc.inode, reply.stat)
    return undefined
  }

  #cache(base: Gfid, index: number, found: Inode, stat: Iatt): void {
    const self = this.#self
    const key = keyOf(base, index)
    if (this.#cached.get(key)?.fd.inode.gfid === stat.gfid) return
    const inode = hold(self.inodes, found, stat)
    const block = { base, index, fd: self.anonymousFd(inode, OpenFlag.RDWR).bind() }
    self.graph.lostWrites.addPart(inode, base)
    self.inodes.unref(inode)
    this.#evict(key)
    this.#cached.set(key, block)
    this.#byGfid.set(inode.gfid, block)
    this.#indicesByBase.getOrInsert(base, new Set()).add(index)
    for (const oldest of this.#cached.keys()) {
      if (this.#cached.size <= self.options['shard-lru-limit']) break
      this.#evict(oldest)
    }
  }

  #evict(key: string): void {
    const block = this.#cached.get(key)
    if (block === undefined) return
    this.#cached.delete(key)
    this.#byGfid.delete(block.fd.inode.gfid)
    const indices = this.#indicesByBase.get(block.base)
    if (indices?.delete(block.index) === true && indices.size === 0)
      this.#indicesByBase.delete(block.base)
    block.fd.unref()
  }
}

/** A deleted block still serves calls if a daemon has it open, or if a power failure has kept its gfid handle. */
function isNameless(reply: { ok: true; stat?: Iatt; poststat?: Iatt }): boolean {
  const stat = reply.poststat ?? reply.stat
  return stat?.isRegular === true && stat.nlink === 0
}

function keyOf(base: Gfid, index: number): string {
  return base + index
}

function* indicesOf({ from, to }: BlockRun): Generator<number> {
  for (let index = from; index < to; index++) yield index
}
