/** Steps of distribute that take a change back, after another client or a failure has intervened. */

import { chmodSync, existsSync, linkSync, statSync } from 'node:fs'
import { Errno, failure, LockCommand, LockType, SetAttr } from '@ashlar/core'
import { BrickSet, good } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { distribute } from '../index.ts'
import { renameBack } from './rename-recovery.ts'

let bricks: BrickSet

beforeEach(async () => {
  bricks = await BrickSet.start({ count: 2 })
})
afterEach(() => bricks.stop())

it("withdraws a lock that it cannot prove, and leaves the owner's earlier lock", async () => {
  const [client, rival] = [await bricks.join(distribute), await bricks.join(distribute)]
  good(await client.volume.lookup('/'))
  await client.volume.write('/f', 'text')
  const lockerOf = async ({ volume }) => {
    const { top, ctx } = volume
    const fd = await volume.open('/f')
    return async (type, start, len) => {
      const flock = { type, whence: 0, start, len, pid: 1, lkOwner: ctx.lkOwner }
      return (await top.lk(ctx, { fd, command: LockCommand.SETLK, flock })).errno ?? 0
    }
  }
  const [lock, lockAsRival] = [await lockerOf(client), await lockerOf(rival)]
  expect(await lock(LockType.RDLCK, 0n, 10n)).toBe(0)
  for (const index of [0, 1])
    client
      .faultInjector(index)
      .interfere(fop => (fop.endsWith('stat') ? failure(Errno.EIO) : undefined))
  expect(await lock(LockType.WRLCK, 0n, 20n)).toBe(Errno.EIO)

  expect(await lockAsRival(LockType.WRLCK, 10n, 10n)).toBe(0)
  expect(await lockAsRival(LockType.WRLCK, 0n, 10n)).toBe(Errno.EAGAIN)
  expect(await lockAsRival(LockType.RDLCK, 0n, 10n)).toBe(0)
})

it.each([
  ['/source', ['other', 'renamed']],
  ['/target', [undefined, 'other']],
  ['/elsewhere', ['renamed', undefined]],
])(
  'the late rollback of a rename keeps a file that has been saved as %s',
  async (saved, expected) => {
    const brick = bricks.brick(0)
    const { gfid } = await brick.write('/source', 'renamed')
    const args = {
      oldloc: { ...(await brick.present('/source')), gfid },
      newloc: await brick.free('/target'),
    }
    good(await brick.rename('/source', '/target'))
    await brick.write('/temporary', 'other')
    good(await brick.rename('/temporary', saved))
    await brick.top.rename(brick.ctx, renameBack(args))
    const read = async path => ((await brick.lookup(path)).ok ? brick.read(path) : undefined)
    expect([await read('/source'), await read('/target')]).toEqual(expected)
  },
)

it('withdraws a lock on a file that is being copied to a subvolume which the client does not know', async () => {
  const { volume } = await bricks.join(distribute)
  good(await volume.lookup('/'))
  await volume.write('/f', 'text')
  const brick = bricks.brick(bricks.roots.findIndex(root => existsSync(`${root}/f`)))
  const [fd, own] = [await volume.open('/f'), await brick.open('/f')]
  good(await brick.setxattr('/f', { 'trusted.glusterfs.dht.linkto': Buffer.from('added\0') }))
  good(await brick.setattr('/f', SetAttr.MODE, { mode: 0o3644 }))
  const flock = {
    type: LockType.WRLCK,
    whence: 0,
    start: 0n,
    len: 0n,
    pid: 1,
    lkOwner: volume.ctx.lkOwner,
  }
  const request = { command: LockCommand.SETLK, flock }
  expect(await volume.top.lk(volume.ctx, { fd, ...request })).toMatchObject({
    errno: Errno.ENOTCONN,
  })
  good(await brick.top.lk(brick.ctx, { fd: own, ...request }))
})

it('hides the marks of a migration that is aborted just after a write', async () => {
  const client = await bricks.join(distribute)
  const { volume } = client
  good(await volume.lookup('/'))
  await volume.write('/f', 'text')
  const fd = await volume.open('/f')
  const index = bricks.roots.findIndex(root => existsSync(`${root}/f`))
  chmodSync(`${bricks.roots[index]}/f`, 0o3644)
  client.faultInjector(index).interfere(fop => {
    if (fop !== 'writev') chmodSync(`${bricks.roots[index]}/f`, 0o644)
  })
  expect(good(await volume.writeFd(fd, 'more')).poststat.mode & 0o7777).toBe(0o644)
})

// The second case was found by simulation (seed 4901472).
it.each([
  ["just before the brick's rename", 'rename', undefined],
  ['between the checks of the target and the source', 'check', undefined],
  ['and the lookup of the old name then fails', 'rename', failure(Errno.EIO)],
])('keeps both names if a link takes the target name of a rename %s', async (_, moment, error) => {
  const client = await bricks.join(distribute)
  const { volume } = client
  good(await volume.lookup('/'))
  const names = Array.from({ length: 12 }, (_, n) => `/n${n}`)
  for (const name of names) await volume.write(name, name)
  const [target, source] = bricks.roots.map(root => names.find(name => existsSync(root + name)))
  good(await volume.rename(target, source))
  const [cached, hashed] = bricks.roots
  const args = { oldloc: await volume.present(source), newloc: await volume.free(target) }
  client.faultInjector(0).interfere((fop, { loc }) => {
    const step = fop === 'lookup' && `/${loc.name}` === source ? 'check' : fop
    if (existsSync(cached + target)) return step === 'check' ? error : undefined
    if (step === moment) linkSync(cached + source, cached + target)
    return undefined
  })
  good(await volume.top.rename(volume.ctx, args))
  expect([cached + source, cached + target, hashed + source].map(existsSync)).toEqual([
    true,
    true,
    true,
  ])
})

it("keeps a chmod that overtakes the heal of a directory's mode", async () => {
  const client = await bricks.join(distribute)
  const { volume } = client
  good(await volume.lookup('/'))
  await volume.mkdir('/d')
  const copies = bricks.roots.map(root => `${root}/d`)
  chmodSync(copies[0], 0o777)
  for (const index of copies.keys())
    client.faultInjector(index).interfere(fop => {
      if (fop === 'setattr') for (const copy of copies) chmodSync(copy, 0o700)
    })
  good(await volume.lookup('/d'))
  expect(copies.map(copy => statSync(copy).mode & 0o777)).toEqual([0o700, 0o700])
})

it.each([0, 1])(
  'renames no other directory that subvolume %i has under the old name',
  async index => {
    const { volume } = await bricks.join(distribute)
    good(await volume.lookup('/'))
    for (const path of ['/source', '/other']) await volume.mkdir(path)
    const args = { oldloc: await volume.present('/source'), newloc: await volume.free('/target') }
    good(await bricks.brick(index).rename('/other', '/source'))
    expect((await volume.top.rename(volume.ctx, args)).errno).toBe(Errno.ESTALE)
    expect(bricks.roots.filter(root => existsSync(`${root}/target`))).toEqual([])
  },
)
