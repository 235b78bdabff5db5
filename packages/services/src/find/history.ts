/** History: the records of all bricks, merged into what each changed entry held at the last backup. */

import { type Gfid, NULL_GFID, ROOT_GFID, SHARD_DIRECTORY_GFID } from '@ashlar/core'
import type { JournalRecord } from '@ashlar/formats'
import { isReplicatedName, isReservedGfid } from '../geo-replication/rules.ts'
import { Changes } from '../geo-replication/worker/changes.ts'
import { FindError, type RecordSource } from './cursors.ts'

/** Changed entries and objects that one list can hold in memory. */
const CHANGES_MAX = 4_000_000

export interface ChangedEntry {
  readonly parent: Gfid
  readonly name: string
  /** The objects that the copy may have under this name. With `certain`, at most one. */
  readonly candidates: readonly Gfid[]
  readonly certain: boolean
  /** Only bricks that have joined since the last backup have recorded it, as when they get the directories. */
  readonly onlyNewBricks: boolean
  /** The bricks that have recorded it. An entry that only some have created may be an old one that a client has healed. */
  readonly recordedBy: 'all' | 'whole set' | 'some'
}

interface EntryRecords {
  /** For each brick, what the entry held before its first record there. */
  readonly first: [source: RecordSource, previous: Gfid][]
  /** Every object that a client's record has found under the name. */
  readonly seen: Gfid[]
  byClient: boolean
  certain: boolean
}

export class History {
  /** The objects whose data or attributes a client has changed, and the entries of shard blocks. */
  readonly changes = new Changes()
  readonly #entries = new Map<Gfid, Map<string, EntryRecords>>()
  #entryCount = 0

  add(source: RecordSource, record: JournalRecord, certain: boolean): void {
    const { gfid } = record
    const byClient = record.origin === 'client'
    if (this.#entryCount + this.changes.objects.size > CHANGES_MAX)
      throw new FindError(
        `There are more than ${CHANGES_MAX} changes. Make a full backup with 'pre --full'`,
      )
    if (record.kind !== 'entry') return void (byClient && this.changes.object(gfid))
    const { name, previous } = record
    if (gfid === SHARD_DIRECTORY_GFID)
      return void (byClient && this.changes.entry(gfid, name, previous, false))
    if (!isReplicatedName(gfid, name) || (gfid !== ROOT_GFID && isReservedGfid(gfid))) return
    const entry = this.#entry(gfid, name)
    if (!entry.first.some(([each]) => each === source)) entry.first.push([source, previous])
    if (!byClient) return
    entry.byClient = true
    entry.certain &&= certain
    if (previous !== NULL_GFID && !entry.seen.includes(previous)) entry.seen.push(previous)
  }

  /** Heal and rebalance change no entry of the volume, so their records alone do not count. */
  *entries(sources: readonly RecordSource[]): Generator<ChangedEntry> {
    const widths = new Map<string, number>()
    for (const { set } of sources) widths.set(set, (widths.get(set) ?? 0) + 1)
    const coverageOf = (first: EntryRecords['first']): ChangedEntry['recordedBy'] => {
      if (first.length === sources.length) return 'all'
      const isWhole = (set: string): boolean =>
        first.filter(([source]) => source.set === set).length === widths.get(set)
      return first.some(([{ set }]) => isWhole(set)) ? 'whole set' : 'some'
    }
    for (const [parent, names] of this.#entries) {
      for (const [name, { first, seen, byClient, certain: trusted }] of names) {
        if (!byClient) continue
        // A set without the file records that the name is free.
        const held = [...new Set(first.map(([, previous]) => previous))].filter(
          gfid => gfid !== NULL_GFID,
        )
        const agree = first.every(([source, previous]) =>
          first.every(([other, theirs]) => other.set !== source.set || theirs === previous),
        )
        const certain = trusted && agree && held.length <= 1
        const candidates = certain ? held : [...new Set([...held, ...seen])]
        yield {
          parent,
          name,
          candidates,
          certain,
          recordedBy: coverageOf(first),
          onlyNewBricks: first.every(([{ isNew }]) => isNew),
        }
      }
    }
  }

  #entry(parent: Gfid, name: string): EntryRecords {
    const names = this.#entries.getOrInsertComputed(parent, () => new Map())
    let entry = names.get(name)
    if (entry === undefined) {
      entry = { first: [], seen: [], byClient: false, certain: true }
      names.set(name, entry)
      this.#entryCount += 1
    }
    return entry
  }
}
