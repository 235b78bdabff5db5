/**
 * Crawler: walks a tree, parents first and siblings in the order of their names. That order depends
 * on no brick, so the path of one directory is a checkpoint. Memory grows with the subdirectories
 * along one path, not with the files.
 */

/** Directories whose work is running, or is finished but follows work that is not. */
const UNFINISHED_MAX = 16

/** The names that lead from the root to a directory. */
export type CrawlPath = readonly string[]
/** Builds the path on demand: one array for each level of a deep tree would exhaust the heap. */
export type LazyPath = () => CrawlPath
/** `D` is the visitor's reference to a directory, such as its gfid. */
export type Subdirectory<D> = readonly [name: string, directory: D]

export interface Visit<D> {
  readonly subdirectories: readonly Subdirectory<D>[]
  /** Goes on while the crawl proceeds. The checkpoint does not pass the directory before it ends. */
  readonly work?: Promise<void> | undefined
  /** Called in the tick in which the checkpoint moves to the directory. */
  readonly finished?: () => void
  /** Called when the crawl has left the directory's tree, also after an exception. */
  readonly leave?: () => Promise<void> | void
}

export interface Crawl<D> {
  /**
   * Lists a directory and handles its entries. `done`: the directory only leads to the checkpoint,
   * and an earlier crawl has handled its entries. Returns undefined if the directory was deleted.
   */
  readonly visit: (directory: D, path: LazyPath, done: boolean) => Promise<Visit<D> | undefined>
  /** The checkpoint of an earlier crawl. */
  readonly after?: CrawlPath | null
  readonly stopped?: () => boolean
}

/** The root has no parent. */
interface Place {
  readonly parent?: Place
  readonly name: string
  readonly depth: number
}

export class Crawler<D> {
  #finished: Place | undefined
  readonly #crawl: Crawl<D>
  readonly #unfinished: (Pick<Visit<D>, 'work' | 'finished'> & { readonly place: Place })[] = []

  constructor(crawl: Crawl<D>) {
    this.#crawl = crawl
  }

  /** The last directory that is finished, like all before it. */
  get checkpoint(): CrawlPath | null {
    return this.#finished === undefined ? (this.#crawl.after ?? null) : pathOf(this.#finished)
  }

  /** Rejects if a visit or its work does. Other work may then still be running: see `settled`. */
  async run(root: D): Promise<void> {
    await this.#walk(root, { name: '', depth: 0 }, this.#crawl.after ?? null)
    while (this.#unfinished.length > 0) await this.#finishOldest()
  }

  async settled(): Promise<void> {
    await Promise.allSettled(this.#unfinished.map(async ({ work }) => work))
  }

  /** `after`: the checkpoint, if the parent is or holds it. */
  async #walk(directory: D, place: Place, after: CrawlPath | null): Promise<void> {
    const { visit, stopped } = this.#crawl
    const position = compareToCheckpoint(place, after)
    if (position < 0 || stopped?.() === true) return
    const found = await visit(directory, () => pathOf(place), position === 0)
    if (found === undefined) return
    const { subdirectories, work, finished = () => {}, leave } = found
    try {
      work?.catch(() => undefined)
      if (position > 0 || work !== undefined) this.#unfinished.push({ place, work, finished })
      if (this.#unfinished.length >= UNFINISHED_MAX) await this.#finishOldest()
      const sorted = subdirectories.toSorted(([a], [b]) => Number(a > b) - Number(a < b))
      for (const [name, child] of sorted) {
        const below = { parent: place, name, depth: place.depth + 1 }
        await this.#walk(child, below, position === 0 ? after : null)
      }
    } finally {
      await leave?.()
    }
  }

  async #finishOldest(): Promise<void> {
    await this.#unfinished[0]?.work
    const oldest = this.#unfinished.shift()
    this.#finished = oldest?.place ?? this.#finished
    oldest?.finished?.()
  }
}

function pathOf(place: Place): CrawlPath {
  const names: string[] = []
  for (let at = place; at.parent !== undefined; at = at.parent) names.push(at.name)
  return names.toReversed()
}

/** Whether the directory is finished (-1), is or holds the checkpoint (0), or is later. */
function compareToCheckpoint({ name, depth }: Place, after: CrawlPath | null): -1 | 0 | 1 {
  if (after === null) return 1
  const other = after[depth - 1]
  if (depth === 0 || name === other) return 0
  return other !== undefined && name < other ? -1 : 1
}
