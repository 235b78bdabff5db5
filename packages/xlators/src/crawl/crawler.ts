/**
 * Crawler: walks a tree, parents first and siblings in the order of their names. That order depends
 * on no brick, so the path of one directory is a checkpoint. Memory grows with the subdirectories
 * along one path, not with the files.
 */

/** Directories whose work is running, or is finished but follows work that is not. */
const UNFINISHED_MAX = 16

/** The names that lead from the root to a directory. */
export type CrawlPath = readonly string[]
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
  readonly visit: (directory: D, path: CrawlPath, done: boolean) => Promise<Visit<D> | undefined>
  /** The checkpoint of an earlier crawl. */
  readonly after?: CrawlPath | null
  readonly stopped?: () => boolean
}

export class Crawler<D> {
  /** The last directory that is finished, like all before it. */
  checkpoint: CrawlPath | null
  readonly #crawl: Crawl<D>
  readonly #unfinished: (Pick<Visit<D>, 'work' | 'finished'> & { readonly path: CrawlPath })[] = []

  constructor(crawl: Crawl<D>) {
    this.#crawl = crawl
    this.checkpoint = crawl.after ?? null
  }

  /** Rejects if a visit or its work does. Other work may then still be running: see `settled`. */
  async run(root: D): Promise<void> {
    await this.#walk(root, [])
    while (this.#unfinished.length > 0) await this.#finishOldest()
  }

  async settled(): Promise<void> {
    await Promise.allSettled(this.#unfinished.map(async ({ work }) => work))
  }

  async #walk(directory: D, path: CrawlPath): Promise<void> {
    const { visit, after = null, stopped } = this.#crawl
    const position = compareToCheckpoint(path, after)
    if (position < 0 || stopped?.() === true) return
    const found = await visit(directory, path, position === 0)
    if (found === undefined) return
    const { subdirectories, work, finished = () => {}, leave } = found
    try {
      work?.catch(() => undefined)
      if (position > 0 || work !== undefined) this.#unfinished.push({ path, work, finished })
      if (this.#unfinished.length >= UNFINISHED_MAX) await this.#finishOldest()
      const sorted = subdirectories.toSorted(([a], [b]) => Number(a > b) - Number(a < b))
      for (const [name, child] of sorted) await this.#walk(child, [...path, name])
    } finally {
      await leave?.()
    }
  }

  async #finishOldest(): Promise<void> {
    await this.#unfinished[0]?.work
    const oldest = this.#unfinished.shift()
    this.checkpoint = oldest?.path ?? this.checkpoint
    oldest?.finished?.()
  }
}

/** Whether the directory at `path` is finished (-1), is or holds the checkpoint (0), or is later. */
function compareToCheckpoint(path: CrawlPath, after: CrawlPath | null): -1 | 0 | 1 {
  if (after === null) return 1
  for (const [depth, name] of path.entries()) {
    const other = after[depth]
    if (name !== other) return other !== undefined && name < other ? -1 : 1
  }
  return 0
}
