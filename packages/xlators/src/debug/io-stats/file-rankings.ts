/** The lists of `volume top`: the files of a brick with the most calls or the highest throughput. */

import type { ContextKey, Gfid, Inode } from '@ashlar/core'

/** Files in one list, as in GlusterFS. */
const FILES_MAX = 100

export type CountedList = 'open' | 'read' | 'write' | 'opendir' | 'readdir'
export type ThroughputList = 'read-perf' | 'write-perf'

export interface Score {
  value: number
  /** When the throughput was measured. */
  time?: string | undefined
}

/** The files with the highest values. A value that does not qualify costs one comparison. */
class Ranking {
  readonly files = new Map<Gfid, Score>()
  /** No listed value is lower. */
  #threshold = 0

  offer(inode: Inode, value: number, time?: string): void {
    if (value <= this.#threshold || !inode.linked) return
    if (this.files.size === FILES_MAX) {
      const [gfid, lowest] = [...this.files].reduce((a, b) => (b[1].value < a[1].value ? b : a))
      this.#threshold = lowest.value
      if (value <= lowest.value) return
      this.files.delete(gfid)
    }
    this.files.set(inode.gfid, { value, time })
  }

  remove(gfid: Gfid): void {
    if (this.files.delete(gfid)) this.#threshold = 0
  }
}

/** Calls for an inode while it is not listed. They are valid for one set of rankings. */
export type CallCounts = Record<CountedList, number> & { readonly owner: symbol }

export class FileRankings {
  readonly #counts: ContextKey<CallCounts>
  readonly #id = Symbol('rankings')
  readonly #lists: Readonly<Record<CountedList | ThroughputList, Ranking>> = {
    open: new Ranking(),
    read: new Ranking(),
    write: new Ranking(),
    opendir: new Ranking(),
    readdir: new Ranking(),
    'read-perf': new Ranking(),
    'write-perf': new Ranking(),
  }

  constructor(counts: ContextKey<CallCounts>) {
    this.#counts = counts
  }

  count(list: CountedList, inode: Inode): void {
    let counts = this.#counts.get(inode)
    if (counts?.owner !== this.#id) {
      counts = { owner: this.#id, open: 0, read: 0, write: 0, opendir: 0, readdir: 0 }
      this.#counts.set(inode, counts)
    }
    const ranking = this.#lists[list]
    const listed = ranking.files.get(inode.gfid)
    // A listed file keeps its count when its inode is evicted from the table.
    if (listed === undefined) ranking.offer(inode, ++counts[list])
    else counts[list] = ++listed.value
  }

  measure(list: ThroughputList, inode: Inode, value: number, time: string): void {
    const ranking = this.#lists[list]
    const listed = ranking.files.get(inode.gfid)
    if (listed === undefined) ranking.offer(inode, value, time)
    else if (value > listed.value) Object.assign(listed, { value, time })
  }

  /** Highest first. */
  list(name: CountedList | ThroughputList): [Gfid, Score][] {
    return [...this.#lists[name].files].sort(([, a], [, b]) => b.value - a.value)
  }

  /** Makes room in all lists after a file was deleted. */
  remove(gfid: Gfid): void {
    for (const ranking of Object.values(this.#lists)) ranking.remove(gfid)
  }
}
