/** ChangeFeed: a session's view of the journal, as portions of pending changes. */

import type { Gfid } from '@ashlar/core'
import type { Journal } from '../journal/journal.ts'
import { PendingChanges } from './pending-changes.ts'
import { type Checkpoint, SessionError } from './commands.ts'

/** Entries, objects and blocks in one portion, which bounds the memory. */
const PORTION_SIZE = 200_000
/** A crawl stops to replay the journal when it is this far behind. */
const BEHIND_BYTES = 4 * 1024 * 1024
/** Each release rewrites the journal's state file. */
const RELEASE_BYTES = 1024 * 1024

type Place = Pick<Checkpoint, 'journal' | 'position'>

export class ChangeFeed {
  /** The destination stores no checkpoints, so nothing is ever read twice. */
  releasesAtOnce = false
  readonly #journal: Journal
  readonly #consumer: string
  #position = 0
  #retries = new PendingChanges()

  constructor(journal: Journal, consumer: string) {
    this.#consumer = consumer
    this.#journal = journal
  }

  /** True if every complete change has been taken. */
  get drained(): boolean {
    return this.#retries.size === 0 && this.#position === this.#journal.closed()
  }

  get isBehind(): boolean {
    return this.#journal.end - this.#position > BEHIND_BYTES
  }

  /** Where a later session can go on. Undefined while an entry waits for a retry. */
  get place(): Place | undefined {
    if (this.#retries.size > 0) return undefined
    return { journal: this.#journal.id, position: this.#position }
  }

  /** Starts at `place` if the journal has every change since. Otherwise returns false, and starts now. */
  open(place: Place | undefined): boolean {
    const journal = this.#journal
    const cursor = journal.cursor(this.#consumer) ?? Number.POSITIVE_INFINITY
    const valid =
      place?.journal === journal.id && cursor <= place.position && place.position <= journal.end
    this.#position = valid ? place.position : journal.subscribe(this.#consumer, this.releasesAtOnce)
    return valid
  }

  retry(directory: Gfid, name: string): void {
    this.#retries.entry(directory, name)
  }

  release(position: number): void {
    this.#journal.advance(this.#consumer, position)
  }

  /** Yields the changes that are complete now. Throws SessionError if the journal has overflowed. */
  *take(): Generator<PendingChanges> {
    const limit = this.#journal.closed()
    do {
      const changes = this.#retries
      this.#retries = new PendingChanges()
      do {
        const page = this.#journal.read(this.#consumer, this.#position, limit)
        if (page === undefined) throw new SessionError('too many changes are pending')
        for (const record of page.records) changes.add(record)
        this.#position = page.next
      } while (this.#position < limit && changes.size < PORTION_SIZE)
      const unreleased = this.#position - (this.#journal.cursor(this.#consumer) ?? 0)
      if (this.releasesAtOnce && unreleased > RELEASE_BYTES) this.release(this.#position)
      yield changes
    } while (this.#position < limit)
  }
}
