/** StripeSet: the children of one stripe translator, and the state that its fops share. */

import {
  assert,
  BufferPool,
  type ContextKey,
  type Ctx,
  type Failure,
  type Gfid,
  type Inode,
  isGone,
  type Loc,
  NULL_GFID,
  type Subvolume,
  type XlatorSelf,
} from '@ashlar/core'
import { type ChildMask, has } from '@ashlar/formats'
import { ChildSet, internalCtx } from '../shared/child-set.ts'
import type { EagerInodeLock } from '../shared/eager-inode-lock.ts'
import type { EndLock } from './end-lock.ts'
import type { Geometry } from './geometry.ts'
import {
  type BlockSizeRule,
  blockSizeFor,
  parseStripeBlockSizes,
  type stripeOptions,
} from './options.ts'

export type Self = XlatorSelf<typeof stripeOptions>

/** Where the pieces of a regular file are. */
export interface Pieces extends Geometry {
  /** Those of a linkto file, whose successor can have another geometry. Each fop reads the labels again. */
  readonly isProvisional?: boolean
  readonly ok: true
  /** By piece index, which the xattrs decide, not the order in the volfile. */
  readonly children: readonly Subvolume[]
  /** The index of the piece on the first child. */
  readonly primary: number
}

export class StripeSet extends ChildSet<Self> {
  /** Authoritative for names, attributes, xattrs and locks. */
  readonly first: Subvolume
  readonly rest: readonly Subvolume[]
  /** The result of the last lookup of a regular file: its pieces, or EIO if one is missing. */
  readonly pieces: ContextKey<Pieces | Failure>
  /** The last append of this client to a file. */
  readonly appending: ContextKey<Promise<unknown>>
  /** The lock of this client's other writes to a file. */
  readonly sharedEnds: ContextKey<EagerInodeLock<EndLock>>
  /** This client has synced each piece of the file, so no power failure can remove one. */
  readonly durable: ContextKey<true>
  readonly buffers = new BufferPool()
  #blockSizes: readonly BlockSizeRule[]

  constructor(self: Self) {
    super(self)
    this.first = self.child
    this.rest = self.children.slice(1)
    this.pieces = self.contextKey()
    this.appending = self.contextKey()
    this.sharedEnds = self.contextKey()
    this.durable = self.contextKey()
    this.#blockSizes = parseStripeBlockSizes(self.options['block-size'])
  }

  /** With its first child a stripe can list directories; its files then fail one by one. */
  hasQuorum(members: ChildMask): boolean {
    return has(members, this.first.index)
  }

  reconfigure(): void {
    this.#blockSizes = parseStripeBlockSizes(this.self.options['block-size'])
  }

  areUp(children: readonly Subvolume[]): boolean {
    return children.every(child => this.isUp(child.index))
  }

  /** The pieces that a new file at `path` gets. */
  newPieces(path: string): Pieces {
    const blockSize = blockSizeFor(this.#blockSizes, path)
    const { coalesce } = this.self.options
    return this.piecesWith({ blockSize, count: this.children.length, coalesce })
  }

  piecesWith(geometry: Geometry): Pieces {
    return { ...geometry, ok: true, children: this.children.slice(0, geometry.count), primary: 0 }
  }

  /**
   * Records the pieces on `inode` and on the inode that the table has for `gfid`, if that is
   * another.
   */
  remember(inode: Inode, gfid: Gfid, pieces: Pieces | Failure): void {
    if (pieces.ok) {
      assert(new Set(pieces.children).size === pieces.count, 'each piece has a child of its own')
      assert(pieces.children[pieces.primary] === this.first, 'the first child has a piece')
    }
    if (!inode.linked) this.pieces.set(inode, pieces)
    const linked = this.self.inodes.find(gfid)
    if (linked !== undefined) this.pieces.set(linked, pieces)
  }

  /**
   * The caller with a lock owner of its own. Its signal is dropped, so that an unlock is always
   * sent.
   */
  lockOwner(ctx: Ctx): Ctx {
    return { ...ctx, lkOwner: this.nextOwner(), signal: undefined }
  }

  /** Addresses an object by gfid. `unlinked` stands in for an inode that the table lacks. */
  gfidLoc(gfid: Gfid, unlinked?: Inode): Loc {
    const { inodes } = this.self
    const inode = inodes.find(gfid) ?? (unlinked?.linked === false ? unlinked : inodes.create())
    return { gfid, pargfid: NULL_GFID, name: '', path: '', inode, parent: undefined }
  }

  /** The name of `loc` without any expectation of its gfid. */
  nameLoc(loc: Loc): Loc {
    return { ...loc, gfid: NULL_GFID, inode: this.self.inodes.create() }
  }
}

/** ENOENT by name, ESTALE by gfid. */
export function isAbsent(reply: { readonly ok: true } | Failure): boolean {
  return !reply.ok && isGone(reply)
}

export function firstFailure(replies: readonly ({ ok: true } | Failure)[]): Failure | undefined {
  return replies.find((reply): reply is Failure => !reply.ok)
}

/** The caller for repairs and for the translator's own queries. */
export function asRoot(ctx: Ctx): Ctx {
  return { ...internalCtx(ctx, ctx.lkOwner), time: ctx.time, guard: ctx.guard }
}

export function gfidOf(loc: Loc): Gfid {
  return loc.gfid === NULL_GFID ? loc.inode.gfid : loc.gfid
}
