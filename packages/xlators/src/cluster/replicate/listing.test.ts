import { arbiter } from '@ashlar/brick'
import { type DirentPlus, Errno, failure, OpenFlag, type Reply } from '@ashlar/core'
import { BrickSet, errnoOf, good, type SetGraph } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { replicate } from './index.ts'

let bricks: BrickSet
let client: SetGraph
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3 })
  client = await bricks.join(replicate, {
    // The third brick lists.
    'read-subvolume-index': '2',
    'data-self-heal': 'off',
    'metadata-self-heal': 'off',
    'entry-self-heal': 'off',
  })
})
afterEach(() => bricks.stop())

async function list(): Promise<Reply<'readdirp'>> {
  const { volume } = client
  const root = volume.graph.inodes.root
  const fd = volume.graph.openFd(root, { flags: OpenFlag.DIRECTORY, pid: 1 })
  good(await volume.top.opendir(volume.ctx, { loc: await volume.loc('/'), fd }))
  const reply = await volume.top.readdirp(volume.ctx, { fd, size: 65_536, offset: 0n })
  fd.unref()
  return reply
}

/** Sizes by name, as a listing with attributes tells them; undefined: to be looked up. */
async function sizes(): Promise<Record<string, number | undefined>> {
  const reply = good(await list())
  return Object.fromEntries(
    reply.entries
      .filter(({ name }) => !name.startsWith('.'))
      .map(({ name, stat }) => [name, stat.isEmpty ? undefined : stat.size]),
  )
}

// Found under load: a file that a heal had made on a brick and not filled yet was read as empty.
it('returns no attributes from a replica that only others blame', async () => {
  const gfid = await bricks.write('/healing', 'content', [0, 1])
  await bricks.write('/healing', '', [2], gfid)
  for (const index of [0, 1]) await bricks.blame(index, '/healing', 2, [1, 1, 0])
  await client.volume.lookup('/')
  expect(await sizes()).toEqual({ healing: undefined })
  // What is known of the file from before the brick came back does not count.
  expect((await client.volume.stat('/healing')).size).toBe(7)
  await client.cut(2)
  await client.reconnect(2)
  expect(await sizes()).toEqual({ healing: undefined })
})

// Found by simulation (seed 200964): files that had been made for good were missing in a listing.
it('does not list a stale replica while the brick with all entries is down', async () => {
  await bricks.write('/file', 'content', [0, 1])
  await bricks.blame(0, '/', 2, [0, 0, 1])
  await bricks.blame(1, '/', 2, [0, 0, 1])
  await bricks.blame(2, '/', 1, [0, 0, 1])
  // Each of these two accuses the other one.
  await client.cut(0)
  expect(errnoOf(await list())).toBe(Errno.EIO)
  await client.reconnect(0)
  expect(await sizes()).toEqual({ file: undefined })
  // Nobody is away who may have more.
  await bricks.blame(1, '/', 0, [0, 0, 1])
  await client.cut(2)
  await client.reconnect(2)
  expect((await list()).ok).toBe(true)
})

it('lists the entries of an arbiter while the data brick with all entries is down', async () => {
  await bricks.stop()
  bricks = await BrickSet.start({ count: 3, layers: index => (index === 2 ? [arbiter] : []) })
  client = await bricks.join(replicate, { 'quorum-type': 'auto', 'arbiter-count': '1' })
  await bricks.write('/file', 'content', [0, 2])
  for (const index of [0, 2]) await bricks.blame(index, '/', 1, [0, 0, 1])
  await client.cut(0)
  expect(Object.keys(await sizes())).toEqual(['file'])
})

async function joinStaleDataBricks() {
  await bricks.stop()
  bricks = await BrickSet.start({ count: 3, layers: index => (index === 2 ? [arbiter] : []) })
  await bricks.write('/first', '', [0, 2])
  await bricks.write('/second', '', [1, 2])
  for (const index of [0, 2]) await bricks.blame(index, '/', 1, [0, 0, 1])
  for (const index of [1, 2]) await bricks.blame(index, '/', 0, [0, 0, 1])
  client = await bricks.join(replicate, {
    'quorum-type': 'auto',
    'arbiter-count': '1',
    'entry-self-heal': 'off',
  })
}

it('lists the entries of an arbiter if each data brick has missed a change', async () => {
  await joinStaleDataBricks()
  expect(Object.keys(await sizes()).sort()).toEqual(['first', 'second'])
})

it.each(['opendir', 'readdirp'])(
  'lists no stale data brick if the current arbiter fails its %s',
  async failing => {
    await joinStaleDataBricks()
    client.faultInjector(2).interfere(fop => (fop === failing ? failure(Errno.EIO) : undefined))
    expect(errnoOf(await list())).toBe(Errno.EIO)
  },
)

it('lists a data brick if the arbiter lacks the directory', async () => {
  await joinStaleDataBricks()
  client.faultInjector(2).interfere(fop => (fop === 'opendir' ? failure(Errno.ESTALE) : undefined))
  expect([['first'], ['second']]).toContainEqual(Object.keys(await sizes()))
})

// Found by a copy of a large directory: it ended with an error, and on four bricks without one.
it('continues on another brick when the listing brick disconnects', async () => {
  const names = Array.from({ length: 60 }, (_, i) => `file-${i}`)
  for (const name of names) await bricks.write(`/${name}`, '')
  const { volume } = client
  const fd = volume.graph.openFd(volume.graph.inodes.root, { flags: OpenFlag.DIRECTORY, pid: 1 })
  good(await volume.top.opendir(volume.ctx, { loc: await volume.loc('/'), fd }))
  const piece = async (offset: bigint): Promise<readonly DirentPlus[]> =>
    good(await volume.top.readdirp(volume.ctx, { fd, size: 2000, offset })).entries
  const told: string[] = []
  const first = await piece(0n)
  const [half, last] = [first[2] as DirentPlus, first.at(-1) as DirentPlus]
  await client.cut(2)
  // Read ahead, and thrown away: the reader had taken only a part of what came before.
  expect((await piece(last.offset)).length).toBeGreaterThan(0)
  told.push(...first.slice(0, 3).map(({ name }) => name))
  for (let rest = await piece(half.offset); rest.length > 0;) {
    told.push(...rest.map(({ name }) => name))
    rest = await piece((rest.at(-1) as DirentPlus).offset)
  }
  fd.unref()
  expect(told.filter(name => name.startsWith('file-')).sort()).toEqual([...names].sort())
})
