/** Counts the system calls of the bricks and the buffers of a client, for the commonest fops on replica 3. */

import { Iatt, OpenFlag, SetAttr } from '@ashlar/core'
import { beforeAll, expect, test, vi } from 'vitest'
import { good, type TestVolume } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'

const PAGE_BYTES = 4096
const COUNT = 32
const BRICKS = 3
const SETTLE_MS = 5000
const PAGES = Array.from({ length: COUNT }, (_, n) => `${n}`.padEnd(PAGE_BYTES, '.'))
/** Each page once, and none after its predecessor. */
const SCATTERED = PAGES.map((_, n) => (5 + 13 * n) % COUNT)
let rig: DirectedVolume
let volume: TestVolume

beforeAll(async () => {
  const plan = makePlan(1, { shape: 'replica-3' })
  rig = await DirectedVolume.start({
    ...plan,
    clients: 1,
    fileSystem: 'xfs',
    options: {},
    limits: {},
  })
  const { cluster } = rig
  const writer = rig.client(0).volume
  await rig.finish(writer.write('/image', PAGES.join('')))
  for (const path of ['/empty', '/full']) good(await rig.finish(writer.mkdir(path)))
  for (let n = 0; n < COUNT; n++) await rig.finish(writer.write(`/full/${n}`, 'data'))
  volume = (await cluster.addClient()).volume
  await rig.pass(SETTLE_MS)
})

/** The system calls of all bricks during `work`. */
async function callsOf(work: () => Promise<unknown>): Promise<number> {
  const spies = rig.cluster.bricks.map(({ disk }) => vi.spyOn(disk, 'admit'))
  await rig.finish(work())
  const calls = spies.reduce((sum, spy) => sum + spy.mock.calls.length, 0)
  for (const spy of spies) spy.mockRestore()
  return calls
}

// An inode that the brick has not cached needs a fourth call, for its times.
test('a listed entry costs a stat, its gfid and the names of its xattrs', async () => {
  await rig.finish(volume.stat('/empty').then(() => volume.stat('/full')))
  const fixed = await callsOf(() => volume.list('/empty'))
  const calls = await callsOf(() => volume.list('/full'))
  expect(Math.round((calls - fixed) / COUNT)).toBe(3)
})

test('a random read costs two system calls, and no ArrayBuffer of its own', async () => {
  const fd = await rig.finish(volume.open('/image', OpenFlag.RDWR | OpenFlag.DIRECT))
  const pages: Buffer[] = []
  const calls = await callsOf(async () => {
    for (const n of SCATTERED) {
      const args = { fd, offset: n * PAGE_BYTES, size: PAGE_BYTES, flags: 0 }
      pages[n] = good(await volume.top.readv(volume.ctx, args)).data
    }
  })
  expect(pages.map(String)).toEqual(PAGES)
  expect(Math.round(calls / COUNT)).toBe(2)
  expect(new Set(pages.map(page => page.buffer)).size).toBeLessThanOrEqual(COUNT / 4)
})

test('the setattr of an unpacked file stores its times once, and lists no xattrs', async () => {
  const valid = SetAttr.UID | SetAttr.GID | SetAttr.MODE | SetAttr.MTIME
  const loc = await rig.finish(volume.loc('/full/0'))
  async function change(mtime: number): Promise<void> {
    const stat = Object.assign(new Iatt(), { mode: 0o600, mtime })
    good(await volume.top.setattr(volume.ctx, { loc, stat, valid }))
  }
  await rig.finish(change(1))
  expect(await callsOf(() => change(2))).toBe(7 * BRICKS)
})
