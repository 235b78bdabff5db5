/** DisperseSet: the bricks of one disperse set, its geometry and its codec. */

import {
  BufferPool,
  type Ctx,
  type Dict,
  Errno,
  exceeds,
  type Failure,
  failure,
  type Gfid,
  type Iatt,
  type Inode,
  inodeLoc,
  OpenFlag,
  OptionError,
  type OptionValues,
  type Reply,
  S_IFREG,
  type Step,
  Xattrop,
  type XlatorSelf,
} from '@ashlar/core'
import {
  type ChildMask,
  type Delta,
  encodeConfig,
  encodeDelta,
  indices,
  size,
} from '@ashlar/formats'
import { ChildSet } from '../shared/child-set.ts'
import { PostOpBatch } from '../shared/post-op-batch.ts'
import { UnsyncedWrites } from '../shared/unsynced-writes.ts'
import { Codec, DATA_BRICKS_MAX } from './code/codec.ts'
import type { DisperseOptions } from './options.ts'

export type Self = XlatorSelf<DisperseOptions>

/** A buffer with undefined content. `release` allows its reuse; it need not be called. */
export interface Scratch {
  readonly bytes: Buffer
  readonly release: (() => void) | undefined
}

export class DisperseSet extends ChildSet<Self> {
  readonly redundancy: number
  readonly dataCount: number
  readonly stripeBytes: number
  readonly config: Buffer
  readonly codec: Codec
  readonly postOps = new PostOpBatch(this)
  readonly unsynced: UnsyncedWrites = new UnsyncedWrites(this)
  readonly dataBricks: ChildMask = this.all
  readonly #pool = new BufferPool()
  #reads = 0

  constructor(self: Self) {
    super(self)
    this.redundancy = self.options.redundancy ?? 0
    this.dataCount = this.count - this.redundancy
    if (this.redundancy < 1 || this.redundancy >= this.dataCount) {
      throw new OptionError(
        `${self.name}: redundancy must be at least 1 and less than half of ${this.count} subvolumes`,
      )
    }
    if (this.dataCount > DATA_BRICKS_MAX)
      throw new OptionError(`${self.name}: more than ${DATA_BRICKS_MAX} data subvolumes`)
    this.codec = new Codec(this.dataCount, this.count)
    this.stripeBytes = this.codec.stripeBytes
    this.config = encodeConfig(this.count, this.redundancy)
  }

  get options(): OptionValues<DisperseOptions> {
    return this.self.options
  }

  hasQuorum(members: ChildMask): boolean {
    return size(members) >= this.dataCount
  }

  canRestore(holders: ChildMask): boolean {
    return this.hasQuorum(holders)
  }

  hasWriteQuorum(members: ChildMask): boolean {
    return this.hasQuorum(members) && size(members) >= this.options['quorum-count']
  }

  override suffices(members: ChildMask): boolean {
    return this.hasWriteQuorum(members)
  }

  /** The error for too few good bricks: ENOTCONN if too few are up at all, otherwise EIO. */
  get noQuorum(): Failure {
    return failure(this.hasQuorum(this.up) ? Errno.EIO : Errno.ENOTCONN)
  }

  stripeFloor(offset: number): number {
    return offset - (offset % this.stripeBytes)
  }

  stripeCeiling(offset: number): number {
    return this.stripeFloor(offset + this.stripeBytes - 1)
  }

  /** `members` in the order in which a read tries them. */
  readOrder(members: ChildMask, gfid: Gfid): number[] {
    const rotates = this.options['read-policy'] === 'round-robin'
    const start = (rotates ? this.#reads++ : gfid.charCodeAt(15)) % this.count
    const all = indices(members)
    return this.late.last([
      ...all.filter(index => index >= start),
      ...all.filter(index => index < start),
    ])
  }

  /** The attributes of a file, given those of one fragment. */
  fileStat(fragment: Iatt, fileSize: number): Iatt {
    if (!fragment.isRegular) return fragment
    const stat = fragment.clone()
    stat.size = fileSize
    stat.blocks *= this.dataCount
    return stat
  }

  scratch(length: number): Scratch {
    if (!exceeds(this.env, 'unpooledScratchBytes', length))
      return { bytes: Buffer.allocUnsafe(length), release: undefined }
    const memory = this.#pool.take(length)
    return { bytes: memory.subarray(0, length), release: () => this.#pool.give(memory) }
  }

  /** A GlusterFS brick reaches an open file without links only through an fd. */
  xattropStep(inode: Inode, dict: Dict, xdata?: Dict): Extract<Step, { fop: `${string}xattrop` }> {
    const op = Xattrop.ADD_ARRAY64
    if (inode.type !== S_IFREG)
      return { fop: 'xattrop', args: { loc: inodeLoc(inode), op, dict, xdata } }
    const fd = this.self.anonymousFd(inode, OpenFlag.RDWR)
    return { fop: 'fxattrop', args: { fd, op, dict, xdata } }
  }

  /** Adds a delta to the xattrs on each of `members`. */
  addTo(
    members: ChildMask,
    ctx: Ctx,
    inode: Inode,
    deltaOf: (index: number) => Delta,
    xdata?: Dict,
  ): Promise<(Reply<'xattrop'> | undefined)[]> {
    return this.onAll(members, (child, index) => {
      const step = this.xattropStep(inode, encodeDelta(deltaOf(index)), xdata)
      return step.fop === 'xattrop' ? child.xattrop(ctx, step.args) : child.fxattrop(ctx, step.args)
    })
  }
}
