/** Appends, short reads, future times and full xattr blocks, through protocol/client and a real directory. */

import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { ALL_CAPABILITIES, inPlace, NO_CAPABILITIES, OpenFlag, SetAttr } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { good, SocketBrick } from '@ashlar/testkit'
import { Peer } from '@ashlar/xlators'
import { expect, it, onTestFinished, vi } from 'vitest'
import { posix } from './index.ts'
import { applyTouch, freshMdata } from './mdata.ts'

vi.mock('@ashlar/sys', { spy: true })

async function setUp() {
  const directory = mkdtempSync(`${tmpdir()}/ashlar-data-safety-`)
  const brick = await SocketBrick.start({ layers: [[posix, { directory }]] })
  onTestFinished(async () => {
    vi.restoreAllMocks()
    vi.resetAllMocks()
    await brick.stop()
    rmSync(directory, { recursive: true })
  })
  const client = await brick.mount()
  await client.write('/f', '0123456789')
  return { client, onDisk: () => readFileSync(`${directory}/f`, 'utf8') }
}

it.each([
  ['Ashlar', true],
  ['GlusterFS', false],
])("a write's flags override the fd's O_APPEND on a brick taken for %s", async (_, compounds) => {
  const { client, onDisk } = await setUp()
  vi.spyOn(Peer.prototype, 'capabilities', 'get').mockReturnValue(
    compounds ? ALL_CAPABILITIES : NO_CAPABILITIES,
  )
  const write = async (opened: number, text: string, flags: number) => {
    const fd = await client.open('/f', OpenFlag.RDWR | opened)
    good(await client.top.writev(client.ctx, { fd, data: Buffer.from(text), offset: 0, flags }))
  }
  await write(OpenFlag.APPEND, 'ab', inPlace(0))
  await write(OpenFlag.APPEND, '+', 0)
  await write(0, '!', OpenFlag.APPEND)
  expect(onDisk()).toBe('ab23456789+!')
})

it("a disperse fragment ignores O_APPEND in a write's flags", async () => {
  const { client, onDisk } = await setUp()
  good(await client.setxattr('/f', { 'trusted.ec.config': Buffer.alloc(8) }))
  const opened = await client.open('/f')
  for (const [offset, fd] of [opened, client.graph.anonymousFd(opened.inode, 0)].entries()) {
    const write = { fd, data: Buffer.from('x'), offset, flags: OpenFlag.APPEND }
    good(await client.top.writev(client.ctx, write))
  }
  expect(onDisk()).toBe('xx23456789')
})

it.each([0, 3])('a read that returns %i bytes early is completed', async count => {
  const { client } = await setUp()
  const short = (_fd: number, buffer: Buffer) => buffer.write('0123456789'.slice(0, count))
  vi.mocked(sys.preadv2).mockImplementation(short)
  vi.mocked(sys.pread).mockImplementation(() => 0)
  expect(await client.read('/f')).toBe('0123456789')
  expect(sys.preadv2).toHaveBeenCalled()
})

it('a change replaces an mtime in the future', async () => {
  const { client } = await setUp()
  const now = client.env.clock.wall().sec
  good(await client.mkdir('/d'))
  for (const path of ['/f', '/d'])
    good(await client.setattr(path, SetAttr.MTIME, { mtime: now + 86_400 }))
  expect((await client.stat('/f')).mtime).toBe(now + 86_400)
  good(await client.writeFd(await client.open('/f'), 'x'))
  await client.write('/d/new', '')
  for (const path of ['/f', '/d']) expect((await client.stat(path)).mtime).toBeLessThan(now + 600)
})

it('times from a clock that was far ahead are replaced, but a delayed write turns nothing back', () => {
  const touch = { sec: 1000, nsec: 0, ctime: true, mtime: true, atime: false }
  const [wrong, recent] = [freshMdata({ sec: 90_000, nsec: 0 }), freshMdata({ sec: 1001, nsec: 0 })]
  for (const mdata of [wrong, recent]) applyTouch(mdata, touch, 1001)
  expect([wrong.mtime, wrong.ctime, recent.mtime]).toEqual([1000, 1000, 1001])
})

// On ext4 the name records fill the inode's only xattr block.
it('a file with many hard links still takes xattrs', async () => {
  const { client } = await setUp()
  for (let i = 0; i < 60; i++) good(await client.link('/f', `/quarterly-report-${i}.odt`))
  good(await client.setxattr('/f', { 'user.large': Buffer.alloc(1000) }))
  expect(good(await client.getxattr('/f', 'user.large')).dict.getBytes('user.large')).toHaveLength(
    1000,
  )
})

it('keeps few directories open under a low descriptor limit', async () => {
  vi.mocked(sys.openFilesMax).mockReturnValue(128)
  const { client } = await setUp()
  const before = readdirSync('/proc/self/fd').length
  for (let i = 0; i < 60; i++) {
    good(await client.mkdir(`/${i}`))
    good(await client.mknod(`/${i}/f`))
  }
  expect(readdirSync('/proc/self/fd').length - before).toBeLessThan(30)
})
