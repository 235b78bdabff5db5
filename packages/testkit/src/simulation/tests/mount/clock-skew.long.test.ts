/** Overwrites by a client whose clock is behind, which the bricks store without a change of times. */

import { LATE_WRITE_MS, MdataFlag, OpenFlag, SetAttr } from '@ashlar/core'
import { expect, test, vi } from 'vitest'
import { Task } from '../../../kernel/task.ts'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'

const { RDWR } = OpenFlag
const SHARDED = { 'features.shard': 'on' }
const FAR = 100_000
const VOLUMES = [
  { shape: 'distribute', offset: 0 },
  { shape: 'replica-3', offset: 0 },
  { shape: 'dispersed', offset: 0 },
  { shape: 'replica-3', volumeOptions: SHARDED, offset: FAR },
  { shape: 'stripe', offset: FAR },
]

const UNWATCHED = { attributeTimeout: 1, entryTimeout: 1 }

/** Every write has the same time, and is neither synced nor followed by a close. */
async function start({ shape, volumeOptions = {}, offset }, options = UNWATCHED) {
  const plan = { ...makePlan(1, { shape }), clients: 0, options: {}, volumeOptions, timeouts: {} }
  const rig = await DirectedVolume.start(plan)
  const [client, { volume }] = [await rig.mount(options), await rig.mount()]
  const reader = new Task(client.mount.kernel)
  const { ctime } = await rig.finish(volume.write('/f', 'x'))
  const fd = await rig.finish(volume.open('/f'))
  const time = { flags: MdataFlag.CTIME | MdataFlag.MTIME, sec: ctime + 2, nsec: 0 }
  const write = async text => {
    const args = { fd, data: Buffer.from(text), offset, flags: 0 }
    good(await rig.finish(volume.top.writev({ ...volume.ctx, time }, args)))
  }
  const readAfter = async ms => {
    await rig.pass(ms)
    const opened = await rig.finish(reader.open('/f', RDWR))
    const text = String(await rig.finish(reader.read(opened, 3, offset)))
    await rig.finish(reader.close(opened))
    return text
  }
  await write('old')
  expect([await readAfter(5000), await readAfter(5000)]).toEqual(['old', 'old'])
  return { rig, reader, write, readAfter, readv: vi.spyOn(client.process.graph.top, 'readv') }
}

test.each(VOLUMES)('a mount without notifications sees it on $shape at $offset', async volume => {
  const { write, readAfter } = await start(volume)
  await write('new')
  expect(await readAfter(3000)).toBe('new')
})

test('an open file shows it after its own mount has made it longer', async () => {
  const { rig, reader, write } = await start(VOLUMES[0])
  const fd = await rig.finish(reader.open('/f', RDWR))
  const read = () => rig.finish(reader.read(fd, 3, 0).then(String))
  const { volume } = rig.client(1)
  const stat = await rig.finish(volume.stat('/f'))
  expect(await read()).toBe('old')
  await rig.finish(reader.write(fd, Buffer.from('er'), 3))
  await rig.pass(3000)
  await write('new')
  good(await rig.finish(volume.setattr('/f', SetAttr.MTIME, stat)))
  await rig.pass(3000)
  expect(await read()).toBe('new')
})

test('it is seen although the ctime is old by the next read', async () => {
  const { write, readAfter } = await start(VOLUMES[0])
  await write('new')
  expect(await readAfter(2 * LATE_WRITE_MS)).toBe('new')
})

test('a write that is minutes late is seen after as long again', async () => {
  const { write, readAfter } = await start(VOLUMES[0])
  await readAfter(LATE_WRITE_MS)
  await write('new')
  expect(await readAfter(LATE_WRITE_MS + 20_000)).toBe('new')
})

test.each([
  ['an old file without notifications', UNWATCHED, LATE_WRITE_MS],
  ['a new file with notifications', {}, 0],
])('the kernel keeps the pages of %s', async (_, options, ageMs) => {
  const { readAfter, readv } = await start(VOLUMES[0], options)
  await readAfter(ageMs)
  readv.mockClear()
  expect(await readAfter(60_000)).toBe('old')
  expect(readv).not.toHaveBeenCalled()
})

// docs/known-issues.md lists this fault.
test.fails('a write that is minutes late is seen within seconds', async () => {
  const { write, readAfter } = await start(VOLUMES[0])
  await readAfter(LATE_WRITE_MS)
  await write('new')
  expect(await readAfter(3000)).toBe('new')
})
