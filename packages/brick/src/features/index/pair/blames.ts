/**
 * PairBlames: the two changelog counters of a brick of a pair. One blames the partner. With the
 * other the brick blames itself, so that clients reject a stale replica while the partner is down.
 */

import {
  type Ctx,
  Dict,
  type Failure,
  type Fops,
  type Gfid,
  gfidText,
  type Inode,
  inodeLoc,
  type InodeTable,
  isGone,
  parseGfid,
  ROOT_CTX,
  SpecialPid,
  Xattrop,
} from '@ashlar/core'
import {
  AFR_PREFIX,
  BLAMES_MAX,
  CHANGELOG_BYTES,
  ChangeKind,
  type Counters,
  decodeCounters,
  encodeCounters,
  type PairBlame,
} from '@ashlar/formats'
import * as sys from '@ashlar/sys'

/** A bit for each `ChangeKind`. */
export type Kinds = number
export const ENTRY_KIND: Kinds = 1 << ChangeKind.ENTRY
export const METADATA_KIND: Kinds = 1 << ChangeKind.METADATA

/** Inodes that are read or marked before other requests get their turn. */
const INODES_PER_TURN = 64
const HEALER_CTX: Ctx = { ...ROOT_CTX, pid: SpecialPid.SELF_HEALD }

export interface BlamesDeps {
  readonly inodes: InodeTable
  readonly below: Pick<Fops, 'xattrop'>
  /** The names of this brick and of its partner in the changelog. */
  readonly names: () => readonly [own: string, partner: string]
  /** The heal index. `isComplete` is false if it lacks entries. */
  readonly pending: () => { readonly gfids: Gfid[]; readonly isComplete: boolean }
}

export interface BlamePage {
  readonly blames: PairBlame[]
  readonly isLast: boolean
  readonly isComplete: boolean
}

export class PairBlames {
  readonly #deps: BlamesDeps
  /** By client: the part of the heal index that it has yet to read. */
  readonly #listings = new Map<string, ReturnType<BlamesDeps['pending']>>()

  constructor(deps: BlamesDeps) {
    this.#deps = deps
  }

  /** The kinds for which an xattrop with these amounts blames the partner. */
  raisedBy(amounts: Dict): Kinds {
    return kindsOf(decodeCounters(amounts.getBytes(this.#keys[1])))
  }

  async read(inode: Inode): Promise<{ ok: true; own: Kinds; partner: Kinds } | Failure> {
    const [own, partner] = this.#keys
    const xdata = new Dict().setUint(own, CHANGELOG_BYTES).setUint(partner, CHANGELOG_BYTES)
    const args = { loc: inodeLoc(inode), op: Xattrop.ADD_ARRAY, dict: new Dict(), xdata }
    const reply = await this.#deps.below.xattrop(HEALER_CTX, args)
    if (!reply.ok) return reply
    const kinds = (key: string): Kinds => kindsOf(decodeCounters(reply.xdata?.getBytes(key)))
    return { ok: true, own: kinds(own), partner: kinds(partner) }
  }

  /**
   * Stores the partner's blame as self-blame. A new blame always raises the counter, because a
   * running heal will subtract the value that it has read. `disputed`: this brick blames the partner.
   */
  async mark(
    { gfid, kinds }: PairBlame,
    age: 'new' | 'earlier',
  ): Promise<'stored' | 'disputed' | 'failed'> {
    const inode = this.#deps.inodes.obtain(parseGfid(gfid) as Gfid)
    const stored = await this.read(inode)
    // The blame of its directory covers an inode that this brick lacks.
    if (!stored.ok) return isGone(stored) ? 'stored' : 'failed'
    const disputed = kinds & stored.partner & ~stored.own
    if (disputed !== 0 && age === 'new') return 'disputed'
    const raised = age === 'new' ? kinds : kinds & ~stored.own & ~disputed
    if (raised === 0) return 'stored'
    const counters: Counters = [raised & 1, (raised >> 1) & 1, (raised >> 2) & 1]
    const dict = new Dict().setBytes(this.#keys[0], encodeCounters(counters))
    const args = { loc: inodeLoc(inode), op: Xattrop.ADD_ARRAY, dict }
    const reply = await this.#deps.below.xattrop(HEALER_CTX, args)
    return reply.ok || isGone(reply) ? 'stored' : 'failed'
  }

  /** Returns false if the disk has refused some of the blames. */
  async markEarlier(blames: readonly PairBlame[]): Promise<boolean> {
    let isComplete = true
    for (const [index, blame] of blames.entries()) {
      if (index % INODES_PER_TURN === INODES_PER_TURN - 1) await sys.nextTurn()
      if ((await this.mark(blame, 'earlier')) === 'failed') isComplete = false
    }
    return isComplete
  }

  /** The next blames of the partner, among the inodes that the heal index listed at the first call. */
  async page(client: string, isFirst: boolean): Promise<BlamePage> {
    if (isFirst) this.#listings.set(client, this.#deps.pending())
    const listing = this.#listings.get(client) ?? { gfids: [], isComplete: false }
    const blames: PairBlame[] = []
    let { isComplete } = listing
    for (const [index, gfid] of listing.gfids.splice(-BLAMES_MAX).entries()) {
      if (index % INODES_PER_TURN === INODES_PER_TURN - 1) await sys.nextTurn()
      const stored = await this.read(this.#deps.inodes.obtain(gfid))
      if (!stored.ok) isComplete &&= isGone(stored)
      // Without any current replica, the heal decides. Marking the partner too would prevent that.
      else if ((stored.partner & ~stored.own) !== 0)
        blames.push({ gfid: gfidText(gfid), kinds: stored.partner & ~stored.own })
    }
    const isLast = listing.gfids.length === 0
    if (isLast) this.#listings.delete(client)
    return { blames, isLast, isComplete }
  }

  clientGone(client: string): void {
    this.#listings.delete(client)
  }

  get #keys(): readonly [own: string, partner: string] {
    const [own, partner] = this.#deps.names()
    return [AFR_PREFIX + own, AFR_PREFIX + partner]
  }
}

/** The data counter of a directory only requests a full heal of its entries. */
function kindsOf([data, metadata, entry]: Counters): Kinds {
  const content = entry > 0 ? 1 << ChangeKind.ENTRY : data > 0 ? 1 << ChangeKind.DATA : 0
  return content | (metadata > 0 ? METADATA_KIND : 0)
}
