/** Cursors: where a session of `glusterfind` is in the journals of all bricks. */

import { Errno, type Graph } from '@ashlar/core'
import type { JournalCursor, JournalRecord } from '@ashlar/formats'
import { layoutsOf } from '../geo-replication/worker/layout.ts'
import { type RemoteJournal, remoteJournals } from '../remote-journal.ts'

export const FIND_CONSUMER = 'find'
/** The note of a cursor that replaces a lost one. */
const GAP = 'gap'

/** A list cannot be made. The message names the cause and the remedy. */
export class FindError extends Error {
  override name = 'FindError'
}

/** The ends of the journals at a `pre`, by brick id. */
export type FindPositions = Readonly<Record<string, { journal: string; position: number }>>

export interface FindSession {
  readonly id: string
  /** Counts the `post` commands. A cursor's note is `SERIAL DOUBT-END`. */
  readonly serial: number
  /** The ids of the volume's bricks at the last `pre` and `post`. glusterd subscribes later ones before they serve. */
  readonly bricks: readonly string[]
}

export interface RecordSource {
  /** The translator of the brick's set. */
  readonly set: string
  readonly brick: string
  /** The brick has joined since the last `post`. */
  readonly isNew: boolean
}

interface Source extends RecordSource {
  readonly journal: RemoteJournal
  readonly quorum: number
  /** Undefined if the brick is unreachable. */
  cursor: JournalCursor | undefined
  /** The brick has recorded everything since the last `post`. */
  complete: boolean
}

export class Cursors {
  readonly #session: FindSession
  readonly #sources: Source[]

  constructor(graph: Graph, session: FindSession) {
    const layouts = layoutsOf(graph.volfile)
    this.#session = session
    this.#sources = remoteJournals(graph, `${FIND_CONSUMER}:${session.id}`).map(journal => ({
      journal,
      brick: journal.name,
      set: layouts.get(journal.name)?.set ?? journal.name,
      quorum: layouts.get(journal.name)?.quorum ?? 1,
      isNew: !session.bricks.includes(journal.name),
      cursor: undefined,
      complete: false,
    }))
  }

  /** The bricks whose lack of a record counts. A majority speaks for the unreachable bricks of its set. */
  get witnesses(): readonly RecordSource[] {
    return this.#sources.filter(({ set, cursor }) => {
      const members = this.#sources.filter(each => each.set === set)
      const reachable = members.filter(each => each.cursor !== undefined)
      return cursor !== undefined || 2 * reachable.length <= members.length
    })
  }

  /** `HOST:/PATH` of the bricks that have not replied to `open`. */
  get unreachable(): string[] {
    return this.#sources.filter(({ cursor }) => !cursor).map(({ journal }) => journal.brick)
  }

  /**
   * Fixes the end of this list in each journal. A brick that has lost its cursor gets a new one, which
   * counts from the next `post`. Throws FindError if a set has no quorum.
   */
  async open(): Promise<FindPositions> {
    await Promise.all(
      this.#sources.map(async source => {
        const found = await source.journal.cursor()
        const lost = !found.ok && found.errno === Errno.ESTALE
        const reply = lost ? await source.journal.subscribe() : found
        // Without the note, the next attempt would take a new brick's cursor for the first.
        if (lost && reply.ok) await source.journal.advance(reply, GAP)
        source.cursor = reply.ok ? reply : undefined
        source.complete = found.ok && found.note !== GAP && (found.note !== null || source.isNew)
      }),
    )
    const down = this.#withoutQuorum(({ cursor }) => cursor !== undefined)
    if (down !== undefined)
      throw new FindError(
        `Brick ${down} is down or runs an earlier release, and its set has no quorum`,
      )
    return Object.fromEntries(
      this.#sources.flatMap(({ brick, cursor }) =>
        cursor === undefined ? [] : [[brick, { journal: cursor.journal, position: cursor.limit }]],
      ),
    )
  }

  /** Passes on the records up to the ends that `open` has fixed. Throws FindError if some are missing. */
  async read(
    take: (source: RecordSource, record: JournalRecord, certain: boolean) => void,
  ): Promise<void> {
    const removed = this.#session.bricks.find(
      id => !this.#sources.some(({ brick }) => brick === id),
    )
    if (removed !== undefined) {
      throw new FindError(
        `The brick ${removed} has been removed, and its journal with it. Make a full backup with 'pre --full'`,
      )
    }
    const gap = this.#withoutQuorum(({ complete }) => complete)
    if (gap !== undefined) {
      throw new FindError(
        `The journal of ${gap} has a gap, as after a power failure, a restore, or more than 1 GiB ` +
          "of changes. Make a full backup with 'pre --full'",
      )
    }
    const notes = this.#sources.map(({ cursor }) => cursor?.note?.split(' ').map(Number) ?? [])
    // An interrupted `post` has advanced some cursors, but not the session.
    const latest = Math.max(this.#session.serial, ...notes.map(([serial]) => serial || 0))
    await Promise.all(
      this.#sources.map(async (source, n) => {
        const { cursor, journal, complete } = source
        if (cursor === undefined) return
        const [serial = latest, doubtEnd = 0] = notes[n] ?? []
        const certainFrom =
          complete && serial === latest ? Math.min(doubtEnd, cursor.limit) : Infinity
        for (let { position } = cursor; position < cursor.limit;) {
          const certain = position >= certainFrom
          const end = certain ? cursor.limit : Math.min(certainFrom, cursor.limit)
          const page = await journal.read({ ...cursor, position }, end)
          if (!page.ok)
            throw new FindError(`Brick ${journal.brick} stopped replying. Please try again`)
          for (const record of page.records) take(source, record, certain)
          position = page.next
        }
      }),
    )
  }

  /** Moves the cursors to the ends of a list whose backup is complete. Throws FindError without quorum. */
  async commit(positions: FindPositions): Promise<void> {
    const serial = this.#session.serial + 1
    const advanced = new Set<Source>()
    await Promise.all(
      this.#sources.map(async source => {
        const place = positions[source.brick]
        const now = await source.journal.cursor()
        // The next list reports a lost cursor, and a new brick keeps its own.
        if (!now.ok && now.errno !== Errno.ESTALE) return
        if (now.ok && place !== undefined)
          await source.journal.advance(place, `${serial} ${now.limit}`)
        else if (now.ok && source.isNew && now.note === null)
          await source.journal.advance(now, `${serial} ${now.limit}`)
        advanced.add(source)
      }),
    )
    const down = this.#withoutQuorum(source => advanced.has(source))
    if (down !== undefined) throw new FindError(`Brick ${down} is down, and its set has no quorum`)
  }

  /** A brick that fails the test, in a set in which too few pass it. */
  #withoutQuorum(passes: (source: Source) => boolean): string | undefined {
    const passing = this.#sources.filter(passes)
    return this.#sources.find(
      source =>
        !passes(source) && passing.filter(({ set }) => set === source.set).length < source.quorum,
    )?.journal.brick
  }
}
