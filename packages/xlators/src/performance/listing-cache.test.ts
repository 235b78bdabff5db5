import {
  Dict,
  EMPTY_IATT,
  Errno,
  entryLoc,
  failure,
  inodeLoc,
  LISTED_CONTENT,
  LISTED_MS_MAX,
  ROOT_CTX,
} from '@ashlar/core'
import { fileStat, gfidOf, scripted } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import { ListingCaches } from './listing-cache.ts'
import { mdCache } from './md-cache/index.ts'

function start() {
  const world = scripted(mdCache, {})
  const cache = [...world.graph.services(ListingCaches).caches.values()][0]!
  const { top, inodes } = world.graph
  const list = async (mtime: number, during = async () => {}) => {
    world.clock.advance(1)
    const fd = world.graph.openFd(inodes.root, { flags: 0, pid: 1 })
    const reply = top.readdirp(ROOT_CTX, { fd, size: 4096, offset: 0n })
    await during()
    const dict = new Dict().setBytes(LISTED_CONTENT, Buffer.from('text'))
    const entry = { name: 'f', ino: 1n, offset: 1n, type: 8, stat: fileStat('f', mtime, 4), dict }
    await world.waiting('readdirp').answer({ ok: true, entries: [entry], eof: true })
    await reply
  }
  return { world, cache, top, inodes, list }
}

test('content is taken once, and the attributes stay until they expire', async () => {
  const { world, cache, list } = start()
  await list(10)
  expect(cache.takeContent(gfidOf('f'))?.content?.toString()).toBe('text')
  expect(cache.takeContent(gfidOf('f'))).toBeUndefined()
  expect(cache.get(gfidOf('f'))?.stat.size).toBe(4)
  world.clock.advance(LISTED_MS_MAX)
  expect(cache.get(gfidOf('f'))).toBeUndefined()
})

test('a change that overlaps a listing keeps its entry out, even if the change fails', async () => {
  const { world, cache, top, list } = start()
  await list(10, async () => {
    void top.truncate(ROOT_CTX, { loc: inodeLoc(world.file('f')), offset: 0 })
    await world.waiting('truncate').answer(failure(Errno.EIO))
  })
  expect([cache.get(gfidOf('f')), cache.contents]).toEqual([undefined, 0])
})

test('a lookup that a cache has served does not renew an entry', async () => {
  const { world, cache, top, inodes } = start()
  const loc = entryLoc(inodes.root, 'f', world.file('f'))
  void top.lookup(ROOT_CTX, { loc })
  const reply = { ok: true, stat: fileStat('f', 10), postparent: EMPTY_IATT } as const
  await world.waiting('lookup').answer(reply)
  world.clock.advance(LISTED_MS_MAX - 1)
  expect((await top.lookup(ROOT_CTX, { loc })).ok).toBe(true)
  world.clock.advance(1)
  expect(cache.get(gfidOf('f'))).toBeUndefined()
})

test("expired caches drop a listing's entries, and admit no reply in flight", async () => {
  const { world, cache, list } = start()
  await list(10)
  const sent = cache.gate.send()
  world.graph.expireCaches()
  expect(cache.takeContent(gfidOf('f'))).toBeUndefined()
  expect(cache.gate.content.admits(gfidOf('f'), sent)).toBe(false)
  expect(cache.gate.content.admits(gfidOf('f'), cache.gate.send())).toBe(true)
})
