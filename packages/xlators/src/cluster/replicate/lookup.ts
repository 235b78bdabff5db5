/**
 * Lookup: sent to all bricks, which is how differences between replicas are detected.
 *
 *   same gfid everywhere ──────▶ attributes from a good replica
 *   missing on some bricks ────▶ name heal if all bricks are up, then a second lookup;
 *                                otherwise the good replicas of the parent decide
 *   gfid mismatch ─────────────▶ likewise; EIO when the good replicas disagree
 */

import {
  type Ctx,
  delay,
  type Dict,
  Errno,
  type Failure,
  failure,
  type FopArgs,
  type Gfid,
  type Iatt,
  isGone,
  isInternalEntry,
  type Loc,
  type LookupReply,
  needsCertainAbsence,
  NULL_GFID,
  ownHandle,
  type Reply,
  SpecialPid,
  UNLINKED_LOOKUP,
} from '@ashlar/core'
import {
  ChangeKind,
  type ChildMask,
  delegatorOf,
  first,
  has,
  indices,
  judgeExistence,
  judgeReplicas,
  judgesOfEntry,
  LOOKUP_CONTENT,
  NO_CHILDREN,
  only,
  type Sighting,
  size,
  without,
} from '@ashlar/formats'
import { evenIfNameless } from '../shared/heal/nameless.ts'
import { READ_FENCE_KEY } from '../shared/read-fence.ts'
import { failuresIn, NO_QUORUM, succeeded, whose, worstOf } from '../shared/replies.ts'
import { requestRemovals, sightingOf } from '../shared/sightings.ts'
import { isSplit } from './failover-rules.ts'
import type { InodeState } from './inode-state.ts'
import { isUnread, type ReadSelector } from './read-selector.ts'
import type { ReplicaSet } from './replica-set.ts'
import { joinAttributes } from './reply-attributes.ts'
import type { EntryLocking } from './transaction/entry-locking.ts'
import { parentLoc } from './transaction/entry.ts'

const GFID_REQ = 'gfid-req'
const PARENT_ENTRYLK = 'glusterfs.parent-entrylk'
/** Retries of a lookup on which the bricks disagree, and the first delay on GlusterFS's bricks, which doubles. */
const ATTEMPTS_MAX = 4
const ATTEMPT_MS = 10

/** Heals one entry of a directory; returns the failure, if any. */
export type HealName = (parent: Gfid, name: string) => Promise<Failure | undefined>

/** True for entries of the volume's root that are hidden from users. */
export function isHidden(name: string, ctx: Ctx): boolean {
  return ctx.pid >= 0 && isInternalEntry(name)
}

export interface LookupDeps {
  readonly set: ReplicaSet
  readonly selector: ReadSelector
  readonly locking: EntryLocking
  readonly healName: HealName
  /** Called for an inode that needs a heal. */
  readonly found: (gfid: Gfid) => void
}

/**
 * A brick assigns `gfid-req` to an entry that has no gfid. If another brick already has a gfid for
 * the entry, that would be a split-brain, so the key is sent only after every brick has replied without one.
 */
export async function lookup(
  deps: LookupDeps,
  ctx: Ctx,
  args: FopArgs['lookup'],
): Promise<Reply<'lookup'>> {
  if (args.xdata?.has(GFID_REQ) !== true) return await lookupReplicas(deps, ctx, args)
  const xdata = args.xdata.clone()
  xdata.delete(GFID_REQ)
  const reply = await lookupReplicas(deps, ctx, { loc: args.loc, xdata })
  if (reply.ok || reply.errno !== Errno.ENODATA) return reply
  const { asked, replies } = await lookupAll(deps, ctx, { loc: args.loc, xdata })
  if (succeeded(replies) !== NO_CHILDREN)
    return await lookupReplicas(deps, ctx, { loc: args.loc, xdata })
  const lacking = whose(
    replies,
    asked,
    each => !each.ok && (each.errno === Errno.ENODATA || isGone(each)),
  )
  if (lacking === deps.set.all) return await lookupReplicas(deps, ctx, args)
  return deps.set.up === deps.set.all ? failure(Errno.EIO) : NO_QUORUM
}

async function lookupReplicas(
  deps: LookupDeps,
  ctx: Ctx,
  args: FopArgs['lookup'],
): Promise<Reply<'lookup'>> {
  const { set } = deps
  const { loc } = args
  if (loc.name !== '' && isHidden(loc.name, ctx) && parentLoc(set, loc).inode.isRoot) {
    return failure(Errno.EPERM)
  }
  if (!set.hasQuorum(set.up)) return NO_QUORUM
  const quick = await lookupOne(deps, ctx, args)
  if (quick !== undefined) return quick
  let asking = args
  for (let attempt = 0; ; attempt++) {
    let round = await (attempt === 0
      ? lookupAll(deps, ctx, asking)
      : lookupAtRest(deps, ctx, asking, attempt))
    if (loc.name === '' ? await isDeleted(deps, ctx, args, round) : isReplaced(args, round)) {
      // The caller's fresh lookup must not go just to a brick that has missed the change.
      if (round.replies.some(reply => reply !== undefined && isAnswer(reply)))
        deps.selector.inSync.renew()
      return failure(Errno.ESTALE)
    }
    if (asking === args && needsFreshLookup(args, round)) {
      asking = { ...args, loc: { ...loc, gfid: NULL_GFID, inode: set.self.inodes.create() } }
      round = await lookupAll(deps, ctx, asking)
    }
    const orphaned = await checkParent(deps, ctx, asking, round)
    if (orphaned !== undefined) return orphaned
    if (await isStaleAlone(deps, ctx, asking, round)) return failure(Errno.EIO)
    if (isAgreed(round) || loc.name === '') {
      if (await isAbsenceUnproven(deps, ctx, asking, round)) return failure(Errno.EIO)
      return staleIfReplaced(args, conclude(deps, ctx, asking, round))
    }
    const decided = await decide(deps, ctx, asking, round)
    // The bricks do not reply at the same instant, so a concurrent entry operation can look like a
    // mismatch: retry.
    const unsure =
      'ok' in decided
        ? decided.errno === Errno.EIO
        : isArbiterAlone(set, round, decided) ||
          (attempt === 0 &&
            (isBusy(round) || decided.isDisputed === true) &&
            ((round.asked !== set.all && !set.hasQuorum(succeeded(decided.replies))) ||
              lacksGoodData(deps, decided)))
    if (!unsure || attempt >= ATTEMPTS_MAX) {
      return 'ok' in decided ? decided : staleIfReplaced(args, conclude(deps, ctx, asking, decided))
    }
  }
}

/**
 * Excludes entry operations by the name's lock. On a GlusterFS brick, the holder's unlink could be waiting for a lock
 * of the caller, so the lookup only pauses there.
 */
async function lookupAtRest(
  deps: LookupDeps,
  ctx: Ctx,
  args: FopArgs['lookup'],
  attempt: number,
): Promise<Round> {
  const { set, locking } = deps
  // On a GlusterFS brick, a removal can wait for an inode lock while it holds the entry lock.
  if (!set.areAshlar(set.up)) {
    await delay(set.env.clock, ATTEMPT_MS * 2 ** (attempt - 1))
    return lookupAll(deps, ctx, args)
  }
  const held = await locking.acquire(ctx, [{ loc: parentLoc(set, args.loc), name: args.loc.name }])
  return lookupAll(deps, ctx, args).finally(() => held.ok && held.release())
}

/**
 * True if a revalidation got ESTALE from some brick. A fresh lookup, without the gfid, then shows
 * what that brick has under the name.
 */
function needsFreshLookup({ loc }: FopArgs['lookup'], { replies }: Round): boolean {
  if (loc.name === '' || !loc.inode.linked) return false
  return replies.some(reply => reply?.ok === false && reply.errno === Errno.ESTALE)
}

/** Turns a revalidation that found another gfid into ESTALE, so that the caller looks up afresh. */
function staleIfReplaced({ loc }: FopArgs['lookup'], reply: Reply<'lookup'>): Reply<'lookup'> {
  if (!reply.ok || !loc.inode.linked || reply.stat.gfid === loc.inode.gfid) return reply
  return failure(Errno.ESTALE)
}

/** Fast path: while the set is in sync, one brick answers for all. Undefined: ask all bricks. */
async function lookupOne(
  deps: LookupDeps,
  ctx: Ctx,
  args: FopArgs['lookup'],
): Promise<Reply<'lookup'> | undefined> {
  const { set, selector } = deps
  const { loc } = args
  if (set.self.options['lookup-all-bricks'] || args.xdata?.has(GFID_REQ) === true) return undefined
  // The root shows whether the bricks are in sync, so its lookup always goes to all.
  if (loc.inode.isRoot || !selector.inSync.holds()) return undefined
  // Another client may have blamed the brick since the last poll.
  if (needsCertainAbsence(loc) || decidesChange(ctx, args)) return undefined
  const { generation } = set
  const known = loc.inode.linked || loc.name === '' ? loc.inode : parentLoc(set, loc).inode
  const index = selector.choose(set.dataBricks, known, ctx)
  const replies = await set.late.most(
    only(index),
    child => child.lookup(ctx, args),
    () => true,
  )
  const reply = replies[index]
  if (reply === undefined || set.generation !== generation) return undefined
  if (!reply.ok) return reply.errno === Errno.ENOENT && !loc.inode.linked ? reply : undefined
  if (loc.inode.linked && reply.stat.gfid !== loc.inode.gfid) return undefined
  if (loc.name === '' && reply.stat.nlink === 0) return undefined
  selector.cacheAllGood(set.self.inodes.find(reply.stat.gfid) ?? loc.inode)
  return reply
}

/**
 * A translator above, or rebalance, may change other subvolumes according to the reply. On the word of a replica
 * that has just missed a rename, it would hide the renamed file, or leave two files under one name.
 */
export function decidesChange(ctx: Ctx, { xdata }: Pick<FopArgs['lookup'], 'xdata'> = {}): boolean {
  const isGuarded = ctx.guard?.lock.scope === 'volume' && ownHandle(ctx) === undefined
  const isInternal = ctx.pid === SpecialPid.DEFRAG || delegatorOf(ctx) !== undefined
  return isGuarded || isInternal || xdata?.has(READ_FENCE_KEY) === true
}

/** One lookup on all bricks that are up. */
interface Round {
  readonly generation: number
  /** When it began, by the monotonic clock. */
  readonly began: number
  readonly asked: ChildMask
  readonly replies: readonly (Reply<'lookup'> | undefined)[]
  /** Current bricks disagree, as during a change under the lock of the whole directory, which `isBusy` misses. */
  readonly isDisputed?: boolean
}

async function lookupAll(deps: LookupDeps, ctx: Ctx, args: FopArgs['lookup']): Promise<Round> {
  const { set, selector } = deps
  const xdata: Dict = selector.changelogXdata(args.xdata)
  if (args.loc.name !== '') xdata.setUint(PARENT_ENTRYLK, 0)
  const { generation } = set
  const began = set.env.clock.monotonic()
  const asked = set.up
  const request = { loc: args.loc, xdata }
  const replies = await set.late.most(
    asked,
    child => child.lookup(ctx, request),
    some => isAgreed({ replies: some }) && selector.suffice(some),
  )
  // The quorum can be lost while the lookup is in flight, and the remaining bricks may all be stale.
  const lost = whose(replies, asked, reply => !reply.ok && reply.errno === Errno.ENOTCONN)
  const isValid = set.hasQuorum(without(asked, lost))
  return { generation, began, asked, replies: isValid ? replies : replies.map(() => NO_QUORUM) }
}

/**
 * True if more bricks fail a revalidation with ESTALE than confirm it: the name has a new gfid, and
 * the rest have missed that.
 */
function isReplaced({ loc }: FopArgs['lookup'], { asked, replies }: Round): boolean {
  if (loc.name === '' || !loc.inode.linked) return false
  const stale = whose(replies, asked, reply => !reply.ok && reply.errno === Errno.ESTALE)
  return size(stale) > size(succeeded(replies))
}

/**
 * True if a gfid is left only on bricks that have missed its last unlink, or as a handle that a power failure has kept.
 * A caller that asks for deleted files must see it: it may be open on the one brick that has not restarted since.
 */
async function isDeleted(
  deps: LookupDeps,
  ctx: Ctx,
  { loc, xdata }: FopArgs['lookup'],
  { replies }: Round,
): Promise<boolean> {
  const sighting = sightingOf(deps.set, replies)
  const { holders, lacking } = sighting
  if (xdata?.has(UNLINKED_LOOKUP) === true || holders === NO_CHILDREN) return false
  if (judgeExistence(deps.set, sighting) === 'gone') return true
  if (lacking === NO_CHILDREN) return false
  if (size(lacking) < size(holders) && deps.selector.interpret(replies).data !== NO_CHILDREN)
    return false
  // The other bricks hide a deleted open file, and with it their blame of the holders.
  const all = await lookupAll(deps, ctx, {
    loc,
    xdata: requestRemovals(deps.set, evenIfNameless()),
  })
  const { accused, accusedMetadata } = deps.selector.interpret(all.replies)
  const again = sightingOf(deps.set, all.replies, accused | accusedMetadata)
  // A heal undoes a removal that has reached too few bricks.
  if (size(again.lacking) > size(again.holders) && judgeExistence(deps.set, again) === 'gone')
    return true
  const current = without(succeeded(all.replies), accusedMetadata)
  const nameless = whose(all.replies, current, reply => reply.ok && reply.stat.nlink === 0)
  return current !== NO_CHILDREN && nameless === current
}

/** Fails if the entry may be left only in a directory that was removed. To a fresh lookup, ESTALE is about the parent. */
async function checkParent(
  { set, selector }: LookupDeps,
  ctx: Ctx,
  { loc }: FopArgs['lookup'],
  { asked, replies }: Round,
): Promise<Failure | undefined> {
  const there = succeeded(replies)
  if (loc.name === '' || there === NO_CHILDREN || set.hasQuorum(there)) return undefined
  // No client removes `/.shard`, so the bricks that lack it are new.
  if (needsCertainAbsence(loc)) return undefined
  if (!failuresIn(replies).some(({ errno }) => errno === Errno.ESTALE)) return undefined
  // The refresh succeeds if those bricks have only missed the directory's creation.
  const state = await selector.refresh(ctx, parentLoc(set, loc).inode)
  if (!('ok' in state)) return undefined
  // A brick that has replied just before its rmdir lacks only the entry.
  const lacking = whose(replies, asked, reply => !reply.ok && isGone(reply))
  return isGone(state) || set.hasQuorum(lacking) ? failure(Errno.ESTALE) : state
}

/** True if no two bricks disagree on the entry's existence or gfid. */
function isAgreed({ replies }: Pick<Round, 'replies'>): boolean {
  let gfid: Gfid | undefined
  let absent = false
  for (const reply of replies) {
    if (reply === undefined) continue
    if (!reply.ok) {
      if (reply.errno === Errno.ENOENT || reply.errno === Errno.ENODATA) absent = true
    } else if (gfid === undefined) gfid = reply.stat.gfid
    else if (gfid !== reply.stat.gfid) return false
  }
  return gfid === undefined || !absent
}

/**
 * True if ENOENT is not authoritative: every brick that returned it is blamed for the parent's
 * entries, or is not known to be current, and a brick that is down or failing may have the entry.
 * After ENOENT the caller might create a second file of that name.
 */
async function isAbsenceUnproven(
  { set, selector }: LookupDeps,
  ctx: Ctx,
  { loc }: FopArgs['lookup'],
  { asked, replies }: Round,
): Promise<boolean> {
  if (loc.name === '' || succeeded(replies) !== NO_CHILDREN) return false
  const answered = whose(replies, asked, isAnswer)
  // A brick that has removed the parent lacks the entry too.
  const lacking = answered | whose(replies, asked, reply => !reply.ok && isGone(reply))
  const isCritical = needsCertainAbsence(loc)
  if ((isCritical ? lacking : answered) === NO_CHILDREN || lacking === set.all) return false
  if (isCritical && !set.hasQuorum(lacking)) return true
  // Bricks that lack `/.shard` itself are as current as their root.
  const directory = answered === NO_CHILDREN ? set.self.inodes.root : parentLoc(set, loc).inode
  const state = await selector.state(ctx, directory)
  if ('ok' in state) return isCritical || !(isGone(state) || set.hasQuorum(lacking))
  return judgeExistence(set, entrySighting(NO_CHILDREN, lacking, state)) !== 'gone'
}

/**
 * True if the bricks that have found the entry know that they are stale for it, or for the attributes
 * of a directory, and the others could have changed those alone, as the other brick of a pair can.
 */
async function isStaleAlone(
  { set, selector }: LookupDeps,
  ctx: Ctx,
  { loc }: FopArgs['lookup'],
  { asked, replies }: Round,
): Promise<boolean> {
  const there = succeeded(replies)
  const silent = without(
    set.all,
    whose(replies, asked, reply => !isUnread(reply)),
  )
  if (there === NO_CHILDREN || !set.hasQuorum(silent)) return false
  if (selector.interpret(replies).metadata === NO_CHILDREN) return true
  if (loc.name === '' || set.options['outdated-entries-blamed']) return false
  const parent = await selector.state(ctx, parentLoc(set, loc).inode, 'read')
  return 'ok' in parent ? !isGone(parent) : without(there, parent.accused) === NO_CHILDREN
}

/** Settles a mismatch by a name heal, or else by the good replicas of the parent. */
async function decide(
  deps: LookupDeps,
  ctx: Ctx,
  args: FopArgs['lookup'],
  round: Round,
): Promise<Round | Failure> {
  const { set, selector } = deps
  const parent = parentLoc(set, args.loc)
  const answered = whose(round.replies, round.asked, isAnswer)
  const there = succeeded(round.replies)
  if (isBusy(round)) {
    // Another client holds the entry lock and is creating or removing the entry: a quorum decides.
    // If neither side has one, because a brick is down, a brick may merely have missed the entry.
    // Where one brick is a quorum, both sides can have one, and the lock can be that of a heal.
    const isDenied = set.hasQuorum(without(answered, there))
    if (set.hasQuorum(there)) {
      if (!isDenied && gfids(round, there).size === 1) return restricted(round, there)
    } else if (isDenied) {
      // New bricks can be a quorum that lacks every entry, and the lock that of their heal.
      const state = await selector.state(ctx, parent.inode)
      const isRemoved =
        'ok' in state ? isGone(state) : without(answered, there | state.accused) !== NO_CHILDREN
      if (isRemoved) return failure(Errno.ENOENT)
    }
  }
  let latest = round
  if (answered === set.all) {
    await deps.healName(parent.gfid, args.loc.name)
    latest = await lookupAll(deps, ctx, args)
    // The name was replaced during the heal, and a stale brick could be alone to confirm it. The caller retries.
    if (needsFreshLookup(args, latest)) return failure(Errno.EIO)
    if (isAgreed(latest)) return (await checkParent(deps, ctx, args, latest)) ?? latest
  }
  return byGoodDirectory(deps, ctx, args, latest)
}

async function byGoodDirectory(
  deps: LookupDeps,
  ctx: Ctx,
  args: FopArgs['lookup'],
  round: Round,
  isRepeated = false,
): Promise<Round | Failure> {
  const { set, selector } = deps
  const parent = parentLoc(set, args.loc)
  // The cached state, and the set's being in sync, can be older than the change on which the bricks disagree.
  const state = await selector.refresh(ctx, parent.inode)
  const answered = whose(round.replies, round.asked, isAnswer)
  const sighting = entrySighting(
    succeeded(round.replies),
    answered,
    'ok' in state ? undefined : state,
  )
  const existence = judgeExistence(set, sighting)
  if (existence !== 'exists') return failure(existence === 'gone' ? Errno.ENOENT : Errno.EIO)
  const judges = judgesOfEntry(set, sighting)
  const there = sighting.holders & judges
  if (gfids(round, there).size > 1) return failure(Errno.EIO)
  if (there !== judges && !isRepeated) {
    // A heal may have removed the entry from a stale replica, and then its blame, since that has replied.
    const again = await lookupAll(deps, ctx, args)
    if (set.hasQuorum(whose(again.replies, again.asked, isAnswer)))
      return byGoodDirectory(deps, ctx, args, again, true)
  }
  return { ...restricted(round, there), isDisputed: there !== judges }
}

/** Without the state of the `directory`, no brick is known to be stale. */
function entrySighting(
  holders: ChildMask,
  answered: ChildMask,
  directory: InodeState | undefined,
): Sighting {
  const current = without(answered, directory?.accused ?? NO_CHILDREN)
  return { subject: 'entry', holders, lacking: without(answered, holders), current }
}

/** The only good replica may be the first that a running rename has reached. */
function lacksGoodData({ set, selector }: LookupDeps, { replies }: Round): boolean {
  if (succeeded(replies) === NO_CHILDREN) return false
  return (selector.interpret(replies).data & set.dataBricks) === NO_CHILDREN
}

/** True if only the arbiter has the entry, and a data brick reports that it does not exist. */
function isArbiterAlone({ dataBricks }: ReplicaSet, { asked, replies }: Round, by: Round): boolean {
  const there = succeeded(by.replies)
  if (there === NO_CHILDREN || (there & dataBricks) !== NO_CHILDREN) return false
  return whose(replies, asked & dataBricks, isAnswer) !== NO_CHILDREN
}

/** True if the reply shows whether the entry exists. */
function isAnswer(reply: Reply<'lookup'>): boolean {
  return reply.ok || reply.errno === Errno.ENOENT || reply.errno === Errno.ENODATA
}

/** True if every brick has replied. */
function isComplete({ all }: ReplicaSet, { replies }: Round): boolean {
  return whose(replies, all, reply => reply.ok || reply.errno !== Errno.ENOTCONN) === all
}

function isBusy({ replies }: Round): boolean {
  return replies.some(reply => (reply?.xdata?.getNumber(PARENT_ENTRYLK) ?? 0) > 0)
}

function gfids({ replies }: Round, members: ChildMask): Set<Gfid> {
  const found = new Set<Gfid>()
  for (const index of indices(members)) {
    const reply = replies[index]
    if (reply?.ok === true) found.add(reply.stat.gfid)
  }
  return found
}

function restricted(round: Round, members: ChildMask): Round {
  return {
    ...round,
    replies: round.replies.map((reply, index) =>
      (members & (1 << index)) === 0 ? undefined : reply,
    ),
  }
}

/** Caches the inode's state, and returns the reply of a good replica. */
function conclude(
  deps: LookupDeps,
  ctx: Ctx,
  args: FopArgs['lookup'],
  round: Round,
): Reply<'lookup'> {
  const { set, selector } = deps
  const there = succeeded(round.replies)
  if (there === NO_CHILDREN) {
    return worstOf(failuresIn(round.replies))
  }
  const any = round.replies[first(there)] as LookupReply
  const inode = set.self.inodes.find(any.stat.gfid) ?? args.loc.inode
  const found = selector.interpret(round.replies)
  for (const each of new Set([inode, args.loc.inode])) {
    // Without a quorum of holders some blame may be unknown: a brick that lacks the entry may have
    // unlinked it, and still report its changelog through an open fd.
    if (set.hasQuorum(there)) selector.cache(each, round.generation, found, round.began)
    else selector.forget(each)
  }
  if (found.needsHeal) deps.found(any.stat.gfid)
  const data = there & set.dataBricks
  if (any.stat.nlink === 0 && isFreed(set, round)) return failure(Errno.ESTALE)
  if (data === NO_CHILDREN) return failure(Errno.ENOTCONN)
  // The failing bricks may be the only ones that blame the others.
  const read = without(round.asked, whose(round.replies, round.asked, isUnread))
  if (!set.hasQuorum(read) && any.stat.isRegular && ctx.pid >= 0 && !selector.inSync.holds())
    return failure(Errno.EIO)
  // Every replica that was read has stale attributes, and another may be good.
  const isPartial = round.asked !== set.all || found.hasUnread === true
  if (found.disputed && isPartial && !any.stat.isDirectory) return failure(Errno.EIO)
  // Only the arbiter and a brick that is down are current, so the size is unknown.
  const isSizeUnknown =
    without(there, found.accused) === (there & ~data) && there !== data && !isComplete(set, round)
  if (isSizeUnknown && any.stat.isRegular) return NO_QUORUM
  const both = there & found.data & found.metadata
  const attributes = there & found.metadata
  // The arbiter can be alone in having the current xattrs, which include a sharded file's size.
  const arbiter = without(there, data | found.accusedMetadata)
  const good = both || attributes || (data & found.accusedMetadata && arbiter) || data
  const wanted = both === NO_CHILDREN ? selector.chosenBy(inode, data) : undefined
  // The replicas blame each other, and only a brick that is down or failing may know the size.
  const areAllBlamed = found.data === NO_CHILDREN && without(data, found.accused) === NO_CHILDREN
  if (
    areAllBlamed &&
    wanted === undefined &&
    any.stat.isRegular &&
    ctx.pid >= 0 &&
    !isSplit(
      set,
      selector,
      round.replies.map(reply => (isUnread(reply) ? undefined : reply)),
    )
  )
    return failure(Errno.EIO)
  const chosen = wanted ?? selector.choose(good, any.stat, ctx)
  const reply = {
    ...(round.replies[chosen] as LookupReply),
    postparent: parentStat(deps, args.loc, round, chosen),
  }
  if (found.needsHeal) reply.xdata?.delete(LOOKUP_CONTENT)
  if (both !== NO_CHILDREN || wanted !== undefined) return reply
  const statOf = (index: number): Iatt => (round.replies[index] as LookupReply).stat
  return { ...reply, stat: joinAttributes(set, found, there, statOf) }
}

/**
 * True if every brick that had a deleted file's data has freed it. After a restart, an arbiter or a heal's empty sink
 * keeps the file for minutes.
 */
function isFreed(set: ReplicaSet, { replies }: Round): boolean {
  const freed = whose(replies, set.dataBricks, reply => !reply.ok && isGone(reply))
  const logs = replies.map(reply => (reply?.ok === true ? set.changelog(reply.xdata) : undefined))
  const { unfilled } = judgeReplicas(set, ChangeKind.DATA, logs)
  const empty = whose(
    replies,
    unfilled,
    reply => reply.ok && reply.stat.nlink === 0 && reply.stat.size === 0,
  )
  return freed !== NO_CHILDREN && without(set.dataBricks, freed | empty) === NO_CHILDREN
}

/** The parent's attributes, from a replica that is known to be good for the parent if there is one. */
function parentStat({ selector }: LookupDeps, { parent }: Loc, round: Round, chosen: number): Iatt {
  const state = parent && selector.known(parent)
  const good = succeeded(round.replies) & (state?.metadata ?? NO_CHILDREN)
  const brick = good === NO_CHILDREN || has(good, chosen) ? chosen : first(good)
  return (round.replies[brick] as LookupReply).postparent
}
