/**
 * Reads small files with lookups, which take no lock. Every brick reports the file's state, and
 * `dataCount` of them add their fragments. README.md explains why that equals a read under the lock.
 */

import {
  type Ctx,
  Dict,
  type DirentPlus,
  entryLoc,
  forEachConcurrently,
  type Gfid,
  type Inode,
  LISTED_CONTENT,
  type LookupReply,
  type Reply,
} from '@ashlar/core'
import {
  decodeState,
  EC_CONFIG_KEY,
  fragmentBytes,
  isZeroPair,
  LOOKUP_CONTENT,
  NO_CHILDREN,
  requestState,
  UNLOCKED_MS,
} from '@ashlar/formats'
import { COMPOUND_STEPS_MAX } from '@ashlar/wire'
import { isUnanimous, type Replies } from './combine.ts'
import type { DisperseSet } from './disperse-set.ts'

/** A brick's clock may run so many times as fast as the client's. */
const CLOCK_RATIO_MAX = 2
/** The compounds that a listing has in flight to each brick. */
const COMPOUNDS_AT_ONCE = 2

/** False if some brick could not vouch for a file, or would delay the caller. */
export function readsWithLookups(set: DisperseSet): boolean {
  return (
    set.up === set.all &&
    set.late.bricks === NO_CHILDREN &&
    // GlusterFS's bricks do not serve `UNLOCKED_MS`.
    set.areAshlar(set.all)
  )
}

/** Lookups that request fragments. Create it before they are sent. */
export class FragmentQuery {
  readonly #set: DisperseSet
  readonly #bytesMax: number
  readonly #readers: readonly number[]
  readonly #ofState: Dict
  readonly #ofFragment: Dict
  readonly #sentAt: number

  /** `key` chooses the bricks that read. `xdata` has the caller's own requests. */
  constructor(set: DisperseSet, key: Gfid, bytesMax: number, xdata?: Dict) {
    this.#set = set
    this.#bytesMax = bytesMax
    this.#readers = set.readOrder(set.all, key).slice(0, set.dataCount)
    this.#ofState = requestState(xdata).setUint(UNLOCKED_MS, 0)
    this.#ofFragment = this.#ofState
      .clone()
      .setUint(EC_CONFIG_KEY, 0)
      .setUint(LOOKUP_CONTENT, fragmentBytes(set, bytesMax))
    this.#sentAt = set.env.clock.monotonic()
  }

  xdataFor(index: number): Dict {
    return this.#readers.includes(index) ? this.#ofFragment : this.#ofState
  }

  /** Removes the fragments from one file's replies. Returns its content, unless that is in any doubt. */
  take(replies: Replies<LookupReply>): Buffer | undefined {
    const set = this.#set
    const fragments = replies.map(reply => reply?.xdata?.getBytes(LOOKUP_CONTENT))
    for (const reply of replies) reply?.xdata?.delete(LOOKUP_CONTENT)
    const { size } = decodeState(replies[0]?.xdata)
    const length = fragmentBytes(set, size)
    const fits = (index: number): boolean =>
      fragments[index]?.length === length &&
      replies[index]?.xdata?.getBytes(EC_CONFIG_KEY)?.equals(set.config) === true
    if (size > this.#bytesMax || !this.#readers.every(fits)) return undefined
    if (!this.#wasAtRest(replies)) return undefined
    const stripes = Buffer.allocUnsafe(length * set.dataCount)
    set.codec.decode(fragments, stripes)
    return stripes.subarray(0, size)
  }

  /** True if all bricks had the same clean state and no lock when the lookups were sent, and until their replies. */
  #wasAtRest(replies: Replies<LookupReply>): boolean {
    const set = this.#set
    const elapsedMs = CLOCK_RATIO_MAX * (set.env.clock.monotonic() - this.#sentAt)
    const vouches = (xdata: Dict | undefined): boolean =>
      (xdata?.getNumber(UNLOCKED_MS) ?? 0) > elapsedMs && isZeroPair(decodeState(xdata).dirty)
    return replies.every(reply => vouches(reply?.xdata)) && isUnanimous(set, replies, set.all)
  }
}

/** The entries of a listing, with the contents of those files that have at most `bytesMax` and are in no doubt. */
export async function withContents(
  set: DisperseSet,
  ctx: Ctx,
  directory: Inode,
  entries: readonly DirentPlus[],
  bytesMax: number,
): Promise<DirentPlus[]> {
  const small = entries.filter(
    ({ stat }) => stat.isRegular && stat.size > 0 && stat.size <= bytesMax,
  )
  const groups: DirentPlus[][] = []
  while (small.length > 0) groups.push(small.splice(0, COMPOUND_STEPS_MAX))
  const contents = new Map<DirentPlus, Buffer>()
  await forEachConcurrently(groups, COMPOUNDS_AT_ONCE, async group => {
    if (!readsWithLookups(set)) return
    const query = new FragmentQuery(set, (group[0] as DirentPlus).stat.gfid, bytesMax)
    const locs = group.map(({ name }) => entryLoc(directory, name, directory.table.create()))
    const compounds = await set.late.most(
      set.all,
      (child, index) => {
        const xdata = query.xdataFor(index)
        return child.compound(ctx, {
          steps: locs.map(loc => ({ fop: 'lookup', args: { loc, xdata } })),
        })
      },
      () => true,
    )
    for (const [at, entry] of group.entries()) {
      const replies = compounds.map(each =>
        each?.ok === true ? (each.replies[at] as Reply<'lookup'> | undefined) : undefined,
      )
      const content = query.take(replies)
      if (content === undefined) continue
      // The caches label the content with the listed attributes, which are older.
      const stat = set.fileStat((replies[0] as LookupReply).stat, content.length)
      if (stat.gfid === entry.stat.gfid && stat.hasVersionOf(entry.stat))
        contents.set(entry, content)
    }
  })
  return entries.map(entry => {
    const content = contents.get(entry)
    return content === undefined
      ? entry
      : { ...entry, dict: (entry.dict ?? new Dict()).setBytes(LISTED_CONTENT, content) }
  })
}
