import {
  existsSync,
  linkSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import {
  defineXlator,
  Errno,
  failure,
  type Fd,
  INTERNAL_FOP,
  KEEP_SIZE,
  MARK_HELD,
  NO_CAPABILITIES,
  OpenFlag,
  ROOT_GFID,
  SetAttr,
} from '@ashlar/core'
import {
  BrickSet,
  longCases,
  SeededRandom,
  errnoOf,
  good,
  type SetGraph,
  sized,
  type TestVolume,
  until,
  within,
} from '@ashlar/testkit'
import { afterEach, expect, test } from 'vitest'
import { healerOf } from '../shared/heal/healer.ts'
import { disperse } from './index.ts'

const rng = new SeededRandom(1, 'content')
let bricks: BrickSet
let options: Record<string, string>
let client: SetGraph
let volume: TestVolume

async function start(data = 4, redundancy = 2, onDisk = false, undoLog = 'on'): Promise<void> {
  const posixOptions = () => ({ 'undo-log': undoLog })
  bricks = await BrickSet.start({ count: data + redundancy, onDisk, posixOptions })
  options = { redundancy: String(redundancy) }
  await join()
}

async function join(): Promise<void> {
  client = await bricks.join(disperse, options)
  volume = client.volume
}

afterEach(() => bricks.stop())

const write = (fd: Fd, data: Buffer, offset = 0, on = volume) =>
  on.top.writev(on.ctx, { fd, data, offset, flags: 0 })

async function put(path: string, data: Buffer): Promise<Fd> {
  const { fd } = await volume.create(path)
  good(await write(fd, data))
  return fd
}

async function read(path: string): Promise<Buffer | number> {
  const fd = await volume.open(path, OpenFlag.RDONLY)
  const reply = await volume.top.readv(volume.ctx, { fd, size: 1 << 22, offset: 0, flags: 0 })
  fd.unref()
  return reply.ok ? reply.data : reply.errno
}

async function expectContent(path: string, expected: Buffer): Promise<void> {
  const found = await read(path)
  expect(typeof found === 'number' ? found : found.equals(expected)).toBe(true)
  expect((await volume.stat(path)).size).toBe(expected.length)
}

async function cut(...indices: number[]): Promise<void> {
  for (const index of indices) await client.cut(index)
}

/** A new client, which is connected to all bricks. */
async function rejoin(): Promise<void> {
  await bricks.leave()
  await join()
}

const startDaemon = () =>
  bricks.join(disperse, { ...options, 'iam-self-heal-daemon': 'yes', 'self-heal-window-size': '1' })

async function heal(): Promise<void> {
  const daemon = await startDaemon()
  const healer = healerOf(daemon.top)!
  await until('all is healed', 15_000, () => {
    healer.healIndex()
    return bricks.roots.every((_, i) => bricks.indices(i).xattrop.length === 0)
  }).catch(async error => {
    throw new Error(`${error} ${JSON.stringify(await healer.info())}`)
  })
  await bricks.leave(daemon)
}

function tree(index: number): string[] {
  const names = readdirSync(bricks.roots[index]!, { recursive: true }) as string[]
  return names.filter(name => !name.startsWith('.glusterfs')).sort()
}

function failFops(indices: number[], errno: number, ...fops: string[]): void {
  for (const index of indices)
    client.faultInjector(index).interfere(fop => (fops.includes(fop) ? failure(errno) : undefined))
}

test.each([[2, 1], ...longCases([3, 2])])(
  '%i+%i behaves like a buffer while bricks fail and heal',
  async (k, m) => {
    await start(k, m)
    const random = new SeededRandom(k, 'operations')
    let model = Buffer.alloc(0)
    const resize = (size: number) => (model = Buffer.concat([model], size))
    await put('/f', model)
    for (let round = 0; round < sized(1, 20); round++) {
      const { top, ctx } = volume
      const fd = await volume.open('/f')
      for (let step = 0; step < 60; step++) {
        if (step % 20 === 10 && step < 20 * m) await cut((round + (step - 10) / 20) % (k + m))
        const unit = random.pick([1, 512, 512 * k])
        const offset = unit * random.integer(12_000 / unit)
        const length = unit * (1 + random.integer(random.pick([100, 5000]) / unit))
        const end = offset + length
        const kind = random.pick([
          'write',
          'write',
          'truncate',
          'discard',
          'zerofill',
          'fallocate',
        ] as const)
        if (kind === 'write') {
          const data = random.bytes(length)
          good(await write(fd, data, offset))
          data.copy(resize(Math.max(end, model.length)), offset)
        } else if (kind === 'truncate') {
          good(await top.ftruncate(ctx, { fd, offset }))
          resize(offset)
        } else {
          const flags = random.integer(2)
          good(await top[kind](ctx, { fd, offset, length, flags }))
          if (kind === 'zerofill' || (kind === 'fallocate' && flags === 0))
            resize(Math.max(end, model.length))
          if (kind !== 'fallocate') model.subarray(offset, end).fill(0)
        }
        await expectContent('/f', model)
      }
      await rejoin()
      await heal()
    }
  },
)

test('4+2 is filled without two bricks, healed, and read without two others', async () => {
  await start()
  await cut(0, 1)
  const data = rng.bytes(700_001)
  good(await volume.mkdir('/d'))
  await put('/d/f', data)
  await put('/d/empty', Buffer.alloc(0))
  good(await volume.link('/d/f', '/hard'))
  good(await volume.symlink('/soft', 'd/f'))
  good(await volume.mknod('/fifo', 0o010600))
  good(await volume.setattr('/d/f', SetAttr.MODE | SetAttr.UID, { mode: 0o4750, uid: 7 }))
  good(await volume.setxattr('/d/f', { 'user.k': Buffer.from('v') }))
  // This graph has no features/utime, so each brick has stamped the write by its own clock.
  good(await volume.setattr('/d/f', SetAttr.MTIME, { mtime: 1_700_000_000, mtimeNsec: 123 }))
  const before = await volume.stat('/d/f')
  await rejoin()
  const [info] = (await healerOf(client.top)!.info()).slice(2)
  expect(info?.entries).toContainEqual(expect.objectContaining({ path: '/d' }))
  await heal()
  expect(tree(0)).toEqual(tree(5))
  expect(bricks.xattr(0, '/d/f', 'user.k')?.toString()).toBe('v')
  await cut(2, 3)
  await expectContent('/hard', data)
  const { mode, uid, nlink, mtime, mtimeNsec } = before
  expect(await bricks.brick(0).stat('/d/f')).toMatchObject({ mode, uid, nlink, mtime, mtimeNsec })
  await cut(4)
  expect(errnoOf(await volume.lookup('/'))).toBe(Errno.ENOTCONN)
})

test('too few current fragments give EIO, not old data', async () => {
  await start(2, 1)
  const fd = await put('/f', rng.bytes(5000))
  await cut(0)
  good(await write(fd, rng.bytes(5000)))
  await rejoin()
  await volume.inode('/f')
  await cut(1)
  expect(errnoOf(await volume.lookup('/f'))).toBe(Errno.EIO)
  const reply = await volume.top.readv(volume.ctx, { fd, size: 5000, offset: 0, flags: 0 })
  expect(errnoOf(reply)).toBe(Errno.EIO)
})

test('a brick that fails a write is outdated before the write is acknowledged', async () => {
  await start()
  const fd = await put('/f', rng.bytes(5000))
  failFops([2], Errno.EIO, 'writev')
  good(await write(fd, rng.bytes(100)))
  const version = (i: number) => bricks.xattr(i, '/f', 'trusted.ec.version')
  expect(version(2)).not.toEqual(version(3))
})

test('without an undo log a torn stripe is reported, and an overwrite repairs it', async () => {
  await start(4, 2, false, 'off')
  const data = rng.bytes(8192)
  const fd = await put('/f', data)
  failFops([0, 1, 2], Errno.ENOTCONN, 'writev')
  expect(errnoOf(await write(fd, rng.bytes(2048), 2048))).not.toBe(0)
  await rejoin()
  expect(await read('/f')).toBe(Errno.EIO)
  const again = await volume.open('/f')
  const rest = await volume.top.readv(volume.ctx, { fd: again, offset: 4096, size: 4096, flags: 0 })
  expect(good(rest).data).toEqual(data.subarray(4096))
  good(await write(again, data.subarray(2048, 4096), 2048))
  await rejoin()
  await heal()
  await expectContent('/f', data)
})

test('an interrupted append leaves nothing behind the end of the file', async () => {
  await start()
  const data = rng.bytes(1000)
  const fd = await put('/f', data)
  failFops([0, 1, 2], Errno.ENOTCONN, 'fxattrop')
  expect(errnoOf(await write(fd, rng.bytes(9000), 1000))).not.toBe(0)
  await rejoin()
  await expectContent('/f', data)
  good(await volume.top.truncate(volume.ctx, { loc: await volume.loc('/f'), offset: 20_000 }))
  await expectContent('/f', Buffer.concat([data], 20_000))
})

test('bricks that fill up at different times lose no acknowledged data', async () => {
  await start()
  const data = rng.bytes(1000)
  const fd = await put('/f', data)
  for (const index of [0, 1, 2])
    client
      .faultInjector(index)
      .interfere((fop, { xdata }) =>
        fop === 'writev' && !xdata?.has(INTERNAL_FOP) ? failure(Errno.ENOSPC) : undefined,
      )
  expect(errnoOf(await write(fd, rng.bytes(9000), 1000))).toBe(Errno.ENOSPC)
  await expectContent('/f', data)
})

test('self-heal repairs a fragment that lost unsynced data', async () => {
  await start()
  const data = rng.bytes(8192)
  await put('/f', data)
  failFops([0, 1, 2, 3, 4, 5], Errno.EIO, 'fsync')
  await rejoin()
  const fragment = readFileSync(`${bricks.roots[1]}/f`)
  await bricks.overwrite(1, '/f', Buffer.alloc(512), 512)
  await expectContent('/f', data)
  await heal()
  expect(readFileSync(`${bricks.roots[1]}/f`)).toEqual(fragment)
})

test('two clients append without overwriting each other', async () => {
  await start()
  await put('/log', Buffer.alloc(0))
  const other = (await bricks.join(disperse, options)).volume
  await Promise.all(
    [volume, other].map(async (on, n) => {
      const fd = await on.open('/log', OpenFlag.WRONLY | OpenFlag.APPEND)
      for (let i = 0; i < 25; i++)
        good(await write(fd, Buffer.from(`${n} ${i} ${'x'.repeat(99)}\n`), 0, on))
    }),
  )
  expect(
    new Set(
      String(await read('/log'))
        .trimEnd()
        .split('\n'),
    ).size,
  ).toBe(50)
})

test('concurrent writes that share stripes keep each other’s bytes', async () => {
  await start()
  const data = rng.bytes(30_000)
  const fd = await put('/f', Buffer.alloc(0))
  const pieces = Array.from({ length: 20 }, (_, i) => ((i * 7) % 20) * 1500)
  for (const reply of await Promise.all(
    pieces.map(at => write(fd, data.subarray(at, at + 1500), at)),
  ))
    good(reply)
  await expectContent('/f', data)
})

test('a file is healed while it is written', async () => {
  await start()
  await cut(5)
  const data = rng.bytes(2_000_000)
  await put('/f', data)
  await rejoin()
  const fd = await volume.open('/f')
  let healed = false
  const healing = heal().finally(() => (healed = true))
  for (let i = 0; i < 100 && !healed; i++) {
    const offset = rng.integer(data.length - 3000)
    rng.bytes(3000).copy(data, offset)
    good(await write(fd, data.subarray(offset, offset + 3000), offset))
  }
  await healing
  await cut(0, 1)
  await expectContent('/f', data)
})

test('renames and removals are replayed on a stale brick, which keeps its fragments', async () => {
  await start(2, 1)
  for (const path of ['/a', '/a/b', '/dead', '/dead/sub', '/x']) good(await volume.mkdir(path))
  for (const path of ['/a/b/f', '/dead/sub/rescued', '/dead/g', '/x/h', '/old'])
    await volume.write(path, path)
  const inodes = (...paths: string[]) => paths.map(path => statSync(bricks.roots[0] + path).ino)
  const before = inodes('/a/b/f', '/dead/sub/rescued', '/x/h')
  await rejoin()
  await cut(0)
  good(await volume.rename('/a/b', '/b'))
  good(await volume.rename('/a', '/b/a'))
  good(await volume.rename('/dead/sub/rescued', '/old'))
  good(await volume.unlink('/dead/g'))
  good(await volume.rmdir('/dead/sub'))
  good(await volume.rmdir('/dead'))
  good(await volume.rename('/x', '/y'))
  good(await volume.mkdir('/x'))
  good(await volume.rename('/y', '/x/y'))
  await rejoin()
  expect(await volume.names('/')).toEqual(['b', 'old', 'x'])
  await heal()
  expect(tree(0)).toEqual(tree(1))
  expect(inodes('/b/f', '/old', '/x/y/h')).toEqual(before)
})

test('a rename that reached half of the bricks loses no file', async () => {
  await start()
  await volume.write('/old', 'content')
  failFops([0, 1, 2], Errno.ENOTCONN, 'rename')
  expect(errnoOf(await volume.rename('/old', '/new'))).not.toBe(0)
  await rejoin()
  await heal()
  expect(tree(0)).toEqual(tree(5))
  expect(await volume.read(`/${tree(0)[0]}`)).toBe('content')
})

/** Only bricks 0 and 1 of 2+1 have current fragments of `/f`. */
async function degradeFile(): Promise<void> {
  await start(2, 1)
  await volume.write('/f', 'old')
  await volume.write('/other', 'other')
  await rejoin()
  await cut(2)
  const fd = await volume.open('/f')
  good(await write(fd, Buffer.from('new')))
  fd.unref()
  await rejoin()
}

test('an interrupted rename over a degraded file is completed', async () => {
  await degradeFile()
  failFops([1, 2], Errno.ENOTCONN, 'rename')
  expect(errnoOf(await volume.rename('/other', '/f'))).not.toBe(0)
  await rejoin()
  await heal()
  expect(await volume.read('/f')).toBe('other')
  expect(tree(0)).toEqual(tree(2))
})

test('an unreadable file that no client has deleted keeps its fragments', async () => {
  await degradeFile()
  good(await bricks.brick(0).unlink('/f'))
  healerOf((await startDaemon()).top)!.healIndex()
  await until('the entry is back', 10_000, () => tree(0).includes('f'))
  expect(tree(1)).toContain('f')
})

test('a change reports the link count of most bricks', async () => {
  await start(2, 1)
  await volume.write('/f', 'data')
  const fd = await volume.open('/f')
  good(await bricks.brick(0).link('/f', '/old-name'))
  const replies = [
    await volume.writeFd(fd, 'more'),
    await volume.top.fsync(volume.ctx, { fd, datasync: false }),
    await volume.setattr('/f', SetAttr.MODE, { mode: 0o600 }),
  ]
  fd.unref()
  expect(replies.map(reply => good(reply).poststat.nlink)).toEqual([1, 1, 1])
})

test('a listing omits the temporary names of self-heal, but not a user’s of that form', async () => {
  await start(2, 1)
  const own = `.heal-${crypto.randomUUID()}`
  await volume.write(`/${own}`, 'data')
  // Each brick gets one, since any may serve the listing.
  for (const root of bricks.roots)
    linkSync(`${root}/${own}`, `${root}/.heal-${crypto.randomUUID()}`)
  expect(await volume.names('/')).toEqual([own])
})

test('a full heal compares the entries of a directory that a client is changing', async () => {
  await start(2, 1)
  const writer = await bricks.join(disperse, { ...options, 'other-eager-lock-timeout': '60' })
  await writer.volume.write('/f', 'content')
  // The handle stays, so a lookup by gfid finds nothing wrong with the file.
  const path = `${bricks.roots[0]}/f`
  rmSync(path)
  healerOf((await startDaemon()).top)!.healFull()
  await until('the entry is back', 10_000, () => existsSync(path))
})

test.each([
  ['does not list it under the lock', false],
  ['lists it again if a brick has lost its watch', true],
])('the heal of a directory that a client is changing %s', async (_, losesWatch) => {
  await start(2, 1)
  for (const name of ['removed', 'renamed', 'linked']) await volume.write(`/${name}`, name)
  await cut(2)
  good(await volume.mkdir('/missed'))
  await rejoin()
  const healer = await bricks.join(disperse, options)
  let listings = 0
  let changed = false
  const change = async () => {
    good(await volume.unlink('/removed'))
    good(await volume.rename('/renamed', '/new name'))
    good(await volume.link('/linked', '/link'))
    await volume.write('/created', 'created')
    changed = true
  }
  let changing: Promise<void> | undefined
  for (const index of [0, 1, 2]) {
    healer.faultInjector(index).interfere(async fop => {
      if (fop === 'opendir') listings += 1
      // The first lock after the listings.
      if (fop === 'inodelk' && listings > 0) await (changing ??= change())
      return fop === 'ipc' && changed && losesWatch && index === 0
        ? failure(Errno.ESTALE)
        : undefined
    })
  }
  expect(await healerOf(healer.top)!.redundancy.heal(ROOT_GFID)).toBeUndefined()
  expect(tree(2)).toEqual(['created', 'link', 'linked', 'missed', 'new name'])
  expect(listings > 3).toBe(losesWatch)
})

test('an empty replacement is filled, and a full heal restores a deleted fragment', async () => {
  await start(2, 1)
  good(await volume.mkdir('/d'))
  await volume.write('/d/f', 'content')
  const fragment = readFileSync(`${bricks.roots[2]}/d/f`)
  await bricks.replace(2)
  await join()
  expect(await healerOf(client.top)!.markEmpty(bricks.childName(2))).toBeUndefined()
  await heal()
  expect(readFileSync(`${bricks.roots[2]}/d/f`)).toEqual(fragment)

  good(await bricks.brick(2).unlink('/d/f'))
  const path = `${bricks.roots[2]}/d/f`
  healerOf((await startDaemon()).top)!.healFull()
  await until(
    'the fragment is back',
    10_000,
    () => existsSync(path) && readFileSync(path).equals(fragment),
  )
})

test('listings and links report the size of the file, and hide the xattrs of disperse', async () => {
  await start()
  await volume.write('/f', 'abc')
  expect(good(await volume.link('/f', '/g')).stat.size).toBe(3)
  expect(good(await volume.rename('/g', '/h')).stat.size).toBe(3)
  await rejoin()
  expect((await volume.list('/')).find(entry => entry.name === 'f')?.stat.size).toBe(3)
  expect([...good(await volume.getxattr('/f', '')).dict.keys()].join()).not.toContain('.ec.')
  expect(errnoOf(await volume.setxattr('/f', { 'trusted.ec.size': Buffer.alloc(8) }))).toBe(
    Errno.EPERM,
  )
  await cut(0)
  expect((await volume.list('/')).find(entry => entry.name === 'f')?.stat.isEmpty).toBe(true)
})

test('quorum-count rejects changes but allows reads', async () => {
  await start()
  await volume.write('/f', 'abc')
  options['quorum-count'] = '5'
  await rejoin()
  await cut(0, 1)
  expect(errnoOf(await volume.writeFd(await volume.open('/f'), 'x'))).toBe(Errno.EIO)
  expect(await volume.read('/f')).toBe('abc')
})

// Otherwise the bricks wait for a client that holds that directory and waits for the parent.
test('rmdir with a stale inode locks the directory that has the name now', async () => {
  await start(2, 1)
  good(await volume.mkdir('/p'))
  const loc = await volume.entry('/p')
  const { volume: other } = await bricks.join(disperse, options)
  good(await other.rmdir('/p'))
  const { gfid } = good(await other.mkdir('/p')).stat
  const locked = new Set<string>()
  client.faultInjector(0).interfere((fop, args) => {
    if (fop === 'inodelk') locked.add((args as { loc: { gfid: string } }).loc.gfid)
    return undefined
  })
  good(await volume.top.rmdir(volume.ctx, { loc, xflags: 0 }))
  expect(loc.gfid).not.toBe(gfid)
  expect([...locked]).toContain(gfid)
})

// Otherwise an old copy of a brick, put back by an operator, is combined with current fragments.
test('an overwrite raises the version although every brick is up', async () => {
  await start(2, 1)
  await volume.write('/f', 'old')
  await rejoin()
  const version = async () =>
    good(await bricks.brick(0).getxattr('/f', 'trusted.ec.version'))
      .dict.getBytes('trusted.ec.version')
      .readBigUInt64BE()
  const before = await version()
  const fd = await volume.open('/f')
  good(await volume.writeFd(fd, 'new'))
  fd.unref()
  await until('the version rises', 10_000, async () => (await version()) === before + 4099n)
})

test('a change of metadata is flushed before the unlock', async () => {
  await start(2, 1)
  await volume.write('/f', 'abc')
  await rejoin()
  let flushed = false
  client.faultInjector(0).interfere(fop => void (flushed ||= fop === 'fsync'))
  good(await volume.setxattr('/f', { 'user.k': Buffer.from('v') }))
  await until('the brick is flushed', 10_000, () => flushed)
  expect(await volume.read('/f')).toBe('abc')
})

test('a brick that lost a write together with its dirty mark is left out', async () => {
  await start(2, 1)
  const content = rng.bytes(4096)
  await put('/f', content).then(fd => fd.unref())
  await rejoin()
  writeFileSync(`${bricks.roots[0]}/f`, Buffer.alloc(2048))
  const dirty = Buffer.alloc(16)
  dirty[7] = dirty[15] = 1
  for (const index of [1, 2])
    good(await bricks.brick(index).setxattr('/f', { 'trusted.ec.dirty': dirty }))
  await expectContent('/f', content)
})

const listed = async (graph: SetGraph) =>
  (await healerOf(graph.top)!.info()).map(({ entries }) => 'length' in entries && entries.length)

/** Makes the bricks reply to `graph` like GlusterFS's, which ignore the key. */
function withoutMarkHeld(graph: SetGraph): void {
  for (const index of bricks.roots.keys())
    graph.faultInjector(index).interfere((_, { xdata }) => void xdata?.delete(MARK_HELD))
}

test.each(['Ashlar', 'GlusterFS'])(
  'a reader does not hide a dirty file on %s bricks',
  async kind => {
    await start(2, 1)
    options['eager-lock-timeout'] = '60'
    await rejoin()
    const data = rng.bytes(5000)
    await put('/f', data)
    await cut(0, 1, 2)
    await join()
    const daemon = await bricks.join(disperse, {
      ...options,
      'iam-self-heal-daemon': 'yes',
      'self-heal-daemon': 'off',
    })
    if (kind === 'GlusterFS') withoutMarkHeld(daemon)
    await expectContent('/f', data)
    const [info] = await healerOf(daemon.top)!.info()
    expect(info?.entries).toContainEqual(expect.objectContaining({ path: '/f' }))
    await expectContent('/f', data)
    await heal()
  },
)

test('a file that is being written is no pending heal, until a brick misses a write', async () => {
  await start(2, 1)
  await volume.write('/f', 'abc')
  options['eager-lock-timeout'] = '60'
  await rejoin()
  const other = await bricks.join(disperse, options)
  const healer = healerOf(other.top)!
  const fd = await volume.open('/f')
  good(await write(fd, rng.bytes(5000)))
  expect(await listed(other)).toEqual([0, 0, 0])
  expect(await healer.counts()).toEqual([0, 0, 0])
  expect(bricks.indices(0).xattrop).toHaveLength(1)

  withoutMarkHeld(other)
  expect(await listed(other)).toEqual([0, 0, 0])

  failFops([2], Errno.EIO, 'writev')
  good(await write(fd, rng.bytes(5000)))
  expect((await healer.counts()).slice(0, 2)).toEqual([1, 1])
  expect(await listed(other)).toEqual([1, 1, 1])
})

/** Hides the capabilities of an Ashlar brick from the translator above. */
const oldDisperse = defineXlator({
  ...disperse,
  type: 'testing/disperse-on-glusterfs',
  create: self => {
    const xlator = disperse.create(self)
    const notify = xlator.notify!.bind(xlator)
    xlator.notify = (event, from) => notify(event, { ...from, capabilities: () => NO_CAPABILITIES })
    return xlator
  },
})

test.each([
  ['unlink', disperse, Errno.EISDIR],
  ['rename', disperse, Errno.EISDIR],
  ['rename of a replaced source', disperse, 0],
  ['unlink', oldDisperse, Errno.ENOENT],
])('%s with a stale inode does not deadlock with rmdir (%#)', async (fop, type, errno) => {
  await start(2, 1)
  const { top, ctx } = (client = await bricks.join(type, options)).volume
  await client.volume.write('/x', 'file')
  await client.volume.write('/y', 'file')
  const [x, y] = [await client.volume.entry('/x'), await client.volume.entry('/y')]
  const remover = await bricks.join(disperse, options)
  for (const path of fop === 'rename of a replaced source' ? ['/x', '/y'] : ['/x']) {
    good(await remover.volume.unlink(path))
    good(await remover.volume.mkdir(path))
  }
  const directory = await remover.volume.entry('/x')
  good(await client.volume.mkdir('/takes-the-lock-of-the-parent'))

  // The rmdir locks the directory, whose gfid is the greater, and then requests the parent.
  let removing: Promise<unknown> | undefined
  const waits = new Promise<void>(resolve => {
    remover.faultInjector(0).interfere((each, args) => {
      if (each === 'inodelk' && args.loc.inode.isRoot) resolve()
      return undefined
    })
  })
  for (const index of [0, 1, 2])
    client.faultInjector(index).interfere(async each => {
      if (!['unlink', 'rename', 'lookup'].includes(each)) return undefined
      removing ??= remover.volume.top.rmdir(ctx, { loc: directory, xflags: 0 })
      await waits
      return undefined
    })
  const stale =
    fop === 'unlink'
      ? top.unlink(ctx, { loc: x, xflags: 0 })
      : top.rename(ctx, { oldloc: y, newloc: x })
  expect(errnoOf(await within('the operation ends', 10_000, stale))).toBe(errno)
  await within('the rmdir ends', 10_000, removing!)
})

const MiB = 1024 * 1024

test.each([
  ['holes', 0, 0],
  ['holes and a preallocated range', MiB, MiB],
  ['holes and more preallocation beyond its size', 4 * MiB, 8 * MiB],
])('a healed fragment of a file with %s takes the same space', async (_, offset, length) => {
  await start(3, 1, true)
  await cut(0)
  const model = Buffer.alloc(4 * MiB - 100)
  const fd = await put('/f', Buffer.alloc(0))
  const { top, ctx } = volume
  good(await top.ftruncate(ctx, { fd, offset: model.length }))
  if (length > 0) good(await top.fallocate(ctx, { fd, flags: KEEP_SIZE, offset, length }))
  for (let at = 70_001; at < 3.5 * MiB; at += 100_000) {
    const data = rng.bytes(3000)
    data.copy(model, at)
    good(await write(fd, data, at))
  }
  await rejoin()
  await heal()
  const used = (index: number) => statSync(`${bricks.roots[index]}/f`).blocks * 512
  expect(Math.abs(used(0) - used(1))).toBeLessThanOrEqual(64 * 1024)
  await cut(1)
  await expectContent('/f', model)
})

test('a heal reads no hole, and clears old data from it', async () => {
  await start(2, 1)
  const fd = await put('/f', rng.bytes(200_000))
  await cut(0)
  good(await volume.top.discard(volume.ctx, { fd, offset: 0, length: 200_000 }))
  good(await write(fd, Buffer.from('end'), 2 ** 40))
  await rejoin()
  await heal()
  await cut(1)
  expect(Buffer.alloc(1 << 22).equals((await read('/f')) as Buffer)).toBe(true)
})

test('an entry operation does not lock a file that is given as the parent', async () => {
  await start(2, 1)
  await volume.write('/f', 'text')
  const [oldloc, newloc] = [await volume.entry('/f/below'), await volume.free('/moved')]
  failFops([0, 1, 2], Errno.EIO, 'inodelk', 'rename')
  expect(errnoOf(await volume.rename(oldloc, newloc))).toBe(Errno.ENOTDIR)
})

test('a free name is ENOENT, not ESTALE, while one brick lacks its directory', async () => {
  await start(2, 1)
  await cut(0)
  good(await volume.mkdir('/d'))
  options['read-policy'] = 'round-robin'
  await rejoin()
  const loc = await volume.entry('/d/free')
  // More than the queries that go to all bricks after a difference.
  for (let i = 0; i < 80; i++)
    expect(await volume.top.lookup(volume.ctx, { loc })).toMatchObject({ errno: Errno.ENOENT })
})
