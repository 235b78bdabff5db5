/**
 * ChildSet: the children of a translator that sends each fop to several of them. Tracks which are
 * connected, fans requests out, and issues lock owners. A subclass defines the quorum.
 */

import {
  assert,
  type Capabilities,
  type Ctx,
  type Env,
  type Gfid,
  type Inode,
  LockHandle,
  readLatin1,
  ROOT_CTX,
  setGuardOf,
  setCapabilities,
  type Subvolume,
  type XlatorSelf,
} from '@ashlar/core'
import {
  allChildren,
  type ChildMask,
  has,
  NO_CHILDREN,
  onBehalfOf,
  only,
  where,
  without,
} from '@ashlar/formats'
import { LateReads } from './failover/late-reads.ts'

/** By child: the number of disconnects so far. */
export type Losses = readonly number[]

type AnySelf = Omit<XlatorSelf, 'options'>

export abstract class ChildSet<Self extends AnySelf = AnySelf> {
  readonly self: Self
  readonly children: readonly Subvolume[]
  readonly count: number
  readonly all: ChildMask
  /** The connected children. */
  up: ChildMask = NO_CHILDREN
  /** The children that are down, and for which fops wait (failover/absences.ts). */
  awaited: ChildMask = NO_CHILDREN
  /** The children that are connected, but not up until they have caught up (catch-up/admission.ts). */
  arriving: ChildMask = NO_CHILDREN
  /** The locks that translators above hold on this set. */
  readonly forwardedLocks = new Set<{
    needs(bricks: ChildMask): boolean
    extend(): Promise<void> | undefined
  }>()
  readonly late: LateReads = new LateReads(this)
  /** The children that are Ashlar bricks, as of their last connection. */
  ashlarBricks: ChildMask = NO_CHILDREN
  /** Incremented when a child connects or disconnects, which invalidates cached state. */
  generation = 0
  /** Incremented when a child connects. That child has none of the locks held on the others. */
  arrivals = 0
  /** By child, as of its last connection. */
  readonly #capabilities: Capabilities[] = []
  readonly #losses: number[]
  #lostAt = Number.NEGATIVE_INFINITY
  #owners = 0
  readonly #owner = Buffer.alloc(8)
  #reported: ChildMask = NO_CHILDREN
  #announced = false
  #downDeferred = false

  constructor(self: Self) {
    this.self = self
    this.children = self.children
    this.count = self.children.length
    this.all = allChildren(this.count)
    this.#losses = this.children.map(() => 0)
  }

  /** Whether an operation that succeeded on `members` is valid. */
  abstract hasQuorum(members: ChildMask): boolean

  /** Whether `members` can serve while the other bricks cannot, so that leaving those out is safe. */
  suffices(members: ChildMask): boolean {
    return this.hasQuorum(members) && !this.hasQuorum(without(this.all, members))
  }

  get name(): string {
    return this.self.name
  }

  get env(): Env {
    return this.self.env
  }

  child(index: number): Subvolume {
    return this.children[index] as Subvolume
  }

  /** Call when the child has connected. */
  learnCapabilities(child: Subvolume): void {
    this.#capabilities[child.index] = child.capabilities()
    this.ashlarBricks = where(this.count, index => this.#capabilities[index]?.compounds === true)
  }

  /**
   * The capabilities of the set as a whole. The set splits compounds into transactions, and bricks
   * that disagree would each judge the conditions of an unlink or a mkdir differently.
   */
  capabilities(): Capabilities {
    return setCapabilities(this.#capabilities.filter((_, index) => this.isUp(index)))
  }

  isAshlar(index: number): boolean {
    return has(this.ashlarBricks, index)
  }

  areAshlar(members: ChildMask): boolean {
    return without(members, this.ashlarBricks) === NO_CHILDREN
  }

  isUp(index: number): boolean {
    return has(this.up, index)
  }

  /** A child has connected. */
  gained(index: number): void {
    assert(!has(this.arriving, index), 'a brick is not up while it catches up')
    this.up |= only(index)
    this.generation += 1
    this.arrivals += 1
    this.#publishAbsent()
  }

  /** A child has disconnected, which releases its locks and may lose its unsynced data. */
  lost(index: number): void {
    this.up = without(this.up, only(index))
    this.generation += 1
    this.#losses[index] = (this.#losses[index] as number) + 1
    this.#lostAt = this.env.clock.monotonic()
    this.#publishAbsent()
  }

  #publishAbsent(): void {
    const { absentLeaves, process } = this.self.graph
    const before = absentLeaves.size
    const absent = this.suffices(this.up) ? without(this.all, this.up) : NO_CHILDREN
    for (const { index, name } of this.children) {
      if (has(absent, index)) absentLeaves.add(name)
      else absentLeaves.delete(name)
    }
    if (absentLeaves.size !== before && process.watchesChanges === true)
      this.self.notify({ kind: 'watches-lost' })
  }

  /** Incremented when a child disconnects. */
  get disconnects(): number {
    return this.generation - this.arrivals
  }

  lostWithin(ms: number): boolean {
    return this.env.clock.monotonic() - this.#lostAt < ms
  }

  /** The children that have lost a lock of the handle. */
  lostBy(lock: LockHandle): ChildMask {
    if (lock.isIntact) return NO_CHILDREN
    return where(this.count, index => this.child(index).leaves.some(leaf => lock.isLostOn(leaf)))
  }

  /** A handle for this translator's own locks, with a new owner that acts for the user of `ctx`. */
  newLock(ctx: Ctx): LockHandle {
    return new LockHandle('brick', internalCtx(ctx, this.nextOwner()))
  }

  /** A snapshot for `lostSince`. Whether a lock holds is for `lostBy` to say. */
  get losses(): Losses {
    return [...this.#losses]
  }

  /** The children that have disconnected since the snapshot, even if they have reconnected. */
  lostSince(losses: Losses): ChildMask {
    return where(this.count, index => this.#losses[index] !== losses[index])
  }

  /**
   * Notifies the parents after an event of `from`. They get the first event once every child has
   * reported, according to `serving`. After the first child-up they get `kind`.
   */
  report(
    from: Subvolume,
    serving: boolean,
    kind: 'child-up' | 'child-down' | 'some-descendent-down' | undefined,
  ): void {
    this.#reported |= only(from.index)
    if (this.#announced) {
      if (kind === undefined) return
      // Distribute sends no fop to a subvolume that is down, so none would wait.
      const defers = kind === 'child-down' && this.awaited !== NO_CHILDREN
      if (kind !== 'some-descendent-down') this.#downDeferred = defers
      this.self.notify({ kind: defers ? 'some-descendent-down' : kind })
    } else if (this.#reported === this.all) {
      this.#announced = serving
      this.self.notify({ kind: serving ? 'child-up' : 'child-down' })
    }
  }

  /** Every child has connected, or has failed to. */
  get haveAllReported(): boolean {
    return (this.#reported | this.up) === this.all
  }

  /** Call when a child is no longer awaited. */
  reportDeferred(): void {
    if (!this.#downDeferred || this.awaited !== NO_CHILDREN) return
    this.#downDeferred = false
    this.self.notify({ kind: 'child-down' })
  }

  /** Runs `action` with a reference on the inode of `gfid`. `type` 0 is unknown. */
  async withInode<R>(gfid: Gfid, type: number, action: (inode: Inode) => Promise<R>): Promise<R> {
    const { inodes } = this.self
    const inode = inodes.ref(inodes.link(inodes.create(), { gfid, type }))
    try {
      return await action(inode)
    } finally {
      inodes.unref(inode)
    }
  }

  /** A lock owner that is unique in this process. */
  nextOwner(): string {
    this.#owners += 1
    const owner = this.#owner
    owner.writeUIntLE(this.#owners, 0, 6)
    owner[6] = 0x52 // distinct from the kernel's owners and distribute's
    owner[7] = this.self.graph.id & 0xff
    return readLatin1(owner, 0, owner.length)
  }

  /**
   * Calls all of `members` concurrently. Returns the replies by child, undefined for the others.
   */
  onAll<R>(
    members: ChildMask,
    call: (child: Subvolume, index: number) => Promise<R>,
  ): Promise<(R | undefined)[]> {
    return new Promise((resolve, reject) => {
      const replies: (R | undefined)[] = []
      let left = 0
      for (let index = 0; index < this.count; index += 1) {
        replies.push(undefined)
        if (!has(members, index)) continue
        left += 1
        call(this.child(index), index).then(reply => {
          replies[index] = reply
          left -= 1
          if (left === 0) resolve(replies)
        }, reject)
      }
      if (left === 0) resolve(replies)
    })
  }
}

/** The caller of a translator's own fops: root, acting for the user of `ctx`. */
export function internalCtx(ctx: Ctx, lkOwner: string): Ctx {
  const { pid, priority, client } = ctx
  const guard = setGuardOf(ctx.guard)
  return { ...ROOT_CTX, groups: onBehalfOf(ctx), pid, priority, client, lkOwner, guard }
}
