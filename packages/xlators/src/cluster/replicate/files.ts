/**
 * Fops on open files and directories: open goes to all bricks that are up, a listing to one good
 * replica.
 */

import {
  type ContextKey,
  type Ctx,
  delay,
  Dict,
  entryLoc,
  Errno,
  type Failure,
  failure,
  type Fd,
  type FopArgs,
  type Inode,
  inodeLoc,
  isBrickFault,
  isGone,
  jointNamesLease,
  NAMES_LEASE,
  needsCertainAbsence,
  OpenFlag,
  type Reply,
  type StatfsReply,
  type Subvolume,
} from '@ashlar/core'
import { type ChildMask, has, NO_CHILDREN, only } from '@ashlar/formats'
import { brickOfOffset } from '../shared/listing-progress.ts'
import { failuresIn, NO_QUORUM, openReply, succeeded, whose, worstOf } from '../shared/replies.ts'
import { awaitsEntryHeal, healMissingReplica } from './heal/missing-replica.ts'
import type { InodeState } from './inode-state.ts'
import type { ReadSelector } from './read-selector.ts'
import { decidesChange } from './lookup.ts'
import type { ReplicaSet } from './replica-set.ts'
import type { DataTransactions } from './transaction/data.ts'

/** Opens wait for new replicas during this time after a graph's start. The self-heal daemon can be kept out for half of it. */
const NEW_REPLICAS_MS_MAX = 60_000
const NEW_REPLICAS_POLL_MS = 200

/** Context of a directory fd. */
interface OpenState {
  /** Bricks on which it is open. */
  opened: ChildMask
  /** The brick that serves the current listing; -1 before it begins. */
  listing: number
}

export class Files {
  readonly #set: ReplicaSet
  readonly #selector: ReadSelector
  readonly #data: DataTransactions
  readonly #open: ContextKey<OpenState>
  readonly #waitsUntil: number

  constructor(
    set: ReplicaSet,
    selector: ReadSelector,
    data: DataTransactions,
    open: ContextKey<OpenState>,
  ) {
    this.#set = set
    this.#selector = selector
    this.#data = data
    this.#open = open
    this.#waitsUntil = set.env.clock.monotonic() + NEW_REPLICAS_MS_MAX
  }

  async open(ctx: Ctx, args: FopArgs['open']): Promise<Reply<'open'>> {
    const set = this.#set
    if (!set.hasQuorum(set.up)) return NO_QUORUM
    // Write-behind would acknowledge a write to a file in split-brain, and fail only the close.
    // O_RDWR still opens, so that the replica named by `replica.split-brain-choice` can be read.
    const writeOnly = (args.flags & OpenFlag.ACCMODE) === OpenFlag.WRONLY
    if (writeOnly && this.#hasNoGoodReplica(this.#selector.known(args.loc.inode))) {
      const state = await this.#selector.refresh(ctx, args.loc.inode)
      if (!('ok' in state) && this.#hasNoGoodReplica(state)) return failure(Errno.EIO)
    }
    // O_TRUNC is a data change: it runs as an ftruncate transaction, not as part of the open.
    const truncates = (args.flags & OpenFlag.TRUNC) !== 0
    const request = truncates ? { ...args, flags: args.flags & ~OpenFlag.TRUNC } : args
    const replies = await set.onAll(set.up, child => child.open(ctx, request))
    const isUsable =
      set.hasQuorum(succeeded(replies)) || (await this.#isReadable(ctx, args, succeeded(replies)))
    if (
      !isUsable &&
      (await this.#staysUnhealed(ctx, args.loc.inode, replies, child => child.open(ctx, request)))
    )
      return NO_QUORUM
    const opened = succeeded(replies)
    if (!isUsable && !set.hasQuorum(opened)) {
      const said = worstOf(failuresIn(replies))
      // ESTALE is authoritative only from a quorum: fewer bricks may just have missed the create.
      const gone = whose(replies, set.up, reply => !reply.ok && reply.errno === Errno.ESTALE)
      const isKnown = opened === NO_CHILDREN || said.errno !== Errno.ESTALE || set.hasQuorum(gone)
      return isKnown ? said : NO_QUORUM
    }
    if (truncates) {
      const cut = await this.#data.ftruncate(ctx, { fd: args.fd, offset: 0 })
      if (!cut.ok) return cut
    }
    return openReply(replies, opened)
  }

  /**
   * Repeats an open, and updates its `replies`, while a quorum of the bricks has yet to get the inode. A client
   * that may not create it there waits for the servers (heal/open-inodes.ts). Returns true if it gives up.
   */
  async #staysUnhealed(
    ctx: Ctx,
    { gfid }: Inode,
    replies: (Reply<'open'> | undefined)[],
    open: (child: Subvolume) => Promise<Reply<'open'>>,
  ): Promise<boolean> {
    const set = this.#set
    const { clock } = set.env
    for (let isFirst = true; ; isFirst = false) {
      const holders = succeeded(replies)
      // A new replica gets its ACL after its creation.
      const lacking = whose(
        replies,
        set.all,
        reply => !reply.ok && (isGone(reply) || reply.errno === Errno.EACCES),
      )
      if (holders === NO_CHILDREN || set.hasQuorum(holders) || !set.hasQuorum(lacking)) return false
      const isAwaited = await awaitsEntryHeal(set, gfid, holders, lacking)
      if (isAwaited && isFirst) await healMissingReplica(set, gfid)
      else if (isAwaited) {
        if (clock.monotonic() >= this.#waitsUntil || set.self.graph.brickWaits.hasGivenUp(ctx))
          return true
        await delay(clock, NEW_REPLICAS_POLL_MS)
      }
      await set.onAll(lacking, async (child, index) => (replies[index] = await open(child)))
      if (!isAwaited) return false
    }
  }

  #hasNoGoodReplica(state: InodeState | undefined): boolean {
    const set = this.#set
    if (state === undefined || state.favorite !== undefined || set.up !== set.all) return false
    return state.disputed || state.data === NO_CHILDREN
  }

  /**
   * A read-only open needs just one good replica, if the other reachable bricks have not been
   * healed yet.
   */
  async #isReadable(ctx: Ctx, args: FopArgs['open'], opened: ChildMask): Promise<boolean> {
    const changes = OpenFlag.WRONLY | OpenFlag.RDWR | OpenFlag.TRUNC
    if (opened === NO_CHILDREN || (args.flags & changes) !== 0) return false
    // The failed opens contradict any cached state, and empty heal indices do not cover a deleted file.
    const state = await this.#selector.refresh(ctx, args.loc.inode)
    return !('ok' in state) && (state.data & opened) !== NO_CHILDREN
  }

  async opendir(ctx: Ctx, args: FopArgs['opendir']): Promise<Reply<'opendir'>> {
    const set = this.#set
    if (!set.hasQuorum(set.up)) return NO_QUORUM
    // While the set is in sync one brick is enough; others are opened on demand.
    const one = only(this.#selector.choose(set.dataBricks, args.fd.inode, ctx))
    const agreed = this.#selector.inSync.holds()
    // A names lease is valid only if every brick grants it: any of them could get a new entry.
    const leases = agreed && args.xdata?.has(NAMES_LEASE) === true
    const asked = agreed && !leases ? one : set.up
    let replies = await set.onAll(asked, child => child.opendir(ctx, args))
    if (asked === one && failuresIn(replies).some(each => isBrickFault('opendir', each)))
      replies = await set.onAll(set.up, child => child.opendir(ctx, args))
    // Without a dentry, as after a graph switch, a listing could not tell that a minority is current.
    const { inode } = args.fd
    if (
      !agreed &&
      inode.dentries.size === 0 &&
      (await this.#staysUnhealed(ctx, inode, replies, child => child.opendir(ctx, args)))
    )
      return NO_QUORUM
    const opened = succeeded(replies)
    if (opened === NO_CHILDREN) return worstOf(failuresIn(replies))
    this.#open.set(args.fd, { opened, listing: -1 })
    const lease = leases && asked === set.all ? jointNamesLease(replies) : undefined
    // A brick lacks entries that were created without it before it granted the lease, so confirm
    // that the set is in sync. A later create without it blames the brick, which breaks the lease.
    if (lease !== undefined && !(await this.#selector.inSync.confirmed())) return { ok: true }
    return lease === undefined
      ? { ok: true }
      : { ok: true, xdata: new Dict().setString(NAMES_LEASE, lease) }
  }

  /** The brick to list a directory from: a good one at offset 0, and afterwards the one that has issued the offset. */
  async listingBrick(
    ctx: Ctx,
    fd: Fd,
    offset: bigint,
    failed: ChildMask,
  ): Promise<number | Failure> {
    const set = this.#set
    const state = this.#open.get(fd)
    const issuer = brickOfOffset(set, offset)
    if (offset !== 0n && state !== undefined && state.listing >= 0) {
      const brick = issuer ?? state.listing
      if (!set.isUp(brick)) return failure(Errno.ENOTCONN)
      if (brick === state.listing) return brick
    }
    if (!set.hasQuorum(set.up)) return NO_QUORUM
    const mustBeWhole = needsCertainAbsence({ pargfid: fd.inode.gfid, name: '' })
    const inodeState = await (mustBeWhole || decidesChange(ctx)
      ? this.#selector.refresh(ctx, fd.inode)
      : this.#selector.state(ctx, fd.inode))
    if ('ok' in inodeState) return inodeState
    const unusable = failed | (mustBeWhole ? inodeState.accused : NO_CHILDREN)
    const bricks = issuer === undefined ? this.#listingOrder(ctx, fd.inode, inodeState) : [issuer]
    for (const index of bricks) {
      const refusal = has(unusable, index) ? failure(Errno.EIO) : await this.#openOn(ctx, fd, index)
      if (refusal === undefined) {
        const now = this.#open.get(fd)
        if (now !== undefined) now.listing = index
        return index
      }
      // Only stale bricks follow a current arbiter. They would omit names that it has.
      if (index === set.arbiter && !has(inodeState.accused, index) && !isGone(refusal)) break
    }
    // After add-brick the whole set can lack the directory, and distribute then skips the set.
    const fresh = await this.#selector.refresh(ctx, fd.inode)
    return 'ok' in fresh && isGone(fresh) ? fresh : failure(Errno.EIO)
  }

  /** A current arbiter has all entries, but no sizes. It comes after the current data bricks, and before stale ones. */
  #listingOrder(ctx: Ctx, directory: Inode, state: InodeState): number[] {
    const { arbiter } = this.#set
    const bricks = this.#selector.order(state, directory, ctx, 'data')
    if (arbiter < 0 || has(state.accused, arbiter)) return bricks
    const isStale = (index: number): boolean => has(state.accused, index)
    return [...bricks.filter(index => !isStale(index)), arbiter, ...bricks.filter(isStale)]
  }

  /** Lets another brick take over a listing that restarts at offset 0. */
  listingFailed(fd: Fd): void {
    const state = this.#open.get(fd)
    if (state !== undefined) state.listing = -1
    this.#selector.forget(fd.inode)
  }

  async #openOn(ctx: Ctx, fd: Fd, index: number): Promise<Failure | undefined> {
    const set = this.#set
    const state = this.#open.get(fd)
    if (!set.isUp(index)) return failure(Errno.ENOTCONN)
    if (state !== undefined && has(state.opened, index)) return undefined
    const reply = await set.child(index).opendir(ctx, { loc: inodeLoc(fd.inode), fd })
    if (!reply.ok) return reply
    if (state === undefined) {
      this.#open.set(fd, { opened: only(index), listing: index })
    } else state.opened |= only(index)
    return undefined
  }

  /** Returns the free space of the fullest brick, since every write goes to all. */
  async statfs(ctx: Ctx, args: FopArgs['statfs']): Promise<Reply<'statfs'>> {
    const set = this.#set
    const replies = await set.onAll(set.up & set.dataBricks, async (child, index) => {
      // A GlusterFS brick resolves paths, and can return a false ENOENT after a rename.
      if (!set.isAshlar(index)) await lookUpPath(child, ctx, args.loc.inode)
      return child.statfs(ctx, args)
    })
    let least: StatfsReply | undefined
    for (const reply of replies) {
      if (reply?.ok !== true) continue
      if (least === undefined || available(reply) < available(least)) least = reply
    }
    return least ?? worstOf(failuresIn(replies))
  }
}

/**
 * With quota, a GlusterFS brick never replies to the statfs of a directory that it knows only by its
 * gfid, as when another replica has served the lookups. The statfs itself reports any failure.
 */
async function lookUpPath(child: Subvolume, ctx: Ctx, inode: Inode): Promise<void> {
  const [dentry] = inode.dentries
  if (dentry === undefined) return
  await lookUpPath(child, ctx, dentry.parent)
  await child.lookup(ctx, { loc: entryLoc(dentry.parent, dentry.name, inode) })
}

function available({ statfs }: StatfsReply): number {
  return statfs.bavail * statfs.frsize
}
