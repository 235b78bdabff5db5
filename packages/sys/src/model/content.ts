/** Content: a regular file's data in the page cache, and the part of it that has reached the disk. */

import type { Change, Dice } from './journal.ts'
import { type Edit, Pages } from './pages.ts'

/** A disk stores a sector completely or not at all. */
export const SECTOR_BYTES = 512

interface Unsynced {
  readonly edit: Edit
  /** Its place among all changes of the file system. */
  readonly serial: number
  /** The change of size or allocation without which it cannot survive; none for an overwrite in place. */
  readonly change: Change | undefined
}

export class Content {
  cached = new Pages()
  readonly #stored = new Pages()
  #unsynced: Unsynced[] = []
  /** The number of writebacks that have dropped data. */
  failures = 0

  get isDirty(): boolean {
    return this.#unsynced.length > 0
  }

  edit(edit: Edit, serial: number, change: Change | undefined): void {
    this.cached.apply(edit)
    this.#unsynced.push({ edit, serial, change })
  }

  /** Stores the edits up to `serial`. Returns true if that has changed the size or the allocation. */
  writeBack(serial: number): boolean {
    const due = this.#take(serial)
    for (const { edit } of due) this.#stored.apply(edit)
    return due.some(({ change }) => change !== undefined)
  }

  /** As Linux does, marks the pages clean although the disk lacks their data. They stay readable. */
  failWriteBack(serial: number): void {
    const due = this.#take(serial)
    if (due.some(({ edit }) => edit.kind === 'write')) this.failures += 1
    for (const { edit } of due) if (edit.kind !== 'write') this.#stored.apply(edit)
  }

  /** The content without the cache's clean pages, which hide a failed writeback. */
  uncached(): Pages {
    if (this.failures === 0) return this.cached
    const pages = this.#stored.clone()
    for (const { edit } of this.#unsynced) pages.apply(edit)
    return pages
  }

  /** Each unsynced sector survives or not. Call it after the journal has decided which changes survive. */
  losePower(dice: Dice): void {
    const share = [0, 0.5, 1][dice.integer(3)] as number
    for (const { edit, change } of this.#take(Number.POSITIVE_INFINITY)) {
      const lost = change?.durable === false
      // Later writes went to blocks that the file gets only with this change.
      if (lost && edit.kind !== 'write') break
      if (lost) continue
      if (edit.kind !== 'write') this.#stored.apply(edit)
      // An overwrite cannot extend the file: its blocks may belong to an earlier write that is lost.
      else if (change !== undefined || edit.offset + edit.data.length <= this.#stored.size)
        for (const sector of sectorsOf(edit)) if (dice.chance(share)) this.#stored.apply(sector)
    }
    this.cached = this.#stored.clone()
  }

  #take(serial: number): Unsynced[] {
    const due = this.#unsynced.filter(each => each.serial <= serial)
    this.#unsynced = this.#unsynced.slice(due.length)
    return due
  }
}

function* sectorsOf({ offset, data }: Edit & { kind: 'write' }): Generator<Edit> {
  for (let at = 0; at < data.length;) {
    const end = at + SECTOR_BYTES - ((offset + at) % SECTOR_BYTES)
    yield { kind: 'write', offset: offset + at, data: data.subarray(at, end) }
    at = end
  }
}
