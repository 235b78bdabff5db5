/** LogFill: rebuilds a fragment that was being written at the cut, together with its undo records. */

import { errnoText, type Env, type Gfid } from '@ashlar/core'
import {
  CHUNK_BYTES as SHARE_BYTES,
  decodePage,
  NO_SESSION,
  type RebuiltLog,
  RecordKind,
  type UndoPage,
  type UndoRecord,
  where,
} from '@ashlar/formats'
import { gfidFrom } from '../disk.ts'
import { CHUNK_BYTES } from '../mirror/object-copy.ts'
import { removeUndoLog, sealUndoLog } from '../mirror/undo-log.ts'
import { Logs } from '../undo-log/logs.ts'
import { FileMedium } from '../undo-log/medium.ts'
import { type FileFill, fillFromAny, isIntact, lengthOf, writeDifferences } from './file-fill.ts'
import { callHolder, ObjectError, type Source, TornError } from './sources.ts'

const EMPTY = Buffer.alloc(0)

export class LogFill {
  readonly #root: string
  readonly #medium: FileMedium
  readonly #logs: Logs

  /** Begins an empty log in the tree at `root`. */
  constructor(root: string, env: Env) {
    removeUndoLog(root)
    this.#root = root
    this.#medium = new FileMedium(root)
    this.#logs = new Logs(this.#medium, env)
  }

  [Symbol.dispose](): void {
    this.#medium.close()
  }

  /** Call before the tree is synced. */
  seal(): void {
    sealUndoLog(this.#root)
  }

  /** Returns false, and does nothing, unless enough sources have logged the same session. */
  async fill(fill: FileFill, fresh: readonly [Source, ...Source[]]): Promise<boolean> {
    const { heal, fd } = fill
    const sources = fresh.filter(isIntact)
    const complete = withCompleteLogs(sources)
    if (complete.length < (heal.set.fragments ?? Number.POSITIVE_INFINITY)) return false
    const fragmentBytes = lengthOf(heal, fresh[0])
    await fillFromAny(fill, complete, fragmentBytes)
    const byBrick = heal.set.bricks.map(id => sources.find(({ brick }) => brick === id))
    const log = await heal.rebuildLog({
      logs: await Promise.all(
        byBrick.map(async source =>
          source?.inFlight?.gaps === undefined ? undefined : readLog(fill, source),
        ),
      ),
      withGaps: where(byBrick.length, index => byBrick[index]?.inFlight?.gaps === true),
      fragmentBytes,
      chunksAt: chunkReader(fill, byBrick),
      write: (offset, data) => writeDifferences(fd, offset, undefined, data),
    })
    if (log === undefined) throw new TornError()
    this.#store(gfidFrom(fill.gfid), log, fragmentBytes)
    return true
  }

  #store(gfid: Gfid, { session, expired, records }: RebuiltLog, end: number): void {
    const logs = this.#logs
    // A further hard link of the file.
    if (logs.files.has(gfid)) return
    const file = logs.begin(gfid, session, false)
    if ('ok' in file) throw new Error(`cannot write the undo log: ${errnoText(file.errno)}`)
    // Only records store `expired`, which the lost source may have known alone. Recovery ignores a truncation.
    const mark = { kind: RecordKind.TRUNCATE, number: expired + 1, offset: end, length: 0 }
    for (const record of [{ ...mark, checksum: 0, previous: EMPTY }, ...records]) {
      const { kind, number, offset, length, checksum, previous } = record
      const tag = { session, number, acknowledged: expired, flushed: expired }
      const content = previous.some(Boolean) ? previous : EMPTY
      const stored = logs.append(file, tag, { kind, offset, length, checksum }, content)
      if (stored !== undefined && 'ok' in stored)
        throw new Error(`cannot write the undo log: ${errnoText(stored.errno)}`)
    }
  }
}

/** The sources that have logged the whole session of the interrupted writes, and can serve their records. */
function withCompleteLogs(sources: readonly Source[]): Source[] {
  const session = sources
    .map(source => source.inFlight)
    .find(log => log && log.session !== NO_SESSION && log.changes.length > 0)?.session
  return sources.filter(
    ({ inFlight }) => inFlight?.gaps !== undefined && inFlight.session === session,
  )
}

async function readLog({ heal, gfid }: FileFill, { brick, inFlight }: Source): Promise<UndoPage> {
  const { session = NO_SESSION, expired = 0, changes = [] } = inFlight ?? {}
  const records: UndoRecord[] = []
  while (records.length < changes.length) {
    const { data } = await callHolder(heal, brick, { action: 'log', gfid, offset: records.length })
    const page = (data && decodePage(data))?.records ?? []
    if (page.length === 0) throw new ObjectError(`its undo log on ${brick} is damaged`, brick)
    for (const record of page) records.push(record)
  }
  return { session, expired, records }
}

/** Returns a function that reads one stripe from each source. It caches the last reply. */
function chunkReader(
  { heal, gfid, step }: FileFill,
  sources: readonly (Source | undefined)[],
): (offset: number) => Promise<(Buffer | undefined)[]> {
  let start = -1
  let windows: (Buffer | undefined)[] = []
  return async offset => {
    const at = offset % CHUNK_BYTES
    if (offset - at !== start) {
      start = offset - at
      step(CHUNK_BYTES)
      const request = { action: 'read', gfid, offset: start } as const
      windows = await Promise.all(
        sources.map(async source => {
          if (source === undefined) return undefined
          const { value, data } = await callHolder(heal, source.brick, request)
          return value.holeEnd > start
            ? Buffer.alloc(Math.min(CHUNK_BYTES, value.holeEnd - start))
            : data
        }),
      )
    }
    return windows.map(data =>
      data && data.length >= at + SHARE_BYTES ? data.subarray(at, at + SHARE_BYTES) : undefined,
    )
  }
}
