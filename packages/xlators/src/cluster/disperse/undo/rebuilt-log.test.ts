/** A snapshot that was cut during writes loses one brick after another, and each is rebuilt. */

import { crc32 } from 'node:zlib'
import { CHUNK_BYTES, RecordKind, type UndoPage, type UndoRecord } from '@ashlar/formats'
import { SeededRandom, sized } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import { Codec } from '../code/codec.ts'
import { StripeChooser } from './choose.ts'
import { History } from './history.ts'
import { rebuildLog } from './rebuilt-log.ts'

const STRIPES = 4
const BYTES = STRIPES * CHUNK_BYTES
const SESSION = 7
const OFFSETS = Array.from({ length: STRIPES }, (_, n) => n * CHUNK_BYTES)

interface Brick {
  readonly fragment: Buffer
  readonly log: UndoPage
}
type Bricks = readonly (Brick | undefined)[]

const chunkAt = (brick: Brick | undefined, at: number) =>
  brick?.fragment.subarray(at, at + CHUNK_BYTES)

/** Four writes reach all bricks, and a fifth only some. `allowed`: by stripe, the data after each of the last two. */
function cut(codec: Codec, count: number, rng: SeededRandom) {
  const bricks = Array.from({ length: count }, () => ({
    fragment: Buffer.alloc(BYTES),
    log: { session: SESSION, expired: 0, records: [] as UndoRecord[] },
  }))
  const allowed = OFFSETS.map(() => [Buffer.alloc(codec.stripeBytes)])
  for (let number = 1; number <= 5; number++) {
    const first = rng.integer(STRIPES)
    const stripes = 1 + rng.integer(STRIPES - first)
    const data = Buffer.from(rng.bytes(stripes * codec.stripeBytes))
    const [offset, length] = [first * CHUNK_BYTES, stripes * CHUNK_BYTES]
    const parts = bricks.map(() => Buffer.alloc(length))
    codec.encode(data, parts)
    const expired = rng.integer(number)
    for (const [index, { fragment, log }] of bricks.entries()) {
      if (number === 5 && rng.chance(0.4)) continue
      const intact = number < 5 || rng.chance(0.7)
      const previous = Buffer.from(fragment.subarray(offset, offset + length))
      log.expired = Math.max(log.expired, expired)
      log.records = log.records.filter(record => record.number > log.expired)
      log.records.push({ kind: RecordKind.WRITE, number, offset, length, intact, previous })
      parts[index]!.copy(fragment, offset, 0, intact ? length : 100)
    }
    for (let n = 0; n < stripes; n++) {
      const stripe = data.subarray(n * codec.stripeBytes, (n + 1) * codec.stripeBytes)
      allowed[first + n] = [...(number === 5 ? allowed[first + n]! : []), stripe]
    }
  }
  return { bricks, allowed }
}

function read(codec: Codec, bricks: Bricks, withGaps: number) {
  const logs = bricks.map(brick => brick?.log)
  const history = new History(logs, BYTES, withGaps)
  return OFFSETS.map(at => {
    const witnesses = bricks.map((each, i) => each && history.witness(i, at, chunkAt(each, at)))
    if (witnesses.some(each => each?.writes.length))
      return new StripeChooser(codec).choose(witnesses)
    const data = Buffer.alloc(codec.stripeBytes)
    codec.decode(
      witnesses.map(each => each?.current),
      data,
    )
    return data
  })
}

async function rebuild(codec: Codec, bricks: Bricks, own: number, withGaps: number) {
  const fragment = Buffer.alloc(BYTES)
  for (const at of OFFSETS) {
    const data = Buffer.alloc(codec.stripeBytes)
    codec.decode(
      bricks.map(brick => chunkAt(brick, at)),
      data,
    )
    codec.encode(
      data,
      bricks.map((_, i) => (i === own ? fragment.subarray(at, at + CHUNK_BYTES) : undefined)),
    )
  }
  const log = (await rebuildLog(codec, own, {
    logs: bricks.map(brick => brick?.log),
    withGaps,
    fragmentBytes: BYTES,
    chunksAt: async at => bricks.map(brick => chunkAt(brick, at)),
    write: async (at, data) => void data.copy(fragment, at),
  }))!
  const undone = Buffer.from(fragment)
  const records = log.records.toReversed().map(record => {
    const { offset, length, previous, checksum } = record
    expect(crc32(undone.subarray(offset, offset + length))).toBe(checksum)
    previous.copy(undone, offset)
    return { ...record, intact: true }
  })
  return { fragment, log: { ...log, records: records.reverse() } }
}

test.each([
  [2, 3],
  [4, 6],
])('any %i of %i bricks return every acknowledged write', async (dataCount, count) => {
  const codec = new Codec(dataCount, count)
  for (let seed = 1; seed <= sized(15, 300); seed++) {
    const rng = new SeededRandom(seed, 'rebuilt log')
    const { bricks: original, allowed } = cut(codec, count, rng)
    const bricks: (Brick | undefined)[] = [...original]
    let withGaps = rng.chance(0.5) ? 2 ** count - 1 : 0
    for (const lost of rng.shuffled([...bricks.keys()])) {
      bricks[lost] = undefined
      withGaps &= ~(1 << lost)
      const before = read(codec, bricks, withGaps)
      bricks[lost] = await rebuild(codec, bricks, lost, withGaps)
      const changed = read(codec, bricks, withGaps).findIndex(
        (data, n) => !data?.equals(before[n]!),
      )
      expect(changed, `seed ${seed}`).toBe(-1)
      const up = rng.shuffled([...bricks.keys()]).slice(0, dataCount)
      const found = read(
        codec,
        bricks.map((each, i) => (up.includes(i) ? each : undefined)),
        withGaps,
      )
      const isAllowed = found.map((data, n) => allowed[n]!.some(each => data?.equals(each)))
      expect(isAllowed, `seed ${seed}`).not.toContain(false)
    }
  }
})
