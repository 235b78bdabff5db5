/** Small files come with their lookup or listing, unless a fragment is in doubt. */

import { randomBytes } from 'node:crypto'
import {
  NO_CAPABILITIES,
  Dict,
  entryLoc,
  LISTED_CONTENT,
  LockCommand,
  LockType,
  SetAttr,
  systemClock,
  Xattrop,
} from '@ashlar/core'
import { encodeDelta, LOOKUP_CONTENT } from '@ashlar/formats'
import { BrickSet, countedNetwork, good, type SetGraph } from '@ashlar/testkit'
import { tcpNetwork } from '@ashlar/transport'
import { afterEach, expect, test, vi } from 'vitest'
import { Peer } from '../../protocol/client/peer.ts'
import { TICK_MS } from '../shared/failover/late-reads.ts'
import { disperse } from './index.ts'

const OPTIONS = { redundancy: '2' }
const DATA = randomBytes(4099)
const network = countedNetwork(tcpNetwork())
let bricks: BrickSet
let reader: SetGraph
/** The monotonic time of the client and the bricks. */
let now: number

async function start(files = 1): Promise<void> {
  now = 0
  vi.spyOn(systemClock, 'monotonic').mockImplementation(() => now)
  bricks = await BrickSet.start({ count: 6 })
  const writer = await bricks.join(disperse, OPTIONS)
  // Without features/utime above, each brick would stamp changes with its own clock.
  const time = { sec: systemClock.wall().sec, nsec: 0, flags: 0b111111 }
  Object.assign(writer.volume, { ctx: { ...writer.volume.ctx, time } })
  for (let n = 0; n < files; n++) await writer.volume.write(`/${n}`, DATA.subarray(n))
  good(await writer.volume.setattr('/0', SetAttr.MODE, { mode: 0o600 }))
  await writer.top.stop?.()
  // No reply becomes late on a busy machine.
  const clock = {
    ...systemClock,
    after: (ms, action) => systemClock.after(ms === TICK_MS ? 600_000 : ms, action),
  }
  reader = await bricks.join(disperse, OPTIONS, { network, clock })
  now += 100
}

afterEach(async () => {
  vi.restoreAllMocks()
  await bricks.stop()
})

async function lookup(name = '0', { bytesMax = 65_536, uid = 0 } = {}) {
  const { top, ctx } = reader.volume
  const { inode } = await reader.volume.loc('/')
  const loc = entryLoc(inode, name, inode.table.create())
  network.take()
  return top.lookup({ ...ctx, uid }, { loc, xdata: new Dict().setUint(LOOKUP_CONTENT, bytesMax) })
}

const content = async (options = {}) =>
  good(await lookup('0', options)).xdata?.getBytes(LOOKUP_CONTENT)

async function lock(index: number, type: number): Promise<void> {
  const brick = bricks.bricks[index]
  const flock = { type, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner: 'writer' }
  const args = { loc: await brick.loc('/0'), domain: 'any', command: LockCommand.SETLK, flock }
  good(await brick.top.inodelk({ ...brick.ctx, lkOwner: 'writer' }, args))
}

test('a lookup reads a file with one message to each brick, if the caller may and wants to', async () => {
  await start()
  expect(await content()).toEqual(DATA)
  expect([network.rounds, network.take().length]).toEqual([1, 6])
  expect(await content({ bytesMax: DATA.length - 1 })).toBeUndefined()
  expect(await content({ uid: 4711 })).toBeUndefined()
  for (let n = 0; n < 5; n++) await lookup('missing')
  expect(network.take()).toHaveLength(4)
})

test('a listing reads 16 files with one message to each brick', async () => {
  await start(16)
  const { top, ctx, graph } = reader.volume
  const loc = await reader.volume.loc('/')
  const fd = graph.openFd(loc.inode, { flags: 0, pid: ctx.pid })
  good(await top.opendir(ctx, { loc, fd }))
  const xdata = new Dict().setUint(LISTED_CONTENT, 65_536)
  await lock(3, LockType.WRLCK)
  network.take()
  const { entries } = good(await top.readdirp(ctx, { fd, size: 65_536, offset: 0n, xdata }))
  fd.unref()
  expect(network.take().filter(({ name }) => name.startsWith('COMPOUND'))).toHaveLength(6)
  for (let n = 0; n < 16; n++) {
    const { dict } = entries.find(({ name }) => name === `${n}`)
    expect(dict.getBytes(LISTED_CONTENT)).toEqual(n === 0 ? undefined : DATA.subarray(n))
  }
})

test('any one brick puts the fragments in doubt', async () => {
  await start()
  const deltas = [
    by => ({ dirty: [by, 0] }),
    by => ({ version: [by, by] }),
    by => ({ version: [0, 0], healing: by }),
    by => ({ size: by }),
  ]
  for (const [index, brick] of bricks.bricks.entries()) {
    const loc = await brick.loc('/0')
    for (const delta of deltas) {
      for (const by of [1, -1]) {
        good(
          await brick.top.xattrop(brick.ctx, {
            loc,
            op: Xattrop.ADD_ARRAY64,
            dict: encodeDelta(delta(by)),
          }),
        )
        expect((await content())?.equals(DATA)).toBe(by === 1 ? undefined : true)
      }
    }
    await lock(index, LockType.WRLCK)
    expect(await content()).toBeUndefined()
    await lock(index, LockType.UNLCK)
    // The time stands still, so the unlock may have followed the request.
    expect(await content()).toBeUndefined()
    now += 1
  }
  await reader.cut(5)
  expect(await content()).toBeUndefined()
})

test('bricks of GlusterFS get no request for fragments', async () => {
  vi.spyOn(Peer.prototype, 'capabilities', 'get').mockReturnValue(NO_CAPABILITIES)
  await start()
  expect(await content()).toBeUndefined()
  expect(network.take()).toHaveLength(4)
})
