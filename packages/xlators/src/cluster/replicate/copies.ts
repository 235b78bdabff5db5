/**
 * Copies: which brick an inode is read from, and how that is found out anew.
 *
 *   known, and no brick has come or gone ──────────▶ the copies that are good
 *   else: refresh = lookup of the gfid on all ─────▶ interpret the changelogs, remember
 *
 * Among good copies one is chosen by the volume's read policy; the others are tried when it fails.
 */

import {
  type ContextKey,
  type Ctx,
  Dict,
  EMPTY_IATT,
  entryLoc,
  Errno,
  failure,
  type Failure,
  type Fd,
  type Gfid,
  GFID_BYTES,
  type Inode,
  inodeLoc,
  type LookupReply,
  type Reply,
  ROOT_CTX,
  type Subvolume,
  valueText,
  writeGfid,
} from '@ashlar/core'
import {
  type ChildMask,
  first,
  has,
  indices,
  NO_CHILDREN,
  only,
  without,
} from '../shared/child-mask.ts'
import { NO_QUORUM, succeeded, whose } from '../shared/replies.ts'
import { Agreement } from './agreement.ts'
import { favoriteOf } from './heal/split-brain.ts'
import { type CopyAnswer, type InodeState, interpret, type Interpretation } from './inode-state.ts'
import { superFastHash } from './read-hash.ts'
import type { ReplicaSet } from './replica-set.ts'
import type { SplitBrainChoices } from './split-brain-choice.ts'
import { gfidLoc } from './transaction/lock-calls.ts'

const INODELK_COUNT = 'glusterfs.inodelk-count'
const PATHINFO = 'trusted.glusterfs.pathinfo'
const BAD_INODE = 'glusterfs.bad-inode'
/** How long what was learnt of a copy counts while copies are not known to be all good. */
const UNAGREED_MS = 1000
const COPY_DAMAGED = failure(Errno.EIO)
/** What was hashed last, to choose a copy. */
const HASHED = Buffer.alloc(GFID_BYTES)

/** Failures of a brick that say nothing of the file: the next copy is asked. */
const OTHER_COPY: ReadonlySet<Errno> = new Set([
  Errno.ENOTCONN,
  Errno.EIO,
  Errno.ESTALE,
  Errno.ENOENT,
  Errno.EBADFD,
  Errno.EUCLEAN,
])

/** Answers of a brick that does not have the object. */
const LACKING: ReadonlySet<Errno> = new Set([Errno.ENOENT, Errno.ESTALE])

/** What the choice of a copy depends on: an inode, or attributes. */
interface Identified {
  readonly gfid: Gfid
  readonly isDirectory: boolean
}

/** What of an inode is read. */
export type ReadKind = 'data' | 'metadata'

/** What a stat goes by when no copy is good for both: a file's size must be that of what is read. */
export function statKind({ isDirectory }: Inode): ReadKind {
  return isDirectory ? 'metadata' : 'data'
}

export class Copies {
  readonly #set: ReplicaSet
  readonly #states: ContextKey<InodeState>
  readonly #choices: SplitBrainChoices
  readonly agreement: Agreement
  /** Bricks of this host. */
  #local: ChildMask = NO_CHILDREN
  /** What was learnt until then counts only if all copies are good. */
  #doubtedAt = Number.NEGATIVE_INFINITY
  /** Reads under way, by child. */
  readonly #reading: number[]

  constructor(set: ReplicaSet, states: ContextKey<InodeState>, choices: SplitBrainChoices) {
    this.#set = set
    this.#states = states
    this.#choices = choices
    this.agreement = new Agreement(set)
    this.#reading = Array.from({ length: set.count }, () => 0)
  }

  /** A brick has come up: is it one of this host? */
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

  /** What is known of the inode, if it is still to be trusted. */
  known(inode: Inode): InodeState | undefined {
    const state = this.#states.get(inode)
    if (state?.generation !== this.#set.generation) return undefined
    return state.epoch === this.agreement.epoch ? state : undefined
  }

  /**
   * What is known, and would have been heard of if it had changed: while all copies are good news of
   * blame makes all of it void; while some are not, more blame is no news, and it is looked at again.
   */
  current(inode: Inode): InodeState | undefined {
    const state = this.known(inode)
    if (state === undefined || this.agreement.holds()) return state
    const since = Math.max(this.#doubtedAt, this.#set.env.clock.monotonic() - UNAGREED_MS)
    return state.learnt > since ? state : undefined
  }

  /**
   * A program has a lock: it is to find what was written before, also by who has lost a brick that we
   * have not. What is known of copies, of whichever file, may be older than that.
   */
  doubt(): void {
    this.#doubtedAt = this.#set.env.clock.monotonic()
    this.agreement.renew()
  }

  /** What is known of an object of which every copy is good. */
  learnAllGood(inode: Inode): void {
    const { generation, dataBricks } = this.#set
    this.learn(inode, generation, {
      data: dataBricks,
      metadata: dataBricks,
      accused: NO_CHILDREN,
      disputed: false,
      needsHeal: false,
    })
  }

  /** Remembers what the answers of all bricks said, which were asked at `learnt`. */
  learn(
    inode: Inode,
    generation: number,
    found: Interpretation,
    learnt = this.#set.env.clock.monotonic(),
  ): InodeState {
    const { data, metadata, accused, disputed, favorite } = found
    const { epoch } = this.agreement
    const state = { data, metadata, accused, disputed, favorite, generation, epoch, learnt }
    this.#states.set(inode, state)
    return state
  }

  /** A new object that these bricks have made. */
  learnNew(inode: Inode, generation: number, made: ChildMask): void {
    const { arbiter, all } = this.#set
    const data = arbiter < 0 ? made : without(made, only(arbiter))
    this.learn(inode, generation, {
      data,
      metadata: data,
      accused: without(all, made),
      disputed: false,
      needsHeal: false,
    })
  }

  /** These bricks have not done what the others did. */
  blame(inode: Inode, members: ChildMask, what: ReadKind | 'both'): void {
    if (members === NO_CHILDREN) return
    this.agreement.broken()
    const state = this.#states.get(inode)
    if (state === undefined) return
    this.#states.set(inode, {
      ...state,
      data: what === 'metadata' ? state.data : without(state.data, members),
      metadata: what === 'data' ? state.metadata : without(state.metadata, members),
      accused: what === 'metadata' ? state.accused : state.accused | members,
    })
  }

  /**
   * Asks `members` to do something and to blame bricks that are away. One of these may come back
   * meanwhile, and be looked at with the others just before they note what it has missed.
   */
  blaming<R>(
    { away, of, what }: { away: ChildMask; of: readonly Inode[]; what: ReadKind },
    members: ChildMask,
    call: (child: Subvolume, index: number) => Promise<R>,
  ): Promise<(R | undefined)[]> {
    if (away === NO_CHILDREN) return this.#set.onAll(members, call)
    for (const inode of of) this.blame(inode, away, what)
    return this.#set.onAll(members, call).then(replies => {
      for (const inode of of) this.blame(inode, away, what)
      return replies
    })
  }

  forget(inode: Inode): void {
    this.#states.set(inode, undefined)
  }

  /** The xdata of a lookup that is to tell how good the copies are. */
  ask(xdata?: Dict): Dict {
    return this.#set.askChangelog(xdata).setUint(INODELK_COUNT, 0)
  }

  /** What the replies to such lookups say. */
  interpret(replies: readonly (Reply<'lookup'> | undefined)[]): Interpretation {
    const found = interpret(
      replies.map(reply => (reply?.ok === true ? this.answer(reply) : undefined)),
      this.#set.arbiter,
    )
    const split = found.data === NO_CHILDREN || found.metadata === NO_CHILDREN
    if (!split || this.#set.options['favorite-child-policy'] === 'none') return found
    return { ...found, favorite: favoriteOf(this.#set, replies) }
  }

  answer(reply: LookupReply): CopyAnswer {
    const { xdata, stat } = reply
    return {
      stat,
      changelog: this.#set.changelog(xdata),
      bad: xdata?.has(BAD_INODE) === true,
      locked: (xdata?.getNumber(INODELK_COUNT) ?? 0) > 0,
    }
  }

  /** Asks all bricks about the inode. */
  async refresh(ctx: Ctx, inode: Inode): Promise<InodeState | Failure> {
    const set = this.#set
    const { generation } = set
    const began = set.env.clock.monotonic()
    const loc = gfidLoc(inode)
    const xdata = this.ask(new Dict())
    const caller: Ctx = { ...ctx, uid: 0, gid: 0, groups: [] }
    const fd = openFdOf(inode)
    const replies = await set.askAll(set.up, async (child): Promise<Reply<'lookup'>> => {
      if (fd === undefined) return child.lookup(caller, { loc, xdata })
      // A file that has no name any more is known by its open fd only.
      const reply = await child.fstat(caller, { fd, xdata })
      return reply.ok ? { ...reply, postparent: EMPTY_IATT } : reply
    })
    const answered = succeeded(replies)
    if (answered === NO_CHILDREN) {
      return replies.find((reply): reply is Failure => reply?.ok === false) ?? NO_QUORUM
    }
    const found = this.interpret(replies)
    const lacking = whose(replies, set.up, reply => !reply.ok && LACKING.has(reply.errno))
    const isKnown =
      set.hasQuorum(answered) ||
      (set.hasQuorum(answered | lacking) && (await this.#isNewTo(ctx, inode, lacking, found)))
    return isKnown ? this.learn(inode, generation, found, began) : NO_QUORUM
  }

  /**
   * Bricks that lack the object have missed that it was made, and not removed it: those that have it say
   * so, and a copy of its directory that is good leads to it, while theirs have missed names. Whatever was
   * written to it counted without them, so that the others know of all blame.
   */
  async #isNewTo(
    ctx: Ctx,
    inode: Inode,
    lacking: ChildMask,
    { accused }: Interpretation,
  ): Promise<boolean> {
    if (lacking === NO_CHILDREN || without(lacking, accused) !== NO_CHILDREN) return false
    const set = this.#set
    for (const { parent, name } of inode.dentries) {
      const state = await this.state(ctx, parent)
      if ('ok' in state || without(lacking, state.accused) !== NO_CHILDREN) continue
      const loc = entryLoc(parent, name, set.self.inodes.create())
      const good = without(set.up, state.accused)
      const replies = await set.onAll(good, child => child.lookup(ROOT_CTX, { loc }))
      if (replies.some(reply => reply?.ok === true && reply.stat.gfid === inode.gfid)) return true
    }
    return false
  }

  /**
   * Some of these bricks, which have done what others failed to do, had a good copy before. Else the
   * outdated copies would blame the good ones that failed: a split-brain. Asked of the bricks, as
   * another client may have blamed one since we have looked.
   */
  async keeps(ctx: Ctx, inode: Inode, kind: ReadKind | 'entry', done: ChildMask): Promise<boolean> {
    const before = this.#states.get(inode)
    const found = await this.refresh(ctx, inode)
    // Too few are left to ask: what was known when they were more.
    const state = 'ok' in found ? before : found
    if (state === undefined) return false
    // An arbiter knows names, and nothing of what is in files.
    const good = kind === 'entry' ? without(this.#set.all, state.accused) : state[kind]
    return (done & good) !== NO_CHILDREN
  }

  /** What is known, or else found out now. */
  async state(ctx: Ctx, inode: Inode): Promise<InodeState | Failure> {
    const known = this.current(inode)
    if (known !== undefined) return known
    if (!this.agreement.holds() || this.#mayBeUnlisted(inode)) return this.refresh(ctx, inode)
    this.learnAllGood(inode)
    return this.known(inode) as InodeState
  }

  /**
   * The bricks' indices need not tell of it: a file that has been removed while it is open, by whom
   * ever, is healed no more and leaves them, whatever its copies have against each other. One that
   * has just been opened for the first time was there.
   */
  #mayBeUnlisted(inode: Inode): boolean {
    if (openFdOf(inode) === undefined) return false
    return inode.dentries.size === 0 || this.#states.get(inode) !== undefined
  }

  /** Good copies of the kind that is read, the one to try first in front. */
  order(state: InodeState, inode: Inode, ctx: Ctx, kind: ReadKind): number[] {
    const up = this.#set.up
    const both = state.data & state.metadata & up
    const wanted = both === NO_CHILDREN ? this.chosenBy(inode, up) : undefined
    if (wanted !== undefined) return [wanted]
    const attributes = state.metadata & up
    const directory = inode.isDirectory
    if (state.disputed && !directory) return []
    const byAttributes = kind === 'metadata' && (directory || attributes !== NO_CHILDREN)
    const good = both !== NO_CHILDREN ? both : byAttributes ? attributes : state.data & up
    // A directory whose entries nobody has all of is still shown: what is there is there. But not while
    // somebody is away who may have them all: who compares directories would take names for removed.
    const shown = directory && good === NO_CHILDREN && up === this.#set.all
    const usable = shown ? attributes : good
    if (usable === NO_CHILDREN) return []
    const chosen = this.choose(usable, inode, ctx)
    return [chosen, ...indices(without(usable, only(chosen)))]
  }

  /**
   * Of `done`, which have all done what was asked, the one whose reply tells how the inode is now: a
   * brick that takes part may have missed what was done before.
   */
  async teller(ctx: Ctx, inode: Inode, done: ChildMask): Promise<number> {
    return this.#tellerBy(
      this.known(inode) ?? (await this.#learntAnew(ctx, inode)),
      ctx,
      inode,
      done,
    )
  }

  /** The same, when no brick need be asked. */
  knownTeller(ctx: Ctx, inode: Inode, done: ChildMask): number | undefined {
    const state = this.known(inode)
    return state === undefined ? undefined : this.#tellerBy(state, ctx, inode, done)
  }

  #tellerBy(state: InodeState | undefined, ctx: Ctx, inode: Inode, done: ChildMask): number {
    const data = done & (state?.data ?? NO_CHILDREN)
    const best =
      data & (state?.metadata ?? NO_CHILDREN) || data || done & this.#set.dataBricks || done
    return this.choose(best, inode, ctx)
  }

  async #learntAnew(ctx: Ctx, inode: Inode): Promise<InodeState | undefined> {
    const state = await this.state(ctx, inode)
    return 'ok' in state ? undefined : state
  }

  /** The one of `members` that a user has chosen to read, or the policy, for want of a good one. */
  chosenBy(inode: Inode, members: ChildMask): number | undefined {
    const index = this.#choices.of(inode) ?? this.known(inode)?.favorite
    return index !== undefined && has(members, index) ? index : undefined
  }

  /** One of `members`, by the volume's policy. */
  choose(members: ChildMask, object: Identified, ctx: Ctx): number {
    const { options } = this.#set
    const wished = this.#wished()
    if (wished >= 0 && has(members, wished)) return wished
    const near = members & this.#local
    const hashed = this.#hashed(members, object, ctx)
    if (options['choose-local'] && near !== NO_CHILDREN)
      return has(near, hashed) ? hashed : first(near)
    return has(members, hashed) ? hashed : first(members)
  }

  #wished(): number {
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
        return superFastHash(HASHED) % count
      case 2:
        writeGfid(gfid, HASHED, 0)
        if (!isDirectory) HASHED.writeInt32LE(HASHED.readInt32LE(0) ^ ctx.pid, 0)
        return superFastHash(HASHED) % count
      case 3:
        return this.#idlest(members)
      case 4:
        return latencies.quickest(members)
      case 5:
        return latencies.quickest(members, index => (this.#reading[index] as number) + 1)
      default:
        return first(members)
    }
  }

  /** The member with the fewest reads under way. */
  #idlest(members: ChildMask): number {
    let best = first(members)
    for (const index of indices(members)) {
      if ((this.#reading[index] as number) < (this.#reading[best] as number)) best = index
    }
    return best
  }

  /** Reads from a good copy; from another one when that fails. */
  async read<R extends { readonly ok: true }>(
    ctx: Ctx,
    inode: Inode,
    kind: ReadKind,
    call: (index: number) => Promise<R | Failure>,
  ): Promise<R | Failure> {
    const set = this.#set
    if (!set.hasQuorum(set.up)) return NO_QUORUM
    const known = this.current(inode)
    let state = known ?? (await this.state(ctx, inode))
    if ('ok' in state) return state
    let order = this.order(state, inode, ctx, kind)
    if (order.length === 0 && known !== undefined) {
      const anew = await this.refresh(ctx, inode)
      if ('ok' in anew) return anew
      state = anew
      order = this.order(state, inode, ctx, kind)
    }
    if (order.length === 0) return COPY_DAMAGED
    let failed: R | Failure = COPY_DAMAGED
    for (const index of order) {
      this.#reading[index] = (this.#reading[index] as number) + 1
      failed = await call(index)
      this.#reading[index] = (this.#reading[index] as number) - 1
      if (failed.ok || !OTHER_COPY.has(failed.errno)) return failed
      this.forget(inode)
    }
    return failed
  }
}

/** An fd by which a file is open here. */
function openFdOf(inode: Inode): Fd | undefined {
  if (inode.isDirectory) return undefined
  for (const fd of inode.fds) if (!fd.anonymous) return fd
  return undefined
}
