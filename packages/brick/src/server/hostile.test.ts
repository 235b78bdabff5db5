/**
 * A client that was admitted and then sends damaged calls: the brick answers or closes, and goes on
 * serving others. The calls are recorded ones of a real client, damaged from a seed.
 */

import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { gunzipSync } from 'node:zlib'
import { Dict, inodeLoc, ROOT_CTX, systemRandom } from '@ashlar/core'
import { scratchStorage, SeededRandom, SocketBrick, until } from '@ashlar/testkit'
import {
  COMPOUND_STEPS_MAX,
  compoundProgram,
  type CompoundStep,
  decodeCall,
  decodeMessageStart,
  encodeCallHead,
  fopProgram,
  handshakeProgram,
  LAST_FRAGMENT,
  MANAGEMENT_CREDENTIAL,
  Reader,
  Writer,
} from '@ashlar/wire'
import { expect, test } from 'vitest'
import { locks } from '../features/locks/index.ts'

const SEED = 20_261_122
const CALLS = 4000
const WAIT_MS = 10_000

/** Calls of program 400, as a real client sent them, without record marks. */
function recordedCalls(): Buffer[] {
  const file = new URL('../../../wire/fixtures/records.jsonl.gz', import.meta.url)
  return gunzipSync(readFileSync(file))
    .toString()
    .split('\n')
    .map(line => JSON.parse(line) as [number, number, number, string, string])
    .filter(([program, , , type]) => program === fopProgram.number && type === 'call')
    .map(([, , , , hex]) => Buffer.from(hex, 'hex'))
}

/** The same calls, a few at a time as compounds. */
function compoundCalls(calls: readonly Buffer[]): Buffer[] {
  const steps: CompoundStep[] = calls.flatMap(call => {
    const reader = Reader.of(call)
    const { procedure, credential } = decodeCall(reader, decodeMessageStart(reader).xid)
    const row = fopProgram.byNumber[procedure]
    if (row?.fop === undefined) return []
    return [{ row, credential, args: row.request.decode(reader) as unknown }]
  })
  const { number, version, procedures } = compoundProgram
  const { COMPOUND } = procedures
  return steps.map((step, i) => {
    const before = steps.slice(Math.max(0, i - (i % COMPOUND_STEPS_MAX)), i)
    const middle = before.filter(({ row }) => row.payload === undefined)
    const writer = new Writer()
    encodeCallHead(writer, i, number, version, COMPOUND.num, MANAGEMENT_CREDENTIAL)
    COMPOUND.request.encode(writer, [...middle, step])
    return writer.toBuffer()
  })
}

function marked(body: Buffer): Buffer {
  const mark = Buffer.alloc(4)
  mark.writeUInt32BE(LAST_FRAGMENT + body.length)
  return Buffer.concat([mark, body])
}

function setvolume(name = 'hostile'): Buffer {
  const writer = new Writer()
  const { SETVOLUME } = handshakeProgram.procedures
  const { number, version } = handshakeProgram
  encodeCallHead(writer, 1, number, version, SETVOLUME.num, MANAGEMENT_CREDENTIAL)
  const dict = new Dict()
    .setString('remote-subvolume', '/b')
    .setString('process-uuid', `hostile-${systemRandom().integer(2 ** 31)}`)
    .setString('process-name', name)
    .setInt('fops-version', fopProgram.number)
  SETVOLUME.request.encode(writer, { dict })
  return marked(writer.toBuffer())
}

test('damaged calls of an admitted client disturb no other client', {
  timeout: 60_000,
}, async () => {
  await using brick = await SocketBrick.start({ layers: [scratchStorage, locks] })
  const { top, graph, events } = await brick.mount()

  const rng = new SeededRandom(SEED, 'hostile')
  const plain = recordedCalls()
  const compounds = compoundCalls(plain)
  let answeredBytes = 0
  let closed = false
  const stranger = () => {
    const socket = connect(brick.address)
    closed = false
    socket.on('error', () => {})
    socket.on('data', (bytes: Buffer) => {
      answeredBytes += bytes.length
    })
    socket.on('close', () => {
      closed = true
    })
    socket.write(setvolume())
    return socket
  }
  let socket = stranger()
  for (let i = 0; i < CALLS; i++) {
    if (closed) socket = stranger()
    if (i === 0) await until('admission', WAIT_MS, () => answeredBytes > 0)
    const calls = rng.chance(1 / 3) ? compounds : plain
    const body = Buffer.from(rng.pick(calls))
    for (let hits = rng.integer(4); hits > 0; hits--) {
      // Behind header and credential, mostly: damage there reaches the decoders and leaves the
      // connection open.
      const at = rng.chance(1 / 100)
        ? rng.integer(body.length)
        : 88 + rng.integer(Math.max(1, body.length - 88))
      if (at < body.length) body[at] = rng.chance(1 / 3) ? 0xff : rng.integer(256)
    }
    const cut = rng.chance(1 / 6) ? body.subarray(0, 88 + rng.integer(body.length - 87)) : body
    socket.write(marked(cut))
    if (i % 10 === 0) {
      const root = inodeLoc(graph.inodes.root)
      const reply = await top.stat(ROOT_CTX, { loc: root })
      expect(reply.ok, `call ${i} of seed ${SEED}`).toBe(true)
    }
  }
  socket.destroy()
  expect(events.filter(each => each.kind === 'child-down')).toEqual([])
  await until('the hostile client to be gone', WAIT_MS, () => brick.clients().length === 1)
  // Most calls were damaged but little, and got an answer.
  expect(answeredBytes).toBeGreaterThan(CALLS * 20)
})

test('a peer with an oversized identity is not admitted', async () => {
  await using brick = await SocketBrick.start({ layers: [scratchStorage, locks] })
  let closed = false
  const socket = connect(brick.address)
  socket.on('error', () => {})
  socket.on('close', () => {
    closed = true
  })
  socket.resume()
  socket.write(setvolume('x'.repeat(100_000)))
  await until('its end', WAIT_MS, () => closed)
  expect(brick.clients()).toHaveLength(0)
})
