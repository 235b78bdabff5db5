/** A linkto file and its data file are on different disks, so a power failure must not reorder their changes. */

import { Errno, failure } from '@ashlar/core'
import { BrickSet, errnoOf, good } from '@ashlar/testkit'
import { expect, it, onTestFinished, vi } from 'vitest'
import { distribute } from './index.ts'

/** Each of `paths` is a file on the first brick, where its name hashes, and `far` is one on the second. */
async function setUp() {
  const bricks = await BrickSet.start({ count: 2 })
  onTestFinished(() => bricks.stop())
  const join = async (options = {}) => {
    const client = await bricks.join(distribute, { 'min-free-disk': '0%', ...options })
    good(await client.volume.lookup('/'))
    return client
  }
  const client = await join()
  for (const name of 'abcdefghij') await client.volume.write(`/${name}`, name)
  const pathsOn = async index => (await bricks.brick(index).names('/')).map(name => `/${name}`)
  return { bricks, client, join, pathsOn, paths: await pathsOn(0), far: (await pathsOn(1))[0] }
}

const failingSyncs = fop => (fop === 'fsyncdir' ? failure(Errno.EIO) : undefined)

/** Leaves only a linkto file at `paths[0]`, because the second brick cannot sync the data file's removal. */
async function setUpUnsyncedUnlink() {
  const fixture = await setUp()
  const { client, paths, far } = fixture
  good(await client.volume.rename(far, paths[0]))
  client.faultInjector(1).interfere(failingSyncs)
  good(await client.volume.unlink(paths[0]))
  return fixture
}

it("keeps a name taken until its data file's removal is synced", async () => {
  const { client, pathsOn, paths } = await setUpUnsyncedUnlink()
  const { volume } = client
  expect(errnoOf(await volume.lookup(paths[0]))).toBe(Errno.ENOENT)
  expect(await pathsOn(0)).toContain(paths[0])
  expect(errnoOf(await volume.rename(paths[1], paths[0]))).toBe(Errno.EIO)
  client.faultInjector(1).interfere(() => undefined)
  await vi.waitFor(async () => {
    await volume.lookup(paths[0])
    expect(await pathsOn(0)).not.toContain(paths[0])
  })
})

it.each(['mknod', 'mkdir'] as const)(
  "%s reports the disk's error that keeps a deleted file's name taken",
  async fop => {
    const { client, paths } = await setUpUnsyncedUnlink()
    const { volume } = client
    expect(errnoOf(await volume.lookup(paths[0]))).toBe(Errno.ENOENT)
    expect(errnoOf(await volume[fop](paths[0]))).toBe(Errno.EIO)
  },
)

it.each(['mknod', 'mkdir'] as const)(
  '%s removes a stale linkto file that the lookup before it has had to leave',
  async fop => {
    const { client, paths } = await setUpUnsyncedUnlink()
    const { volume } = client
    const loc = await volume.free(paths[0])
    expect(errnoOf(await volume.lookup(paths[0]))).toBe(Errno.ENOENT)
    client.faultInjector(1).interfere(() => undefined)
    const mode = fop === 'mknod' ? 0o100644 : 0o755
    good(await volume.top[fop](volume.ctx, { loc, mode, rdev: 0, umask: 0, xdata: volume.fresh() }))
  },
)

it('creates no file off its hashed subvolume before the linkto file is synced', async () => {
  const { bricks, client, join, pathsOn, paths } = await setUp()
  good(await client.volume.unlink(paths[0]))
  const draining = await join({ 'decommissioned-bricks': bricks.childName(0) })
  // A create makes the client ask for the free space, without which it knows of no alternative.
  let count = 0
  await vi.waitFor(async () => {
    await draining.volume.mknod(`/new${count++}`)
    const second = await pathsOn(1)
    expect((await pathsOn(0)).filter(path => second.includes(path))).not.toEqual([])
  })
  draining.faultInjector(0).interfere(failingSyncs)
  expect(errnoOf(await draining.volume.mknod(paths[0]))).toBe(Errno.EIO)
  expect(await pathsOn(1)).not.toContain(paths[0])
})

it('lets the caller repeat a create that has met the linkto file of an unlink', async () => {
  const { client, paths } = await setUpUnsyncedUnlink()
  const { volume } = client
  const { reply, fd } = await volume.create(paths[0])
  fd.unref()
  expect(errnoOf(reply)).toBe(Errno.ESTALE)
})

it('renames a file that lacks its linkto file over one on the same hashed subvolume', async () => {
  const { bricks, client, paths, far } = await setUp()
  const { volume } = client
  good(await volume.rename(far, paths[0]))
  const [oldloc, newloc] = [await volume.present(paths[0]), await volume.present(paths[1])]
  good(await bricks.brick(0).unlink(paths[0]))
  good(await volume.top.rename(volume.ctx, { oldloc, newloc }))
  expect(await volume.read(paths[1])).toBe(far.slice(1))
})
