/**
 * Watches: the brick's record of which mounts cache which objects (core/change-watch.ts).
 *
 * Watches are keyed by gfid, so they outlive the inode table's entries. They are kept in two
 * generations, and the older one is discarded when the newer one is `WATCH_MS` old or full. A change
 * costs two map lookups and one message for each mount that watches the object.
 */

import {
  type Clock,
  EMPTY_IATT,
  type Gfid,
  type GraphEvent,
  isAtLimit,
  type Limited,
  WATCH_MS,
  WatchFlags,
} from '@ashlar/core'

/**
 * Every so many entry notifications to a mount, the whole directory is invalidated and its watch
 * ends instead. Idle mounts would otherwise slow down every create in a busy directory.
 */
export const ENTRY_NOTIFICATIONS_MAX = 256
/** Minimum interval between two `revokeAll`. Mounts cache briefly for longer than this after one. */
const REVOKE_INTERVAL_MS = 500

/** A subscribed connection. */
export interface Watcher {
  readonly client: string
  connected: boolean
  entryNotifications: number
}

/** Most objects have one watcher, which needs no set. */
type Watchers = Watcher | Set<Watcher>
type Generation = Map<Gfid, Watchers>

export class Watches {
  readonly #env: Limited
  readonly #clock: Clock
  readonly #send: (event: GraphEvent) => void
  readonly #watchers = new Map<string, Watcher>()
  #current: Generation = new Map()
  #previous: Generation = new Map()
  #rotatedAt: number
  #revokedAt = Number.NEGATIVE_INFINITY
  /** The number of the last change. */
  #sequence = 0
  /** The last change of each object after the change `#recentFrom`. */
  readonly #recent = new Map<Gfid, { readonly sequence: number; readonly client: string }>()
  #recentFrom = 0
  /** The `BrickRules` that the translators below have reported. */
  #rules = 0
  #isClosed = false

  constructor(clock: Clock, send: (event: GraphEvent) => void, env: Limited = {}) {
    this.#env = env
    this.#clock = clock
    this.#send = send
    this.#rotatedAt = clock.monotonic()
  }

  get watcherCount(): number {
    return this.#watchers.size
  }

  get objectCount(): number {
    return this.#current.size + this.#previous.size
  }

  /** To be read before a fop whose reply is passed to `watchSince`. */
  get sequence(): number {
    return this.#sequence
  }

  get rules(): number {
    return this.#rules
  }

  /** Records that the brick applies a rule, which the mounts learn when they subscribe again. */
  addRule(rule: number): void {
    if ((this.#rules & rule) !== 0) return
    this.#rules |= rule
    this.revokeAll()
  }

  /** Subscribes a client, or handles its heartbeat. */
  subscribe(client: string): void {
    if (!this.#watchers.has(client))
      this.#watchers.set(client, { client, connected: true, entryNotifications: 0 })
    if (this.#clock.monotonic() - this.#rotatedAt >= WATCH_MS) this.#rotate()
  }

  /** The client's watches are discarded lazily. */
  unsubscribe(client: string): void {
    const watcher = this.#watchers.get(client)
    if (watcher === undefined) return
    watcher.connected = false
    this.#watchers.delete(client)
    if (this.#watchers.size > 0) return
    this.#current.clear()
    this.#previous.clear()
  }

  watcher(client: string): Watcher | undefined {
    return this.#watchers.get(client)
  }

  /** True if a client other than this one is subscribed. */
  hasOthers(client: string): boolean {
    return this.#watchers.size > (this.#watchers.has(client) ? 1 : 0)
  }

  /** Starts or renews a watch. To be called before the object is read. */
  watch(watcher: Watcher, gfid: Gfid): void {
    const known = this.#current.get(gfid)
    if (known === watcher) return
    if (known === undefined) {
      if (isAtLimit(this.#env, 'watchedObjects', this.#current.size)) this.#overflow()
      this.#current.set(gfid, watcher)
    } else if (known instanceof Set) this.#join(known, watcher)
    else this.#current.set(gfid, known.connected ? new Set([known, watcher]) : watcher)
  }

  /** Starts a watch on an object that has already been read, and reports a change that raced. */
  watchSince(watcher: Watcher, gfid: Gfid, sequence: number): void {
    this.watch(watcher, gfid)
    if (sequence === this.#sequence) return
    const last = this.#recent.get(gfid)
    const raced = last !== undefined && last.sequence > sequence && last.client !== watcher.client
    if (raced || sequence < this.#recentFrom) this.#notify(watcher, gfid, WatchFlags.DATA, '')
  }

  /** Notifies the other watchers of a change that `client` has completed. */
  changed(client: string, gfid: Gfid, flags: number, isDirectory: boolean): void {
    this.#remember(client, gfid)
    for (const watcher of this.#others(client, gfid)) {
      this.#notify(watcher, gfid, flags, '')
      if (!isDirectory) this.#unwatch(watcher, gfid)
    }
  }

  /** Like `changed`, for the creation or removal of an entry. */
  entryChanged(client: string, directory: Gfid, name: string): void {
    this.#remember(client, directory)
    for (const watcher of this.#others(client, directory)) {
      watcher.entryNotifications += 1
      if (watcher.entryNotifications % ENTRY_NOTIFICATIONS_MAX !== 0) {
        this.#notify(watcher, directory, WatchFlags.ENTRY, name)
      } else {
        this.#notify(watcher, directory, WatchFlags.LOOKUP, '')
        this.#unwatch(watcher, directory)
      }
    }
  }

  /** Makes every mount drop its cache. */
  revokeAll(): void {
    const now = this.#clock.monotonic()
    if (now - this.#revokedAt < REVOKE_INTERVAL_MS) return
    this.#revokedAt = now
    for (const client of this.#watchers.keys()) this.#send({ kind: 'watches-lost', client })
  }

  /** Revokes all watches. The mounts' next heartbeats must fail. */
  close(): void {
    this.#isClosed = true
    this.revokeAll()
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Discards disconnected watchers once they are the majority, so that reconnects cannot grow the set. */
  #join(watchers: Set<Watcher>, watcher: Watcher): void {
    watchers.add(watcher)
    if (watchers.size <= 2 * this.#watchers.size) return
    for (const each of watchers) if (!each.connected) watchers.delete(each)
  }

  #remember(client: string, gfid: Gfid): void {
    if (!this.hasOthers(client)) return
    if (isAtLimit(this.#env, 'watchedChanges', this.#recent.size)) {
      this.#recent.clear()
      this.#recentFrom = this.#sequence
    }
    this.#sequence += 1
    const last = this.#recent.get(gfid)
    // A watcher's own change must not hide an earlier one by another client.
    const author = last === undefined || last.client === client ? client : ''
    this.#recent.set(gfid, { sequence: this.#sequence, client: author })
  }

  #others(client: string, gfid: Gfid): Iterable<Watcher> {
    if (!this.hasOthers(client)) return []
    const all = [...listOf(this.#current.get(gfid)), ...listOf(this.#previous.get(gfid))]
    return new Set(all.filter(watcher => watcher.connected && watcher.client !== client))
  }

  #unwatch(watcher: Watcher, gfid: Gfid): void {
    for (const generation of [this.#current, this.#previous]) {
      const known = generation.get(gfid)
      if (known instanceof Set) known.delete(watcher)
      if (known instanceof Set ? known.size === 0 : known === watcher) generation.delete(gfid)
    }
  }

  /** Rotates early. The mounts that lose a watch by it must drop their caches. */
  #overflow(): void {
    const affected = new Set<Watcher>()
    for (const [gfid, watchers] of this.#previous) {
      const renewed = this.#current.get(gfid)
      for (const watcher of listOf(watchers)) if (!includes(renewed, watcher)) affected.add(watcher)
    }
    for (const { client, connected } of affected)
      if (connected) this.#send({ kind: 'watches-lost', client })
    this.#rotate()
  }

  #rotate(): void {
    this.#previous = this.#current
    this.#current = new Map()
    this.#rotatedAt = this.#clock.monotonic()
  }

  #notify({ client }: Watcher, gfid: Gfid, flags: number, name: string): void {
    const stats = { stat: EMPTY_IATT, parentStat: EMPTY_IATT, oldParentStat: EMPTY_IATT }
    const change = { gfid, flags, expireTime: 0, ...stats, watched: { name } }
    this.#send({ kind: 'cache-invalidation', client, change })
  }
}

function listOf(watchers: Watchers | undefined): Iterable<Watcher> {
  if (watchers === undefined) return []
  return watchers instanceof Set ? watchers : [watchers]
}

function includes(watchers: Watchers | undefined, watcher: Watcher): boolean {
  return watchers instanceof Set ? watchers.has(watcher) : watchers === watcher
}
