/** copy_file_range runs on the bricks, and leaves the copy to its caller in any doubt. */

import { randomBytes } from 'node:crypto'
import { readFileSync, truncateSync } from 'node:fs'
import { arbiter } from '@ashlar/brick'
import {
  NO_CAPABILITIES,
  type Clock,
  Errno,
  failure,
  type Fd,
  LIMITS,
  OpenFlag,
  SetAttr,
  systemClock,
} from '@ashlar/core'
import { BrickSet, countedNetwork, errnoOf, good, type SetGraph } from '@ashlar/testkit'
import { tcpNetwork } from '@ashlar/transport'
import { afterEach, expect, test, vi } from 'vitest'
import { Peer } from '../../protocol/client/peer.ts'
import { replicate } from './index.ts'

const DATA = randomBytes(3000)
const limits = {
  values: { ...LIMITS, clientCopyBytes: 100, brickCopyBytes: 1000 },
  crossed: () => {},
}
/** No eager lock expires. */
const clock: Clock = {
  ...systemClock,
  monotonic: () => 0,
  after: (ms, action) => (ms < 500 ? systemClock.after(ms, action) : { cancel: () => {} }),
}
const network = countedNetwork(tcpNetwork())
let bricks: BrickSet
let client: SetGraph
let source: Fd
let target: Fd

async function start(arbiters = 0): Promise<void> {
  bricks = await BrickSet.start({
    count: 3,
    layers: index => (index >= 3 - arbiters ? [arbiter] : []),
  })
  client = await bricks.join(
    replicate,
    { 'arbiter-count': `${arbiters}` },
    { network, clock, limits },
  )
  await client.volume.write('/source', DATA)
  source = await client.volume.open('/source', OpenFlag.RDWR)
  target = (await client.volume.create('/target')).fd
}

afterEach(async () => {
  vi.restoreAllMocks()
  await bricks.stop()
})

const copy = (offset: number, length: number, files = { source, target }) =>
  client.volume.top.copy_file_range(client.volume.ctx, {
    ...files,
    sourceOffset: offset,
    targetOffset: offset,
    length,
    flags: 0,
  })
const stored = (): Buffer[] => bricks.roots.map(root => readFileSync(`${root}/target`))
const failOn = (index: number, name: string, errno = Errno.EIO): void =>
  client.faultInjector(index).interfere(fop => (fop === name ? failure(errno) : undefined))

test.each([0, 1])(
  'with %i arbiters, each part takes two round trips and no data',
  async arbiters => {
    await start(arbiters)
    expect(good(await copy(0, 3000)).copied).toBe(1000)
    network.take()
    expect(good(await copy(1000, 1100)).copied).toBe(1100)
    expect(network.rounds).toBe(2)
    expect(
      network
        .take()
        .map(({ name }) => name)
        .filter(name => name !== 'INODELK'),
    ).toEqual([
      ...Array(3).fill('COMPOUND(INODELK FSTAT)'),
      ...Array(3 - arbiters).fill('COPY_FILE_RANGE'),
      ...Array(arbiters).fill('WRITE'),
    ])
    expect(good(await copy(2100, 5000)).copied).toBe(900)
    expect(stored().map(each => each.equals(DATA) || each.length)).toEqual([
      true,
      true,
      arbiters === 0 || 0,
    ])
    good(await client.volume.writeFd(source, 'unlocked'))
  },
)

test.each<[string, () => unknown]>([
  [
    'is stale on a brick',
    () => {
      failOn(1, 'writev')
      return client.volume.writeFd(source, 'new')
    },
  ],
  ['is short on a brick', () => truncateSync(`${bricks.roots[1]}/source`, 2000)],
  ['is on a brick that is down', () => client.cut(2)],
  ['is migrating', () => client.volume.setattr('/source', SetAttr.MODE, { mode: 0o3644 })],
  [
    'has another writer',
    async () => {
      const { volume } = await bricks.join(replicate, {}, { clock })
      good(await volume.writeFd(await volume.open('/source', OpenFlag.RDWR), 'new'))
    },
  ],
])('nothing is copied while the source %s', async (_, disturb) => {
  await start()
  await disturb()
  expect(errnoOf(await copy(0, 1000))).toBe(Errno.EXDEV)
  expect(stored().map(({ length }) => length)).toEqual([0, 0, 0])
  good(await client.volume.writeFd(target, 'fallback'))
})

test('bricks of GlusterFS get no copy', async () => {
  vi.spyOn(Peer.prototype, 'capabilities', 'get').mockReturnValue(NO_CAPABILITIES)
  await start()
  expect(errnoOf(await copy(0, 1000))).toBe(Errno.EXDEV)
})

test('a brick that fails the copy is blamed before the reply', async () => {
  await start()
  failOn(0, 'copy_file_range')
  good(await copy(0, 1000))
  expect([0, 1, 2].map(index => bricks.indices(index).xattrop.length)).toEqual([0, 1, 1])
})

test('the target stays dirty if all bricks run full, each perhaps at another offset', async () => {
  await start()
  for (const index of [0, 1, 2]) failOn(index, 'copy_file_range', Errno.ENOSPC)
  expect(errnoOf(await copy(0, 1000))).toBe(Errno.EXDEV)
  good(await client.volume.writeFd(target, 'fallback'))
  await client.top.stop?.()
  expect([0, 1, 2].map(index => bricks.indices(index).dirty.length)).toEqual([1, 1, 1])
})

test('copies in both directions do not deadlock', async () => {
  await start()
  good(await copy(0, 1000))
  const replies = await Promise.all([
    copy(0, 1000),
    copy(0, 1000, { source: target, target: source }),
  ])
  for (const reply of replies) expect([0, Errno.EXDEV]).toContain(errnoOf(reply))
})
