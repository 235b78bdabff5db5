/** Places: the entries that objects have now. A brick's paths are only hints, and are looked up. */

import {
  Crawler,
  forEachConcurrently,
  type Gfid,
  GFID_TO_PATH,
  type Iatt,
  isGone,
  ROOT_GFID,
} from '@ashlar/core'
import { isReplicatedName, isReservedGfid } from '../geo-replication/rules.ts'
import { type Child, FopError, GEO_CTX, type GfidVolume } from '../geo-replication/volume.ts'

export const LOOKUPS_AT_ONCE = 32
/** A rename can come between the hint and its lookup. */
const HINT_ATTEMPTS = 3

export interface Place {
  readonly parent: Gfid
  readonly name: string
}

export class Places {
  /** The errors of the entries and directories that listings have left out, by path. */
  readonly failures = new Map<string, string>()
  readonly #volume: GfidVolume
  readonly #separator: string
  /** By gfid. It has the ancestors of every object that it has. */
  readonly #places = new Map<Gfid, Place[]>()
  /** The directories that hints have led through, by path. */
  readonly #directories = new Map<string, Promise<Gfid | undefined>>()

  /** `separator` is the volume's `storage.gfid2path-separator`. */
  constructor(volume: GfidVolume, separator: string) {
    this.#volume = volume
    this.#separator = separator
  }

  /** None for an object that does not exist, or that `locate` was not given. */
  of(gfid: Gfid): readonly Place[] {
    return this.#places.get(gfid) ?? []
  }

  /** Crawls the volume only for objects without usable hints, as with `storage.gfid2path off`. */
  async locate(gfids: Iterable<Gfid>): Promise<void> {
    const missed = new Set<Gfid>()
    const wanted = [...new Set(gfids)].filter(gfid => !isReservedGfid(gfid))
    await forEachConcurrently(wanted, LOOKUPS_AT_ONCE, async gfid => {
      for (let attempt = 0; attempt < HINT_ATTEMPTS; attempt++) {
        if (await this.#followHints(gfid)) return
        this.#directories.clear()
      }
      missed.add(gfid)
    })
    if (missed.size === 0) return
    await this.crawl((chain, { gfid }) => {
      if (!missed.has(gfid)) return
      for (const [n, place] of chain.entries()) this.#add(chain[n + 1]?.parent ?? gfid, place)
    })
  }

  /** Visits every entry of the volume, parents first, with the entries that lead to it. */
  crawl(visit: (chain: readonly Place[], stat: Iatt) => void | Promise<void>): Promise<void> {
    // Files are leaves of the crawl, so that all entries of a directory come in the order of names.
    const crawler = new Crawler<{ readonly chain: readonly Place[]; readonly stat?: Iatt }>({
      visit: async ({ chain, stat }) => {
        if (stat !== undefined) await visit(chain, stat)
        const parent = stat?.gfid ?? ROOT_GFID
        // Renames during the crawl can show a directory inside itself.
        if (stat?.isDirectory === false || chain.some(each => each.parent === parent))
          return undefined
        const path = chain.map(({ name }) => name).join('/')
        const subdirectories = (await this.children(parent, path)).map(
          ({ name, ...child }) =>
            [name, { ...child, chain: [...chain, { parent, name }] }] as const,
        )
        return { subdirectories }
      },
    })
    return crawler.run({ chain: [] })
  }

  /** Sorted by name. None if the directory is gone. */
  async children(gfid: Gfid, path: string): Promise<Child[]> {
    const fail = (name: string, { message }: Error): void =>
      void this.failures.set(path === '' ? name : `${path}/${name}`, message)
    const children = new Map<string, Child>()
    try {
      using directory = await this.#volume.find(gfid)
      for await (const page of directory === undefined ? [] : this.#volume.list(directory, fail))
        for (const child of page) children.set(child.name, child)
    } catch (error) {
      if (!(error instanceof FopError)) throw error
      // The root is never deleted.
      if (!isGone(error) || gfid === ROOT_GFID) this.failures.set(path || '.', error.message)
    }
    return [...children.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  async occupant({ parent, name }: Place): Promise<Iatt | undefined> {
    using directory = await this.#volume.find(parent)
    using found =
      directory?.stat.isDirectory === true ? await this.#volume.child(directory, name) : undefined
    return found?.stat
  }

  /** False if the object exists, and the hints have not led to all its entries. */
  async #followHints(gfid: Gfid): Promise<boolean> {
    using found = await this.#volume.find(gfid)
    // An unlinked file exists while it is open.
    if (found === undefined || found.stat.nlink === 0) return true
    const reply = await this.#volume.top.getxattr(GEO_CTX, { loc: found.loc, name: GFID_TO_PATH })
    const hints = reply.ok ? (reply.dict.getString(GFID_TO_PATH) ?? '') : ''
    const joint = `${this.#separator}/`
    let path = ''
    for (const part of hints === '' ? [] : hints.slice(1).split(joint)) {
      // The name of a directory can end with the separator.
      path = path === '' ? part : path + joint + part
      const names = path.split('/')
      if (!isReplicatedName(ROOT_GFID, names[0] ?? '')) return true
      if ((await this.#resolve(names))?.gfid === gfid) path = ''
    }
    return this.of(gfid).length >= (found.stat.isDirectory ? 1 : found.stat.nlink)
  }

  /** Records the entries along the path. */
  async #resolve(names: readonly string[]): Promise<Iatt | undefined> {
    const parent = await this.#directory(names.slice(0, -1))
    if (parent === undefined) return undefined
    const place = { parent, name: names.at(-1) ?? '' }
    const stat = await this.occupant(place)
    if (stat !== undefined) this.#add(stat.gfid, place)
    return stat
  }

  #directory(names: readonly string[]): Promise<Gfid | undefined> {
    if (names.length === 0) return Promise.resolve(ROOT_GFID)
    const key = names.join('/')
    return this.#directories.getOrInsertComputed(key, () =>
      this.#resolve(names).then(stat => stat?.gfid),
    )
  }

  #add(gfid: Gfid, place: Place): void {
    const known = this.of(gfid)
    if (!known.some(({ parent, name }) => parent === place.parent && name === place.name))
      this.#places.set(gfid, [...known, place])
  }
}
