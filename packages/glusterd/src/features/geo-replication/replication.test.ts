/** The worker and the receiver in this process, between real bricks with glusterd's volfiles. */

import * as fs from 'node:fs'
import {
  type AnyXlatorDefinition,
  decodeName,
  EMPTY_IATT,
  type Env,
  Errno,
  failure,
  GEO_STATE_KEY,
  type Gfid,
  gfidText,
  ROOT_GFID,
  S_IFDIR,
  S_IFLNK,
  S_IFMT,
  S_IFREG,
  SetAttr,
  SHARD_DIRECTORY_GFID,
  SpecialPid,
  STAGING_DIRECTORY,
  SYNC_WHOLE_BRICK,
  systemClock,
  systemRandom,
  UNSEALED_KEY,
} from '@ashlar/core'
import {
  describeTree,
  errnoOf,
  good,
  longCases,
  SeededRandom,
  type TestVolume,
  TreeChurn,
  until,
  VolumeGraphs,
} from '@ashlar/testkit'
import {
  GeoLink,
  GeoReceiver,
  GeoWorker,
  rollBackSecondary,
  type WorkerSettings,
} from '@ashlar/services'
import { placeFile } from '@ashlar/brick'
import { xlators } from '@ashlar/host'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { brickVolfile } from '../../model/volgen/brick.ts'
import { uncachedGraph } from '../../model/volgen/client.ts'
import { newVolume } from '../volumes/shape.ts'
import { wormOf } from './services.ts'

const KiB = 1024
const WAIT_MS = 60_000
const SHARD = xlators.get('features/shard') as AnyXlatorDefinition
const SMALL_BLOCKS = {
  ...SHARD,
  options: { ...SHARD.options, 'shard-block-size': { kind: 'size', default: '256KB', doc: '' } },
}
const TYPES = {
  single: [1, {}],
  distributed: [2, {}],
  replicated: [3, { replica: 3 }],
  dispersed: [3, { disperse: 3 }],
  striped: [2, { stripe: 2 }],
  sharded: [2, {}],
} as const
type Type = keyof typeof TYPES
type Options = Record<string, string>

const cleanUps: (() => unknown)[] = []
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp()
})

/** `connect` returns a client without caches, which can write to a read-only volume. */
async function serve(type: Type, readOnly = false, options: Options = {}) {
  const [count, counts] = TYPES[type]
  const graphs = new VolumeGraphs(count, { definitions: [SMALL_BLOCKS] })
  cleanUps.push(() => graphs.stop())
  const volume = newVolume({ name: 'gv0', ...counts }, graphs.bricks, {
    random: systemRandom(),
  } as Env)
  if (readOnly) volume.options.set('features.read-only', 'on')
  if (type === 'sharded') volume.options.set('features.shard', 'on')
  for (const [key, value] of Object.entries(options)) volume.options.set(key, value)
  const start = () => graphs.serve(volume.id, index => brickVolfile(volume, index, graphs.place))
  const text = () => uncachedGraph(volume).print()
  await start()
  return {
    graphs,
    volume,
    connect: () => graphs.connect(text(), readOnly ? SpecialPid.GSYNCD : undefined),
    /** As `reset-brick` with a new disk does. It stops all clients. */
    async emptyLastBrick() {
      await graphs.stopGraphs()
      const { id: brick, peer: server, hostname: host, path } = graphs.bricks[count - 1]
      for (const name of fs.readdirSync(path)) fs.rmSync(`${path}/${name}`, { recursive: true })
      fs.mkdirSync(`${path}/.glusterfs`)
      placeFile.write(
        path,
        {
          volume: volume.id,
          brick,
          server,
          host,
          path,
          reset: 2,
          incarnation: 'new',
        },
        true,
      )
      await start()
    },
    /** The first `lost` bricks lose power, and with it the times of `change`. It stops all clients. */
    async losePower(lost: number, change: (brick: string) => void) {
      await graphs.stopGraphs()
      for (const [index, { path }] of graphs.bricks.entries()) {
        change(path)
        if (index < lost) fs.writeFileSync(`${path}/.glusterfs/running`, 'an earlier boot')
      }
      await start()
    },
    /** As `remove-brick force` does. It stops all clients. */
    async removeLastBrick() {
      await graphs.stopGraphs()
      Object.assign(volume, { bricks: volume.bricks.slice(0, -1) })
      graphs.bricks.pop()
      await start()
    },
  }
}

async function receive(type: Type, options?: Options) {
  return await listen(await serve(type, true, options))
}

async function listen(site: Awaited<ReturnType<typeof serve>>) {
  const { env, graph } = await site.connect()
  const receiver = new GeoReceiver(env, graph, wormOf(site.volume))
  cleanUps.push(() => receiver.stop())
  const address = (await receiver.listen({ host: '127.0.0.1', port: 0 })) as {
    host: string
    port: number
  }
  return { ...site, env, graph, address, receiver }
}

async function pair(
  from: Type,
  to: Type,
  wishes: Partial<WorkerSettings> = {},
  options: { from?: Options; to?: Options } = {},
) {
  return pairOf(await serve(from, false, options.from), await receive(to, options.to), wishes)
}

async function pairOf(
  source: Awaited<ReturnType<typeof serve>>,
  target: Awaited<ReturnType<typeof listen>>,
  wishes: Partial<WorkerSettings> = {},
) {
  const [primary, secondary, { env, graph }] = [
    await source.connect(),
    await target.connect(),
    await source.connect(),
  ]
  let settings: WorkerSettings = {
    ...{
      session: 'one',
      worker: 'server',
      primary: 'p',
      secondary: 's',
      addresses: [target.address],
    },
    ...{ intervalMs: 3_600_000, bytesPerSecond: 0, compress: true, jobs: 1, distrust: false },
    ...{ ignoreDeletes: false, xattrs: true, acls: true, checkpoint: null, snapshot: null },
    ...wishes,
  }
  let stop = async (): Promise<void> => {}
  let checkpoints = 0
  const session = {
    primary,
    secondary,
    target,
    graph,
    worker: undefined as unknown as GeoWorker,
    /** Starts a worker in place of the present one. */
    async start(change: Partial<WorkerSettings> = {}) {
      await stop()
      settings = { ...settings, ...change }
      const worker = new GeoWorker(env, graph, () => settings)
      const running = worker.run()
      session.worker = worker
      stop = () => (worker.stop(), running)
    },
    stop: () => stop(),
    checkpoint() {
      settings = { ...settings, checkpoint: { id: String(++checkpoints), time: 0 } }
    },
    /** Resolves with the bytes that it has taken. */
    async sync() {
      const before = session.worker.status.sentBytes
      session.checkpoint()
      await until('the checkpoint', WAIT_MS, () => {
        const { status } = session.worker
        if (status.checkpoint?.id === String(checkpoints)) return true
        throw new Error(JSON.stringify(status))
      })
      return session.worker.status.sentBytes - before
    },
    /** Waits until exactly these paths keep a checkpoint from completing. */
    async expectFailures(...paths: string[]) {
      session.checkpoint()
      await expect
        .poll(() => session.worker.status.failures.map(({ path }) => path).sort(), {
          timeout: WAIT_MS / 2,
        })
        .toEqual(paths)
      expect(session.worker.status.checkpoint?.id).not.toBe(String(checkpoints))
    },
    async expectEqual() {
      expect(await describeTree(secondary)).toEqual(await describeTree(primary))
    },
  }
  cleanUps.push(() => stop())
  return session
}

async function write(volume: TestVolume, path: string, offset: number, data: Buffer) {
  if (!(await volume.lookup(path)).ok) good(await volume.mknod(path))
  const fd = await volume.open(path)
  good(await volume.top.writev(volume.ctx, { fd, data, offset, flags: 0 }))
  good(await volume.top.fsync(volume.ctx, { fd, datasync: false }))
  fd.unref()
}

const random = (bytes: number) => systemRandom().bytes(bytes)

describe('a session', { timeout: WAIT_MS }, () => {
  test.each<[Type, Type]>([
    ['sharded', 'dispersed'],
    ['dispersed', 'striped'],
    ['striped', 'sharded'],
    ...longCases<[Type, Type]>(['replicated', 'distributed'], ['distributed', 'replicated']),
  ])(
    'from a %s to a %s volume sends only changed ranges, and no data for a rename',
    async (from, to) => {
      const session = await pair(from, to)
      const { primary } = session
      const churn = new TreeChurn(primary, new SeededRandom(1, from), 600 * KiB)
      good(await primary.mkdir('/dir'))
      await write(primary, '/dir/large', 0, random(1000 * KiB))
      await session.start()
      expect(await session.sync()).toBeGreaterThan(1000 * KiB)
      for (const at of [8, 300, 700]) await write(primary, '/dir/large', at * KiB, random(4 * KiB))
      expect(await session.sync()).toBeLessThan(17 * KiB)
      for (const name of ['a', 'b', 'c'])
        good(await primary.link('/dir/large', `/dir/large-${name}`))
      good(await primary.rename('/dir/large', '/moved'))
      good(await primary.rename('/dir', '/other'))
      expect(await session.sync()).toBeLessThan(6 * KiB)
      for (let step = 0; step < 40; step++) await churn.step()
      await session.sync()
      await session.expectEqual()
    },
  )

  test('keeps holes and ACLs, and compresses text', async () => {
    const session = await pair('single', 'single')
    const { primary, secondary } = session
    await write(primary, '/sparse', 50_000 * KiB, random(KiB))
    await write(primary, '/text', 0, Buffer.alloc(500 * KiB, 'some text '))
    const acl = Buffer.from(
      '0200000001000600ffffffff020004000700000004000400ffffffff10000400ffffffff20000000ffffffff',
      'hex',
    )
    good(await primary.setxattr('/text', { 'system.posix_acl_access': acl }))
    await session.start()
    expect(await session.sync()).toBeLessThan(30 * KiB)
    expect((await secondary.stat('/sparse')).blocks).toBeLessThan(100)
    expect(good(await secondary.getxattr('/text', 'system.posix_acl_access')).dict.size).toBe(1)
    expect((await secondary.stat('/text')).mode).toBe((await primary.stat('/text')).mode)
  })

  test.runIf(process.geteuid?.() === 0)('keeps the capabilities of a file', async () => {
    const session = await pair('single', 'single')
    const { primary, secondary } = session
    const name = 'security.capability'
    const netRaw = Buffer.from('0100000200200000000000000000000000000000', 'hex')
    await write(primary, '/ping', 0, random(10))
    good(await primary.setxattr('/ping', { [name]: netRaw }))
    await session.start()
    await session.sync()
    expect(good(await secondary.getxattr('/ping', name)).dict.getBytes(name)).toEqual(netRaw)
  })

  test('syncs what an earlier receiver has left in the page cache, but not in every round', async () => {
    const session = await pair('single', 'distributed')
    using fsyncdir = vi.spyOn(session.target.graph.top, 'fsyncdir')
    await session.start()
    await session.sync()
    await write(session.primary, '/file', 0, random(10))
    await session.sync()
    expect(
      fsyncdir.mock.calls.filter(([, { xdata }]) => xdata?.has(SYNC_WHOLE_BRICK)),
    ).toHaveLength(1)
  })

  test.each(['removeLastBrick', 'emptyLastBrick'] as const)(
    'sends again the files that the secondary has lost: %s',
    async lose => {
      const session = await pair('single', 'distributed')
      const { primary, target } = session
      for (let n = 0; n < 20; n++) await write(primary, `/${n}`, 0, random(10))
      await session.start()
      await session.sync()
      await target.receiver.stop()
      await target[lose]()
      const secondary = await target.connect()
      expect((await secondary.names('/')).length).toBeLessThan(20)
      await session.start({ addresses: [(await listen(target)).address] })
      await session.sync()
      expect(await describeTree(secondary)).toEqual(await describeTree(primary))
    },
  )

  test('without cursors sends only the differences, and deletes what the primary lacks', async () => {
    const session = await pair('distributed', 'single')
    const { primary, secondary } = session
    await write(primary, '/large', 0, random(1000 * KiB))
    await session.start()
    await session.sync()
    good(await secondary.mkdir('/extra'))
    await write(secondary, '/extra/file', 0, random(10))
    await write(secondary, '/large', 500 * KiB, random(10))
    await session.start({ session: 'two' })
    expect(await session.sync()).toBeLessThan(12 * KiB)
    await session.expectEqual()
  })

  test.each([
    { type: 'single', lost: 1, side: 'primary', found: true },
    { type: 'replicated', lost: 3, side: 'primary', found: true },
    { type: 'single', lost: 1, side: 'secondary', found: true },
    // A quorum of journals has every change, so files with old times are not read.
    { type: 'replicated', lost: 1, side: 'primary', found: false },
    { type: 'single', lost: 0, side: 'secondary', found: false },
  ] as const)('after a power failure finds data behind old times: %j', async each => {
    const sites = { primary: await serve(each.type), secondary: await serve('single', true) }
    let session = await pairOf(sites.primary, await listen(sites.secondary))
    const earlier = vi.spyOn(systemClock, 'wall')
    earlier.mockReturnValue({ sec: Math.floor(Date.now() / 1000) - 3600, nsec: 0 })
    await write(session.primary, '/db', 0, Buffer.from('old')).finally(() => earlier.mockRestore())
    await session.start()
    await session.sync()
    await session.stop()
    await session.target.receiver.stop()

    const site = sites[each.side]
    await site.losePower(each.lost, brick => fs.writeFileSync(`${brick}/db`, 'new', { flag: 'r+' }))
    // A new session compares the volumes, and inherits the trust in old times.
    const wishes = { session: each.side === 'primary' ? 'one' : 'two' }
    session = await pairOf(sites.primary, await listen(sites.secondary), wishes)
    // The secondary remembers the id of the first checkpoint.
    session.checkpoint()
    await session.start()
    await session.sync()
    const [own, theirs] = Object.values(sites).map(({ graphs }) =>
      fs.readFileSync(`${graphs.bricks[0].path}/db`, 'utf8'),
    )
    expect(own === theirs).toBe(each.found)
  })

  test('lists a file that fails, goes on with the others, and tries it again', async () => {
    const session = await pair('single', 'single')
    const { primary, secondary, target } = session
    await session.start()
    await session.sync()
    // An entry without a gfid can be neither looked up nor replaced.
    const obstacle = `${target.graphs.bricks[0]?.path}/blocked`
    fs.writeFileSync(obstacle, '')
    for (const path of ['/blocked', '/free']) await write(primary, path, 0, random(10))
    session.checkpoint()
    await until('the failure', WAIT_MS, () => session.worker.status.failureCount > 0)
    expect(session.worker.status.failures).toMatchObject([{ path: '/blocked' }])
    expect(session.worker.status.checkpoint?.id).toBe('1')
    expect((await secondary.stat('/free')).size).toBe(10)
    fs.rmSync(obstacle)
    await session.start()
    await session.sync()
    await session.expectEqual()
  })

  test('leaves no linkto file and no block of a deleted file on the secondary', async () => {
    const session = await pair('single', 'sharded')
    const { primary, target } = session
    const names = ['a', 'b', 'c', 'd', 'e', 'f']
    for (const name of names) await write(primary, `/${name}`, 300 * KiB, random(10))
    await session.start()
    await session.sync()
    for (const name of names) good(await primary.rename(`/${name}`, `/${name}-renamed`))
    await session.sync()
    for (const name of names) good(await primary.unlink(`/${name}-renamed`))
    await session.sync()
    const left = (below: string) =>
      target.graphs.bricks
        .flatMap(({ path }) => fs.readdirSync(path + below))
        .filter(name => !name.startsWith('.'))
    expect(left('/')).toEqual([])
    await until('the blocks are deleted', WAIT_MS, () => left('/.shard').length === 0)
  })

  test('copies the files and blocks that were created without storage.gfid2path', async () => {
    const session = await pair('sharded', 'single', {}, { from: { 'storage.gfid2path': 'off' } })
    await write(session.primary, '/image', 0, random(700 * KiB))
    await session.start()
    await session.sync()
    await write(session.primary, '/image', 300 * KiB, random(10))
    await session.sync()
    await session.expectEqual()
  })

  test('repairs what release 0.2.0 has damaged, also behind equal attributes', async () => {
    const session = await pair('sharded', 'single')
    const { primary, secondary } = session
    for (const path of ['/image', '/saved', '/lost'])
      await write(primary, path, 0, random(300 * KiB))
    await session.start()
    await session.sync()
    for (const path of ['/saved', '/lost']) good(await secondary.unlink(path))
    good(await secondary.mkdir('/saved'))
    fs.writeFileSync(`${session.target.graphs.bricks[0].path}/image`, 'stale', { flag: 'r+' })
    const stored = good(await secondary.getxattr('/', GEO_STATE_KEY)).dict.getBytes(GEO_STATE_KEY)
    const state = { ...JSON.parse(String(stored)), unsealed: undefined, trustedBefore: 2 ** 32 }
    good(await secondary.setxattr('/', { [GEO_STATE_KEY]: Buffer.from(JSON.stringify(state)) }))
    await session.start()
    await session.sync()
    await session.expectEqual()
  })

  test('copies the rest of a directory, with names that are not UTF-8, if one lookup fails', async () => {
    const session = await pair('single', 'single')
    const { primary, secondary, graph } = session
    const odd = `/${decodeName(Buffer.from('caf\xe9', 'latin1'))}`
    good(await primary.mkdir(odd))
    for (const path of ['/bad', odd + odd]) await primary.write(path, 'data')
    const { lookup, readdirp } = graph.top
    using _lookup = vi
      .spyOn(graph.top, 'lookup')
      .mockImplementation(async (ctx, args) =>
        args.loc.name === 'bad' ? failure(Errno.EIO) : lookup(ctx, args),
      )
    using _readdirp = vi.spyOn(graph.top, 'readdirp').mockImplementation(async (ctx, args) => {
      const reply = good(await readdirp(ctx, args))
      return { ...reply, entries: reply.entries.map(each => ({ ...each, stat: EMPTY_IATT })) }
    })
    await session.start()
    await session.expectFailures('/bad')
    expect(await secondary.read(odd + odd)).toBe('data')
  })

  test('with ignore-deletes keeps deleted files, but follows renames', async () => {
    const session = await pair('single', 'single', { ignoreDeletes: true })
    const { primary, secondary } = session
    for (const path of ['/deleted', '/old']) await write(primary, path, 0, random(10))
    await session.start()
    await session.sync()
    good(await primary.unlink('/deleted'))
    good(await primary.rename('/old', '/new'))
    await session.sync()
    expect(await secondary.names('/')).toEqual(['deleted', 'new'])
  })
})

describe('a WORM secondary', { timeout: WAIT_MS }, () => {
  const DAY = 86_400
  const MODES = {
    volume: { 'features.worm': 'on' },
    files: { 'features.worm-file-level': 'on', 'features.default-retention-period': String(DAY) },
  }
  const CASES = [
    ['volume', 'single'],
    ['files', 'single'],
    ...longCases(
      ...['distributed', 'replicated', 'dispersed'].flatMap(type => [
        ['volume', type],
        ['files', type],
      ]),
    ),
  ] as [keyof typeof MODES, Type][]
  const commit = async (volume: TestVolume, path: string) =>
    good(await volume.setattr(path, SetAttr.MODE, { mode: 0o444 }))
  const isSealed = async (volume: TestVolume, path: string) =>
    errnoOf(await volume.getxattr(path, UNSEALED_KEY)) === Errno.ENODATA
  /** A brick learns of a close asynchronously. */
  const sealed = (session: Awaited<ReturnType<typeof pair>>, path: string) =>
    until(`${path} is sealed`, WAIT_MS / 2, () =>
      session.sync().then(() => isSealed(session.secondary, path)),
    )

  test.each(CASES)(
    'follows an archive, and seals a file once it is final: %s, %s',
    async (mode, type) => {
      const options = { ...MODES[mode], 'features.auto-commit-period': '0' }
      const session = await pair(type, type, {}, { from: options, to: options })
      const { primary, secondary } = session
      const { fd } = await primary.create('/log')
      await session.start()
      for (const offset of [0, 900 * KiB, 5]) {
        good(await primary.top.writev(primary.ctx, { fd, data: random(KiB), offset, flags: 0 }))
        await session.sync()
        expect(await isSealed(secondary, '/log')).toBe(false)
      }
      // No record leads the next worker to the file.
      await session.start()
      fd.unref()
      await sealed(session, '/log')
      // A comparison sends the holes again.
      await session.start({ session: 'two', distrust: true })
      await session.sync()
      await session.expectEqual()
    },
  )

  test.each(CASES)('keeps its files whatever the primary does: %s, %s', async (mode, type) => {
    const session = await pair('single', type, { intervalMs: 200 }, { to: MODES[mode] })
    const { primary, secondary } = session
    const paths = ['/cut', '/deleted', '/renamed', '/replaced', '/tree/file', '/written']
    good(await primary.mkdir('/tree'))
    for (const path of paths) await primary.write(path, 'record').then(() => commit(primary, path))
    await session.start()
    for (const path of paths) await sealed(session, path)
    good(await primary.top.truncate(primary.ctx, { loc: await primary.loc('/cut'), offset: 1 }))
    await write(primary, '/written', 0, Buffer.from('change'))
    for (const path of ['/deleted', '/replaced', '/tree/file']) good(await primary.unlink(path))
    good(await primary.rmdir('/tree'))
    good(await primary.rename('/renamed', '/elsewhere'))
    for (const path of ['/replaced', '/new']) await primary.write(path, 'change')
    await session.expectFailures(
      '/cut',
      '/deleted',
      '/elsewhere',
      '/renamed',
      '/replaced',
      '/tree',
      '/written',
    )
    await until('the new file', WAIT_MS, async () => (await secondary.read('/new')) === 'change')
    for (const path of paths) expect(await secondary.read(path)).toBe('record')
    expect(errnoOf(await secondary.setxattr('/cut', { [UNSEALED_KEY]: Buffer.from('1') }))).toBe(
      Errno.EROFS,
    )
  })

  test.each<Type>(['sharded', ...longCases<Type>('striped')])(
    'seals the files of a %s primary',
    async type => {
      const session = await pair(type, 'single', {}, { to: MODES.volume })
      await write(session.primary, '/image', 300 * KiB, random(10))
      await session.start()
      await sealed(session, '/image')
      await session.expectEqual()
    },
  )

  test('takes the last name of a file, and a longer retention but no shorter one', async () => {
    const session = await pair('single', 'distributed', {}, { from: MODES.files, to: MODES.files })
    const { primary, secondary } = session
    await primary.write('/draft', 'record')
    await session.start()
    await session.sync()
    good(await primary.rename('/draft', '/report'))
    await commit(primary, '/report')
    await session.sync()
    expect(errnoOf(await secondary.unlink('/report'))).toBe(Errno.EROFS)
    const { atime, mtime } = await primary.stat('/report')
    for (const end of [atime + DAY, mtime]) {
      good(await primary.setattr('/report', SetAttr.ATIME, { atime: end }))
      await session.sync()
      expect((await secondary.stat('/report')).atime).toBe(atime + DAY)
    }
    await session.expectEqual()
  })

  test('deletes and replaces files after their retention', async () => {
    const to = { ...MODES.files, 'features.default-retention-period': '0' }
    const session = await pair('single', 'distributed', {}, { to })
    const { primary } = session
    const paths = ['/tree/file', '/replaced']
    good(await primary.mkdir('/tree'))
    for (const path of paths) await primary.write(path, 'record').then(() => commit(primary, path))
    await session.start()
    for (const path of paths) await sealed(session, path)
    for (const path of paths) good(await primary.unlink(path))
    good(await primary.rmdir('/tree'))
    await primary.write('/replaced', 'other')
    await session.sync()
    await session.expectEqual()
  })
})

describe('a promotion', { timeout: WAIT_MS }, () => {
  type Session = Awaited<ReturnType<typeof pair>>

  /** Sends the changes, but the primary is lost before any file gets its last chunk. */
  async function interrupt(session: Session, files: number) {
    const { prototype } = GeoLink
    const call: GeoLink['call'] = Reflect.get(prototype, 'call')
    const held = new Set<Gfid>()
    const lost = Promise.withResolvers<void>()
    using _spy = vi.spyOn(prototype, 'call').mockImplementation(function (
      this: GeoLink,
      name,
      args,
    ) {
      if (name !== 'update' || (args.attributes?.stamp.mode & S_IFMT) !== S_IFREG)
        return call.call(this, name, args)
      held.add(args.gfid)
      return lost.promise.then(() => call.call(this, name, args))
    })
    await session.target.receiver.stop()
    const { address, receiver } = await listen(session.target)
    try {
      await session.start({ addresses: [address] })
      await until('the transfers', WAIT_MS / 2, () => held.size === files)
      await receiver.stop()
    } finally {
      lost.resolve()
    }
    await session.stop()
  }

  async function promote({ target }: Session, epoch = '') {
    const { env, graph } = await target.connect()
    return rollBackSecondary(env, graph, { hasWorm: wormOf(target.volume) !== undefined, epoch })
  }

  const files = async (volume: TestVolume) =>
    (await describeTree(volume)).filter(line => /^\/(image|log|config)\b/.test(line))

  /** Returns the secondary's files before the round that is interrupted. */
  async function loseDuringRound(session: Session) {
    const { primary, secondary } = session
    await write(primary, '/image', 0, random(600 * KiB))
    await write(primary, '/image', 1500 * KiB, random(KiB))
    await write(primary, '/log', 0, random(10))
    await write(primary, '/config', 0, random(10))
    await session.start()
    await session.sync()
    await session.stop()
    const before = await files(secondary)
    expect(before).toHaveLength(3)
    await write(primary, '/image', 300 * KiB, random(1000 * KiB))
    await write(primary, '/log', 10, random(700 * KiB))
    await interrupt(session, 2)
    await write(primary, '/next', 0, random(600 * KiB))
    good(await primary.rename('/next', '/config'))
    await write(primary, '/new', 0, random(10))
    await interrupt(session, 2)
    expect((await files(secondary)).filter(line => before.includes(line))).toEqual([])
    return before
  }

  test.each<[Type, Options]>([
    ['distributed', {}],
    ['dispersed', {}],
    ['single', { 'features.worm-file-level': 'on', 'features.auto-commit-period': '3600' }],
    ...longCases<[Type, Options]>(['sharded', {}], ['replicated', {}], ['striped', {}]),
  ])('rolls back the partly written files of a %s secondary %j', async (type, to) => {
    const session = await pair('single', type, {}, { to })
    const before = await loseDuringRound(session)
    expect(await promote(session, 'another')).toMatchObject({ reverted: 0, withdrawn: 0 })
    expect(await promote(session)).toMatchObject({ reverted: 2, withdrawn: 2 })
    const secondary = await session.target.connect()
    expect(await files(secondary)).toEqual(before)
    expect(errnoOf(await secondary.lookup('/new'))).toBe(Errno.ENOENT)
    const staged = (await secondary.names(`/${STAGING_DIRECTORY}`)).filter(name => name.length > 2)
    expect(staged).toEqual([gfidText((await session.primary.stat('/config')).gfid)])
    expect(await promote(session)).toMatchObject({ reverted: 0, withdrawn: 0 })
  })

  test('rolls nothing back that a later connection has completed', async () => {
    const session = await pair('single', 'single')
    await loseDuringRound(session)
    const { address, receiver } = await listen(session.target)
    await session.start({ addresses: [address] })
    await session.sync()
    await receiver.stop()
    expect(await promote(session)).toMatchObject({ reverted: 0, withdrawn: 0, bareCount: 0 })
    expect(await describeTree(await session.target.connect())).toEqual(
      await describeTree(session.primary),
    )
  })

  test('needs a readable undo log, but a session goes on without one', async () => {
    const session = await pair('single', 'single')
    await loseDuringRound(session)
    const { env, graph, address } = await listen(session.target)
    {
      using _readv = vi.spyOn(graph.top, 'readv').mockResolvedValue(failure(Errno.EIO))
      await expect(rollBackSecondary(env, graph, { hasWorm: false, epoch: '' })).rejects.toThrow(
        /cannot read the file/,
      )
      await session.start({ addresses: [address] })
      await until('a failed comparison', WAIT_MS / 2, () => session.worker.status.failureCount > 0)
    }
    await session.sync()
    await session.expectEqual()
  })

  test('completes a file that had all its data, and only had to be cut', async () => {
    const session = await pair('single', 'single')
    const { primary, target } = session
    await write(primary, '/image', 0, random(600 * KiB))
    await session.start()
    await session.sync()
    await session.stop()
    await write(primary, '/image', 0, random(100 * KiB))
    good(
      await primary.top.truncate(primary.ctx, {
        loc: await primary.loc('/image'),
        offset: 200 * KiB,
      }),
    )
    using _setattr = vi.spyOn(target.graph.top, 'setattr').mockResolvedValue(failure(Errno.EIO))
    await session.start()
    await session.expectFailures('/image')
    await session.stop()
    await target.receiver.stop()
    await promote(session)
    expect(await files(await target.connect())).toEqual(await files(primary))
  })
})

describe('a receiver', { timeout: WAIT_MS }, () => {
  const fresh = () => systemRandom().uuid()
  const entry = (name: string, mode = S_IFREG, gfid = fresh(), target = '') => ({
    name,
    object: { gfid, mode, rdev: 0, target },
    deleted: undefined,
  })

  async function connect({ env, address }: Awaited<ReturnType<typeof receive>>, worker?: string) {
    const link = new GeoLink(env, address, () => ({ bytesPerSecond: 0, compress: true }))
    cleanUps.push(() => link.close())
    await link.opened
    if (worker !== undefined) await link.call('hello', { worker })
    return link
  }

  test('admits one worker at a time, and obeys no other', async () => {
    const site = await receive('single')
    await expect((await connect(site)).call('stat', ROOT_GFID)).rejects.toThrow(/not been admitted/)
    await connect(site, 'one')
    await expect(connect(site, 'two')).rejects.toThrow(/another worker/)
    const { env, graph } = await site.connect()
    const other = new GeoReceiver(env, graph)
    cleanUps.push(() => other.stop())
    const address = (await other.listen({ host: '127.0.0.1', port: 0 })) as typeof site.address
    await expect(connect({ ...site, address }, 'two')).rejects.toThrow(/another worker/)
    await connect(site, 'one')
  })

  test('is not sent an oversized command, which would end the connection', async () => {
    const link = await connect(await receive('single'), 'one')
    const { stamp } = (await link.call('stat', ROOT_GFID)) ?? expect.fail('no root')
    const xattrs = Array.from({ length: 40 }, (_, n) => ({
      name: `user.${n}`,
      value: random(64 * KiB),
    }))
    await expect(
      link.call('update', { gfid: ROOT_GFID, pieces: [], attributes: { stamp, xattrs } }),
    ).rejects.toMatchObject({ errno: Errno.E2BIG })
    expect(await link.call('stat', ROOT_GFID)).toBeDefined()
  })

  test('refuses reserved names, gfids and xattrs, links as parents, and oversized requests', async () => {
    const site = await receive('sharded')
    const link = await connect(site, 'one')
    const names = [
      '',
      '.',
      '..',
      '../x',
      'a/b',
      'x'.repeat(256),
      '.glusterfs',
      '.shard',
      '.landfill',
      '.geo-replication-staging',
    ]
    const reserved = [
      ...names.map(name => entry(name)),
      entry('a', S_IFDIR, ROOT_GFID),
      entry('b', S_IFDIR, SHARD_DIRECTORY_GFID),
      entry('c', 0),
    ]
    const results = await link.call('place', { directory: ROOT_GFID, entries: reserved })
    expect(results?.map(({ errno }) => errno)).toEqual(reserved.map(() => Errno.EPERM))
    await expect(
      link.call('place', { directory: SHARD_DIRECTORY_GFID, entries: [entry('a')] }),
    ).rejects.toThrow(/reserved gfid/)

    const outside = site.graphs.place.workDirectory
    const [file, symlink] = [entry('file'), entry('link', S_IFLNK, fresh(), outside)]
    await link.call('place', { directory: ROOT_GFID, entries: [file, symlink] })
    await expect(
      link.call('place', { directory: symlink.object.gfid, entries: [entry('a')] }),
    ).rejects.toThrow(/not a directory/)
    const piece = { kind: 0, offset: 0, length: 1, data: Buffer.from('x') }
    const update = (gfid: Gfid, change: object) =>
      link.call('update', { gfid, pieces: [], attributes: undefined, ...change })
    await expect(update(symlink.object.gfid, { pieces: [piece] })).rejects.toThrow(
      /only a regular file/,
    )
    expect(fs.readdirSync(outside).sort()).toEqual(['0', '1'])

    const { gfid } = file.object
    const stamp = (await link.call('stat', gfid))?.stamp
    for (const name of `trusted.gfid trusted.afr.dirty trusted.glusterfs.dht.linkto trusted.ec.size trusted.glusterfs.shard.file-size
      trusted.io-stats-dump user.trusted.gfid trusted.ashlar.geo-replication distribute.fix.layout`.split(
      /\s+/,
    ))
      await expect(
        update(gfid, { attributes: { stamp, xattrs: [{ name, value: piece.data }] } }),
      ).rejects.toThrow(/is refused/)
    await expect(update(gfid, { pieces: [{ ...piece, offset: 2 ** 53 }] })).rejects.toThrow(
      /invalid range|exact|large/,
    )
    const bomb = Buffer.alloc(8000 * KiB)
    await expect(
      update(gfid, { pieces: [{ ...piece, length: bomb.length, data: bomb }] }),
    ).rejects.toThrow(/too long/)
    await expect(
      link.call('digests', { gfid, blockBytes: 4096, ranges: [{ offset: 0, length: 2 ** 31 }] }),
    ).rejects.toThrow(/invalid range/)
    await expect(link.call('commit', random(5000))).rejects.toThrow(/is refused/)
  })
})
