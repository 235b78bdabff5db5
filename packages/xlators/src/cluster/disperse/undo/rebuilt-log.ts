/**
 * Computes a lost brick's share of the writes that were in flight when a snapshot was taken. Its chunks alone
 * would not do: a reader who combined them with a torn fragment would decode garbage. With these records,
 * any `dataCount` bricks decide each stripe as the others do.
 */

import { LIMITS } from '@ashlar/core'
import { crc32 } from 'node:zlib'
import {
  CHUNK_BYTES,
  type LogSources,
  type RebuiltLog,
  type RebuiltRecord,
  RecordKind,
} from '@ashlar/formats'
import type { Codec } from '../code/codec.ts'
import { StripeChooser } from './choose.ts'
import { History } from './history.ts'

/** Consecutive chunks that one write has changed. */
interface Span {
  readonly number: number
  readonly offset: number
  readonly previous: Buffer[]
  checksum: number
}

/** `own`: the index of the lost brick. Undefined if the sources cannot decide a stripe. */
export async function rebuildLog(
  codec: Codec,
  own: number,
  { logs, withGaps, fragmentBytes, chunksAt, write }: LogSources,
): Promise<RebuiltLog | undefined> {
  const history = new History(logs, fragmentBytes, withGaps)
  const chooser = new StripeChooser(codec)
  const chunkOf = (stripe: Buffer): Buffer => {
    const chunk = Buffer.allocUnsafe(CHUNK_BYTES)
    codec.encode(
      stripe,
      logs.map((_, index) => (index === own ? chunk : undefined)),
    )
    return chunk
  }
  const spans: Span[] = []
  for (const run of history.runs(LIMITS.undoRecordBytes)) {
    const chunks: Buffer[] = []
    const last = new Map<number, Span>()
    for (let offset = run.offset; offset < run.offset + run.length; offset += CHUNK_BYTES) {
      const witnesses = (await chunksAt(offset)).map(
        (chunk, index) => chunk && history.witness(index, offset, chunk),
      )
      const isNumbered = witnesses.some(each => each?.complete === true && each.writes.length > 0)
      const [oldest, ...later] = isNumbered
        ? [...chooser.states(witnesses)].reverse()
        : [{ number: 0, data: chooser.choose(witnesses) }]
      if (oldest?.number !== 0 || oldest.data === undefined) return undefined
      let chunk = chunkOf(oldest.data)
      for (const { number, data } of later) {
        if (data === undefined) return undefined
        let span = last.get(number)
        if (span === undefined || span.offset + span.previous.length * CHUNK_BYTES !== offset) {
          span = { number, offset, previous: [], checksum: 0 }
          spans.push(span)
          last.set(number, span)
        }
        span.previous.push(chunk)
        chunk = chunkOf(data)
        span.checksum = crc32(chunk, span.checksum)
      }
      chunks.push(chunk)
    }
    await write(run.offset, Buffer.concat(chunks))
  }
  const intents = history.intents.map(intent => ({ ...intent, checksum: 0 }))
  const records = [...spans.map(recordOf), ...intents].sort((a, b) => a.number - b.number)
  return { session: history.repairTag.session, expired: history.expired, records }
}

function recordOf({ number, offset, previous: chunks, checksum }: Span): RebuiltRecord {
  const previous = Buffer.concat(chunks)
  return { kind: RecordKind.WRITE, number, offset, length: previous.length, previous, checksum }
}
