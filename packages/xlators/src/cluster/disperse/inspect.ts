/**
 * lookup and stat. They run without a lock if a majority of the bricks agrees, and under the lock
 * if a change in progress makes the replies differ. They go to a bare majority first, whose verdict
 * the other bricks could not change.
 */

import {
  type Ctx,
  type Dict,
  Errno,
  type Failure,
  failure,
  type FopArgs,
  type Gfid,
  type Iatt,
  type Inode,
  inodeLoc,
  isGone,
  type LookupReply,
  type Reply,
  S_IFDIR,
  type StatReply,
  type Subvolume,
} from '@ashlar/core'
import {
  allChildren,
  type ChildMask,
  decodeState,
  first,
  type FragmentStates,
  groupBy,
  has,
  indices,
  LOOKUP_CONTENT,
  NO_CHILDREN,
  only,
  requestState,
  type Resolved,
  resolveFragments,
  where,
  withoutEcXattrs,
} from '@ashlar/formats'
import { evenIfNameless } from '../shared/heal/nameless.ts'
import { succeeded, whose } from '../shared/replies.ts'
import { isUnanimous, type Replies, typical, vote } from './combine.ts'
import type { DisperseSet } from './disperse-set.ts'
import { Change } from './inode-lock.ts'
import { FragmentQuery, readsWithLookups } from './small-files.ts'
import { NO_BYTES, READ_ALL, type Transactions } from './transactions.ts'

/** After a majority has differed, this many queries go to all bricks, to avoid second round trips. */
const FULL_QUERIES = 64

/** After so many lookups without a small file, the next request no fragments, and go to a bare majority again. */
const FRUITLESS_LOOKUPS_MAX = 4

const gfidOf = (reply: StatReply): string => reply.stat.gfid

/** The state of the inode that `holders` have returned. */
export function resolveReplies(
  set: DisperseSet,
  replies: Replies<StatReply>,
  holders: ChildMask,
): Resolved | undefined {
  const states = replies.map((reply, index) =>
    has(holders, index) && reply?.ok === true ? decodeState(reply.xdata) : undefined,
  )
  return resolveFragments(set, states)
}

interface GoodBricks {
  readonly ok: true
  /** The bricks that have a directory's current version. */
  readonly good: ChildMask
  /** Those with the most dirty marks. The others may have lost unsynced entries (heal/catch-up.ts). */
  readonly preferred: ChildMask
}

function ranked(good: ChildMask, states: FragmentStates): GoodBricks {
  const marksOf = (index: number): number => states[index]?.dirty[1] ?? 0
  const most = Math.max(...indices(good).map(marksOf))
  return {
    ok: true,
    good,
    preferred: good & where(states.length, index => marksOf(index) === most),
  }
}

/** Those of `holders` with the highest version of the data (0) or of the metadata (1). */
function latestOf(replies: Replies<StatReply>, holders: ChildMask, kind: 0 | 1): ChildMask {
  const versionOf = (index: number): number => decodeState(replies[index]?.xdata).version[kind]
  const latest = Math.max(...indices(holders).map(versionOf))
  return holders & where(replies.length, index => versionOf(index) === latest)
}

export class Inspector {
  readonly #set: DisperseSet
  readonly #transactions: Transactions
  #fullQueries = 0
  #fruitlessLookups = 0

  constructor(set: DisperseSet, transactions: Transactions) {
    this.#set = set
    this.#transactions = transactions
  }

  async lookup(ctx: Ctx, { loc, xdata }: FopArgs['lookup']): Promise<Reply<'lookup'>> {
    const set = this.#set
    const request = { loc, xdata: requestState(xdata) }
    request.xdata.delete(LOOKUP_CONTENT)
    const key = loc.name === '' ? loc.inode.gfid : (loc.parent?.gfid ?? loc.pargfid)
    const bytesMax = xdata?.getNumber(LOOKUP_CONTENT)
    const reads =
      bytesMax !== undefined &&
      this.#fruitlessLookups < FRUITLESS_LOOKUPS_MAX &&
      readsWithLookups(set)
    const query = reads ? new FragmentQuery(set, key, bytesMax, request.xdata) : undefined
    const replies = await (query === undefined
      ? this.#query<LookupReply>(key, child => child.lookup(ctx, request))
      : this.#queryAll<LookupReply>(child =>
          child.lookup(ctx, { loc, xdata: query.xdataFor(child.index) }),
        ))
    const content = query?.take(replies)
    const reply = await this.#resolveLookup(ctx, request, replies)
    if (bytesMax === undefined) return reply
    const isSmall = reply.ok && reply.stat.isRegular && reply.stat.size <= bytesMax
    this.#fruitlessLookups = isSmall ? 0 : this.#fruitlessLookups + 1
    if (content !== undefined) reply.xdata?.setBytes(LOOKUP_CONTENT, content)
    return reply
  }

  /** Derives the reply from those that the bricks have sent without a lock. Takes a lock if they have no majority. */
  async #resolveLookup(
    ctx: Ctx,
    request: FopArgs['lookup'],
    unlocked: Replies<LookupReply>,
  ): Promise<Reply<'lookup'>> {
    const set = this.#set
    const { loc } = request
    const ask = (bricks: ChildMask): Promise<Replies<LookupReply>> =>
      set.onAll(bricks, child => child.lookup(ctx, request))
    let replies = unlocked
    let verdict = vote(set, replies, set.all, gfidOf)
    if (verdict.agreeing === NO_CHILDREN && loc.name !== '') {
      const extent = { ...READ_ALL, names: [loc.name] }
      await set.withInode(loc.parent?.gfid ?? loc.pargfid, S_IFDIR, parent =>
        this.#transactions.run(ctx, parent, Change.NONE, extent, async () => {
          replies = await ask(set.up)
          return { ok: true }
        }),
      )
      verdict = vote(set, replies, set.all, gfidOf)
    }
    const { reply, agreeing } = verdict
    if (!reply.ok) return reply
    const resolved = resolveReplies(set, replies, agreeing)
    if (resolved !== undefined) return this.#merge(replies, resolved)
    const locked = await set.withInode(reply.stat.gfid, reply.stat.type, inode =>
      this.#transactions.run(ctx, inode, Change.NONE, NO_BYTES, async lock => {
        // A brick with a current fragment may have missed a rename.
        const again = await ((lock.good & ~agreeing) === NO_CHILDREN
          ? ask(lock.good)
          : set.onAll(lock.good, child => child.lookup(ctx, { ...request, loc: inodeLoc(inode) })))
        const found = vote(set, again, lock.good, gfidOf)
        // A current fragment can be hidden from lookups, if a power failure has kept only its brick's unlink.
        const named = whose(again, lock.good, each => each.ok && each.stat.gfid === inode.gfid)
        if (found.agreeing === NO_CHILDREN && named !== NO_CHILDREN)
          return this.#merge(again, { good: named, size: lock.size })
        if (!found.reply.ok) return found.reply
        if (found.reply.stat.gfid !== inode.gfid) return failure(Errno.ESTALE)
        return this.#merge(again, { good: found.agreeing, size: lock.size })
      }),
    )
    // A brick that is down may have the fragment that is missing, and the size would be a guess.
    if (locked.ok || locked.errno !== Errno.EIO || set.up !== set.all) return locked
    // The fragments cannot be decoded, and reads fail. The lookup succeeds so that unlink is
    // possible. A stale fragment's xattrs could make a sharded file look empty.
    const latest = indices(latestOf(replies, agreeing, 0))
    const size = Math.max(...latest.map(index => decodeState(replies[index]?.xdata).size))
    return this.#merge(replies, { good: latestOf(replies, agreeing, 1), size })
  }

  stat(ctx: Ctx, args: FopArgs['stat']): Promise<Reply<'stat'>> {
    return this.#transactions.at(args.loc, inode =>
      this.#stat(ctx, inode, args.xdata, (index, xdata) =>
        this.#set.child(index).stat(ctx, { loc: args.loc, xdata }),
      ),
    )
  }

  fstat(ctx: Ctx, { fd, xdata: asked }: FopArgs['fstat']): Promise<Reply<'fstat'>> {
    return this.#stat(ctx, fd.inode, asked, (index, xdata) =>
      this.#set.child(index).fstat(ctx, { fd, xdata }),
    )
  }

  /**
   * The attributes of the inode that an entry operation has named. Only the directory was locked, so
   * any one of the `fragments` may be stale or still empty. A majority includes a current one.
   * Undefined if too few bricks return the file's size.
   */
  async attributesOf(
    ctx: Ctx,
    { gfid, type }: Iatt,
    fragments: readonly Iatt[],
    areOptional = false,
  ): Promise<Iatt | undefined> {
    const set = this.#set
    const own = fragments.filter(each => each.gfid === gfid)
    const [equal = NO_CHILDREN] = groupBy(allChildren(own.length), index => {
      const { mode, uid, gid, nlink, mtime, mtimeNsec, size, isRegular } = own[index] as Iatt
      return `${mode} ${uid} ${gid} ${nlink} ${mtime} ${mtimeNsec} ${isRegular && size > 0}`
    })
    const common = own[first(equal)] as Iatt
    if (set.hasQuorum(equal) && (!common.isRegular || common.size === 0)) return common
    const found = await set.withInode(gfid, type, inode =>
      this.lookup(ctx, { loc: inodeLoc(inode), xdata: evenIfNameless() }),
    )
    if (found.ok) return found.stat
    if (common.isRegular && (areOptional || !isGone(found))) return undefined
    // The file is deleted and closed: no caller can read up to the rounded size.
    return set.fileStat(common, Math.max(...own.map(({ size }) => size)) * set.dataCount)
  }

  async goodBricks(ctx: Ctx, inode: Inode): Promise<GoodBricks | Failure> {
    const set = this.#set
    if (!this.#transactions.holds(inode)) {
      const request = { loc: inodeLoc(inode), xdata: requestState() }
      const replies = await set.onAll(set.up, child => child.lookup(ctx, request))
      const states = replies.map(reply =>
        reply?.ok === true ? decodeState(reply.xdata) : undefined,
      )
      const resolved = resolveFragments(set, states)
      if (resolved !== undefined) return ranked(resolved.good, states)
    }
    return this.#transactions.run(ctx, inode, Change.NONE, NO_BYTES, async ({ good, states }) =>
      ranked(good, states),
    )
  }

  async #stat(
    ctx: Ctx,
    inode: Inode,
    xdata: Dict | undefined,
    ask: (index: number, xdata: Dict | undefined) => Promise<Reply<'stat'>>,
  ): Promise<Reply<'stat'>> {
    const set = this.#set
    if (!this.#transactions.holds(inode)) {
      const request = requestState(xdata)
      const replies = await this.#query(inode.gfid, ({ index }) => ask(index, request))
      const { reply, agreeing } = vote(set, replies, set.all)
      if (!reply.ok && agreeing !== NO_CHILDREN) return reply
      const resolved = resolveReplies(set, replies, agreeing)
      // A GlusterFS client stores the size of a dirty file only when it releases the lock.
      if (reply.ok && resolved !== undefined && !(reply.stat.isRegular && resolved.suspect))
        return this.#merge(replies, resolved)
    }
    return this.#transactions.run(ctx, inode, Change.READ, NO_BYTES, async lock => {
      const replies = await set.late.most(
        lock.good,
        (_, index) => ask(index, xdata),
        some => set.hasQuorum(succeeded(some)),
      )
      const { reply, agreeing } = vote(set, replies, lock.good)
      return reply.ok ? this.#merge(replies, { good: agreeing, size: lock.size }) : reply
    })
  }

  /** Queries `dataCount` bricks, and the others too unless these agree in every respect. */
  async #query<R extends StatReply>(
    gfid: Gfid,
    call: (child: Subvolume) => Promise<R | Failure>,
  ): Promise<Replies<R>> {
    const set = this.#set
    if (set.up !== set.all) return this.#queryAll(call)
    if (this.#fullQueries > 0) {
      this.#fullQueries -= 1
      return this.#queryAll(call)
    }
    const chosen = set.readOrder(set.all, gfid).slice(0, set.dataCount)
    const majority = chosen.reduce((mask, index) => mask | only(index), NO_CHILDREN)
    const replies = await set.late.most(majority, call, () => true)
    if (isUnanimous(set, replies, majority)) return replies
    this.#fullQueries = FULL_QUERIES
    return this.#queryAll(call)
  }

  /** Queries the bricks that are up. It waits for late ones only if the others differ. */
  #queryAll<R extends StatReply>(
    call: (child: Subvolume) => Promise<R | Failure>,
  ): Promise<Replies<R>> {
    const set = this.#set
    return set.late.most(set.up, call, some => {
      const replied = whose(some, set.all, () => true)
      return set.hasQuorum(replied) && isUnanimous(set, some, replied)
    })
  }

  #merge<R extends StatReply>(
    replies: Replies<R>,
    { good, size }: Pick<Resolved, 'good' | 'size'>,
  ): R {
    const reply = replies[typical(good, index => (replies[index] as R).stat)] as R
    const xdata = reply.xdata && withoutEcXattrs(reply.xdata)
    const merged = { ...reply, stat: this.#set.fileStat(reply.stat, size), xdata }
    if (!('postparent' in reply)) return merged
    // A brick that is current for the inode can be stale for its directory.
    const parentOf = (index: number): Iatt =>
      (replies[index] as StatReply as LookupReply).postparent
    return { ...merged, postparent: parentOf(typical(succeeded(replies), parentOf)) }
  }
}
