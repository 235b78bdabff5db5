/**
 * Directory listings come from one brick on which the directory is up to date. If that brick
 * fails, another restarts the listing and the entries already returned are skipped.
 */

import {
  type ContextKey,
  type Ctx,
  Dict,
  type Dirent,
  type DirentPlus,
  EMPTY_IATT,
  entryLoc,
  Errno,
  type Failure,
  failure,
  type Fd,
  type FopArgs,
  inodeLoc,
  isBrickFault,
  isGone,
  jointNamesLease,
  limitOf,
  LISTED_CONTENT,
  NAMES_LEASE,
  type Reply,
} from '@ashlar/core'
import {
  type ChildMask,
  decodeState,
  EC_SIZE_KEY,
  has,
  NO_CHILDREN,
  only,
  withoutEcXattrs,
} from '@ashlar/formats'
import { internalCtx } from '../shared/child-set.ts'
import { IndexView } from '../shared/heal/index-view.ts'
import { brickOfOffset, ListingProgress } from '../shared/listing-progress.ts'
import { vote } from './combine.ts'
import type { DisperseSet } from './disperse-set.ts'
import type { Inspector } from './inspect.ts'
import { mayBeParked } from './parked-name.ts'
import { readsWithLookups, withContents } from './small-files.ts'
import type { Transactions } from './transactions.ts'

interface OpenDirectory {
  opened: ChildMask
  /** The brick of the latest request. */
  brick: number | undefined
  progress: ListingProgress
}

interface Page<E> {
  readonly ok: true
  readonly entries: readonly E[]
  readonly eof: boolean
}

function withoutLease(xdata: Dict | undefined): Dict | undefined {
  if (xdata?.has(NAMES_LEASE) !== true) return xdata
  const rest = xdata.clone()
  rest.delete(NAMES_LEASE)
  return rest
}

export class Listings {
  readonly #set: DisperseSet
  readonly #transactions: Transactions
  readonly #inspector: Inspector
  readonly #open: ContextKey<OpenDirectory>

  constructor(set: DisperseSet, transactions: Transactions, inspector: Inspector) {
    this.#set = set
    this.#transactions = transactions
    this.#inspector = inspector
    this.#open = set.self.contextKey()
  }

  /**
   * A names lease needs the grant of every brick, since any of them could get a new entry. It also
   * needs the directory's lock: another client might otherwise have created an entry without the
   * listing brick before the grant, and not have outdated that brick yet.
   */
  async opendir(ctx: Ctx, args: FopArgs['opendir']): Promise<Reply<'opendir'>> {
    const set = this.#set
    const leases = (): boolean => this.#transactions.holdsOnAll(args.fd.inode)
    const request = leases() ? args : { ...args, xdata: withoutLease(args.xdata) }
    const replies = await set.onAll(set.up, child => child.opendir(ctx, request))
    const { reply, agreeing } = vote(set, replies, set.all)
    if (!reply.ok) return reply
    this.#state(args.fd).opened = agreeing
    const lease = leases() ? jointNamesLease(replies) : undefined
    const xdata = withoutLease(reply.xdata)
    if (lease === undefined) return { ...reply, xdata }
    return { ...reply, xdata: (xdata?.clone() ?? new Dict()).setString(NAMES_LEASE, lease) }
  }

  readdir(ctx: Ctx, args: FopArgs['readdir']): Promise<Reply<'readdir'>> {
    return this.#list(ctx, args, (index, offset) =>
      this.#set.child(index).readdir(ctx, { ...args, offset }),
    )
  }

  /** The listing brick may have a stale fragment of any entry, unless nothing awaits healing. */
  async readdirp(ctx: Ctx, args: FopArgs['readdirp']): Promise<Reply<'readdirp'>> {
    const set = this.#set
    const xdata = (args.xdata?.clone() ?? new Dict()).setUint(EC_SIZE_KEY, 0)
    xdata.delete(LISTED_CONTENT)
    const inSync = await this.#inSync(ctx)
    const bytesMax =
      inSync && readsWithLookups(set) ? args.xdata?.getNumber(LISTED_CONTENT) : undefined
    const size =
      bytesMax === undefined
        ? args.size
        : Math.min(args.size, limitOf(set.env, 'contentListingBytes', args.size))
    const reply = await this.#list(ctx, args, (index, offset) =>
      set.child(index).readdirp(ctx, { ...args, size, offset, xdata }),
    )
    if (!reply.ok) return reply
    const entries = reply.entries.map((entry): DirentPlus => {
      const { stat } = entry
      const dict = entry.dict && withoutEcXattrs(entry.dict)
      if (inSync && (!stat.isRegular || entry.dict?.has(EC_SIZE_KEY) === true))
        return { ...entry, stat: set.fileStat(stat, decodeState(entry.dict).size), dict }
      // Distribute recognizes linkto files by their mode.
      return { ...entry, stat: EMPTY_IATT, mode: stat.isEmpty ? entry.mode : stat.mode, dict }
    })
    if (bytesMax === undefined) return { ...reply, entries }
    return { ...reply, entries: await withContents(set, ctx, args.fd.inode, entries, bytesMax) }
  }

  async #inSync(caller: Ctx): Promise<boolean> {
    const set = this.#set
    if (set.up !== set.all) return false
    const ctx = internalCtx(caller, '')
    const counts = await set.onAll(set.all, (_, index) => new IndexView(set, index, ctx).count())
    return counts.every(count => count === 0)
  }

  #state(fd: Fd): OpenDirectory {
    return this.#open.obtain(fd, () => ({
      opened: NO_CHILDREN,
      brick: undefined,
      progress: ListingProgress.begin(this.#set),
    }))
  }

  async #list<E extends Dirent>(
    ctx: Ctx,
    args: FopArgs['readdir'],
    read: (index: number, offset: bigint) => Promise<Page<E> | Failure>,
  ): Promise<Page<E> | Failure> {
    const state = this.#state(args.fd)
    let { offset } = args
    let failed = NO_CHILDREN
    const restart = (progress: ListingProgress | undefined): boolean => {
      if (progress === undefined) return false
      state.progress = progress
      state.brick = undefined
      offset = 0n
      return true
    }
    if (offset === 0n) restart(ListingProgress.begin(this.#set))
    else if (!state.progress.knows(offset) && !restart(state.progress.takeOver(offset)))
      return failure(Errno.ENOTCONN)
    if (state.progress.isUndone(offset) && !restart(state.progress.takeOver(offset)))
      return failure(Errno.EIO)
    for (;;) {
      const issuer = brickOfOffset(this.#set, offset) ?? state.brick
      const isOpen = issuer !== undefined && has(state.opened, issuer) && state.brick !== undefined
      const brick = isOpen ? issuer : await this.#choose(ctx, args.fd, failed, offset)
      if (typeof brick !== 'number') return brick
      state.brick = brick
      const reply = await read(brick, offset)
      if (reply.ok) {
        let entries = state.progress.record(offset, reply.entries)
        if (entries.some(({ name }) => mayBeParked(name)))
          entries = await this.#withoutParked(ctx, args.fd, entries)
        const last = reply.entries.at(-1)
        if (entries.length > 0 || reply.eof || last === undefined) return { ...reply, entries }
        if (last.offset === offset) return failure(Errno.EIO)
        offset = last.offset
        continue
      }
      if (!isBrickFault('readdir', reply)) return reply
      failed |= only(brick)
      if (!restart(offset === 0n ? state.progress : state.progress.takeOver(offset))) return reply
    }
  }

  /** Omits the temporary names of self-heal, which only a minority of the bricks has. */
  async #withoutParked<E extends Dirent>(caller: Ctx, fd: Fd, entries: readonly E[]): Promise<E[]> {
    const ctx = internalCtx(caller, '')
    const shown: E[] = []
    for (const entry of entries) {
      if (mayBeParked(entry.name)) {
        const loc = entryLoc(fd.inode, entry.name, fd.inode.table.create())
        const found = await this.#inspector.lookup(ctx, { loc })
        if (!found.ok && isGone(found)) continue
      }
      shown.push(entry)
    }
    return shown
  }

  async #choose(ctx: Ctx, fd: Fd, excluded: ChildMask, offset: bigint): Promise<number | Failure> {
    const set = this.#set
    const state = this.#state(fd)
    const found = await this.#inspector.goodBricks(ctx, fd.inode)
    if (!found.ok) return found
    const issuer = brickOfOffset(set, offset)
    const usable = issuer === undefined ? found.good : set.up & only(issuer)
    const rank = (index: number): number => (has(found.preferred, index) ? 0 : 1)
    const order = [...set.readOrder(usable & ~excluded, fd.inode.gfid)]
    for (const index of order.sort((a, b) => rank(a) - rank(b))) {
      if (has(state.opened, index)) return index
      const reply = await set.child(index).opendir(ctx, { loc: inodeLoc(fd.inode), fd })
      if (!reply.ok) continue
      state.opened |= only(index)
      return index
    }
    // After ENOTCONN distribute would omit the rest of the set.
    return issuer === undefined ? set.noQuorum : failure(Errno.EIO)
  }
}
