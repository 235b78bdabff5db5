/** Feed: the journals of all bricks of the primary, as portions of changes in the volume's terms. */

import { assert, Errno, type Graph, SHARD_DIRECTORY_GFID } from '@ashlar/core'
import {
  type JournalCursor,
  type JournalRecord,
  timesShowChanges,
  UNKNOWN_LOSS,
} from '@ashlar/formats'
import { type RemoteJournal, remoteJournals } from '../../remote-journal.ts'
import type { Changes } from './changes.ts'
import { type BrickLayout, layoutsOf, RangeMapper } from './layout.ts'

/** Records in one portion. */
const PORTION_RECORDS = 200_000

interface Source {
  readonly journal: RemoteJournal
  readonly layout: BrickLayout
  /** From the last poll. Undefined if that has failed with `errno`. */
  cursor: JournalCursor | undefined
  errno: Errno
  /** The end of the records that were read. */
  position: number
  /** This connection has replicated every earlier record, so no interrupted round has seen the next. */
  current: boolean
}

export class Feed {
  readonly #graph: Graph
  readonly #sources: Source[]
  readonly #frozen: boolean

  /** `frozen`: the graph is a snapshot's, so only the reachability of its bricks is polled. */
  constructor(graph: Graph, consumer: string, frozen: boolean) {
    this.#frozen = frozen
    this.#graph = graph
    const layouts = layoutsOf(graph.volfile)
    this.#sources = remoteJournals(graph, consumer).map(journal => ({
      journal,
      layout: layouts.get(journal.name) as BrickLayout,
      cursor: undefined,
      errno: Errno.ENOTCONN,
      position: 0,
      current: false,
    }))
  }

  /** The ids of all bricks. */
  get bricks(): string[] {
    return this.#sources.map(({ journal }) => journal.name)
  }

  /** The ids of the bricks that have replied to the last poll. */
  get reachable(): string[] {
    return this.#sources.filter(isReachable).map(({ journal }) => journal.name)
  }

  /** `HOST:/PATH` of the bricks that run a release without the journal's commands. */
  get outdated(): string[] {
    const outdated = this.#sources.filter(({ errno }) => errno === Errno.EOPNOTSUPP)
    return outdated.map(({ journal }) => journal.brick)
  }

  /** `HOST:/PATH` of the unreachable bricks of sets without quorum. They may have unread changes. */
  get missing(): string[] {
    return this.#sources
      .filter(each => !isReachable(each) && !this.#hasQuorum(each.layout))
      .map(({ journal }) => journal.brick)
  }

  get hasAnyQuorum(): boolean {
    return this.missing.length === 0 || this.#sources.some(({ layout }) => this.#hasQuorum(layout))
  }

  /** Every set has quorum, and all its complete changes up to the last poll have been read. */
  get isDrained(): boolean {
    const read = ({ cursor, position, errno }: Source): boolean =>
      cursor === undefined ? errno !== Errno.ESTALE : position >= cursor.limit
    return this.missing.length === 0 && this.#sources.every(read)
  }

  get hasUnread(): boolean {
    return this.#sources.some(({ cursor, position }) => position < (cursor?.limit ?? 0))
  }

  /** The time of the oldest record that is not replicated, in ms since 1970. */
  get oldest(): number | undefined {
    const times = this.#sources.flatMap(({ cursor }) => cursor?.oldest ?? [])
    return times.length === 0 ? undefined : Math.min(...times)
  }

  /** The serial of the commit with which each cursor was advanced; null if it is new or damaged. */
  get serials(): (number | null)[] {
    return this.#sources
      .flatMap(({ cursor }) => (cursor === undefined ? [] : Number(cursor.note ?? Number.NaN)))
      .map(serial => (Number.isFinite(serial) ? serial : null))
  }

  get newestSerial(): number {
    return Math.max(0, ...this.serials.map(serial => serial ?? 0))
  }

  /**
   * True if a power failure may have hidden a change from the second `since` on, both from the times
   * and from the journals. The unbroken journals of a quorum have every change of their set.
   */
  async mayHideChanges(since: number): Promise<boolean> {
    const sources = await Promise.all(
      this.#sources.filter(isReachable).map(async ({ journal, layout, cursor }) => {
        const hasTimes = timesShowChanges(since, (await journal.timesLostAt()) ?? UNKNOWN_LOSS)
        return { layout, hasTimes, isWitness: hasTimes && (cursor?.note ?? null) !== null }
      }),
    )
    const witnesses = (set: string): number =>
      sources.filter(({ layout, isWitness }) => isWitness && layout.set === set).length
    return sources.some(
      ({ layout, hasTimes }) => !hasTimes && witnesses(layout.set) < layout.quorum,
    )
  }

  /** The next records may have been replicated in part. */
  interrupt(): void {
    for (const source of this.#sources) source.current = false
  }

  /** Reads the cursors. `subscribe`: a brick without one gets one. */
  async poll(subscribe: boolean): Promise<void> {
    await Promise.all(
      this.#sources.map(async source => {
        let reply = await source.journal.cursor()
        if (this.#frozen) {
          source.errno = !reply.ok && reply.errno === Errno.ENOTCONN ? reply.errno : 0
          return
        }
        if (subscribe && !reply.ok && reply.errno === Errno.ESTALE)
          reply = await source.journal.subscribe()
        source.cursor = reply.ok ? reply : undefined
        source.errno = reply.ok ? 0 : reply.errno
        if (reply.ok) source.position = reply.position
        else source.current = false
      }),
    )
  }

  /** Reads from all bricks in step, so that the replicas of a change fall into one portion. */
  async read(changes: Changes): Promise<RangeMapper> {
    const mapper = new RangeMapper(changes)
    const page = async (source: Source): Promise<void> => {
      const { cursor, position, journal } = source
      if (cursor === undefined || position >= cursor.limit) return
      const reply = await journal.read({ ...cursor, position }, cursor.limit)
      if (!reply.ok)
        return void Object.assign(source, { cursor: undefined, errno: reply.errno, current: false })
      for (const record of reply.records) add(changes, mapper, source, record)
      changes.records += reply.records.length
      source.position = reply.next
    }
    while (this.hasUnread && changes.records < PORTION_RECORDS)
      await Promise.all(this.#sources.map(page))
    return mapper
  }

  /** Ends a round that has found no records. */
  settle(): void {
    for (const source of this.#sources) source.current = source.cursor !== undefined
  }

  /** Frees the records that were read. The secondary has stored the commit `serial`. */
  async advance(serial: number): Promise<void> {
    assert(serial >= this.newestSerial, "a cursor's serial goes back")
    await Promise.all(
      this.#sources.map(async source => {
        const { cursor, position, journal } = source
        if (cursor === undefined) return
        const { ok } = await journal.advance({ ...cursor, position }, String(serial))
        source.current = ok && (source.current || position >= cursor.limit)
        if (position >= cursor.limit) source.cursor = { ...cursor, oldest: null }
      }),
    )
  }

  #hasQuorum({ set, quorum }: BrickLayout): boolean {
    const reachable = this.#sources.filter(each => each.layout.set === set && isReachable(each))
    return reachable.length >= quorum && this.#graph.xlator(set)?.hasQuorum?.() !== false
  }
}

function isReachable({ errno }: Source): boolean {
  return errno === 0 || errno === Errno.ESTALE
}

/**
 * Rebalance changes no data, and a heal only copies data. Rebalance's entries are kept, because a
 * listing can miss a file that is migrating.
 */
function add(changes: Changes, mapper: RangeMapper, source: Source, record: JournalRecord): void {
  const { origin, gfid } = record
  const repeated = !source.current
  if (record.kind === 'range' && origin !== 'rebalance') {
    const certainty = origin === 'heal' ? 'unlikely' : repeated ? 'likely' : 'certain'
    mapper.add(source, gfid, [record.offset, record.offset + record.length], certainty)
  } else if (record.kind !== 'entry') changes.object(gfid)
  else if (gfid !== SHARD_DIRECTORY_GFID || origin !== 'rebalance')
    changes.entry(gfid, record.name, record.previous, repeated && origin === 'client')
}
