/** A disk that cannot read an xattr. A changelog that appeared absent would make a stale replica good. */

import { mkdtempSync, rmSync } from 'node:fs'
import { Dict, entryLoc, Errno, inodeLoc, OpenFlag } from '@ashlar/core'
import { errnoOf, good, scratchParent, TestVolume } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { Brick } from './brick.ts'
import { posix } from './index.ts'
import { freshMdata, MDATA_KEY, printMdata } from './mdata.ts'
import { trustedSpace, UserSpace, type XattrSpace } from './xattr-space.ts'

const BLAME = 'trusted.afr.gv0-client-1'
const xdata = new Dict().setUint(BLAME, 12)
let root: string
let volume: TestVolume
/** The name of an xattr, or `list`. */
let unreadable: string | undefined

const named = () => entryLoc(volume.graph.inodes.root, 'f', volume.graph.inodes.create())

beforeEach(async () => {
  unreadable = undefined
  for (const space of [trustedSpace, UserSpace.prototype]) {
    const [get, list] = [Reflect.get(space, 'get'), Reflect.get(space, 'list')]
    vi.spyOn(space, 'get').mockImplementation(function (this: XattrSpace, subject, name) {
      return name === unreadable ? -Errno.EIO : get.call(this, subject, name)
    })
    vi.spyOn(space, 'list').mockImplementation(function (this: XattrSpace, subject) {
      return unreadable === 'list' ? -Errno.EIO : list.call(this, subject)
    })
  }
  root = mkdtempSync(`${scratchParent()}/ashlar-unreadable-`)
  const volfile = `volume p\ntype storage/posix\noption directory ${root}\nend-volume`
  volume = await TestVolume.start({ brick: true, definitions: [posix], volfile })
  await volume.write('/f', 'text')
  const dict = new Dict().setBytes(BLAME, Buffer.alloc(12, 1))
  good(await volume.top.setxattr(volume.ctx, { loc: await volume.loc('/f'), dict, flags: 0 }))
})
afterEach(async () => {
  vi.restoreAllMocks()
  await volume.stop()
  rmSync(root, { recursive: true })
})

it.each([BLAME, 'list'])('fails the fops that query an unreadable %s', async name => {
  const { top, ctx } = volume
  const [loc, fd] = [await volume.loc('/f'), await volume.open('/f')]
  unreadable = name
  const replies = [
    await top.lookup(ctx, { loc: named(), xdata }),
    await top.lookup(ctx, { loc: inodeLoc(loc.inode), xdata: new Dict().setInt('list-xattr', 1) }),
    await top.stat(ctx, { loc, xdata }),
    await top.fstat(ctx, { fd, xdata }),
    await top.getxattr(ctx, { loc, name: '' }),
  ]
  expect(replies.map(errnoOf)).toEqual(replies.map(() => Errno.EIO))
  good(await top.lookup(ctx, { loc }))
})

it('lists the entry without attributes, so that the client looks it up', async () => {
  const { top, ctx, graph } = volume
  const fd = graph.openFd(graph.inodes.root, { flags: 0, pid: 0 })
  good(await top.opendir(ctx, { loc: inodeLoc(fd.inode), fd }))
  unreadable = BLAME
  const { entries } = good(await top.readdirp(ctx, { fd, offset: 0n, size: 65_536, xdata }))
  expect(entries.find(({ name }) => name === 'f')?.stat.isEmpty).toBe(true)
})

it('fails a write with O_APPEND if the file may be a fragment', async () => {
  good(await volume.setxattr('/f', { 'trusted.ec.config': Buffer.alloc(8) }))
  const fd = await volume.open('/f')
  unreadable = 'trusted.ec.config'
  const write = { fd, data: Buffer.from('n'), offset: 0, flags: OpenFlag.APPEND }
  expect(errnoOf(await volume.top.writev(volume.ctx, write))).toBe(Errno.EIO)
  expect(await volume.read('/f')).toBe('text')
})

it('does not report a file with an unreadable gfid as missing', async () => {
  const loc = named()
  unreadable = 'trusted.gfid'
  expect(errnoOf(await volume.top.lookup(volume.ctx, { loc, xdata: volume.fresh() }))).toBe(
    Errno.EIO,
  )
})

it('fails an fstat that cannot reach the xattrs through the gfid handle', async () => {
  const fd = await volume.open('/f')
  vi.spyOn(Brick.prototype, 'object').mockReturnValue(-Errno.EIO)
  expect(errnoOf(await volume.top.fstat(volume.ctx, { fd, xdata }))).toBe(Errno.EIO)
})

it('returns the stored times again when the disk has recovered', async () => {
  const { top, ctx } = volume
  const loc = await volume.loc('/f')
  const dict = new Dict().setBytes(MDATA_KEY, printMdata(freshMdata({ sec: 1000, nsec: 0 })))
  unreadable = MDATA_KEY
  good(await top.setxattr(ctx, { loc, dict, flags: 0 }))
  await top.stat(ctx, { loc })
  unreadable = undefined
  expect(good(await top.stat(ctx, { loc })).stat.mtime).toBe(1000)
})
