/**
 * `watch` of node:fs/promises, fed by the bricks' upcalls.
 *
 * An upcall names a gfid but no entry, so the watcher remembers the attributes of the watched entries and
 * derives the events from their differences. It has a connection of its own, because a brick does not
 * notify the client that made a change. A periodic rescan renews the bricks' record of the watcher's
 * interest, and finds the changes for which no upcall arrived.
 */

import { posix } from 'node:path'
import type { Clock } from '@ashlar/core'
import { boolean, optionsOf } from './arguments.ts'
import { encoded } from './bytes.ts'
import { checkSignal, hasCode } from './errors.ts'
import type { PathCalls } from './path-calls.ts'
import { joined } from './path-walk.ts'
import type { Stats } from './stats.ts'

/** Well below the default of features.cache-invalidation-timeout, 60 s. */
const RESCAN_MS = 10_000
const CONCURRENT_LOOKUPS_MAX = 16
const ENTRIES_MAX = 100_000

export interface WatchOptions {
  readonly recursive?: boolean
  /** Has no effect: a connected volume keeps the process alive. */
  readonly persistent?: boolean
  readonly encoding?: BufferEncoding | 'buffer' | null | undefined
  readonly signal?: AbortSignal | undefined
}

export interface WatchEvent<Name = string> {
  /** `rename`: the entry appeared, disappeared or was replaced. `change`: its data or attributes changed. */
  readonly eventType: 'rename' | 'change'
  readonly filename: Name
}

type Observer = PathCalls & { unmount(): Promise<void> }

/** Opens a connection without caches, which calls `onUpcall` with the gfid of each changed object. */
export type ConnectObserver = (
  onUpcall: (gfid: string) => void,
  signal: AbortSignal,
) => Promise<Observer>

export interface WatcherDeps {
  readonly connect: ConnectObserver
  readonly clock: Clock
  /** The started watchers of the volume, which closes them when it is unmounted. */
  readonly active: Set<{ close(): Promise<void> }>
}

interface Entry {
  readonly stats: Stats
  /** The names in a directory, as of its last listing. */
  names: ReadonlySet<string>
}

export class Watcher<Name = string> implements AsyncIterableIterator<WatchEvent<Name>> {
  readonly #deps: WatcherDeps
  readonly #path: string
  readonly #options: WatchOptions
  readonly #iterator = this.#run()
  readonly #closed = new AbortController()
  /** By path relative to the watched one, which itself is ''. */
  readonly #entries = new Map<string, Entry>()
  readonly #pathsByGfid = new Map<string, Set<string>>()
  /** The gfids of upcalls that have not been handled. */
  readonly #notified = new Set<string>()
  #events: WatchEvent<Name>[] = []
  #started: Promise<void> | undefined
  #observer: Observer | undefined
  #disconnected: Promise<void> | undefined
  #wake: () => void = () => {}

  constructor(deps: WatcherDeps, path: string, given?: WatchOptions | string) {
    this.#deps = deps
    this.#path = path
    this.#options = optionsOf(given)
    boolean('options.recursive', this.#options.recursive ?? false)
    boolean('options.persistent', this.#options.persistent ?? true)
  }

  /** Starts the watcher, as the first `next` does. Changes made after this resolves are reported. */
  ready(): Promise<void> {
    this.#started ??= this.#start().catch(async (error: unknown) => {
      const interrupted = this.#closed.signal.aborted
      await this.close()
      checkSignal(this.#options.signal)
      if (!interrupted) throw error
    })
    return this.#started
  }

  next(): Promise<IteratorResult<WatchEvent<Name>, undefined>> {
    return this.#iterator.next()
  }

  async return(): Promise<IteratorResult<WatchEvent<Name>, undefined>> {
    await this.close()
    return this.#iterator.return(undefined)
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  /** Ends the iteration and disconnects. */
  async close(): Promise<void> {
    this.#closed.abort()
    this.#deps.active.delete(this)
    this.#wake()
    this.#disconnected ??= this.#observer?.unmount()
    await this.#disconnected
  }

  async #start(): Promise<void> {
    const { signal } = this.#options
    checkSignal(signal)
    this.#deps.active.add(this)
    signal?.addEventListener('abort', () => void this.close(), { signal: this.#closed.signal })
    this.#observer = await this.#deps.connect(gfid => {
      // Upcalls for unknown gfids count too: the lookup that registered one may still be in progress.
      this.#notified.add(gfid)
      this.#wake()
    }, this.#closed.signal)
    checkSignal(this.#closed.signal)
    await this.#observer.stat(this.#path)
    await this.#scan('', true)
    this.#events = []
  }

  async *#run(): AsyncGenerator<WatchEvent<Name>, undefined> {
    const { clock } = this.#deps
    await this.ready()
    try {
      let rescanAt = clock.monotonic() + RESCAN_MS
      while (!this.#closed.signal.aborted) {
        if (clock.monotonic() >= rescanAt) {
          await this.#scan('', true)
          rescanAt = clock.monotonic() + RESCAN_MS
        } else if (this.#notified.size > 0) await this.#scanNotified()
        else await this.#sleep(rescanAt - clock.monotonic())
        for (const event of this.#events.splice(0)) if (!this.#closed.signal.aborted) yield event
      }
    } catch (error) {
      // Closing makes a scan in progress fail.
      if (!this.#closed.signal.aborted) throw error
    } finally {
      await this.close()
    }
    checkSignal(this.#options.signal)
    return undefined
  }

  #sleep(ms: number): Promise<void> {
    return new Promise(resolve => {
      const timer = this.#deps.clock.after(ms, resolve)
      this.#wake = () => {
        timer.cancel()
        resolve()
      }
    })
  }

  async #scanNotified(): Promise<void> {
    const paths = [...this.#notified].flatMap(gfid => [...(this.#pathsByGfid.get(gfid) ?? [])])
    this.#notified.clear()
    for (const path of paths) if (this.#entries.has(path)) await this.#scan(path, false)
  }

  /** Compares an entry with its record. Of a directory, `full` includes the entries that it already had. */
  async #scan(path: string, full: boolean): Promise<void> {
    await this.#refresh(path)
    await this.#scanDirectory(path, full)
  }

  async #scanDirectory(path: string, full: boolean): Promise<void> {
    const entry = this.#entries.get(path)
    if (!entry?.stats.isDirectory() || (path !== '' && this.#options.recursive !== true)) return
    const listed = await this.#observer?.readdir(this.#absolute(path)).catch(undefinedIfDeleted)
    const [before, now] = [entry.names, new Set(listed)]
    entry.names = now
    const children = [...new Set([...before, ...now])]
      .filter(name => full || !now.has(name) || !this.#entries.has(posix.join(path, name)))
      .map(name => posix.join(path, name))
    for (let i = 0; i < children.length; i += CONCURRENT_LOOKUPS_MAX) {
      const batch = children.slice(i, i + CONCURRENT_LOOKUPS_MAX)
      await Promise.all(batch.map(child => this.#refresh(child)))
    }
    for (const child of children) await this.#scanDirectory(child, full)
  }

  /** The lookup also registers this connection for the object's upcalls. */
  async #refresh(path: string): Promise<void> {
    const observer = this.#observer as Observer
    const lookup = path === '' ? observer.stat(this.#path) : observer.lstat(this.#absolute(path))
    const stats = await lookup.catch(undefinedIfDeleted)
    const known = this.#entries.get(path)
    if (known !== undefined && stats?.gfid === known.stats.gfid) {
      if (differs(known.stats, stats)) this.#emit('change', path)
      this.#entries.set(path, { stats, names: known.names })
      return
    }
    if (known !== undefined) this.#forget(path)
    if (stats === undefined) return
    if (known === undefined) this.#emit('rename', path)
    if (this.#entries.size >= ENTRIES_MAX) {
      const message = `ENOSPC: more than ${ENTRIES_MAX} entries, watch '${this.#path}'`
      throw Object.assign(new Error(message), { code: 'ENOSPC' })
    }
    this.#entries.set(path, { stats, names: new Set() })
    this.#pathsByGfid.getOrInsert(stats.gfid, new Set()).add(path)
  }

  /** Reports the entry and everything below it as removed. */
  #forget(path: string): void {
    const entry = this.#entries.get(path)
    if (entry === undefined) return
    for (const name of entry.names) this.#forget(posix.join(path, name))
    this.#entries.delete(path)
    const paths = this.#pathsByGfid.get(entry.stats.gfid)
    if (paths?.delete(path) && paths.size === 0) this.#pathsByGfid.delete(entry.stats.gfid)
    this.#emit('rename', path)
  }

  #emit(eventType: WatchEvent['eventType'], path: string): void {
    const filename = encoded(path || posix.basename(this.#path), this.#options.encoding) as Name
    this.#events.push({ eventType, filename })
  }

  #absolute(path: string): string {
    return path === '' ? this.#path : joined(this.#path, path)
  }
}

/** A directory's times change with its entries, which have events of their own. */
function differs(a: Stats, b: Stats): boolean {
  if (a.mode !== b.mode || a.uid !== b.uid || a.gid !== b.gid) return true
  return (
    !a.isDirectory() && (a.size !== b.size || a.mtimeMs !== b.mtimeMs || a.ctimeMs !== b.ctimeMs)
  )
}

function undefinedIfDeleted(error: unknown): undefined {
  if (['ENOENT', 'ENOTDIR', 'ESTALE'].some(code => hasCode(error, code))) return undefined
  throw error
}
