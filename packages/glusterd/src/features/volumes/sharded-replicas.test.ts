/** A sharded file on replicas that have missed different changes. */

import { Dict, type Env, Errno, systemRandom, Xattrop } from '@ashlar/core'
import { errnoOf, good, type TestVolume, VolumeGraphs } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { brickVolfile } from '../../model/volgen/brick.ts'
import { clientVolfile } from '../../model/volgen/client.ts'
import { newVolume } from './shape.ts'

const BLOCK = 4 * 2 ** 20
const ONE_DATA_CHANGE = Buffer.from('000000010000000000000000', 'hex')
const OPTIONS = Object.entries({
  'features.shard': 'on',
  'features.shard-block-size': '4MB',
  'cluster.post-op-delay-secs': '0',
  'cluster.absent-brick-timeout': '1',
  'performance.open-behind': 'off',
  'performance.write-behind': 'off',
  'performance.quick-read': 'off',
  'performance.stat-prefetch': 'off',
})

let graphs: VolumeGraphs
let client: TestVolume

async function write(text: string, offset: number): Promise<number> {
  const fd = await client.open('/image')
  const { top, ctx } = client
  const reply = await top.writev(ctx, { fd, data: Buffer.from(text), offset, flags: 0 })
  // Releases the size lock, so that the next write reads the size from a brick.
  await top.flush(ctx, { fd })
  fd.unref()
  return errnoOf(reply)
}

async function read(offset: number): Promise<string> {
  const fd = await client.open('/image')
  const reply = await client.top.readv(client.ctx, { fd, offset, size: 4, flags: 0 })
  fd.unref()
  return good(reply).data.toString()
}

beforeEach(async () => {
  graphs = new VolumeGraphs(3)
  const env = { random: systemRandom() } as Env
  const created = newVolume({ name: 'gv0', replica: 3, arbiter: 1 }, graphs.bricks, env)
  const volume = { ...created, options: new Map([...created.options, ...OPTIONS]) }
  await graphs.serve(volume.id, index => brickVolfile(volume, index, graphs.place))
  client = await graphs.connect(clientVolfile(volume, 'trusted'))
  await client.write('/image', 'data')
  expect(await write('one.', BLOCK)).toBe(0)
})

afterEach(() => graphs.stop())

it('keeps its size when one replica has the newest first block and the other the size', async () => {
  await graphs.whileDown(1, async () => expect(await write('more', BLOCK + 4)).toBe(0))
  // Brick 0 misses a write to the first block.
  const blame = new Dict().setBytes('trusted.afr.gv0-client-0', ONE_DATA_CHANGE)
  const args = { loc: await client.loc('/image'), op: Xattrop.ADD_ARRAY, dict: blame }
  await graphs.whileDown(0, async () => {
    for (const name of ['gv0-client-1', 'gv0-client-2'])
      good(await client.graph.xlator(name).xattrop(client.ctx, args))
  })
  expect(await write('next', BLOCK + 8)).toBe(0)
  expect([await read(BLOCK + 4), await read(BLOCK + 8)]).toEqual(['more', 'next'])
})

it('is not cut to an old size while the replica with the newest one is down', async () => {
  await graphs.whileDown(1, async () => expect(await write('two.', 2 * BLOCK)).toBe(0))
  await graphs.whileDown(0, async () => {
    const fd = await client.open('/image')
    const reply = await client.top.fstat(client.ctx, { fd })
    fd.unref()
    expect(errnoOf(reply)).toBe(Errno.EIO)
  })
  expect(await read(2 * BLOCK)).toBe('two.')
})
