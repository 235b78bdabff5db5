/** The syncs that reach a brick's disk, and their order. */

import { Errno, failure, type FopArgs, OpenFlag, SetAttr } from '@ashlar/core'
import { BrickSet, faultInjector, faultInjectorOf, good } from '@ashlar/testkit'
import { healerOf, replicate } from '@ashlar/xlators'
import { afterEach, beforeEach, expect, it } from 'vitest'

let bricks: BrickSet
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3, layers: () => [faultInjector] })
  await bricks.write('/f', 'old')
})
afterEach(() => bricks.stop())

const disk = (index: number) =>
  faultInjectorOf(bricks.brick(index).graph.xlator('testing-fault-injector'))!
const data = Buffer.from('new')

function recordCalls(index: number) {
  const calls: string[] = []
  disk(index).interfere((fop, args) => {
    if (fop === 'fsync') calls.push((args as FopArgs['fsync']).datasync ? 'fdatasync' : fop)
    else if (fop === 'writev' || fop.endsWith('xattrop')) calls.push(fop.replace(/^f/, ''))
    return undefined
  })
  return calls
}

it('stores a new blame with the next fdatasync or synchronous write, and only once', async () => {
  const { top, ctx } = bricks.brick(0)
  const fd = await bricks.brick(0).open('/f')
  const calls = recordCalls(0)
  await bricks.blame(0, '/f', 1, [1, 0, 0])
  for (const _ of [1, 2]) good(await top.fsync(ctx, { fd, datasync: true }))
  await bricks.blame(0, '/f', 2, [1, 0, 0])
  for (const _ of [1, 2])
    good(await top.writev(ctx, { fd, data, offset: 0, flags: OpenFlag.DSYNC }))
  fd.unref()
  expect(calls.join(' ')).toBe('xattrop fsync fdatasync xattrop fsync writev writev')
})

it.each([
  ['writev', OpenFlag.DSYNC],
  ['fsync', 0],
])('stores the blame of a brick whose %s fails before the sync returns', async (failing, flags) => {
  const { volume } = await bricks.join(replicate, { 'post-op-delay-secs': '60' })
  const fd = await volume.open('/f')
  const calls = recordCalls(0)
  disk(1).interfere(fop => (fop === failing ? failure(Errno.EIO) : undefined))
  good(await volume.top.writev(volume.ctx, { fd, data, offset: 0, flags }))
  if (flags === 0) good(await volume.top.fsync(volume.ctx, { fd, datasync: true }))
  expect(calls.slice(-2)).toEqual(['xattrop', 'fsync'])
  expect(bricks.xattr(0, '/f', 'trusted.afr.gv0-client-1')?.readInt32BE()).toBe(1)
  fd.unref()
})

it('keeps the blame for entries and attributes until the sink has synced its heal', async () => {
  const client = await bricks.join(replicate)
  await client.cut(1)
  good(await client.volume.link('/f', '/link'))
  good(await client.volume.setattr('/f', SetAttr.MODE, { mode: 0o600 }))
  await bricks.leave()
  const healer = healerOf((await bricks.join(replicate)).top)!
  disk(1).interfere(fop => (fop.startsWith('fsync') ? failure(Errno.EIO) : undefined))
  expect(await healer.healPending!()).toBe(2)
  expect(bricks.indices(0).xattrop).toHaveLength(2)
  disk(1).interfere(undefined)
  expect(await healer.healPending!()).toBe(0)
  expect(bricks.indices(0).xattrop).toEqual([])
})
