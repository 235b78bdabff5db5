/**
 * ReadSelector: chooses the read subvolume of an inode, and refreshes the inode's readable
 * replicas.
 *
 *   state cached, no brick up or down since ───────▶ the cached good replicas
 *   else: refresh = lookup of the gfid on all ─────▶ interpret the changelogs, cache the result
 *
 * The volume's read policy picks one of the good replicas; a failed or late read goes to the others.
 */

import {
  type ContextKey,
  type Ctx,
  delay,
  Dict,
  EMPTY_IATT,
  entryLoc,
  Errno,
  failure,
  type Failure,
  type Fd,
  type Gfid,
  GFID_BYTES,
  hasDataXattr,
  type Iatt,
  type Inode,
  inodeLoc,
  isBrickFault,
  isGone,
  type LookupReply,
  OUT_OF_SYNC_MS_MAX,
  type PlainFop,
  type Reply,
  ROOT_CTX,
  type Subvolume,
  valueText,
  writeGfid,
} from '@ashlar/core'
import {
  BAD_INODE,
  type ChildMask,
  type Existence,
  first,
  has,
  indices,
  judgeExistence,
  NO_CHILDREN,
  only,
  type Sighting,
  without,
} from '@ashlar/formats'
import type { Use } from '../shared/failover/index.ts'
import { READ_FENCE_KEY } from '../shared/read-fence.ts'
import { NO_QUORUM, succeeded, whose } from '../shared/replies.ts'
import { requestRemovals, sightingOf } from '../shared/sightings.ts'
import { InSyncCheck } from './in-sync-check.ts'
import { favoriteOf } from './heal/split-brain.ts'
import {
  type ReplicaReply,
  type InodeState,
  hasNoName,
  interpret,
  type Interpretation,
} from './inode-state.ts'
import { superFastHash } from './read-hash.ts'
import type { ReplicaSet } from './replica-set.ts'
import {
  haveEqualStats,
  type Changed,
  isCrossed,
  joinedStat,
  replyOfChange,
} from './reply-attributes.ts'
import type { SplitBrainChoices } from './split-brain-choice.ts'
import { gfidLoc } from './transaction/lock-calls.ts'

const INODELK_COUNT = 'glusterfs.inodelk-count'
const PATHINFO = 'trusted.glusterfs.pathinfo'
/** Without `inodeStates`, bricks do not report a removal in progress, so a refresh is repeated after these pauses. */
const REMOVAL_PAUSES_MS = [1, 10, 100]
const NO_GOOD_REPLICA = failure(Errno.EIO)
/** Scratch buffer for the gfid that read-hash-mode hashes. */
const HASHED = Buffer.alloc(GFID_BYTES)
const HASHED_VIEW = new DataView(HASHED.buffer, HASHED.byteOffset, HASHED.length)

/** The inputs of the read policy; both Inode and Iatt provide them. */
interface Identified {
  readonly gfid: Gfid
  readonly isDirectory: boolean
}

/** The part of an inode that a fop reads. */
export type ReadKind = 'data' | 'metadata'
/** The same, or a file's size: from the replica's length, or from an xattr. */
export type Sought = ReadKind | 'size' | 'size-xattr'

/** A stat behind the read fence, such as that of a size under a lock of shard or stripe. */
interface Fenced {
  readonly fenced: Sought
}

/**
 * Which replica serves a stat when none is good for both data and metadata. A file's size must
 * match the data that reads return. Where the size is an xattr, a stale one would cut the file.
 */
export function statKind({ isDirectory }: Inode, xdata?: Dict): Sought | Fenced {
  if (isDirectory) return 'metadata'
  const kind = hasDataXattr(xdata) ? 'size-xattr' : 'size'
  return xdata?.has(READ_FENCE_KEY) === true ? { fenced: kind } : kind
}

/** True for a failure that shows neither the replica nor its absence. */
export function isUnread(reply: Reply<'lookup'> | undefined): boolean {
  return reply?.ok === false && !isGone(reply) && reply.errno !== Errno.ENODATA
}

export class ReadSelector {
  readonly #set: ReplicaSet
  readonly #states: ContextKey<InodeState>
  readonly #choices: SplitBrainChoices
  readonly inSync: InSyncCheck
  /** Bricks of this host. */
  #local: ChildMask = NO_CHILDREN
  /** Inode states cached before this time are valid only while the set is in sync. */
  #refreshRequiredAt = Number.NEGATIVE_INFINITY
  /** Reads in flight, by child. */
  readonly #reading: number[]

  constructor(set: ReplicaSet, states: ContextKey<InodeState>, choices: SplitBrainChoices) {
    this.#set = set
    this.#states = states
    this.#choices = choices
    this.inSync = new InSyncCheck(set)
    this.#reading = Array.from({ length: set.count }, () => 0)
  }

  /** Finds out, for choose-local, whether a brick that has come up is on this host. */
  async locate(index: number): Promise<void> {
    const set = this.#set
    const loc = inodeLoc(set.self.inodes.root)
    const reply = await set.child(index).getxattr(ROOT_CTX, { loc, name: PATHINFO })
    const entry = reply.ok ? reply.dict.get(PATHINFO) : undefined
    const text = entry === undefined ? undefined : valueText(entry)
    // `<POSIX(brick):host:path>`
    const host = text === undefined ? undefined : /^<POSIX\(.*?\):([^:]*):/.exec(text)?.[1]
    const { hostname } = set.self.graph.process
    this.#local = host === hostname ? this.#local | only(index) : without(this.#local, only(index))
  }

  /** The inode's cached state, unless a new generation or epoch has invalidated it. */
  known(inode: Inode): InodeState | undefined {
    const state = this.#states.get(inode)
    if (state?.generation !== this.#set.generation) return undefined
    return state.epoch === this.inSync.epoch ? state : undefined
  }

  /**
   * Like `known`, but also recent enough. While the set is in sync, any new blame starts a new
   * epoch. While it is not, further blame goes unnoticed, so the state expires after a second.
   */
  current(inode: Inode): InodeState | undefined {
    const state = this.known(inode)
    if (state === undefined || this.inSync.holds()) return state
    const since = Math.max(
      this.#refreshRequiredAt,
      this.#set.env.clock.monotonic() - OUT_OF_SYNC_MS_MAX,
    )
    return state.cachedAt > since ? state : undefined
  }

  /**
   * Called when an application gets a POSIX lock. It must then read all earlier writes, including
   * those of a client that was disconnected from a brick which this client still reaches. Any
   * cached inode state may predate those writes.
   */
  requireRefresh(): void {
    this.#refreshRequiredAt = this.#set.env.clock.monotonic()
    this.inSync.renew()
  }

  /** Caches that every replica of the inode is good. */
  cacheAllGood(inode: Inode): void {
    const { generation, dataBricks } = this.#set
    this.cache(inode, generation, {
      data: dataBricks,
      metadata: dataBricks,
      accused: NO_CHILDREN,
      accusedMetadata: NO_CHILDREN,
      disputed: false,
      needsHeal: false,
    })
  }

  /** Caches the interpreted replies of a lookup that was sent at `cachedAt`. */
  cache(
    inode: Inode,
    generation: number,
    found: Interpretation,
    cachedAt = this.#set.env.clock.monotonic(),
  ): InodeState {
    const { data, metadata, accused, accusedMetadata, disputed, favorite, hasUnread } = found
    // A lookup on the blamed brick alone would contradict what this client has already seen and built on.
    if ((accused | accusedMetadata) !== NO_CHILDREN) this.inSync.blamed()
    const { epoch } = this.inSync
    const state = {
      data,
      metadata,
      accused,
      accusedMetadata,
      disputed,
      favorite,
      hasUnread,
      isNameless: found.isNameless,
      generation,
      epoch,
      cachedAt,
    }
    this.#states.set(inode, state)
    return state
  }

  /** Caches the state of a new inode that was created on the bricks `made`. */
  cacheNew(inode: Inode, generation: number, made: ChildMask): void {
    const { arbiter, all } = this.#set
    const data = arbiter < 0 ? made : without(made, only(arbiter))
    this.cache(inode, generation, {
      data,
      metadata: data,
      accused: without(all, made),
      accusedMetadata: NO_CHILDREN,
      disputed: false,
      needsHeal: false,
    })
  }

  /** Records in the cached state that `members` have missed a change. */
  blame(inode: Inode, members: ChildMask, what: ReadKind | 'both'): void {
    if (members === NO_CHILDREN) return
    this.inSync.blamed()
    this.#set.unsyncedBlame.add(inode.gfid, members)
    const state = this.#states.get(inode)
    if (state === undefined) return
    this.#states.set(inode, {
      ...state,
      data: what === 'metadata' ? state.data : without(state.data, members),
      metadata: what === 'data' ? state.metadata : without(state.metadata, members),
      accused: what === 'metadata' ? state.accused : state.accused | members,
      accusedMetadata: what === 'data' ? state.accusedMetadata : state.accusedMetadata | members,
    })
  }

  /**
   * Runs a call on `members` that blames `blamed`, and updates the cached state before and
   * after it. A blamed brick may reconnect meanwhile, and a refresh may read the changelogs just
   * before the blame is written.
   */
  blaming<R>(
    { blamed, of, what }: { blamed: ChildMask; of: readonly Inode[]; what: ReadKind },
    members: ChildMask,
    call: (child: Subvolume, index: number) => Promise<R>,
  ): Promise<(R | undefined)[]> {
    if (blamed === NO_CHILDREN) return this.#set.onAll(members, call)
    for (const inode of of) this.blame(inode, blamed, what)
    return this.#set.onAll(members, call).then(replies => {
      for (const inode of of) this.blame(inode, blamed, what)
      return replies
    })
  }

  forget(inode: Inode): void {
    this.#states.set(inode, undefined)
  }

  /** The xdata of a lookup that requests the changelog and the inodelk count. */
  changelogXdata(xdata?: Dict): Dict {
    return this.#set.requestChangelog(xdata).setUint(INODELK_COUNT, 0)
  }

  /** Derives the good replicas from the replies to such lookups. */
  interpret(replies: readonly (Reply<'lookup'> | undefined)[]): Interpretation {
    const found = interpret(
      this.#set,
      replies.map(reply => (reply?.ok === true ? this.replicaReply(reply) : undefined)),
    )
    const split = found.data === NO_CHILDREN || found.metadata === NO_CHILDREN
    if (!split) return found
    const hasPolicy = this.#set.options['favorite-child-policy'] !== 'none'
    const favorite = hasPolicy ? favoriteOf(this.#set, replies) : undefined
    return { ...found, favorite, hasUnread: replies.some(isUnread) }
  }

  replicaReply(reply: LookupReply): ReplicaReply {
    const { xdata, stat } = reply
    return {
      stat,
      changelog: this.#set.changelog(xdata),
      bad: xdata?.has(BAD_INODE) === true,
      locked: (xdata?.getNumber(INODELK_COUNT) ?? 0) > 0,
    }
  }

  /** True if a read can rely on these replies to a lookup, whatever the other bricks would add. */
  suffice(replies: readonly (Reply<'lookup'> | undefined)[]): boolean {
    if (!this.#set.suffices(succeeded(replies))) return false
    const { data, metadata } = this.interpret(replies)
    return (data & metadata) !== NO_CHILDREN
  }

  /** Inode refresh: reads the inode's changelog from all bricks that are up. A read skips late ones. */
  refresh(ctx: Ctx, inode: Inode, use: Use = 'change'): Promise<InodeState | Failure> {
    return this.#refresh(ctx, inode, use, 0)
  }

  async #refresh(ctx: Ctx, inode: Inode, use: Use, attempt: number): Promise<InodeState | Failure> {
    const set = this.#set
    const { generation } = set
    const began = set.env.clock.monotonic()
    const loc = gfidLoc(inode)
    const xdata = requestRemovals(set, this.changelogXdata())
    const caller: Ctx = { ...ctx, uid: 0, gid: 0, groups: [] }
    const fd = openFdOf(inode)
    const replies = await set.queryAll(
      set.up,
      async (child): Promise<Reply<'lookup'>> => {
        if (fd === undefined) return child.lookup(caller, { loc, xdata })
        // An unlinked file is reachable only through its open fd.
        const reply = await child.fstat(caller, { fd, xdata })
        return reply.ok ? { ...reply, postparent: EMPTY_IATT } : reply
      },
      some => use === 'read' && this.suffice(some),
    )
    const answered = succeeded(replies)
    if (answered === NO_CHILDREN) {
      return replies.find((reply): reply is Failure => reply?.ok === false) ?? NO_QUORUM
    }
    const found = this.interpret(replies)
    if (set.hasQuorum(answered)) return this.cache(inode, generation, found, began)
    const subject = fd === undefined ? 'inode' : 'open-file'
    const sighting = sightingOf(set, replies, found.accused | found.accusedMetadata)
    const existence = await this.#existence(ctx, inode, { ...sighting, subject })
    if (existence === 'exists') return this.cache(inode, generation, found, began)
    if (existence === 'gone') return failure(Errno.ESTALE)
    // An Ashlar brick reports a recent removal, so only a GlusterFS brick is worth a pause.
    const pauseMs = REMOVAL_PAUSES_MS[attempt]
    if (pauseMs === undefined || set.areAshlar(without(sighting.lacking, found.accused)))
      return NO_QUORUM
    await delay(set.env.clock, pauseMs)
    return this.#refresh(ctx, inode, use, attempt + 1)
  }

  /** Consults the inode's directories until one decides. */
  async #existence(ctx: Ctx, inode: Inode, sighting: Sighting): Promise<Existence> {
    const set = this.#set
    let existence = judgeExistence(set, sighting)
    for (const { parent, name } of inode.dentries) {
      if (existence !== 'undecided' || sighting.lacking === NO_CHILDREN) break
      const state = await this.state(ctx, parent)
      if ('ok' in state) continue
      // A brick that lacks the directory is neither good nor blamed.
      const current = without(state.data | state.metadata, state.accused)
      const loc = entryLoc(parent, name, set.self.inodes.create())
      const replies = await set.onAll(sighting.holders & current, child =>
        child.lookup(ROOT_CTX, { loc }),
      )
      const named = whose(replies, current, reply => reply.ok && reply.stat.gfid === inode.gfid)
      existence = judgeExistence(set, { ...sighting, current, named })
    }
    return existence
  }

  /**
   * True if a brick of `done`, on which a fop succeeded, had a good replica before it. Otherwise
   * stale replicas would blame the good ones that failed: a split-brain. Refreshes the inode,
   * because another client may have blamed a brick since the state was cached.
   */
  async hadGoodReplica(
    ctx: Ctx,
    inode: Inode,
    kind: ReadKind | 'entry',
    done: ChildMask,
  ): Promise<boolean> {
    const before = this.#states.get(inode)
    const found = await this.refresh(ctx, inode)
    // Without a quorum for the refresh, fall back to the earlier state.
    const state = 'ok' in found ? before : found
    if (state === undefined) return false
    // An arbiter can be good for entries, but never for data.
    const good = kind === 'entry' ? without(this.#set.all, state.accused) : state[kind]
    return (done & good) !== NO_CHILDREN
  }

  /** The inode's state: cached if still valid, else refreshed. */
  async state(ctx: Ctx, inode: Inode, use: Use = 'change'): Promise<InodeState | Failure> {
    const known = this.current(inode)
    if (known !== undefined) return known
    if (!this.inSync.holds() || this.#mayBeUnlisted(inode)) return this.refresh(ctx, inode, use)
    this.cacheAllGood(inode)
    return this.known(inode) as InodeState
  }

  /**
   * True if empty heal indices prove nothing about this inode. A file that any client has unlinked
   * while it is open leaves the indices unhealed, whatever its changelogs say. A file that has just
   * been opened for the first time still had an entry then.
   */
  #mayBeUnlisted(inode: Inode): boolean {
    if (openFdOf(inode) === undefined) return false
    return inode.dentries.size === 0 || this.#states.get(inode) !== undefined
  }

  /** The good replicas for a kind of read, in the order in which to try them. */
  order(state: InodeState, inode: Inode, ctx: Ctx, kind: Sought): number[] {
    const up = this.#set.up
    const both = state.data & state.metadata & up
    const wanted = both === NO_CHILDREN ? this.chosenBy(inode, up) : undefined
    if (wanted !== undefined) return [wanted]
    const attributes = state.metadata & up
    const directory = inode.isDirectory
    if (state.disputed && !directory) return []
    const byAttributes =
      kind === 'size-xattr' || (kind === 'metadata' && (directory || attributes !== NO_CHILDREN))
    const good = both !== NO_CHILDREN ? both : byAttributes ? attributes : state.data & up
    // A directory without a complete replica is still listed, since the entries that it shows do
    // exist. Not while a brick is down or failing, which may have the complete replica: a program that
    // compares directories would take the missing entries as deleted.
    const isIncomplete =
      directory && good === NO_CHILDREN && up === this.#set.all && state.hasUnread !== true
    const rotten = kind === 'size' && state.data === NO_CHILDREN
    const usable = isIncomplete ? attributes : rotten ? without(attributes, state.accused) : good
    if (usable === NO_CHILDREN) return []
    const chosen = this.choose(usable, inode, ctx)
    return [chosen, ...indices(without(usable, only(chosen)))]
  }

  /**
   * The reply of a change. A brick that took part may have missed earlier changes, so the inode's
   * attributes come from its good replicas. Returns a promise only if the inode needs a refresh.
   */
  reply<R extends object>(ctx: Ctx, inode: Inode, changed: Changed<R>): R | Promise<R> {
    const by = (state: InodeState | undefined): R =>
      replyOfChange(this.#set, state, changed, members => this.choose(members, inode, ctx))
    const known = this.known(inode)
    // Another client may have blamed a brick since the state was cached.
    if (
      known !== undefined &&
      (haveEqualStats(this.#set, changed) || this.current(inode) === known)
    )
      return by(known)
    return this.state(ctx, inode).then(state => by('ok' in state ? known : state))
  }

  /**
   * The member to read during a split-brain: the user's split-brain-choice, or the winner by
   * favorite-child-policy.
   */
  chosenBy(inode: Inode, members: ChildMask): number | undefined {
    const index = this.#choices.of(inode) ?? this.known(inode)?.favorite
    return index !== undefined && has(members, index) ? index : undefined
  }

  /** Picks one of `candidates` by the volume's read policy. */
  choose(candidates: ChildMask, object: Identified, ctx: Ctx): number {
    const { options, late } = this.#set
    const members = without(candidates, late.bricks) || candidates
    const configured = this.#configuredChild()
    if (configured >= 0 && has(members, configured)) return configured
    const near = members & this.#local
    const hashed = this.#hashed(members, object, ctx)
    if (options['choose-local'] && near !== NO_CHILDREN)
      return has(near, hashed) ? hashed : first(near)
    return has(members, hashed) ? hashed : first(members)
  }

  #configuredChild(): number {
    const { options, children } = this.#set
    const name = options['read-subvolume']
    if (name !== undefined) return children.findIndex(child => child.name === name)
    return options['read-subvolume-index']
  }

  #hashed(members: ChildMask, { gfid, isDirectory }: Identified, ctx: Ctx): number {
    const { options, count, latencies } = this.#set
    switch (options['read-hash-mode']) {
      case 1:
        writeGfid(gfid, HASHED, 0)
        return superFastHash(HASHED_VIEW) % count
      case 2:
        writeGfid(gfid, HASHED, 0)
        if (!isDirectory) HASHED.writeInt32LE(HASHED.readInt32LE(0) ^ ctx.pid, 0)
        return superFastHash(HASHED_VIEW) % count
      case 3:
        return this.#leastBusy(members)
      case 4:
        return latencies.quickest(members)
      case 5:
        return latencies.quickest(members, index => (this.#reading[index] as number) + 1)
      default:
        return first(members)
    }
  }

  /** The member with the fewest reads in flight. */
  #leastBusy(members: ChildMask): number {
    let best = first(members)
    for (const index of indices(members)) {
      if ((this.#reading[index] as number) < (this.#reading[best] as number)) best = index
    }
    return best
  }

  /** Read transaction: reads from a good replica, and fails over to the next. */
  async read<R extends { readonly ok: true }>(
    fop: PlainFop,
    ctx: Ctx,
    inode: Inode,
    kind: Sought | Fenced,
    call: (index: number) => Promise<R | Failure>,
  ): Promise<R | Failure> {
    if (typeof kind !== 'string') return this.#readFenced(fop, ctx, inode, kind.fenced, call)
    const set = this.#set
    if (!set.hasQuorum(set.up)) return NO_QUORUM
    const known = this.current(inode)
    let state = known ?? (await this.state(ctx, inode, 'read'))
    if ('ok' in state) return state
    let order = this.order(state, inode, ctx, kind)
    if (order.length === 0 && known !== undefined) {
      const refreshed = await this.refresh(ctx, inode)
      if ('ok' in refreshed) return refreshed
      state = refreshed
      order = this.order(state, inode, ctx, kind)
    }
    const result = await this.#readFrom(fop, ctx, inode, { state, order }, call)
    if (state.isNameless === true || !hasNoName((result as { stat?: Iatt }).stat)) return result
    // A brick can keep a deleted file that has missed changes, after the others have freed it and their blame.
    state = await this.refresh(ctx, inode, 'read')
    if ('ok' in state) return state
    order = this.order(state, inode, ctx, kind)
    return this.#readFrom(fop, ctx, inode, { state, order }, call)
  }

  async #readFrom<R extends { readonly ok: true }>(
    fop: PlainFop,
    ctx: Ctx,
    inode: Inode,
    { state, order }: { readonly state: InodeState; readonly order: number[] },
    call: (index: number) => Promise<R | Failure>,
  ): Promise<R | Failure> {
    const set = this.#set
    if (order.length === 0) return NO_GOOD_REPLICA
    let result: R | Failure = NO_GOOD_REPLICA
    const counted = async (index: number): Promise<R | Failure> => {
      this.#reading[index] = (this.#reading[index] as number) + 1
      const reply = await call(index)
      this.#reading[index] = (this.#reading[index] as number) - 1
      return reply
    }
    await set.late.some(order, 1, counted, reply => {
      result = reply
      if (reply.ok || !isBrickFault(fop, reply)) return true
      this.forget(inode)
      return false
    })
    if (!isCrossed(set, state, set.up) || !('stat' in result)) return result
    const stat = await joinedStat(set, ctx, state, { inode, fd: openFdOf(inode) })
    return 'ok' in stat ? stat : { ...(result as R), stat }
  }

  /** Refreshes the inode during the read, and repeats the read if another client has blamed its brick. */
  async #readFenced<R extends { readonly ok: true }>(
    fop: PlainFop,
    ctx: Ctx,
    inode: Inode,
    kind: Sought,
    call: (index: number) => Promise<R | Failure>,
  ): Promise<R | Failure> {
    let asked = NO_CHILDREN
    const [reply, state] = await Promise.all([
      this.read(fop, ctx, inode, kind, index => {
        asked |= only(index)
        return call(index)
      }),
      this.refresh(ctx, inode, 'read'),
    ])
    if ('ok' in state) return state
    const isCurrent = without(asked, state.data & state.metadata) === NO_CHILDREN
    return isCurrent ? reply : this.read(fop, ctx, inode, kind, call)
  }
}

/** An fd through which this client has the file open. */
export function openFdOf(inode: Inode): Fd | undefined {
  if (inode.isDirectory) return undefined
  for (const fd of inode.fds) if (!fd.anonymous) return fd
  return undefined
}
