/** How many round trips a caller waits for on three copies, counted on real sockets. */

import { type Clock, Iatt, NO_CAPABILITIES, OpenFlag, SetAttr, systemClock } from '@ashlar/core'
import { BrickSet, countedNetwork, good, type TestVolume, until } from '@ashlar/testkit'
import { tcpNetwork } from '@ashlar/transport'
import { afterEach, expect, test, vi } from 'vitest'
import { Peer } from '../../protocol/client/peer.ts'
import { replicate } from './index.ts'

const BRICKS = 3
/** No lock grows old and nothing known of the copies expires, however busy the machine is. */
const STANDING_CLOCK: Clock = {
  ...systemClock,
  monotonic: () => 0,
  after: (ms, action) => (ms < 500 ? systemClock.after(ms, action) : { cancel: () => {} }),
}

const network = countedNetwork(tcpNetwork())
let bricks: BrickSet
let volume: TestVolume

afterEach(async () => {
  vi.restoreAllMocks()
  await bricks.stop()
})

/** Everything that was asked for, lazily too, has been answered. */
async function quiet(): Promise<void> {
  await until('answers', 10_000, () =>
    bricks.roots.every((_, i) => volume.graph.xlator(`wire-${i}`)?.dump?.()['outstanding'] === 0),
  )
}

async function trips(operation: () => Promise<{ readonly ok: boolean }>): Promise<number> {
  await quiet()
  network.take()
  expect((await operation()).ok).toBe(true)
  return network.rounds
}

/** Works in a directory that is on all bricks; gives the round trips by operation. */
async function work(): Promise<Record<string, number>> {
  const { top, ctx, graph } = volume
  const mkdir = async (path: string): Promise<number> => {
    const args = { loc: await volume.free(path), mode: 0o755, umask: 0, xdata: volume.fresh() }
    return trips(() => top.mkdir(ctx, args))
  }
  const firstName = await mkdir('/dir/first')
  const further = await mkdir('/dir/second')

  const free = await volume.free('/dir/file')
  const create = await trips(async () => {
    const { reply, fd } = await volume.create(free)
    fd.unref()
    return reply
  })
  const fd = await volume.open('/dir/file', OpenFlag.RDWR)
  const firstWrite = await trips(() => volume.writeFd(fd, 'text'))
  const write = await trips(() => volume.writeFd(fd, 'more', 4))
  const stat = Object.assign(new Iatt(), { mode: 0o600 })
  const loc = await volume.loc('/dir/file')
  const chmod = await trips(() => top.setattr(ctx, { loc, stat, valid: SetAttr.MODE }))
  fd.unref()

  const oldloc = await volume.present('/dir/file')
  const lookup = await trips(() => top.lookup(ctx, { loc: oldloc }))
  const newloc = await volume.free('/dir/moved')
  const rename = await trips(() => top.rename(ctx, { oldloc, newloc }))
  graph.inodes.rename(await volume.inode('/dir'), 'file', await volume.inode('/dir'), 'moved')
  const moved = await volume.present('/dir/moved')
  const unlink = await trips(() => top.unlink(ctx, { loc: moved, xflags: 0 }))
  const directory = await volume.present('/dir/second')
  const rmdir = await trips(() => top.rmdir(ctx, { loc: directory, xflags: 0 }))
  return {
    firstName,
    mkdir: further,
    create,
    firstWrite,
    write,
    chmod,
    lookup,
    rename,
    unlink,
    rmdir,
  }
}

/** Columns of the table below. The first is each transaction by itself and step by step. */
const WAYS = [
  {
    name: 'plain fops, no lock kept, every change marked before',
    compounds: false,
    down: false,
    options: { 'eager-lock': 'off', 'optimistic-change-log': 'off' },
  },
  { name: 'plain fops', compounds: false, down: false, options: {} },
  { name: 'compounds', compounds: true, down: false, options: {} },
  { name: 'plain fops, a brick down', compounds: false, down: true, options: {} },
  { name: 'compounds, a brick down', compounds: true, down: true, options: {} },
]

/** As in docs/performance.md. */
const TRIPS = {
  firstName: [3, 2, 2, 4, 2],
  mkdir: [3, 2, 1, 4, 1],
  create: [3, 2, 1, 4, 1],
  firstWrite: [3, 3, 1, 3, 1],
  write: [3, 1, 1, 1, 1],
  chmod: [3, 2, 1, 3, 1],
  lookup: [1, 1, 1, 1, 1],
  rename: [4, 2, 1, 5, 3],
  unlink: [3, 2, 1, 3, 2],
  rmdir: [3, 2, 2, 4, 4],
}

test.each(WAYS)('$name', async way => {
  if (!way.compounds)
    vi.spyOn(Peer.prototype, 'capabilities', 'get').mockReturnValue(NO_CAPABILITIES)
  bricks = await BrickSet.start({ count: BRICKS })
  await bricks.mkdir('/dir')
  const client = await bricks.join(replicate, way.options, { network, clock: STANDING_CLOCK })
  volume = client.volume
  if (way.down) await client.cut(BRICKS - 1)
  good(await volume.lookup('/dir'))
  const column = Object.entries(TRIPS).map(([name, row]) => [name, row[WAYS.indexOf(way)]])
  expect(await work()).toEqual(Object.fromEntries(column))
})
