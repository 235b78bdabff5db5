/** The lists of glusterfind, replayed on a copy, for the graphs that glusterd generates. */

import { Dict, type Env, Errno, failure, systemClock, systemRandom } from '@ashlar/core'
import { TIMES_LOST_KEY, UNKNOWN_LOSS } from '@ashlar/formats'
import {
  describeTree,
  good,
  SeededRandom,
  sized,
  type TestVolume,
  TreeChurn,
  VolumeGraphs,
} from '@ashlar/testkit'
import { Cursors, type FindLine, listByCrawl, listChanges } from '@ashlar/services'
import { afterEach, expect, test, vi } from 'vitest'
import { brickVolfile } from '../../model/volgen/brick.ts'
import { uncachedGraph } from '../../model/volgen/client.ts'
import { newVolume } from '../volumes/shape.ts'

/** For each path: the gfid, and what a backup stores of the object. */
type Tree = Map<string, string>

let graphs: VolumeGraphs
afterEach(() => graphs.stop())

async function treeOf(client: TestVolume): Promise<Tree> {
  const lines = (await describeTree(client)).map(line => line.split(' '))
  // A directory's mtime and a link count change without a line.
  const stored = (fields: string[]) =>
    fields.filter(
      (field, n) => !field.startsWith('links=') && !(n === 4 && fields[1].startsWith('4')),
    )
  return new Map(lines.map(([path, ...fields]) => [path.slice(1) || '.', stored(fields).join(' ')]))
}

/** `strict`: the volume has not changed since the list was made, so every line must apply. */
function replay(copy: Tree, lines: readonly FindLine[], volume: Tree, strict = true) {
  const below = (path: string) => [...copy].filter(([each]) => `${each}/`.startsWith(`${path}/`))
  const hasParent = (path: string) => copy.has(path.replace(/\/?[^/]+$/, '') || '.')
  for (const line of lines) {
    const { path } = line
    if (line.tag === 'DELETE') for (const [each] of below(path)) copy.delete(each)
    else if (line.tag === 'RENAME') {
      if (strict)
        expect(
          [copy.has(path), hasParent(line.to), copy.has(line.to)],
          JSON.stringify(line),
        ).toEqual([true, true, false])
      for (const [each, object] of below(path)) {
        copy.delete(each)
        if (hasParent(line.to)) copy.set(line.to + each.slice(path.length), object)
      }
    } else if (volume.has(path) && hasParent(path)) copy.set(path, volume.get(path) as string)
    else if (strict) expect.fail(`${JSON.stringify(line)} does not apply`)
  }
}

async function start(count: number, shape: object = {}, options: object = {}) {
  graphs = new VolumeGraphs(count)
  const created = newVolume({ name: 'gv0', ...shape }, graphs.bricks, {
    random: systemRandom(),
  } as Env)
  const settings = Object.entries({ 'performance.write-behind': 'off', ...options })
  const volume = { ...created, options: new Map([...created.options, ...settings]) }
  await graphs.serve(volume.id, index => brickVolfile(volume, index, graphs.place))
  const uncached = uncachedGraph(volume).print()
  const [client, { graph }] = [await graphs.connect(uncached), await graphs.connect(uncached)]
  const session = { id: 'session', serial: 0, bricks: graphs.bricks.map(({ id }) => id) }
  /** `pre`. Its result has the lines, and `post`. */
  const list = async (first = false) => {
    const cursors = new Cursors(graph, { ...session })
    const positions = await cursors.open()
    const lines: FindLine[] = []
    const write = (line: FindLine) => void lines.push(line)
    if (!first) await listChanges({ graph, clock: systemClock, separator: ':', write }, cursors)
    return { lines, post: () => cursors.commit(positions).then(() => (session.serial += 1)) }
  }
  const texts = async () => {
    const { lines, post } = await list()
    await post()
    return lines.map(line => Object.values(line).join(' '))
  }
  await (await list(true)).post()
  return { client, graph, list, texts, session }
}

test.each([
  ['distribute', 3, {}, {}],
  ['distributed replicate', 4, { replica: 2 }, {}],
  ['disperse', 3, { disperse: 3 }, {}],
  ['stripe', 2, { stripe: 2 }, {}],
  ['gfid2path off', 1, {}, { 'storage.gfid2path': 'off' }],
])(
  'the lines bring a copy up to date: %s',
  { timeout: 600_000 },
  async (name, count, shape, options) => {
    const { client, list } = await start(count, shape, options)
    const rng = new SeededRandom(1, name)
    const churn = new TreeChurn(client, rng, 2048)
    const change = async (steps: number) => {
      for (let step = 0; step < steps; step++) await churn.step()
    }
    const copy = await treeOf(client)
    let calm = true
    for (let round = 0; round < sized(4, 150); round++) {
      await change(5 + rng.integer(40))
      const { lines, post } = await list()
      // In some rounds the volume changes while the backup reads it.
      const wasCalm = calm
      calm = round % 4 !== 1
      if (!calm) await change(10)
      const volume = await treeOf(client)
      replay(copy, lines, volume, calm && wasCalm)
      await post()
      if (calm) expect(copy, `round ${round}: ${JSON.stringify(lines)}`).toEqual(volume)
    }
  },
)

test('a renamed tree takes one line, rotated logs stay renames, and a read is no change', async () => {
  const { client, texts } = await start(3, { disperse: 3 })
  good(await client.mkdir('/a:'))
  for (const name of ['log', 'log.1', 'gone']) await client.write(`/a:/${name}`, name)
  expect(await texts()).toEqual(['NEW a:', 'NEW a:/log', 'NEW a:/log.1', 'NEW a:/gone'])
  good(await client.rename('/a:/log.1', '/a:/log.2'))
  good(await client.rename('/a:/log', '/a:/log.1'))
  good(await client.unlink('/a:/gone'))
  good(await client.mkdir('/new'))
  good(await client.rename('/a:', '/new/b'))
  await treeOf(client)
  expect(await texts()).toEqual([
    'NEW new',
    'RENAME a: new/b',
    'RENAME new/b/log.1 new/b/log.2',
    'RENAME new/b/log new/b/log.1',
    'DELETE new/b/gone',
  ])
})

test.each(['on', 'off'])(
  'a write to a later block modifies the sharded file: gfid2path %s',
  async traced => {
    const { client, texts } = await start(
      2,
      {},
      { 'features.shard': 'on', 'features.shard-block-size': '4MB', 'storage.gfid2path': traced },
    )
    const write = async () => {
      const fd = await client.open('/image')
      good(
        await client.top.writev(client.ctx, {
          fd,
          data: Buffer.from('x'),
          offset: 2 ** 23,
          flags: 0,
        }),
      )
      good(await client.top.flush(client.ctx, { fd }))
      fd.unref()
    }
    await client.write('/image', 'data')
    await write()
    expect((await texts()).filter(line => line !== 'MODIFY .')).toEqual(['NEW image'])
    await write()
    expect(await texts()).toEqual(['MODIFY image'])
  },
)

test('one replica may lose its cursor, but a gap on two gives no list', async () => {
  const { client, list, texts } = await start(3, { replica: 3 })
  const dropCursor = async (index: number) => {
    const changelog = graphs.brickGraphs[index].graph.xlator('gv0-changelog')
    changelog.control['retain-consumers']({ consumers: 'find', ids: [] })
  }
  await client.write('/a', 'first')
  await texts()
  const copy = await treeOf(client)
  good(await client.rename('/a', '/b'))
  await client.write('/a', 'second')
  await dropCursor(0)
  const { lines, post } = await list()
  replay(copy, lines, await treeOf(client))
  await post()
  expect(copy).toEqual(await treeOf(client))
  for (const index of [0, 1]) await dropCursor(index)
  await expect(list()).rejects.toThrow(/has a gap/)
  await expect(list()).rejects.toThrow(/has a gap/)
})

test.each([
  [3, ['NEW d']],
  [2, ['DELETE d', 'NEW d']],
])('only a majority of %i replicas shows that a directory is new', async (replica, lines) => {
  const { client, texts } = await start(replica, { replica })
  good(await client.mkdir('/d'))
  await graphs.brickGraphs.pop().stop()
  expect(await texts()).toEqual(lines)
})

test('a brick that was removed with its records gives no list', async () => {
  const { client, list, session } = await start(1)
  await client.write('/a', 'data')
  session.bricks.push('gv0-client-1')
  await expect(list()).rejects.toThrow(/has been removed.*pre --full/)
})

test('a crawl passes a directory that cannot be read, and then fails with its path', async () => {
  const { client } = await start(1)
  for (const path of ['/bad', '/good', '/good/inner']) good(await client.mkdir(path))
  const { graph } = client
  const [{ opendir }, bad] = [graph.top, await client.stat('/bad')]
  using _opendir = vi
    .spyOn(graph.top, 'opendir')
    .mockImplementation(async (ctx, args) =>
      args.loc.gfid === bad.gfid ? failure(Errno.EIO) : opendir(ctx, args),
    )
  const paths: string[] = []
  const write = ({ path }: FindLine) => void paths.push(path)
  await expect(listByCrawl({ graph, clock: systemClock, separator: ':', write })).rejects.toThrow(
    /^bad: cannot list/m,
  )
  expect(paths).toEqual(['bad', 'good', 'good/inner'])
})

test('a changed entry that cannot be looked up fails the list, and is in the next one', async () => {
  const { client, graph, texts } = await start(1)
  await client.write('/bad', 'text')
  const { lookup } = graph.top
  graph.top.lookup = async (ctx, args) =>
    args.loc.name === 'bad' ? failure(Errno.EIO) : lookup(ctx, args)
  await expect(texts()).rejects.toThrow('/bad cannot be examined')
  graph.top.lookup = lookup
  expect(await texts()).toEqual(['NEW bad'])
})

const lostAt = (second: number) => ({
  ok: true,
  dict: new Dict().setString(TIMES_LOST_KEY, String(second)),
})

test.each([
  ['has lost power since', since => lostAt(since + 1)],
  ['could not record when it lost power', () => lostAt(UNKNOWN_LOSS)],
  ['fails the question', () => failure(Errno.EIO)],
])('a query by time lists the older files too if a brick %s', async (_, replyOf) => {
  const { client, graph } = await start(1)
  good(await client.mkdir('/directory'))
  await client.write('/old', 'data')
  const since = systemClock.wall().sec + 10
  const query = async () => {
    const paths: string[] = []
    const write = ({ path }: FindLine) => void paths.push(path)
    await listByCrawl({ graph, clock: systemClock, separator: ':', write }, { since, end: 2 ** 40 })
    return paths
  }
  expect(await query()).toEqual([])
  const brick = graph.xlator('gv0-client-0')!
  const { getxattr } = brick
  using _getxattr = vi
    .spyOn(brick, 'getxattr')
    .mockImplementation(async (ctx, args) =>
      args.name === TIMES_LOST_KEY ? replyOf(since) : getxattr.call(brick, ctx, args),
    )
  expect(await query()).toEqual(['old'])
})
