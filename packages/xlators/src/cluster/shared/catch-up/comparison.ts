/**
 * Comparison: turns what bricks may have lost in a power failure into ordinary pending heals. It
 * looks up each inode of the bricks' histories, and lets the translator mark it. It copies nothing,
 * takes no locks, and can be repeated.
 */

import {
  assert,
  Dict,
  Errno,
  type Failure,
  failure,
  forEachConcurrently,
  type Gfid,
  GFID_BYTES,
  gfidFromBytes,
  gfidText,
  type Inode,
  inodeLoc,
  isAtLimit,
  isGone,
  type LookupReply,
  NULL_GFID,
  type Reply,
  runEach,
  type Step,
} from '@ashlar/core'
import {
  BEHIND,
  CatchUpCall,
  CatchUpKey,
  type ChildMask,
  first,
  indices,
  NO_CHILDREN,
  only,
  peersIn,
  setPeers,
  where,
  without,
} from '@ashlar/formats'
import type { ChildSet } from '../child-set.ts'
import { HEAL_CTX } from '../heal/context.ts'
import { evenIfNameless, setOrphansAside } from '../heal/nameless.ts'
import { syncBricks } from '../heal/sync.ts'
import { failuresIn, type Lookups, succeeded, whose } from '../replies.ts'
import { type BrickStanding, type Doubt, doubtOf } from './doubts.ts'

/** Inodes that are looked up together, and the number of such groups in flight. */
const GROUP_INODES = 16
const PARALLEL_GROUPS = 4

/** The part that depends on the translator. */
export interface CatchUpRules {
  /** By child: the name by which the other bricks know it. */
  readonly peers: readonly string[]
  /** The xdata of the lookups. */
  request(): Dict
  /** Marks the inode for healing where the doubted bricks may differ. */
  mark(inode: Inode, lookups: Lookups, doubts: readonly Doubt[]): Promise<Failure | undefined>
}

export class Comparison {
  /** One for each member that is behind, even if the bricks that it waits for are down. */
  doubts: readonly Doubt[] = []
  readonly #set: ChildSet
  readonly #rules: CatchUpRules
  readonly #members: ChildMask
  readonly #isVoid: () => boolean
  readonly #seen = new Set<Gfid>()
  /** Of the members that are behind. */
  readonly #starts: string[] = []
  #standings: readonly (BrickStanding | undefined)[] = []
  /** The members that keep a history. GlusterFS's bricks do not. */
  #recording: ChildMask = NO_CHILDREN

  /** `isVoid`: a member has disconnected, and may have lost its cache again. */
  constructor(set: ChildSet, rules: CatchUpRules, members: ChildMask, isVoid: () => boolean) {
    this.#set = set
    this.#rules = rules
    this.#members = members
    this.#isVoid = isVoid
  }

  /** The doubts that the members can settle. */
  get due(): Doubt[] {
    return this.doubts.filter(
      doubt => (doubt.witnesses | doubt.equals) !== NO_CHILDREN || this.#completes(doubt),
    )
  }

  /** Reads the members' standings, and sets `doubts`. `flagged` were behind at their handshake. */
  async survey(flagged: ChildMask): Promise<Failure | undefined> {
    const set = this.#set
    const replies = await set.onAll(this.#members, (_, index) =>
      this.#call(index, CatchUpCall.STANDING),
    )
    if (this.#isVoid() || isDisconnect(replies)) return failure(Errno.ENOTCONN)
    const flag = (index: number): number | undefined => replies[index]?.xdata?.getNumber(BEHIND)
    this.#recording = where(set.count, index => flag(index) !== undefined)
    if (without(flagged, this.#recording) !== NO_CHILDREN) return failure(Errno.EIO)
    this.#standings = replies.map((reply, index) => {
      const named = (key: string): ChildMask => {
        const names = peersIn(reply?.xdata, key)
        return where(set.count, other => names.includes(this.#rules.peers[other] as string))
      }
      // Equals learn of their comparison one after another, and the first must not become a witness.
      const start = reply?.xdata?.getString(CatchUpKey.START) ?? ''
      const informed = where(set.count, other =>
        peersIn(replies[other]?.xdata, CatchUpKey.COMPARED).includes(start),
      )
      if (flag(index) === 1) this.#starts.push(start)
      const behind =
        flag(index) === 1 ? without(set.all, named(CatchUpKey.COMPARED) | informed) : NO_CHILDREN
      return reply && { behind, outlived: named(CatchUpKey.OUTLIVED) }
    })
    this.doubts = indices(this.#members)
      .filter(index => flag(index) === 1)
      .map(index => doubtOf(index, this.#standings, this.#members))
    return undefined
  }

  /** Settles the due doubts. EAGAIN: another client is doing so. EPERM: this client may not. */
  async run(): Promise<Failure | undefined> {
    const set = this.#set
    const { due } = this
    const peers = due.reduce((all, { witnesses, equals }) => all | witnesses | equals, NO_CHILDREN)
    for (const index of indices(peers & this.#recording)) {
      const failed = await this.#compareHistory(index, due)
      if (failed !== undefined) return failed
    }
    if (peers !== NO_CHILDREN && (peers & this.#recording) === NO_CHILDREN)
      set.env.log.warning(
        "a brick has lost power, and the others keep no history of changes: run 'volume check'",
      )
    const [unsynced] = failuresIn(await syncBricks(set, this.#members, set.self.inodes.root))
    if (unsynced !== undefined) return unsynced
    if (this.#isVoid()) return failure(Errno.ENOTCONN)
    return failuresIn(await Promise.all(due.map(doubt => this.#conclude(doubt))))[0]
  }

  #completes({ brick }: Doubt): boolean {
    return without(this.#standings[brick]?.behind ?? NO_CHILDREN, this.#members) === NO_CHILDREN
  }

  #conclude(doubt: Doubt): Promise<Reply<'ipc'>> {
    assert(!this.#isVoid(), 'no brick has disconnected during its comparison')
    const names = indices(without(this.#members, only(doubt.brick))).map(
      index => this.#rules.peers[index] as string,
    )
    const xdata = setPeers(new Dict(), CatchUpKey.COMPARED, [...names, ...this.#starts])
    if (this.#completes(doubt)) xdata.setInt(CatchUpKey.COMPLETE, 1)
    return this.#call(doubt.brick, CatchUpCall.COMPARED, xdata)
  }

  #call(index: number, op: number, xdata?: Dict): Promise<Reply<'ipc'>> {
    return this.#set.child(index).ipc(HEAL_CTX, { op, xdata })
  }

  async #compareHistory(index: number, due: readonly Doubt[]): Promise<Failure | undefined> {
    // Segments that begin later hold no change from before the power failure.
    for (let after = 0, newest = Number.POSITIVE_INFINITY; after < newest;) {
      if (this.#isVoid()) return failure(Errno.ENOTCONN)
      const claim = await this.#call((due[0] as Doubt).brick, CatchUpCall.CLAIM)
      if (!claim.ok) return claim
      const page = await this.#call(
        index,
        CatchUpCall.HISTORY,
        new Dict().setUint(CatchUpKey.SEGMENT, after),
      )
      if (!page.ok) return page
      const segment = page.xdata?.getNumber(CatchUpKey.SEGMENT) ?? 0
      if (segment <= after) break
      after = segment
      newest = Math.min(newest, page.xdata?.getNumber(CatchUpKey.NEWEST) ?? 0)
      let failed: Failure | undefined
      await forEachConcurrently(
        this.#unseenGroups(page.xdata?.getBytes(CatchUpKey.GFIDS)),
        PARALLEL_GROUPS,
        async gfids => {
          if (failed === undefined) failed = (await this.#compare(gfids, due)) ?? failed
        },
      )
      if (failed !== undefined) return failed
    }
    return undefined
  }

  #unseenGroups(bytes: Buffer = Buffer.alloc(0)): Gfid[][] {
    const groups: Gfid[][] = []
    for (let at = 0, count = 0; at + GFID_BYTES <= bytes.length; at += GFID_BYTES) {
      const gfid = gfidFromBytes(bytes.subarray(at, at + GFID_BYTES))
      // A power failure can leave zeros in a segment.
      if (gfid === NULL_GFID || this.#seen.has(gfid)) continue
      if (!isAtLimit(this.#set.env, 'caughtUpInodes', this.#seen.size)) this.#seen.add(gfid)
      if (count++ % GROUP_INODES === 0) groups.push([])
      groups.at(-1)?.push(gfid)
    }
    return groups
  }

  async #compare(gfids: readonly Gfid[], due: readonly Doubt[]): Promise<Failure | undefined> {
    const set = this.#set
    const table = set.self.inodes
    const inodes = gfids.map(gfid => table.ref(table.link(table.create(), { gfid, type: 0 })))
    try {
      const xdata = evenIfNameless(this.#rules.request())
      const steps = inodes.map(
        (inode): Step => ({ fop: 'lookup', args: { loc: inodeLoc(inode), xdata } }),
      )
      const byBrick = await set.onAll(this.#members, (child, index) =>
        runEach(child, set.isAshlar(index), HEAL_CTX, steps),
      )
      const failures = await Promise.all(
        inodes.map(async (inode, k) => {
          const lookups = byBrick.map(replies => replies?.[k]) as Lookups
          if (isDisconnect(lookups)) return failure(Errno.ENOTCONN)
          const unread = whose(lookups, set.all, reply => !reply.ok && !isGone(reply))
          if (
            due.some(
              ({ witnesses }) => witnesses !== NO_CHILDREN && (witnesses & unread) === witnesses,
            )
          )
            return lookups[first(unread)] as Failure
          const found = lookups[first(succeeded(lookups))] as LookupReply | undefined
          if (found === undefined) return undefined
          inode.type ||= found.stat.type
          if (isLeftover(set, lookups, due)) return this.#setAside(inode, succeeded(lookups))
          return this.#rules.mark(inode, lookups, due)
        }),
      )
      return failures.find(each => each !== undefined)
    } finally {
      for (const inode of inodes) table.unref(inode)
    }
  }

  /** An orphaned handle only keeps space and shards allocated, so a failure does not keep its brick out. */
  async #setAside(inode: Inode, holders: ChildMask): Promise<undefined> {
    const result = await setOrphansAside(this.#set, inode, holders)
    if (result === 'gone') return
    const fields = { gfid: gfidText(inode.gfid), errno: result.errno }
    this.#set.env.log.warning('an orphaned handle cannot be set aside', fields)
  }
}

/** True for a file that a quorum has freed, and that only doubted bricks have, without a name. No heal would visit it. */
function isLeftover(set: ChildSet, lookups: Lookups, due: readonly Doubt[]): boolean {
  const doubted = where(set.count, index => due.some(({ brick }) => brick === index))
  const nameless = whose(
    lookups,
    doubted,
    reply => reply.ok && reply.stat.isRegular && reply.stat.nlink === 0,
  )
  const freed = whose(lookups, without(set.all, doubted), reply => !reply.ok && isGone(reply))
  return (nameless | freed) === set.all && set.suffices(freed)
}

function isDisconnect(replies: readonly ({ readonly ok: boolean } | undefined)[]): boolean {
  return failuresIn(replies).some(({ errno }) => errno === Errno.ENOTCONN)
}
