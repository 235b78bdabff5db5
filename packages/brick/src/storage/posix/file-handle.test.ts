/** Two inodes of a real brick have one gfid, and only `/old` has the handle. */

import { linkSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { Errno, LINKTO_KEY, LINKTO_MODE, S_IFREG } from '@ashlar/core'
import { encodeCounters } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { errnoOf, good, SocketBrick } from '@ashlar/testkit'
import { expect, it, onTestFinished, vi } from 'vitest'
import { posix } from './index.ts'
import { recordedNames } from './names-record.ts'
import { openTree } from './setup.ts'

vi.mock('@ashlar/sys', { spy: true })

async function setUp(old, stray) {
  const directory = mkdtempSync(`${tmpdir()}/ashlar-file-handle-`)
  const brick = await SocketBrick.start({ layers: [[posix, { directory }]] })
  const tree = openTree(directory)
  onTestFinished(async () => {
    vi.resetAllMocks()
    tree.close()
    await brick.stop()
    rmSync(directory, { recursive: true })
  })
  const create = async (name, kind) => {
    const path = `${directory}/${name}`
    const { gfid } = await brick.volume.write(`/${name}`, '')
    if (kind === 'data') writeFileSync(path, name)
    if (kind === 'linkto') {
      expect(tree.xattrs.set(path, LINKTO_KEY, Buffer.from('elsewhere'), 0)).toBe(0)
      expect(sys.fchmodat(sys.AT_FDCWD, path, LINKTO_MODE)).toBe(0)
    }
    return gfid
  }
  const gfid = await create('old', old)
  rmSync(tree.handles.path(await create('stray', stray)))
  expect(tree.xattrs.remove(`${directory}/stray`, 'trusted.gfid')).toBe(0)
  expect(tree.storeGfid(`${directory}/stray`, gfid)).toBe(0)
  const handle = tree.handles.path(gfid)
  const hasHandle = name => statSync(`${directory}/${name}`).ino === statSync(handle).ino
  return { directory, tree, handle, hasHandle, client: await brick.mount() }
}

it.each([
  ['linkto', 'linkto'],
  ['empty', 'linkto'],
  ['empty', 'data'],
])('a lookup joins a stray %s file to the %s file', async (stray, old) => {
  const { client, tree, handle, hasHandle } = await setUp(old, stray)
  expect(good(await client.lookup('/stray')).stat.nlink).toBe(2)
  expect(['old', 'stray'].map(hasHandle)).toEqual([true, true])
  expect(recordedNames(tree, handle)).toHaveLength(2)
})

it('a lookup joins each name of a stray linkto file', async () => {
  const { client, directory, hasHandle } = await setUp('linkto', 'linkto')
  linkSync(`${directory}/stray`, `${directory}/link`)
  for (const path of ['/stray', '/link']) await client.stat(path)
  expect(['stray', 'link'].map(hasHandle)).toEqual([true, true])
})

it.each(['linkto', 'data'])('a lookup keeps stray data apart from the %s file', async old => {
  const { client, directory } = await setUp(old, 'data')
  await client.stat('/stray')
  expect(readFileSync(`${directory}/stray`, 'utf8')).toBe('stray')
})

it('a stray linkto file neither revives a data file nor removes its handle', async () => {
  const { client, hasHandle } = await setUp('data', 'linkto')
  expect(good(await client.lookup('/stray')).stat.size).toBe(0)
  good(await client.unlink('/stray'))
  expect(hasHandle('old')).toBe(true)
})

it('a stray linkto file revives no data although its xattr cannot be read', async () => {
  const { client, directory, tree, hasHandle } = await setUp('data', 'linkto')
  expect(tree.xattrs.remove(`${directory}/stray`, LINKTO_KEY)).toBe(0)
  good(await client.lookup('/stray'))
  expect(hasHandle('stray')).toBe(false)
})

it.each([
  ['unlink', client => client.unlink('/stray')],
  ['rename', client => client.rename('/other', '/stray')],
  [
    'replacement',
    client =>
      client.mknod('/stray', S_IFREG | LINKTO_MODE, client.fresh().setInt('force-replace', 1)),
  ],
])(
  "the %s of a stray linkto file with two names spares a data file's handle",
  async (_, remove) => {
    const { client, directory, hasHandle } = await setUp('data', 'linkto')
    linkSync(`${directory}/stray`, `${directory}/link`)
    await client.write('/other', '')
    good(await remove(client))
    expect(hasHandle('old')).toBe(true)
  },
)

it("a stray empty file's blame of itself passes to the file that it joins", async () => {
  const { client, directory, tree, handle } = await setUp('data', 'empty')
  const [key, blame] = ['trusted.afr.gv0-client-0', encodeCounters([1, 1, 0])]
  expect(tree.xattrs.set(`${directory}/stray`, key, blame, 0)).toBe(0)
  expect(tree.xattrs.set(handle, key, encodeCounters([0, 2, 0]), 0)).toBe(0)
  expect(good(await client.lookup('/stray')).stat.nlink).toBe(2)
  expect(tree.xattrs.get(handle, key)).toEqual(encodeCounters([1, 2, 0]))
})

it('a stray empty file stays apart until its blame is on the disk', async () => {
  const { client, directory, tree, hasHandle } = await setUp('data', 'empty')
  const blame = encodeCounters([1, 0, 0])
  expect(tree.xattrs.set(`${directory}/stray`, 'trusted.afr.gv0-client-0', blame, 0)).toBe(0)
  vi.mocked(sys.syncfs).mockReturnValue(-Errno.EIO)
  for (const _ of ['first', 'again']) expect(errnoOf(await client.lookup('/stray'))).toBe(Errno.EIO)
  expect(hasHandle('stray')).toBe(false)
  vi.resetAllMocks()
  good(await client.lookup('/stray'))
  expect(hasHandle('stray')).toBe(true)
})

it('a lookup fails, and leaves no link, if the disk fails the repair', async () => {
  const { client, handle } = await setUp('linkto', 'linkto')
  vi.mocked(sys.renameat2).mockReturnValueOnce(-Errno.EIO)
  expect(errnoOf(await client.lookup('/stray'))).toBe(Errno.EIO)
  expect(statSync(handle).nlink).toBe(2)
  expect(good(await client.lookup('/stray')).stat.nlink).toBe(2)
})

// Found by simulation (seed 4344899).
it("a lookup keeps a directory's handle that the disk fails to read", async () => {
  const { client, tree } = await setUp('data', 'data')
  const { gfid } = good(await client.mkdir('/d')).stat
  const { symlinkat } = await vi.importActual('@ashlar/sys')
  vi.mocked(sys.readlinkat).mockReturnValue(-Errno.EIO)
  vi.mocked(sys.symlinkat).mockImplementationOnce(symlinkat).mockReturnValue(-Errno.EIO)
  good(await client.lookup('/d'))
  vi.resetAllMocks()
  expect(tree.handles.readDirectoryHandle(gfid)).toMatchObject({ name: 'd' })
})
