/** features/shard over distribute and real bricks, with small blocks. */

import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import {
  type AnyXlatorDefinition,
  Dict,
  Errno,
  failure,
  type Fd,
  type FopArgs,
  gfidText,
  inodeLoc,
  KEEP_SIZE,
  OpenFlag,
  ROOT_GFID,
  Seek,
  SetAttr,
  systemRandom,
  type TcpAddress,
  type Xlator,
} from '@ashlar/core'
import {
  blockName,
  decodeShardXattrs,
  encodeFileSize,
  parseBlockName,
  SHARD_BLOCK_SIZE_KEY,
  SHARD_FILE_SIZE_KEY,
  withShardXattrs,
} from '@ashlar/formats'
import { xlators } from '@ashlar/host'
import { socketCalls } from '@ashlar/sys'
import {
  BrickSet,
  type FaultInjector,
  faultInjector,
  faultInjectorOf,
  good,
  scratchParent,
  SeededRandom,
  sized,
  TestVolume,
  until,
} from '@ashlar/testkit'
import { tcpNetwork } from '@ashlar/transport'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { shard } from './index.ts'
import { shardOptions } from './options.ts'

const BLOCK = 8192
const WAIT_MS = 8000
const SMALL_BLOCKS: AnyXlatorDefinition = {
  ...shard,
  options: {
    ...shardOptions,
    'shard-block-size': { kind: 'size', default: String(BLOCK), doc: '' },
    'shard-lru-limit': { kind: 'int', default: '4', doc: '' },
  },
}

let set: BrickSet | undefined
const clients: TestVolume[] = []

afterEach(async () => {
  for (const client of clients.splice(0)) await client.stop()
  await set?.stop()
  set = undefined
})

interface Client {
  readonly volume: TestVolume
  readonly faults: readonly FaultInjector[]
}

/** Connects a client to two bricks, which the first call starts. */
async function connect({ cluster = 'distribute', sharded = true } = {}): Promise<Client> {
  set ??= await BrickSet.start({ count: 2 })
  const node = (name: string, type: string, rest: string): string =>
    `volume ${name}\ntype ${type}\n${rest}\nend-volume\n`
  const bricks = set.bricks.map((brick, i) => {
    const { port } = (brick.graph.xlator('server') as Xlator & { address: TcpAddress }).address
    const remote = `option remote-host 127.0.0.1\noption remote-port ${port}\noption remote-subvolume index`
    return (
      node(`wire-${i}`, 'protocol/client', remote) +
      node(`client-${i}`, 'testing/fault-injector', `subvolumes wire-${i}`)
    )
  })
  const volume = await TestVolume.start({
    volfile:
      bricks.join('') +
      node('cluster', `cluster/${cluster}`, 'subvolumes client-0 client-1') +
      node('shard', sharded ? 'features/shard' : 'features/utime', 'subvolumes cluster') +
      node('utime', 'features/utime', 'subvolumes shard'),
    uuid: gfidText(systemRandom().uuid()),
    definitions: [...xlators.values(), faultInjector, SMALL_BLOCKS],
    env: { network: tcpNetwork(socketCalls) },
  })
  clients.push(volume)
  const ready = (i: number): boolean => volume.graph.xlator(`wire-${i}`)?.dump?.()['ready'] === true
  await until('the bricks are up', WAIT_MS, () => ready(0) && ready(1))
  good(await volume.lookup('/'))
  const faults = [0, 1].map(i => faultInjectorOf(volume.graph.xlator(`client-${i}`)))
  return { volume, faults: faults as FaultInjector[] }
}

/** The paths on all bricks of the files in a directory, by name. */
function stored(directory: string): Map<string, string> {
  const paths = (set?.roots ?? []).map(root => `${root}/${directory}`).filter(fs.existsSync)
  const entries = paths.flatMap(path =>
    fs
      .readdirSync(path, { withFileTypes: true })
      .filter(entry => entry.isFile())
      .map(({ name }) => [name, `${path}/${name}`] as const),
  )
  return new Map(entries)
}

function storedBlocks(): number[] {
  const indices = [...stored('.shard').keys()].map(name => parseBlockName(name)?.index ?? -1)
  return indices.sort((one, other) => one - other)
}

function swept(): Promise<unknown> {
  return until(
    'the sweep',
    WAIT_MS,
    () => stored('.shard').size + stored('.shard/.remove_me').size === 0,
  )
}

async function newFile(volume: TestVolume, path: string, bytes: number): Promise<Fd> {
  const { reply, fd } = await volume.create(path)
  good(reply)
  good(await volume.writeFd(fd, 'x'.repeat(bytes)))
  return fd
}

async function read({ top, ctx }: TestVolume, fd: Fd, offset = 0, size = 1 << 20): Promise<Buffer> {
  return good(await top.readv(ctx, { fd, offset, size, flags: 0 })).data
}

function digest(data: Buffer): string {
  return `${data.length} bytes, ${createHash('sha1').update(data).digest('hex')}`
}

it('lets no later write leave a hole where a quota limit has refused one', async () => {
  const { volume, faults } = await connect()
  const fd = await newFile(volume, '/f', BLOCK)
  const put = (block: number, letter: string) =>
    volume.writeFd(fd, letter.repeat(BLOCK), block * BLOCK)
  const refused = failure(Errno.EDQUOT)
  for (const each of faults)
    each.interfere((fop, { data }) =>
      fop === 'writev' && data.includes('a') ? refused : undefined,
    )
  expect(await Promise.all([put(1, 'a'), put(2, 'b')])).toEqual([refused, refused])
  expect(await put(3, 'c')).toEqual(refused)
  expect((await read(volume, fd)).length).toBe(BLOCK)
  expect(storedBlocks()).toEqual([])
  good(await put(1, 'b'))
  good(await put(3, 'c'))
})

describe('the format', () => {
  it('parses the names of blocks only', () => {
    expect(parseBlockName(blockName(ROOT_GFID, 12))).toEqual({ base: ROOT_GFID, index: 12 })
    const text = gfidText(ROOT_GFID)
    for (const name of ['.remove_me', text, `${text}.0`, `${text}.01`, `${text}.1x`, `x${text}.1`])
      expect(parseBlockName(name)).toBeUndefined()
  })

  it("encodes the size as GlusterFS does, and clamps GlusterFS's negative counts", () => {
    expect(encodeFileSize({ size: 10 << 20, sectors: 0x5000 }).toString('hex')).toBe(
      '0000000000a00000000000000000000000000000000050000000000000000000',
    )
    const dict = withShardXattrs(new Dict(), { blockSize: BLOCK, size: 5, sectors: -8 })
    expect(decodeShardXattrs(dict)).toEqual({ blockSize: BLOCK, size: 5, sectors: 0 })
  })
})

describe.each(['distribute', 'replicate'])('over %s', cluster => {
  const seeds = Array.from({ length: sized(1, 40) }, (_, i) => i + 1)

  it.each(seeds)('two clients in turn agree with a local file, seed %i', async seed => {
    const random = new SeededRandom(seed, cluster)
    const volumes = [(await connect({ cluster })).volume, (await connect({ cluster })).volume]
    const [first, second] = volumes as [TestVolume, TestVolume]
    const fds = [await newFile(first, '/f', 0), await second.open('/f')]
    const home = fs.mkdtempSync(`${scratchParent()}/shard-`)
    const local = fs.openSync(`${home}/f`, 'w+')
    fs.rmSync(home, { recursive: true })
    const position = (): number =>
      random.chance(0.4)
        ? Math.max(0, random.integer(9) * BLOCK + random.integer(3) - 1)
        : random.integer(8 * BLOCK)
    const localBytes = (offset: number, length: number): Buffer => {
      const data = Buffer.alloc(length)
      return data.subarray(0, fs.readSync(local, data, 0, length, offset))
    }
    let turn = 0
    for (let step = 0; step < 150; step++) {
      if (random.chance(0.15)) turn = 1 - turn
      const [volume, fd] = [volumes[turn] as TestVolume, fds[turn] as Fd]
      const { top, ctx } = volume
      const [offset, length] = [position(), 1 + (position() >> random.integer(6))]
      const { size } = fs.fstatSync(local)
      const write = async (at: number, bytes: number, flags = 0): Promise<void> => {
        const data = random.bytes(bytes)
        fs.writeSync(local, data, 0, bytes, flags === 0 ? at : size)
        expect(good(await top.writev(ctx, { fd, data, offset: at, flags })).written).toBe(bytes)
      }
      const steps = {
        write: () => write(offset, length),
        append: () => write(offset, length >> 2, OpenFlag.APPEND),
        parallel: () => Promise.all([2, 0, 3, 1].map(i => write(offset + i * 3000, 2500))),
        async truncate() {
          fs.ftruncateSync(local, offset)
          good(await top.ftruncate(ctx, { fd, offset }))
        },
        async fallocate() {
          fs.ftruncateSync(local, Math.max(size, offset + length))
          good(await top.fallocate(ctx, { fd, flags: 0, offset, length }))
        },
        async discard() {
          const zeros = Buffer.alloc(Math.max(0, Math.min(length, size - offset)))
          fs.writeSync(local, zeros, 0, zeros.length, offset)
          good(await top.discard(ctx, { fd, offset, length }))
        },
        async zerofill() {
          fs.writeSync(local, Buffer.alloc(length), 0, length, offset)
          good(await top.zerofill(ctx, { fd, offset, length }))
        },
        async read() {
          const data = await read(volume, fd, offset, length)
          expect(digest(data), `step ${step}`).toBe(digest(localBytes(offset, length)))
        },
        async seek() {
          const reply = await top.seek(ctx, { fd, offset, what: Seek.DATA })
          const skipped = localBytes(offset, (reply.ok ? reply.offset : size + offset) - offset)
          expect(
            skipped.some(byte => byte !== 0),
            `step ${step}`,
          ).toBe(false)
        },
        async stat() {
          expect((await volume.stat('/f')).size, `step ${step}`).toBe(size)
        },
        fsync: async () => good(await top.fsync(ctx, { fd, datasync: random.chance(0.5) })),
      }
      const names = Object.keys(steps) as (keyof typeof steps)[]
      await steps[random.pick([...names, 'truncate', 'read', 'write'] as const)]()
    }
    const expected = localBytes(0, 1 << 20)
    fs.closeSync(local)
    const fresh = (await connect({ cluster })).volume
    expect(digest(await read(fresh, await fresh.open('/f')))).toBe(digest(expected))
    expect(storedBlocks().filter(index => index * BLOCK >= expected.length)).toEqual([])
  })

  it('keeps every concurrent append of two clients, and counts each once', async () => {
    const volumes = [(await connect({ cluster })).volume, (await connect({ cluster })).volume]
    const first = volumes[0] as TestVolume
    const fd = await newFile(first, '/log', 0)
    await Promise.all(
      volumes.map(async (volume, i) => {
        const appending = await volume.open('/log', OpenFlag.WRONLY | OpenFlag.APPEND)
        for (let n = 0; n < 20; n++) good(await volume.writeFd(appending, String(i).repeat(1000)))
      }),
    )
    const records = (await read(first, fd)).toString().match(/0{1000}|1{1000}/g) ?? []
    expect(records.filter(record => record.startsWith('0'))).toHaveLength(20)
    expect(records).toHaveLength(40)
    expect((await first.stat('/log')).size).toBe(40_000)
  })

  it('deletes the blocks with the last link, and after the last close', async () => {
    const { volume } = await connect({ cluster })
    const other = (await connect({ cluster })).volume
    ;(await newFile(volume, '/f', 3 * BLOCK)).unref()
    ;(await newFile(volume, '/small', 1)).unref()
    expect(good(await volume.link('/f', '/g')).stat.size).toBe(3 * BLOCK)
    good(await volume.unlink('/f'))
    const fd = await other.open('/g')
    good(await volume.rename('/small', '/g'))
    good(await other.writeFd(fd, 'more', 5 * BLOCK))
    expect((await read(other, fd)).toString()).toBe(
      `${'x'.repeat(3 * BLOCK).padEnd(5 * BLOCK, '\0')}more`,
    )
    fd.unref()
    await swept()
  })
})

describe('a sharded file', () => {
  it('has the xattrs and blocks of GlusterFS, none of which a user sees', async () => {
    const { volume } = await connect()
    const { top, ctx } = volume
    const fd = await newFile(volume, '/f', 10)
    good(await volume.writeFd(fd, 'end', 5 * BLOCK))
    await read(volume, fd)
    expect([...stored('.shard').keys()]).toEqual([blockName(fd.inode.gfid, 5)])
    const { dict } = good(await (await connect({ sharded: false })).volume.getxattr('/f', ''))
    expect(decodeShardXattrs(dict)).toMatchObject({ blockSize: BLOCK, size: 5 * BLOCK + 3 })

    expect(await volume.names('/', 200)).toEqual(['f'])
    expect((await volume.list('/')).find(({ name }) => name === 'f')?.stat.size).toBe(5 * BLOCK + 3)
    expect(await volume.lookup('/.shard')).toMatchObject({ errno: Errno.EPERM })
    expect(await volume.mkdir('/.shard')).toMatchObject({ errno: Errno.EPERM })
    expect(good(await volume.getxattr('/f', '')).dict.has(SHARD_FILE_SIZE_KEY)).toBe(false)
    const forged = { [SHARD_FILE_SIZE_KEY]: Buffer.alloc(32) }
    expect(await volume.setxattr('/f', forged)).toMatchObject({ errno: Errno.EPERM })
    const removal = { fd, name: SHARD_BLOCK_SIZE_KEY }
    expect(await top.fremovexattr(ctx, removal)).toMatchObject({ errno: Errno.EPERM })
  })

  it('is not one from before the option', async () => {
    await (await connect({ sharded: false })).volume.write('/old', 'old')
    const { volume } = await connect()
    good(await volume.writeFd(await volume.open('/old'), 'new', 3 * BLOCK))
    expect(fs.statSync(stored('').get('old') ?? '').size).toBe(3 * BLOCK + 3)
    expect(storedBlocks()).toEqual([])
  })

  it('keeps its size when a create opens it, unless that truncates', async () => {
    const { volume } = await connect()
    await newFile(volume, '/f', 3 * BLOCK)
    const other = (await connect()).volume
    expect(good((await other.create('/f')).reply).stat.size).toBe(3 * BLOCK)
    const flags = OpenFlag.RDWR | OpenFlag.CREAT | OpenFlag.TRUNC
    expect(good((await other.create('/f', { flags })).reply).stat.size).toBe(0)
    expect(storedBlocks()).toEqual([])
  })

  it.each([100, BLOCK + 100])('hides the bytes that were left beyond a size of %i', async size => {
    const { volume } = await connect()
    const fd = await newFile(volume, '/f', size)
    good(await volume.top.flush(volume.ctx, { fd }))
    fs.appendFileSync(stored('.shard').values().next().value ?? stored('').get('f') ?? '', 'stale')
    good(await volume.writeFd(fd, 'end', size + 10))
    expect((await read(volume, fd, size)).toString()).toBe(`${'\0'.repeat(10)}end`)
  })

  it('is truncated and removed at 1 PiB without a lookup for each block', async () => {
    const { volume } = await connect()
    const fd = await newFile(volume, '/f', 3 * BLOCK)
    for (const offset of [2 ** 40, 2 ** 50]) good(await volume.writeFd(fd, 'far', offset))
    good(await volume.top.ftruncate(volume.ctx, { fd, offset: 2 ** 45 }))
    expect(storedBlocks()).toEqual([1, 2, 2 ** 40 / BLOCK])
    fd.unref()
    good(await volume.unlink('/f'))
    await swept()
  })

  it('reports its allocation, also after concurrent writes to one block', async () => {
    const { volume } = await connect()
    const { top, ctx } = volume
    const fd = await newFile(volume, '/f', 0)
    good(await top.ftruncate(ctx, { fd, offset: 100 * BLOCK }))
    const page = 'x'.repeat(4096)
    await Promise.all([2, 3, 4, 5].map(i => volume.writeFd(fd, page, i * 4096)))
    good(await top.flush(ctx, { fd }))
    const other = (await connect()).volume
    expect((await other.stat('/f')).blocks).toBe((4 * page.length) / 512)
  })

  it('gets the mtime of a write to any block, unless utimes follows', async () => {
    const { volume } = await connect()
    const other = (await connect()).volume
    const fd = await newFile(volume, '/f', 3 * BLOCK)
    good(await volume.writeFd(fd, 'y', BLOCK))
    good(await volume.setattr('/f', SetAttr.MTIME, { mtime: 1000 }))
    good(await volume.top.flush(volume.ctx, { fd }))
    expect((await other.stat('/f')).mtime).toBe(1000)
    const { poststat } = good(await volume.writeFd(fd, 'y', BLOCK))
    expect(poststat.mtime).toBeGreaterThan(1000)
    good(await volume.top.flush(volume.ctx, { fd }))
    const { mtime, mtimeNsec } = poststat
    expect(await other.stat('/f')).toMatchObject({ mtime, mtimeNsec })
  })

  it('syncs every changed block, also those that have left the cache', async () => {
    const { volume, faults } = await connect()
    const fd = await newFile(volume, '/f', 10 * BLOCK)
    const synced = new Map<string, boolean>()
    let fails = true
    for (const fault of faults) {
      fault.interfere((fop, args) => {
        if (fop !== 'fsync') return undefined
        if (fails) return failure(Errno.EIO)
        const { fd, datasync } = args as FopArgs['fsync']
        synced.set(fd.inode.gfid, datasync)
        return undefined
      })
    }
    expect(await volume.top.fsync(volume.ctx, { fd, datasync: true })).toMatchObject({ ok: false })
    fails = false
    good(await volume.top.fsync(volume.ctx, { fd, datasync: true }))
    expect(synced.size).toBe(10)
    expect(synced.get(fd.inode.gfid), 'the size is an xattr').toBe(false)
  })

  it.each([
    { blocks: 5, first: { fsync: 5, fsyncdir: 0 } },
    { blocks: 1000, first: { fsync: 1, fsyncdir: 2 } },
  ])('syncs $blocks blocks of an earlier graph, once', async ({ blocks, first }) => {
    const earlier = (await connect()).volume
    const written = await newFile(earlier, '/f', 5 * BLOCK)
    good(await earlier.top.ftruncate(earlier.ctx, { fd: written, offset: blocks * BLOCK }))
    const { volume, faults } = await connect()
    const fd = await volume.open('/f')
    for (const expected of [first, { fsync: 1, fsyncdir: 0 }]) {
      const counts = { fsync: 0, fsyncdir: 0 }
      for (const fault of faults) {
        fault.interfere(fop => {
          if (fop in counts) counts[fop] += 1
          return undefined
        })
      }
      good(await volume.top.fsync(volume.ctx, { fd, datasync: true }))
      expect(counts).toEqual(expected)
    }
  })

  it('syncs a size that another client has set, but only once', async () => {
    await newFile((await connect()).volume, '/f', 2 * BLOCK)
    const { volume, faults } = await connect()
    const fd = await volume.open('/f')
    const datasyncs: boolean[] = []
    for (const fault of faults) {
      fault.interfere((fop, args) => {
        if (fop === 'fsync') datasyncs.push((args as FopArgs['fsync']).datasync)
        return undefined
      })
    }
    const write = { fd, data: Buffer.from('y'), offset: BLOCK, flags: OpenFlag.DSYNC }
    for (let n = 0; n < 2; n++) good(await volume.top.writev(volume.ctx, write))
    expect(datasyncs).toEqual([false])
  })

  it('keeps the blocks of a removed file until every subvolume has synced', async () => {
    const { volume, faults } = await connect()
    const fd = await newFile(volume, '/f', 2 * BLOCK)
    fd.unref()
    let attempts = 0
    faults[1]?.interfere(fop => {
      if (fop !== 'fsyncdir') return undefined
      attempts += 1
      return failure(Errno.EIO)
    })
    good(await volume.unlink('/f'))
    await until('a second sweep', WAIT_MS, () => attempts > 1)
    expect(storedBlocks()).toEqual([1])
    faults[1]?.interfere(undefined)
    await swept()
  })

  it('leaves no block beyond its size after a failed write', async () => {
    const { volume, faults } = await connect()
    const fd = await newFile(volume, '/f', BLOCK + 1)
    for (const fault of faults)
      fault.interfere(fop => (fop === 'fsetxattr' ? failure(Errno.ENOSPC) : undefined))
    const reply = await volume.writeFd(fd, 'y'.repeat(3 * BLOCK), BLOCK + 1)
    for (const fault of faults) fault.interfere(undefined)
    expect(reply).toMatchObject({ errno: Errno.ENOSPC })
    expect(storedBlocks()).toEqual([1])
    expect((await volume.stat('/f')).size).toBe(BLOCK + 1)
  })

  it('never reads zeros for a block that may be on an unreachable subvolume', async () => {
    const { volume, faults } = await connect()
    const fd = await newFile(volume, '/f', 0)
    good(await volume.writeFd(fd, 'end', 20 * BLOCK))
    faults[0]?.interfere(fop => (fop === 'lookup' ? failure(Errno.ENOTCONN) : undefined))
    for (let index = 1; index < 20; index++) {
      const args = { fd, offset: index * BLOCK, size: 1, flags: 0 }
      expect(await volume.top.readv(volume.ctx, args)).toMatchObject({ errno: Errno.ENOTCONN })
    }
  })

  it('rejects changes through a read-only fd, and reservations that no size covers', async () => {
    const { volume } = await connect()
    const fd = await newFile(volume, '/f', 2 * BLOCK)
    const reading = await volume.open('/f', OpenFlag.RDONLY)
    expect(await volume.writeFd(reading, 'y', BLOCK)).toMatchObject({ errno: Errno.EBADF })
    const beyond = { fd, flags: KEEP_SIZE, offset: 0, length: 3 * BLOCK }
    expect(await volume.top.fallocate(volume.ctx, beyond)).toMatchObject({
      errno: Errno.EOPNOTSUPP,
    })
  })

  it("has its blocks deleted by another client's sweep after a crash", async () => {
    const { volume, faults } = await connect()
    ;(await newFile(volume, '/f', 3 * BLOCK)).unref()
    for (const fault of faults)
      fault.interfere(fop => (fop === 'opendir' ? failure(Errno.ENOTCONN) : undefined))
    good(await volume.unlink('/f'))
    await volume.stop()
    expect(storedBlocks()).toEqual([1, 2])
    await connect()
    await swept()
  })

  it('keeps its blocks if the unlink fails after the marker was created', async () => {
    const { volume, faults } = await connect()
    ;(await newFile(volume, '/f', 3 * BLOCK)).unref()
    let listings = 0
    for (const fault of faults) {
      fault.interfere(fop => {
        if (fop === 'opendir') listings += 1
        return fop === 'unlink' && listings === 0 ? failure(Errno.EACCES) : undefined
      })
    }
    expect(await volume.unlink('/f')).toMatchObject({ errno: Errno.EACCES })
    await until('a second sweep', WAIT_MS, () => listings > 2)
    expect(await volume.read('/f')).toBe('x'.repeat(3 * BLOCK))
  })
})

it("a brick returns what GlusterFS's translator needs in its replies", async () => {
  await newFile((await connect({ cluster: 'replicate' })).volume, '/f', BLOCK + 1)
  const brick = (set as BrickSet).brick(0)
  const { top, ctx } = brick
  const loc = inodeLoc(await brick.inode('/f'))
  const stat = await brick.stat('/f')
  const xdata = new Dict().setUint(SHARD_FILE_SIZE_KEY, 32).setInt('dht-get-mode-in-xattr', 1)
  const changed = good(await top.setattr(ctx, { loc, stat, valid: SetAttr.MODE, xdata }))
  expect(changed.xdata?.getBytes(SHARD_FILE_SIZE_KEY)?.readBigInt64BE()).toBe(BigInt(BLOCK + 1))
  const added = good(await top.xattrop(ctx, { loc, op: 1, dict: new Dict(), xdata }))
  expect(added.xdata?.getNumber('dht-get-mode-in-xattr')).toBe(stat.mode)
  const atomic = new Dict().setUint('glusterfs.write-update-atomic', 4)
  const data = Buffer.alloc(1 << 20, 'x')
  const opened = await brick.open('/f')
  const writes = await Promise.all(
    [1, 2].map(i =>
      top.writev(ctx, { fd: opened, data, offset: i << 20, flags: 0, xdata: atomic }),
    ),
  )
  const [earlier, later] = writes.map(reply => good(reply))
  expect(later?.prestat.blocks).toBe(earlier?.poststat.blocks)
  const key = 'gf_get_file_block_count'
  await brick.write('/block', 'data')
  const { blocks } = await brick.stat('/block')
  const { volume } = await connect({ sharded: false })
  const fd = volume.graph.anonymousFd(volume.graph.inodes.root, OpenFlag.DIRECTORY)
  const request = new Dict().setUint(SHARD_FILE_SIZE_KEY, 32)
  await (set as BrickSet).write('/old', 'not sharded')
  const page = good(
    await volume.top.readdirp(ctx, { fd, size: 65_536, offset: 0n, xdata: request }),
  )
  const entry = page.entries.find(({ name }) => name === 'old')
  expect([entry?.stat.isRegular, entry?.dict?.size]).toEqual([true, 0])
  expect(good(await brick.unlink('/block', new Dict().setUint(key, 8))).xdata?.getNumber(key)).toBe(
    blocks,
  )
})

it("forgets a block's unsynced writes only after a lookup has proved it gone", async () => {
  const [{ volume, faults }, other] = [await connect(), await connect()]
  await volume.write('/f', 'x'.repeat(2 * BLOCK))
  const fd = await volume.open('/f')
  const read = () => volume.top.readv(volume.ctx, { fd, offset: BLOCK, size: 10, flags: 0 })
  using removePart = vi.spyOn(volume.graph.info.lostWrites, 'removePart')
  for (const brick of faults)
    brick.interfere(fop => (fop === 'readv' ? failure(Errno.ESTALE) : undefined))
  expect(await read()).toMatchObject({ errno: Errno.EIO })
  expect(removePart).not.toHaveBeenCalled()

  for (const brick of faults) brick.interfere(undefined)
  good(await read())
  const loc = await other.volume.loc('/f')
  good(await other.volume.top.truncate(other.volume.ctx, { loc, offset: 1 }))
  good(await volume.top.fsync(volume.ctx, { fd, datasync: false }))
  expect(removePart).toHaveBeenCalledOnce()
})

it('a seek sends no fstat for the blocks that it has just looked up', async () => {
  // Distribute would send fstats of its own.
  await (await connect({ cluster: 'replicate' })).volume.write('/f', 'x'.repeat(3 * BLOCK))
  const { volume, faults } = await connect({ cluster: 'replicate' })
  const fd = await volume.open('/f')
  const inspected = new Set<string>()
  for (const fault of faults)
    fault.interfere((fop, args) => {
      if (fop === 'fstat') inspected.add((args as FopArgs['fstat']).fd.inode.gfid)
      return undefined
    })
  const reply = await volume.top.seek(volume.ctx, { fd, offset: 0, what: Seek.HOLE })
  expect(good(reply).offset).toBe(3 * BLOCK)
  expect([...inspected]).toEqual([fd.inode.gfid])
})

it('leaves no old block on a subvolume that a truncate has failed to list', async () => {
  const { volume, faults } = await connect()
  await volume.write('/f', 'x'.repeat(20 * BLOCK))
  const fd = await volume.open('/f')
  const truncate = blocks => volume.top.ftruncate(volume.ctx, { fd, offset: blocks * BLOCK })
  good(await truncate(3000))
  faults[0].interfere(fop => (fop === 'readdirp' ? failure(Errno.ENOTCONN) : undefined))
  await truncate(0)
  faults[0].interfere(undefined)
  for (const blocks of [0, 20]) good(await truncate(blocks))
  expect((await volume.read('/f')).includes('x')).toBe(false)
})
