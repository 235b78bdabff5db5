/** A tree that a heal removes as a whole: what was in it is not found by its gfid afterwards. */

import { existsSync, rmSync } from 'node:fs'
import { mkdtemp, readdir } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { decodeName, Dict, entryLoc, Errno, type Gfid, gfidText, inodeLoc } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { errnoOf, FakeClock, good, TestVolume, until } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { posix } from './index.ts'

let root: string
let volume: TestVolume
let clock: FakeClock

beforeEach(async () => {
  root = await mkdtemp(`${tmpdir()}/landfill-`)
  clock = new FakeClock()
  volume = await TestVolume.start({
    brick: true,
    env: { clock },
    definitions: [posix],
    volfile: `
volume p
  type storage/posix
  option directory ${root}
end-volume`,
  })
})
afterEach(async () => {
  await volume.stop()
  rmSync(root, { recursive: true })
})

function handle(gfid: Gfid): boolean {
  const text = gfidText(gfid)
  return existsSync(`${root}/.glusterfs/${text.slice(0, 2)}/${text.slice(2, 4)}/${text}`)
}

async function recreate(path, gfid) {
  const xdata = new Dict().setGfid('gfid-req', gfid).setString('glusterfs-internal-fop', 'yes')
  const { inodes } = volume.graph
  const loc = entryLoc(inodes.root, path.slice(1), inodes.create())
  good(await volume.top.mknod(volume.ctx, { loc, mode: 0o100644, rdev: 0, umask: 0, xdata }))
}

it('removes the handles of a deleted tree', async () => {
  for (const path of ['/tree', '/tree/sub']) good(await volume.mkdir(path))
  const inside = await volume.write('/tree/sub/file', 'gone')
  const kept = await volume.write('/tree/kept', 'has another name')
  good(await volume.link('/tree/kept', '/outside'))
  const names = (): number =>
    (sys.llistxattr(`${root}/outside`) as string[]).filter(name => name.includes('gfid2path'))
      .length
  expect(names()).toBe(2)
  const sub = await volume.stat('/tree/sub')
  good(await volume.rmdir('/tree', 1))
  expect(await readdir(`${root}/.glusterfs/landfill`)).toHaveLength(1)
  clock.advance(10_000)
  await until('the landfill is empty', 5000, async () => {
    return (await readdir(`${root}/.glusterfs/landfill`)).length === 0
  })
  expect([inside, sub, kept].map(stat => handle(stat.gfid))).toEqual([false, false, true])
  const loc = inodeLoc(volume.graph.inodes.obtain(inside.gfid))
  expect(errnoOf(await volume.top.lookup(volume.ctx, { loc }))).toBe(Errno.ESTALE)
  expect(await volume.read('/outside')).toBe('has another name')
  expect(names()).toBe(1)
})

it('keeps an open file, so that its descriptor reaches the replica that a heal links again', async () => {
  good(await volume.mkdir('/tree'))
  const { gfid } = await volume.write('/tree/file', 'old')
  const fd = await volume.open('/tree/file')
  good(await volume.rmdir('/tree', 1))
  clock.advance(10_000)
  await until('the landfill is empty', 5000, async () => {
    return (await readdir(`${root}/.glusterfs/landfill`)).length === 0
  })
  await recreate('/file', gfid)
  good(await volume.writeFd(fd, 'new', 0))
  expect(await volume.read('/file')).toBe('new')
  fd.unref()
  good(await volume.unlink('/file'))
  await until('the file is freed', 5000, async () => {
    return (await readdir(`${root}/.glusterfs/unlink`)).length === 0
  })
})

// Found by outages one after the other: heals of such directories never ended.
it('leaves directories alone that were recreated elsewhere meanwhile', async () => {
  for (const path of ['/tree', '/tree/sub', '/tree/sub/below']) good(await volume.mkdir(path))
  const [sub, below] = [await volume.stat('/tree/sub'), await volume.stat('/tree/sub/below')]
  good(await volume.rmdir('/tree', 1))
  // By gfid, as a heal does: what is in the landfill is not there any more.
  const loc = inodeLoc(volume.graph.inodes.obtain(sub.gfid))
  expect(errnoOf(await volume.top.lookup(volume.ctx, { loc }))).toBe(Errno.ESTALE)
  const made = (gfid: Gfid) => new Dict().setGfid('gfid-req', gfid)
  good(await volume.mkdir('/sub', 0o755, made(sub.gfid)))
  good(await volume.mkdir('/sub/below', 0o755, made(below.gfid)))
  clock.advance(10_000)
  await until('the landfill is empty', 5000, async () => {
    return (await readdir(`${root}/.glusterfs/landfill`)).length === 0
  })
  expect([sub, below].map(stat => handle(stat.gfid))).toEqual([true, true])
  expect((await volume.stat('/sub/below')).gfid).toBe(below.gfid)
})

it('a directory whose handle is lost gets it back when it is looked up', async () => {
  good(await volume.mkdir('/directory'))
  const { gfid } = await volume.stat('/directory')
  const text = gfidText(gfid)
  rmSync(`${root}/.glusterfs/${text.slice(0, 2)}/${text.slice(2, 4)}/${text}`)
  good(await volume.lookup('/directory'))
  expect(handle(gfid)).toBe(true)
})

const ODD = decodeName(Buffer.from('caf\xe9', 'latin1'))

it.each([
  ['names that are not UTF-8', [ODD, ODD]],
  ['paths longer than PATH_MAX', Array.from({ length: 20 }, () => 'd'.repeat(250))],
])('frees a tree with %s', async (_title, names) => {
  let path = ''
  for (const name of ['tree', ...names]) good(await volume.mkdir((path += `/${name}`)))
  const objects = [await volume.stat(path), await volume.write(`${path}/${ODD}`, 'data')]
  good(await volume.rmdir('/tree', 1))
  clock.advance(10_000)
  await until('the landfill is empty', 10_000, async () => {
    return (await readdir(`${root}/.glusterfs/landfill`)).length === 0
  })
  expect(objects.map(stat => handle(stat.gfid))).toEqual([false, false])
})
