/**
 * ListingCache: the attributes and contents that listings and lookups have just returned, by gfid,
 * and the record of changes that invalidates them. md-cache, quick-read and open-behind share one.
 * It is fed below the lowest of them, so it learns of every change before any of them replies.
 *
 * Invariant: nothing is served that was requested more than `LISTED_MS_MAX` ago, or before a change
 * of its object had ended or been notified, or before a brick's disconnect.
 */

import {
  type Change,
  type ChangeOutcome,
  ChangeRecord,
  type ChangeSubscriber,
  type Ctx,
  type DirentPlus,
  type Env,
  type Fd,
  type Fops,
  type Gfid,
  type GraphEvent,
  type Iatt,
  type Inode,
  isAtLimit,
  layered,
  LISTED_CONTENT,
  LISTED_MS_MAX,
  type Loc,
  NULL_GFID,
  type OptionSchema,
  subscribedFops,
  takesLock,
  type Timer,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import { parentGfid, ReplyGate, type Sent } from './reply-gate.ts'

/** Further contents are not stored. */
const CONTENT_BYTES_MAX = 32 * 1024 * 1024

/** An object as it was at `at` (monotonic) or later. */
export interface Entry {
  readonly stat: Iatt
  readonly at: number
  /** The whole file, until it is taken. */
  content?: Buffer | undefined
  /** Set if the content is from an earlier listing. */
  contentAt?: number
}

/** md-cache, which lists directories before a caller does. */
export interface Prefetcher {
  /** Called before and after this client creates or removes the entry. */
  entryChanges(loc: Loc): void
  /** Lists a directory again, for the contents of its files. */
  relist(ctx: Ctx, directory: Inode): void
}

export class ListingCache {
  readonly gate: ReplyGate
  /** Called when a change of this client has ended, while the gate can admit its reply. */
  readonly onChange: ((change: Change, outcome: ChangeOutcome, sent: Sent) => void)[] = []
  prefetcher: Prefetcher | undefined
  /** Gets the number of contents that have expired unread. */
  onUnread: ((files: number) => void) | undefined
  /** The fds whose reads or listing a cache will serve. open-behind need not open them on a brick yet. */
  readonly servedFds = new WeakSet<Fd>()
  readonly #env: Env
  readonly #changes: ChangeRecord
  readonly #entries = new Map<Gfid, Entry>()
  #contents = 0
  #contentBytes = 0
  #expiry: Timer | undefined

  constructor(env: Env, gate: ReplyGate) {
    this.gate = gate
    this.#changes = new ChangeRecord(env)
    this.#env = env
  }

  /** The number of contents that have not been taken. */
  get contents(): number {
    return this.#contents
  }

  get(gfid: Gfid): Entry | undefined {
    const entry = this.#entries.get(gfid)
    if (entry === undefined || entry.at <= this.#oldest()) return undefined
    return this.hasChangedSince(gfid, entry.at) ? undefined : entry
  }

  /** Returns a file with its content, once. */
  takeContent(gfid: Gfid): Entry | undefined {
    const entry = this.#contents === 0 ? undefined : this.get(gfid)
    if (entry?.content === undefined) return undefined
    const taken = { ...entry }
    this.#dropContent(entry)
    return taken
  }

  /** Drops an entry that is older than attributes which have been passed up. */
  compare(stat: Iatt): void {
    if (this.#entries.get(stat.gfid)?.stat.hasVersionOf(stat) === false) this.#remove(stat.gfid)
  }

  /** Records that this or another client has changed the object, or may have. */
  changed(gfid: Gfid): void {
    if (gfid !== NULL_GFID) this.gate.changed(gfid)
    this.#outdate(gfid)
  }

  /** A prefetched page has only a time, and is checked when it is served. */
  #outdate(gfid: Gfid): void {
    if (gfid === NULL_GFID) return
    this.#changes.add(gfid, this.#env.clock.monotonic())
    this.#remove(gfid)
  }

  hasChangedSince(gfid: Gfid, at: number): boolean {
    return this.#changes.hasSince(gfid, at)
  }

  /** The fops of `child` that store their replies or record their changes. */
  feeding(child: Fops): Partial<Fops> {
    const { gate } = this
    const recording: ChangeSubscriber = (_, change, fop) => {
      const sent = gate.sendChange(change, fop === 'writev')
      const parts = gate.partsOf(change)
      for (const { part, gfid } of parts) part.begin(gfid)
      this.#record(change)
      return outcome => {
        for (const { part, gfid } of parts) part.end(gfid)
        for (const listener of this.onChange) listener(change, outcome, sent)
        this.#record(change)
        // A create or a rename may have acted on a file whose gfid the caller did not know.
        const reached = outcome.ok ? outcome.stat?.gfid : undefined
        if (reached !== undefined && ('loc' in change || reached !== parts[0]?.gfid)) {
          parts.push(...gate.partsOf(change, reached))
          this.#outdate(reached)
        }
        for (const { part, gfid } of parts) part.changed(gfid)
      }
    }
    return {
      ...subscribedFops(child, [recording]),
      lookup: async (ctx, args) => {
        const at = this.#env.clock.monotonic()
        const reply = await child.lookup(ctx, args)
        if (!reply.ok) this.changed(args.loc.inode.gfid)
        else if (reply.stat.isRegular) this.#add({ stat: reply.stat, at })
        return reply
      },
      readdirp: async (ctx, args) => {
        const at = this.#env.clock.monotonic()
        const reply = await child.readdirp(ctx, args)
        if (reply.ok) for (const each of reply.entries) this.#addListed(each, reply.askedAt ?? at)
        return reply
      },
      // A new lock holder must see the previous holder's changes.
      lk: async (ctx, args) => {
        const reply = await child.lk(ctx, args)
        if (reply.ok && takesLock(args)) this.changed(args.fd.inode.gfid)
        return reply
      },
    }
  }

  notified(event: GraphEvent): void {
    if (event.kind === 'cache-invalidation') {
      const { gfid, parentStat, oldParentStat } = event.change
      for (const each of [gfid, parentStat.gfid, oldParentStat.gfid]) this.changed(each)
    } else if (mayMissChanges(event)) this.#changes.addAll(this.#env.clock.monotonic())
  }

  expire(): void {
    this.gate.allChanged()
    this.#changes.addAll(this.#env.clock.monotonic())
  }

  stop(): void {
    this.#expiry?.cancel()
  }

  #record(change: Change): void {
    if ('inode' in change) this.#outdate(change.inode.gfid)
    if ('loc' in change) this.#recordEntry(change.loc)
    if ('oldloc' in change) this.#recordEntry(change.oldloc)
  }

  #recordEntry(loc: Loc): void {
    this.#outdate(loc.inode.gfid)
    this.#outdate(parentGfid(loc))
    this.prefetcher?.entryChanges(loc)
  }

  #addListed({ stat, dict, askedAt }: DirentPlus, at: number): void {
    const bytes = dict?.getBytes(LISTED_CONTENT)
    if (bytes !== undefined) dict?.delete(LISTED_CONTENT)
    const content = stat.isRegular && stat.size === bytes?.length ? bytes : undefined
    this.#add({ stat, at: askedAt ?? at, content })
  }

  #add(entry: Entry): void {
    const { stat, at } = entry
    if (stat.isEmpty || stat.gfid === NULL_GFID || this.hasChangedSince(stat.gfid, at)) return
    const known = this.#entries.get(stat.gfid)
    if (known !== undefined && known.at > at) return
    const isSame = known?.stat.hasVersionOf(stat) === true && this.get(stat.gfid) === known
    if (isSame && entry.content === undefined && known.content !== undefined) {
      entry.content = known.content
      entry.contentAt = known.contentAt ?? known.at
    }
    this.#remove(stat.gfid)
    if (isAtLimit(this.#env, 'listedEntries', this.#entries.size)) return
    if (this.#contentBytes >= CONTENT_BYTES_MAX) entry.content = undefined
    this.#contents += Number(entry.content !== undefined)
    this.#contentBytes += entry.content?.length ?? 0
    this.#entries.set(stat.gfid, entry)
    this.#expiry ??= this.#env.clock.after(LISTED_MS_MAX, this.#expire)
  }

  #remove(gfid: Gfid): void {
    const entry = this.#entries.get(gfid)
    if (entry === undefined) return
    this.#dropContent(entry)
    this.#entries.delete(gfid)
  }

  #dropContent(entry: Entry): void {
    if (entry.content === undefined) return
    this.#contents -= 1
    this.#contentBytes -= entry.content.length
    entry.content = undefined
  }

  readonly #expire = (): void => {
    const [oldest, contents] = [this.#oldest(), this.#contents]
    for (const [gfid, { at }] of this.#entries) if (at <= oldest) this.#remove(gfid)
    if (contents > 0) this.onUnread?.(contents - this.#contents)
    const isEmpty = this.#entries.size === 0
    this.#expiry = isEmpty ? undefined : this.#env.clock.after(LISTED_MS_MAX, this.#expire)
  }

  #oldest(): number {
    return this.#env.clock.monotonic() - LISTED_MS_MAX
  }
}

/** True if the event means that another client's changes may have gone unreported. */
export function mayMissChanges({ kind }: GraphEvent): boolean {
  return kind === 'child-down' || kind === 'some-descendent-down' || kind === 'watches-lost'
}

/** The listing caches of a graph: its `services`. */
export class ListingCaches {
  /** By the leaves below them. */
  readonly caches = new Map<string, ListingCache>()
  readonly gate: ReplyGate
  readonly #env: Env

  constructor(env: Env) {
    this.gate = new ReplyGate(env.clock)
    this.#env = env
  }

  /** Creates a translator with the cache of the translators below it, or with a new one that it feeds. */
  share<S extends OptionSchema>(
    self: XlatorSelf<S>,
    create: (self: XlatorSelf<S>, cache: ListingCache) => Xlator,
  ): Xlator {
    const { type, leaves } = self.child
    // Below write-behind a change would be recorded only after its acknowledgement.
    const isAdjacent = type.startsWith('performance/') && type !== 'performance/write-behind'
    const shared = isAdjacent ? this.caches.get(leaves.join()) : undefined
    if (shared !== undefined) return create(self, shared)
    const cache = new ListingCache(this.#env, this.gate)
    this.caches.set(leaves.join(), cache)
    const feeding = cache.feeding(self.child)
    return layered(create({ ...self, child: { ...self.child, ...feeding } }, cache), inner => ({
      ...feeding,
      ...inner,
      notify(event, from) {
        cache.notified(event)
        if (inner.notify === undefined) self.notify(event)
        else inner.notify(event, from)
      },
      expireCaches() {
        cache.expire()
        inner.expireCaches?.()
      },
      stop() {
        cache.stop()
        return inner.stop?.()
      },
    }))
  }
}
