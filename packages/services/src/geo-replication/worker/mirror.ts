/** Mirror: applies changes to the secondary's tree, compares trees, and purges the staged objects. */

import {
  Crawler,
  type CrawlPath,
  Errno,
  errnoText,
  forEachConcurrently,
  type Gfid,
  type Iatt,
  NULL_GFID,
  ROOT_GFID,
  S_IFDIR,
  S_IFMT,
  type Visit,
} from '@ashlar/core'
import { ENTRIES_MAX, type Entry, type Listed, Outcome } from '../protocol.ts'
import { isReplicatedName, isReservedGfid } from '../rules.ts'
import { FopError, type Found, GEO_CTX, succeeded } from '../volume.ts'
import type { Changes } from './changes.ts'
import { LinkError } from './link.ts'
import { type MirrorDeps, Objects } from './objects.ts'

const DIRECTORIES_AT_ONCE = 64
const BATCHES_AT_ONCE = 4
const LOOKUPS_AT_ONCE = 16
const TARGET_BYTES_MAX = 4096

/** An entry and what the secondary has done with it. */
type Placed = Entry & { readonly outcome: number; readonly errno: number }

/** A directory of a crawl. `outcome` is that of its entry; undefined if the secondary lacks it. */
interface Subtree {
  readonly gfid: Gfid
  readonly outcome: Promise<number | undefined>
}

export class Mirror {
  readonly objects: Objects
  /** Entries and objects of the current round that are not replicated yet. */
  readonly pending = { entries: 0, data: 0, meta: 0 }
  readonly #deps: MirrorDeps
  /** The directories whose trees this round has compared. */
  readonly #crawled = new Set<Gfid>()
  #listings = 0

  constructor(deps: MirrorDeps) {
    this.#deps = deps
    this.objects = new Objects(deps)
  }

  /** `comparing`: an object of the secondary may be stale, and a rename may hide it from the crawl. */
  async apply(changes: Changes, comparing: boolean): Promise<void> {
    const { objects, pending } = this
    this.#crawled.clear()
    objects.beginRound()
    objects.beginPortion()
    const changed = [...changes.objects].filter(
      ([gfid]) => isReplicated(gfid) && gfid !== ROOT_GFID,
    )
    const kinds = changed.map(([, { send, verify }]) =>
      send.size + verify.size > 0 ? 'data' : 'meta',
    )
    pending.entries = [...changes.entries.values()].reduce((sum, { size }) => sum + size, 0)
    for (const kind of kinds) pending[kind] += 1

    const placed = await this.#applyEntries(changes)
    pending.entries = 0
    const trees: [Gfid, number][] = []
    await forEachConcurrently(
      placed,
      objects.concurrency,
      async ({ object, outcome, repeated }) => {
        if (object === undefined || outcome === Outcome.FAILED) return
        const created = outcome === Outcome.CREATED
        if (!isDirectory(object)) {
          if (created || comparing || repeated)
            await objects.sync(object.gfid, created ? 'created' : 'compare')
        } else if (created || repeated || (comparing && outcome === Outcome.MOVED))
          trees.push([object.gfid, outcome])
      },
    )
    await forEachConcurrently(trees, LOOKUPS_AT_ONCE, ([gfid, outcome]) =>
      this.#crawlTree(gfid, outcome),
    )
    await forEachConcurrently(changed, objects.concurrency, async ([gfid, change], at) => {
      if ((await objects.sync(gfid, change)) && change.whole)
        await this.#crawlTree(gfid, Outcome.UNCHANGED)
      pending[kinds[at] as 'data' | 'meta'] -= 1
    })
    if (changes.objects.get(ROOT_GFID)?.whole === true)
      await this.#crawlTree(ROOT_GFID, Outcome.UNCHANGED)
  }

  /** Compares the trees from `after` on. Returns the next checkpoint, or undefined at the end. */
  async compare(
    after: CrawlPath | null,
    stopped: () => boolean,
  ): Promise<CrawlPath | null | undefined> {
    this.objects.beginRound()
    let [progressed, interrupted] = [false, false]
    const crawler = new Crawler<Subtree>({
      after,
      visit: (subtree, _path, done) => {
        progressed ||= !done
        return this.#visit(subtree, done)
      },
      stopped: () => (interrupted ||= progressed && stopped()),
    })
    await crawler.run({ gfid: ROOT_GFID, outcome: Promise.resolve(Outcome.UNCHANGED) })
    return interrupted ? crawler.checkpoint : undefined
  }

  /**
   * Deletes the staged objects that the primary no longer has, or with `all` every one. A deleted
   * directory's entries are staged in turn. Returns true if no object is left.
   */
  async purge(all: boolean): Promise<boolean> {
    const { link, volume, failures } = this.#deps
    const removals = async (listed: readonly Listed[]): Promise<Entry[]> => {
      const entries: Entry[] = []
      await forEachConcurrently(listed, LOOKUPS_AT_ONCE, async ({ name, gfid }) => {
        const gone = all || (await failures.attempt({ gfid }, () => volume.exists(gfid))) === false
        entries.push({ name, object: undefined, deleted: gone ? gfid : undefined })
      })
      return entries
    }
    for (;;) {
      const staging = await link.call('staging', undefined)
      if (staging === undefined) return true
      const staged = (await this.#list(staging)) ?? []
      const entries = await removals(staged)
      const deleted = new Set(entries.map(each => each.deleted))
      const directories = staged.filter(
        ({ gfid, stamp }) => deleted.has(gfid) && isDirectory(stamp),
      )
      await forEachConcurrently(directories, DIRECTORIES_AT_ONCE, async ({ gfid }) => {
        await this.#place(gfid, await removals((await this.#list(gfid)) ?? []))
      })
      const placed = await this.#place(staging, entries)
      const rest = new Set((await this.#list(staging))?.map(({ gfid }) => gfid))
      if (rest.size !== staged.length || !staged.every(({ gfid }) => rest.has(gfid))) continue
      if (!placed.some(({ errno }) => errno === Errno.EROFS)) return false
      throw new FopError(
        Errno.EROFS,
        'on the secondary: WORM retains files of a replaced directory',
      )
    }
  }

  /**
   * New entries come first, so that a renamed object is never without one. A directory cannot move
   * below itself, which a removal may resolve.
   */
  async #applyEntries(changes: Changes): Promise<(Placed & { repeated: boolean })[]> {
    const { volume, failures } = this.#deps
    const placed: (Placed & { repeated: boolean })[] = []
    const removals: [Gfid, Entry[]][] = []
    const blocked: [Gfid, Entry[]][] = []
    const place = async (gfid: Gfid, entries: Entry[], last: boolean): Promise<void> => {
      const results = await this.#place(gfid, entries)
      const retries = ({ errno }: Placed): boolean => !last && errno === Errno.EINVAL
      if (results.some(retries)) blocked.push([gfid, results.filter(retries)])
      this.#noteFailures(
        gfid,
        results.filter(each => !retries(each)),
      )
      const names = changes.entries.get(gfid)
      for (const each of results)
        placed.push({ ...each, repeated: names?.get(each.name)?.repeated === true })
    }
    const directories = [...changes.entries].filter(([gfid]) => isReplicated(gfid))
    await forEachConcurrently(directories, DIRECTORIES_AT_ONCE, async ([gfid, names]) => {
      const entries = await failures.attempt({ gfid }, async () => {
        using directory = await volume.find(gfid)
        const previous = [...names].map(([name, change]) => [name, change.previous] as const)
        return directory && (await this.#resolve(directory, previous))
      })
      removals.push([gfid, entries?.filter(({ object }) => object === undefined) ?? []])
      await place(gfid, entries?.filter(({ object }) => object !== undefined) ?? [], false)
    })
    for (const step of [removals, blocked])
      await forEachConcurrently(step, DIRECTORIES_AT_ONCE, ([gfid, entries]) =>
        place(gfid, entries, true),
      )
    return placed
  }

  /** Looks up the present state of entries. Each comes with the object that it probably has on the secondary. */
  async #resolve(directory: Found, names: readonly (readonly [string, Gfid])[]): Promise<Entry[]> {
    const { volume, failures, settings } = this.#deps
    const entries: Entry[] = []
    await forEachConcurrently(names, LOOKUPS_AT_ONCE, async ([name, previous]) => {
      if (!isReplicatedName(directory.gfid, name)) return
      await failures.attempt({ gfid: directory.gfid, name }, async () => {
        using found = await volume.child(directory, name)
        if (found !== undefined) {
          if (!isReservedGfid(found.gfid)) entries.push(await this.#entry(name, found.stat))
          return
        }
        const gone = previous !== NULL_GFID && !(await volume.exists(previous))
        if (settings().ignoreDeletes && (gone || previous === NULL_GFID)) return
        entries.push({ name, object: undefined, deleted: gone ? previous : undefined })
      })
    })
    return entries
  }

  async #entry(name: string, { gfid, mode, rdev, isSymlink }: Iatt): Promise<Entry> {
    const { volume } = this.#deps
    using link = isSymlink ? await volume.find(gfid) : undefined
    if (isSymlink && link === undefined) return { name, object: undefined, deleted: gfid }
    const reply =
      link && (await volume.top.readlink(GEO_CTX, { loc: link.loc, size: TARGET_BYTES_MAX }))
    const target = reply === undefined ? '' : succeeded(reply, 'read the link').target
    return { name, object: { gfid, mode, rdev, target }, deleted: undefined }
  }

  /** Entries of a directory that the secondary lacks are dropped: it is crawled when it is created. */
  async #place(directory: Gfid, entries: readonly Entry[]): Promise<Placed[]> {
    const { link, failures } = this.#deps
    const placed: Placed[] = []
    await forEachConcurrently(batchesOf(entries), BATCHES_AT_ONCE, async batch => {
      const call = () => link.call('place', { directory, entries: batch })
      const results = await failures.attempt({ gfid: directory }, call)
      if (results?.some(({ errno }) => errno === Errno.ENOTCONN) === true)
        throw link.fail(
          new LinkError('secondary', `cannot change an entry: ${errnoText(Errno.ENOTCONN)}`),
        )
      placed.push(...(results ?? []).map((result, at) => ({ ...(batch[at] as Entry), ...result })))
    })
    return placed
  }

  #noteFailures(gfid: Gfid, placed: readonly Placed[]): void {
    for (const { name, outcome, errno } of placed)
      if (outcome === Outcome.FAILED)
        this.#deps.failures.add(
          { gfid, name },
          `on the secondary: cannot change the entry: ${errnoText(errno)}`,
        )
  }

  async #list(directory: Gfid): Promise<Listed[] | undefined> {
    const id = (this.#listings = (this.#listings + 1) >>> 0)
    const entries = new Map<string, Listed>()
    for (;;) {
      const page = await this.#deps.link.call('list', { id, directory })
      if (page === undefined) return undefined
      for (const entry of page.entries) entries.set(entry.name, entry)
      if (page.more === 0) return [...entries.values()]
    }
  }

  #crawlTree(gfid: Gfid, outcome: number): Promise<void> {
    const visit = async (subtree: Subtree): Promise<Visit<Subtree> | undefined> => {
      if (this.#crawled.has(subtree.gfid)) return undefined
      this.#crawled.add(subtree.gfid)
      return await this.#visit(subtree, false)
    }
    return new Crawler<Subtree>({ visit }).run({ gfid, outcome: Promise.resolve(outcome) })
  }

  /** Only the listing of the primary is awaited, so the crawl does not wait for a round trip. */
  async #visit({ gfid, outcome }: Subtree, done: boolean): Promise<Visit<Subtree> | undefined> {
    const { volume, failures } = this.#deps
    const own = await failures.attempt({ gfid }, async () => {
      using directory = await volume.find(gfid)
      if (directory === undefined) return undefined
      const entries = new Map<string, Iatt>()
      const fail = (name: string, error: Error): void => failures.add({ gfid, name }, error.message)
      for await (const page of volume.list(directory, fail))
        for (const { name, stat } of page) entries.set(name, stat)
      return entries
    })
    if (own === undefined) return undefined
    const names = [...own.keys()].filter(name => own.get(name)?.isDirectory)
    const { promise: outcomes, resolve: announce } = Promise.withResolvers<
      ReadonlyMap<string, number> | undefined
    >()
    const work = done
      ? announce(new Map())
      : failures
          .attempt({ gfid }, async () => this.#compareDirectory(gfid, await outcome, own, announce))
          .finally(() => announce(undefined))
    const subdirectories = names.map(name => {
      const placed = outcomes.then(all => all && (all.get(name) ?? Outcome.UNCHANGED))
      return [name, { gfid: (own.get(name) as Iatt).gfid, outcome: placed }] as const
    })
    return { subdirectories, work: work ?? undefined }
  }

  /** `announce` gets the outcomes of the subdirectories as soon as the secondary has them. */
  async #compareDirectory(
    gfid: Gfid,
    outcome: number | undefined,
    own: ReadonlyMap<string, Iatt>,
    announce: (outcomes: ReadonlyMap<string, number>) => void,
  ): Promise<void> {
    const { volume, failures } = this.#deps
    const { objects } = this
    if (outcome === undefined || outcome === Outcome.FAILED) return
    const listed = outcome === Outcome.CREATED ? [] : await this.#list(gfid)
    if (listed === undefined) return
    const theirs = new Map(listed.map(entry => [entry.name, entry]))
    const isPlaced = ([name, stat]: [string, Iatt]): boolean => theirs.get(name)?.gfid === stat.gfid
    const place = async (batch: readonly [string, Iatt][]): Promise<Map<string, number>> => {
      const entries: Entry[] = []
      await forEachConcurrently(batch, LOOKUPS_AT_ONCE, async ([name, stat]) => {
        if (isPlaced([name, stat])) return
        await failures.attempt({ gfid, name }, async () =>
          entries.push(await this.#entry(name, stat)),
        )
      })
      const placed = await this.#place(gfid, entries)
      this.#noteFailures(gfid, placed)
      return new Map(placed.map(each => [each.name, each.outcome]))
    }
    const directories = [...own].filter(([, stat]) => stat.isDirectory)
    const files = [...own].filter(([name, stat]) => {
      const other = theirs.get(name)
      return (
        !stat.isDirectory && !(other?.gfid === stat.gfid && objects.isReplicated(stat, other.stamp))
      )
    })
    await Promise.all([
      // A new directory is private until then, also if the secondary is promoted before it is filled.
      outcome === Outcome.CREATED && files.length > 0 && objects.sync(gfid, 'created'),
      place(directories).then(announce),
      forEachConcurrently(batchesOf(files), BATCHES_AT_ONCE, async batch => {
        const outcomes = await place(batch)
        const work = (name: string) =>
          outcomes.get(name) === Outcome.CREATED ? 'created' : 'compare'
        await Promise.all(batch.map(([name, stat]) => objects.sync(stat.gfid, work(name))))
      }),
    ])
    // A listing can miss an entry that is changing, so each removal is confirmed by a lookup.
    const extra = listed.filter(({ name }) => !own.has(name))
    using directory = extra.length === 0 ? undefined : await volume.find(gfid)
    if (directory !== undefined) {
      const entries = await this.#resolve(
        directory,
        extra.map(each => [each.name, each.gfid]),
      )
      this.#noteFailures(
        gfid,
        await this.#place(
          gfid,
          entries.filter(each => each.object === undefined),
        ),
      )
      for (const { name, object } of entries)
        if (object !== undefined)
          failures.add({ gfid, name }, 'the entry changed during the comparison')
    }
    await objects.sync(gfid, 'attributes')
  }
}

function isReplicated(gfid: Gfid): boolean {
  return gfid === ROOT_GFID || !isReservedGfid(gfid)
}

function isDirectory({ mode }: { readonly mode: number }): boolean {
  return (mode & S_IFMT) === S_IFDIR
}

function batchesOf<T>(items: readonly T[]): T[][] {
  const count = Math.ceil(items.length / ENTRIES_MAX)
  return Array.from({ length: count }, (_, at) =>
    items.slice(at * ENTRIES_MAX, (at + 1) * ENTRIES_MAX),
  )
}
