/** A brick that is current for a directory can be stale for an inode in it, and the reverse. */

import { truncateSync } from 'node:fs'
import { Dict, Errno, failure, Iatt, SetAttr, Xattrop } from '@ashlar/core'
import { encodeDelta } from '@ashlar/formats'
import { BrickSet, errnoOf, good } from '@ashlar/testkit'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { disperse } from '../disperse/index.ts'
import { replicate } from '../replicate/index.ts'

const NO_HEALS = { 'data-self-heal': 'off', 'metadata-self-heal': 'off', 'entry-self-heal': 'off' }
const TEXT = 'synced data'

let bricks: BrickSet
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3 })
})
afterEach(() => bricks.stop())

const NAMING = {
  rename: volume => volume.rename('/f', '/g'),
  link: volume => volume.link('/f', '/g'),
}

describe.each([0, 2])('disperse, while brick %i is being healed', stale => {
  async function halfHealed(content: string) {
    const join = () => bricks.join(disperse, { redundancy: '1' })
    const writer = await join()
    await writer.volume.write('/f', content, 0o600)
    await bricks.leave(writer)
    const brick = bricks.brick(stale)
    truncateSync(`${bricks.roots[stale]}/f`)
    good(await brick.setattr('/f', SetAttr.MODE, { mode: 0o666 }))
    const dict = encodeDelta({ version: [0, 0], healing: 1 })
    const request = { loc: await brick.loc('/f'), op: Xattrop.ADD_ARRAY64, dict, xdata: new Dict() }
    good(await brick.top.xattrop(brick.ctx, request))
    return (await join()).volume
  }

  test.each([
    ['rename', TEXT],
    ['rename', ''],
    ['link', TEXT],
    ['link', ''],
  ])('%s returns the attributes of the current fragments of "%s"', async (fop, content) => {
    const { stat } = good(await NAMING[fop](await halfHealed(content)))
    expect(stat).toMatchObject({ size: content.length, mode: 0o100600 })
  })

  test('so does fsync', async () => {
    const volume = await halfHealed(TEXT)
    const fd = await volume.open('/f')
    const { poststat } = good(await volume.top.fsync(volume.ctx, { fd, datasync: false }))
    fd.unref()
    expect(poststat).toMatchObject({ size: TEXT.length, mode: 0o100600 })
  })
})

describe('replicate', () => {
  /** Brick 0 has an empty replica of the file. */
  async function writeWithoutFirst() {
    await bricks.write('/f', '')
    for (const index of [1, 2]) {
      await bricks.overwrite(index, '/f', TEXT)
      await bricks.blame(index, '/f', 0, [1, 0, 0])
    }
  }

  test.each(['rename', 'link'])(
    '%s takes the size from a brick that is stale for the directory',
    async fop => {
      await writeWithoutFirst()
      for (const accused of [1, 2]) await bricks.blame(0, '/', accused, [0, 0, 1])
      const { volume } = await bricks.join(replicate, NO_HEALS)
      expect(good(await NAMING[fop](volume)).stat.size).toBe(TEXT.length)
    },
  )

  test('replies join the size of one replica with the owner of another', async () => {
    await writeWithoutFirst()
    good(await bricks.brick(0).setattr('/f', SetAttr.GID, { gid: process.getgid() || 7 }))
    for (const accused of [1, 2]) await bricks.blame(0, '/f', accused, [0, 1, 0])
    const { volume } = await bricks.join(replicate, NO_HEALS)
    const { poststat } = good(await volume.setattr('/f', SetAttr.MODE, { mode: 0o600 }))
    const { top, ctx } = volume
    const fd = await volume.open('/f')
    const stats = [
      poststat,
      good(await top.stat(ctx, { loc: await volume.loc('/f') })).stat,
      good(await top.fstat(ctx, { fd })).stat,
      good(await top.readv(ctx, { fd, offset: 0, size: 1, flags: 0 })).stat,
    ]
    fd.unref()
    for (const stat of stats)
      expect(stat).toMatchObject({ size: TEXT.length, gid: process.getgid() || 7 })
  })

  test('no reply has a stale size while the only good replica is down', async () => {
    await bricks.write('/f', '')
    await bricks.overwrite(2, '/f', TEXT)
    for (const [accuser, accused] of [
      [0, 1],
      [1, 0],
    ])
      await bricks.blame(accuser, '/f', accused, [1, 0, 0])
    const client = await bricks.join(replicate, NO_HEALS)
    const { volume } = client
    const loc = await volume.present('/f')
    await client.cut(2)
    expect(errnoOf(await volume.lookup(loc))).toBe(Errno.EIO)
    const { top, ctx } = volume
    const stat = Object.assign(new Iatt(), { mode: 0o600 })
    expect(errnoOf(await top.setattr(ctx, { loc, stat, valid: SetAttr.MODE }))).toBe(Errno.ENOTCONN)
    const newloc = await volume.free('/g')
    expect(errnoOf(await top.rename(ctx, { oldloc: loc, newloc }))).toBe(Errno.ENOTCONN)
  })

  describe.each([Errno.EBADMSG, Errno.ENOTCONN])('the only good replica fails with %i', errno => {
    async function failingClient(path, counters) {
      await bricks.blame(0, path, 1, counters)
      await bricks.blame(1, path, 0, counters)
      const client = await bricks.join(replicate, NO_HEALS)
      good(await client.volume.lookup('/'))
      client.faultInjector(2).interfere(() => failure(errno))
      return client.volume
    }

    test.each([
      ['size', [1, 0, 0]],
      ['mode', [0, 1, 0]],
    ])('and a lookup returns no stale %s', async (_, counters) => {
      await bricks.write('/f', '')
      const volume = await failingClient('/f', counters)
      expect(errnoOf(await volume.lookup('/f'))).toBe(Errno.EIO)
    })

    test('and no stale directory is listed', async () => {
      await bricks.mkdir('/d')
      await bricks.write('/d/f', '', [2])
      const volume = await failingClient('/d', [0, 0, 1])
      await expect(volume.names('/d')).rejects.toThrow(`errno ${Errno.EIO}`)
    })
  })

  test('a lookup returns no stale size while the disks of both good replicas fail', async () => {
    await bricks.write('/f', TEXT)
    for (const accuser of [1, 2]) await bricks.blame(accuser, '/f', 0, [1, 0, 0])
    const client = await bricks.join(replicate, { ...NO_HEALS, 'quorum-type': 'auto' })
    const loc = await client.volume.present('/f')
    for (const index of [1, 2]) client.faultInjector(index).interfere(() => failure(Errno.EBADMSG))
    expect(errnoOf(await client.volume.lookup(loc))).toBe(Errno.EIO)
  })

  test("mkdir returns the directory's mode from a replica with good metadata", async () => {
    await bricks.mkdir('/d')
    for (const index of [1, 2]) {
      good(await bricks.brick(index).setattr('/d', SetAttr.MODE, { mode: 0o700 }))
      await bricks.blame(index, '/d', 0, [0, 1, 0])
    }
    const { volume } = await bricks.join(replicate, { ...NO_HEALS, 'read-subvolume-index': '0' })
    expect(good(await volume.mkdir('/d/e')).postparent.mode).toBe(0o40700)
  })
})

test.each([Errno.EIO, Errno.ESTALE])(
  'a dispersed rename returns no rounded size after errno %i',
  async errno => {
    const client = await bricks.join(disperse, { redundancy: '1' })
    const { volume } = client
    await volume.write('/f', TEXT)
    const args = { oldloc: await volume.present('/f'), newloc: await volume.free('/g') }
    for (const index of [0, 1])
      client.faultInjector(index).interfere(fop => (fop === 'lookup' ? failure(errno) : undefined))
    expect(good(await volume.top.rename(volume.ctx, args)).stat.isEmpty).toBe(true)
  },
)
