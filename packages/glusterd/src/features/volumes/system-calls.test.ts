/**
 * The system calls that a brick spends on a create, a stat and an unlink, with the graphs of a new
 * volume. They are counted where the translators call `@ashlar/sys`. The clock stands almost still,
 * so no timer adds work and the counts do not depend on the machine's load.
 */

import { setImmediate } from 'node:timers/promises'
import { Dict, type Env, inodeLoc, parseGfid, systemRandom } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { FakeClock, good, rootSkipReason, type TestVolume, VolumeGraphs } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { brickVolfile } from '../../model/volgen/brick.ts'
import { clientVolfile } from '../../model/volgen/client.ts'
import { newVolume } from './shape.ts'

// The exports of a compiled module cannot be spied on.
vi.mock('@ashlar/sys', async original => ({ ...(await original()) }))

/** Exports that the fops use and that do not enter the kernel. */
const NOT_CALLS = new Set(['pathAt', 'majorOf', 'minorOf', 'makedev', 'alignedBuffer'])
/** The call of the statfs that `drain` sends. */
const DRAIN_CALL = 'fstatvfs'

/** Upper bounds for one brick. Lower them when a change saves a call. */
const CALLS_MAX = { create: 12, stat: 4, unlink: 8 }

const TYPES = [
  ['distributed', 1, {}],
  ['replicated', 3, { replica: 3 }],
] as const

/** The name of each function of `@ashlar/sys` that `work` calls, once for each call. */
async function recordCalls(work: () => Promise<void>): Promise<string[]> {
  const functions = sys as unknown as Record<string, () => unknown>
  const spies = Object.keys(functions)
    .filter(name => /^[a-z]/.test(name) && typeof functions[name] === 'function')
    .filter(name => !NOT_CALLS.has(name))
    .map(name => ({ name, spy: vi.spyOn(functions, name) }))
  try {
    await work()
    return spies.flatMap(({ name, spy }) => spy.mock.calls.map(() => name))
  } finally {
    for (const { spy } of spies) spy.mockRestore()
  }
}

// The bounds are those of a brick that runs as root.
const skipped = rootSkipReason("a brick's system calls") !== undefined

describe.skipIf(skipped).each(TYPES)('a brick of a %s volume', (_type, bricks, counts) => {
  const clock = new FakeClock()
  let graphs: VolumeGraphs
  let writer: TestVolume
  let reader: TestVolume
  let files = 0

  beforeAll(async () => {
    graphs = new VolumeGraphs(bricks, { clock })
    const env = { random: systemRandom() } as Env
    const volume = newVolume({ name: 'gv0', ...counts }, graphs.bricks, env)
    await graphs.serve(volume.id, index => brickVolfile(volume, index, graphs.place))
    writer = await graphs.connect(clientVolfile(volume, 'trusted'))
    reader = await graphs.connect(clientVolfile(volume, 'trusted'))
    // The first operation of each kind also fills caches, and takes the directory's eager lock.
    await create('/first')
    good(await reader.lookup('/first'))
    good(await writer.unlink('/first'))
  })
  afterAll(() => graphs.stop())

  /** The gfids share their handle directory, so only the first create has to create it. */
  async function create(path: string): Promise<void> {
    files += 1
    const gfid = parseGfid(`abcd0000-0000-4000-8000-${String(files).padStart(12, '0')}`)
    const xdata = new Dict().setGfid('gfid-req', gfid ?? expect.unreachable())
    const { reply, fd } = await writer.create(path, { xdata })
    good(reply)
    good(await writer.top.flush(writer.ctx, { fd }))
    fd.unref()
  }

  /** A statfs goes to every brick, behind the asynchronous messages of earlier operations. */
  async function drain(): Promise<void> {
    for (const client of [writer, reader]) {
      await setImmediate()
      good(await client.top.statfs(client.ctx, { loc: inodeLoc(client.graph.inodes.root) }))
    }
  }

  /** The calls of all bricks. */
  async function callsOf(operation: () => Promise<unknown>): Promise<string[]> {
    // Times that have not changed would not be stored.
    clock.advance(1)
    await drain()
    const calls = await recordCalls(async () => {
      await operation()
      await drain()
    })
    return calls.filter(name => name !== DRAIN_CALL)
  }

  it(`creates and closes a file in ${CALLS_MAX.create} calls`, async () => {
    const calls = await callsOf(() => create('/created'))
    expect(calls).toEqual(expect.arrayContaining(['openat', 'close']))
    expect(calls.length / bricks, calls.join(' ')).toBeLessThanOrEqual(CALLS_MAX.create)
  })

  it(`serves an uncached stat in ${CALLS_MAX.stat} calls, without the other replicas`, async () => {
    await create('/uncached')
    const calls = await callsOf(async () => good(await reader.lookup('/uncached')))
    expect(calls).toContain('statat')
    expect(calls.length, calls.join(' ')).toBeLessThanOrEqual(CALLS_MAX.stat)
  })

  it(`unlinks a file in ${CALLS_MAX.unlink} calls`, async () => {
    await create('/unlinked')
    const loc = await writer.entry('/unlinked')
    const calls = await callsOf(async () => good(await writer.unlink(loc)))
    expect(calls).toContain('unlinkat')
    expect(calls.length / bricks, calls.join(' ')).toBeLessThanOrEqual(CALLS_MAX.unlink)
  })
})
