// One brick with a scripted glusterd: counting, scans, enforcement and restarts.
import { lstatSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { setImmediate } from 'node:timers/promises'
import {
  decodeName,
  Dict,
  Errno,
  type Fd,
  gfidText,
  IGNORE_DEEM_STATFS,
  inodeLoc,
  KEEP_SIZE,
  LINKTO_KEY,
  OpenFlag,
  parseVolfile,
  SetAttr,
  silentLog,
  SpecialPid,
} from '@ashlar/core'
import { controlOf, xlators } from '@ashlar/host'
import { errnoOf, good, scratchParent, TestVolume } from '@ashlar/testkit'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { BrickServices } from '../../services.ts'
import { invalidateCheckpoint } from './checkpoint.ts'
import type { QuotaControl } from './control.ts'
import { encodeLimit } from './format.ts'
import {
  addUsage,
  type LimitKind,
  type LimitRecord,
  noUsage,
  type QuotaRequest,
  type Usage,
} from './protocol.ts'

const KIB = 1024
const PREFIX = 'trusted.glusterfs.quota.'

let home: string
let brick: TestVolume
let control: QuotaControl
let limits: LimitRecord[]
let sets: number
/** The usage on other bricks, and the number of sums that the brick has requested. */
let elsewhere: Usage
let demands: number
let feeding: Promise<void>

const volfile = (enabled = 'on'): string => `
volume posix
  type storage/posix
  option directory ${home}
end-volume
volume quota
  type features/quota
  option server-quota ${enabled}
  subvolumes posix
end-volume`

function report(request: Partial<QuotaRequest> = {}) {
  const settings = { version: 1, sets, scale: 1 }
  return control['quota-report']({
    settings,
    limits,
    measure: [],
    waitMs: 5000,
    urgent: false,
    ...request,
  })
}

/** Plays glusterd until the brick stops. */
async function feed(): Promise<void> {
  let demand = { ticket: '', waiting: false, measure: [] as readonly string[] }
  for (;;) {
    const totals = (await report({ measure: demand.measure, waitMs: 0 })).map(each => ({
      ...each,
      elsewhere,
    }))
    demand = await control['quota-totals']({
      ticket: demand.ticket,
      totals,
      complete: true,
      waitMs: 60_000,
    })
    if (demand.waiting) demands += 1
  }
}

async function start(): Promise<void> {
  brick = await TestVolume.start({
    volfile: volfile(),
    definitions: xlators.values(),
    brick: true,
    lruLimit: 16,
  })
  control = controlOf(brick.graph, 'features/quota') as QuotaControl
  feeding = feed().catch((error: Error) => expect(error.message).toMatch(/not enabled/))
}

async function stop(): Promise<void> {
  await brick.stop()
  await feeding
}

async function limit(
  path: string,
  hard: number,
  kind: LimitKind = 'bytes',
  waitMs = 5000,
): Promise<void> {
  const gfid = gfidText((await brick.inode(path)).gfid)
  limits = [
    ...limits,
    { gfid, kind, serial: limits.length + 1, limit: { hard, softPercent: null } },
  ]
  await report({ waitMs })
}

async function usage(path: string): Promise<Usage | undefined> {
  return (await report()).find(each => each.path === path)?.usage
}

/** As du counts: each inode once. */
function onDisk(path: string, seen = new Set<number>()): Usage {
  const stat = lstatSync(home + path)
  if (seen.has(stat.ino) || path.endsWith('/.glusterfs')) return noUsage()
  seen.add(stat.ino)
  const bytes = Math.min(stat.blocks * 512, Math.ceil(stat.size / 4096) * 4096)
  if (!stat.isDirectory()) return { bytes, files: 1, directories: 0 }
  const total = { ...noUsage(), directories: 1 }
  for (const name of readdirSync(home + path)) addUsage(total, onDisk(`${path}/${name}`, seen))
  return total
}

async function put(path: string, kib: number, offsetKib = 0): Promise<number> {
  const { reply, fd } = await brick.create(path)
  const errno = errnoOf(
    reply.ok ? await brick.writeFd(fd, 'x'.repeat(kib * KIB), offsetKib * KIB) : reply,
  )
  fd.unref()
  return errno
}

async function mkdirs(...paths: string[]): Promise<void> {
  for (const path of paths) good(await brick.mkdir(path))
}

function xattr(path: string, name: string): string | undefined {
  const value = brick.graph
    .services(BrickServices)
    .storage?.brick.xattrs.get(home + path, PREFIX + name)
  return typeof value === 'object' ? value.toString('hex') : undefined
}

beforeEach(async () => {
  home = mkdtempSync(`${scratchParent()}/ashlar-quota-`)
  limits = []
  sets = 1
  elsewhere = noUsage()
  demands = 0
  await start()
  await mkdirs('/a', '/a/sub', '/b')
})

afterEach(async () => {
  await stop()
  rmSync(home, { recursive: true })
})

describe('counting', () => {
  test.each([1, 2, 3])(
    'agrees with the disk after random changes during scans, seed %i',
    async seed => {
      let state = seed
      const random = (n: number): number => {
        state = (state * 48_271) % 0x7fff_ffff
        return state % n
      }
      const all = (directory: boolean, parent = ''): string[] =>
        readdirSync(home + parent, { withFileTypes: true }).flatMap(entry => {
          const path = `${parent}/${entry.name}`
          if (path === '/.glusterfs') return []
          const own = entry.isDirectory() === directory ? [path] : []
          return entry.isDirectory() ? [...own, ...all(directory, path)] : own
        })
      const pick = (directory: boolean): string | undefined => {
        const paths = all(directory)
        return paths[random(paths.length)]
      }
      for (const path of ['/', '/a', '/a/sub', '/b']) await limit(path, 1 << 30)
      for (let step = 0; step < 250; step++) {
        const [file, directory] = [pick(false), pick(true) as string]
        const fresh = `${pick(true)}/n${random(6)}`
        const choice = file === undefined ? 0 : random(9)
        if (choice === 0) await put(`${directory}/f${random(4)}`, random(40), random(60))
        else if (choice === 1) await brick.mkdir(fresh)
        else if (choice === 2) await brick.link(file as string, fresh)
        else if (choice === 3) await brick.unlink(file as string)
        else if (choice === 4) await brick.rename(file as string, fresh)
        else if (choice === 5 && /n\d$/.test(directory)) await brick.rename(directory, fresh)
        else if (choice === 6 && /n\d$/.test(directory)) await brick.rmdir(directory)
        else if (choice === 7)
          await brick.top.truncate(brick.ctx, {
            loc: await brick.loc(file as string),
            offset: random(50_000),
          })
        else await put(file as string, random(40), random(60))
        if (random(12) === 0) await report({ recount: limits.map(({ gfid }) => gfid), waitMs: 0 })
        if (random(2) === 0) await setImmediate()
        if (step % 25 !== 24) continue
        for (const { path, usage: counted } of await report())
          expect(counted, `${path} at ${step}`).toEqual(onDisk(path))
      }
    },
  )

  test('counts parallel writes to one file once', async () => {
    await limit('/a', 1 << 30)
    const { fd } = await brick.create('/a/f')
    const data = 'x'.repeat(512 * KIB)
    await Promise.all(
      [0, 1, 2, 1, 0].map(async at => good(await brick.writeFd(fd, data, at * data.length))),
    )
    fd.unref()
    expect((await usage('/a'))?.bytes).toBe(3 * data.length)
  })

  test('goes on after an unreadable directory, and takes names as bytes', async () => {
    const odd = decodeName(Buffer.from([0x66, 0xff]))
    await mkdirs(`/b/${odd}`)
    await put(`/b/${odd}/${odd}`, 8)
    const { handles } = brick.graph.services(BrickServices).storage!.brick
    const [{ gfid }, open] = [await brick.inode('/a'), handles.directory.bind(handles)]
    const failing = vi
      .spyOn(handles, 'directory')
      .mockImplementation(each => (each === gfid ? -Errno.EIO : open(each)))
    await limit('/', 1 << 30)
    expect(await report()).toMatchObject([
      { counting: false, unreadable: 1, usage: { bytes: 8 * KIB } },
    ])
    failing.mockRestore()
    expect((await report({ recount: [limits[0]!.gfid] }))[0]).not.toHaveProperty('unreadable')
  })

  test('counts a migrating file when it stops being a linkto file', async () => {
    await limit('/a', 1 << 30)
    good(await brick.mknod('/a/f', 0o101000, brick.fresh().setString(LINKTO_KEY, 'other')))
    await put('/a/f', 8)
    expect(await usage('/a')).toEqual({ bytes: 0, files: 0, directories: 2 })
    good(await brick.setattr('/a/f', SetAttr.MODE, { mode: 0o644 }))
    expect(await usage('/a')).toEqual({ bytes: 8 * KIB, files: 1, directories: 2 })
  })

  test.each([
    ['a clean stop keeps the counters', () => {}, 8],
    [
      'a crash causes a scan',
      (text: string) => writeFileSync(`${home}/.glusterfs/quota.json`, text),
      4,
    ],
    ['another server causes a scan', () => rmSync(`${home}/.glusterfs/unlink/.custody`), 4],
  ])('%s', async (_title, interfere, kib) => {
    await put('/a/f', 8)
    await limit('/a', 1 << 30)
    const running = readFileSync(`${home}/.glusterfs/quota.json`, 'utf8')
    await stop()
    writeFileSync(`${home}/a/f`, 'x'.repeat(4 * KIB))
    interfere(running)
    await start()
    expect((await usage('/a'))?.bytes).toBe(kib * KIB)
    await report({ recount: limits.map(({ gfid }) => gfid) })
    expect((await usage('/a'))?.bytes).toBe(4 * KIB)
  })
})

describe('a deleted open file', () => {
  const write = async (fd: Fd, kib: number, offsetKib = 0): Promise<number> =>
    errnoOf(await brick.writeFd(fd, 'x'.repeat(kib * KIB), offsetKib * KIB))
  const bytes = async (path: string) => (await usage(path))?.bytes

  test.each([
    ['unlink', () => brick.unlink('/a/sub/f')],
    ['rename', () => brick.rename('/a/empty', '/a/sub/f')],
  ])('counts from its %s until its last close', async (_, remove) => {
    await limit('/a', 64 * KIB)
    await put('/a/empty', 0)
    const { fd } = await brick.create('/a/sub/f')
    const reader = await brick.open('/a/sub/f', OpenFlag.RDONLY)
    await write(fd, 32)
    good(await remove())
    expect(await bytes('/a')).toBe(32 * KIB)
    expect([await write(fd, 32, 32), await write(fd, 32, 64)]).toEqual([0, Errno.EDQUOT])
    fd.unref()
    await report({ recount: limits.map(({ gfid }) => gfid) })
    expect(await put('/a/other', 4)).toBe(Errno.EDQUOT)
    reader.unref()
    expect(await usage('/a')).toEqual(onDisk('/a'))
  })

  test('follows its directory, and passes to the parent of a removed one', async () => {
    const { fd } = await brick.create('/a/sub/f')
    await write(fd, 8)
    good(await brick.unlink('/a/sub/f'))
    for (const path of ['/a', '/b']) await limit(path, 64 * KIB)
    expect([await bytes('/a'), await bytes('/b')]).toEqual([8 * KIB, 0])
    good(await brick.rename('/a/sub', '/b/sub'))
    expect([await bytes('/a'), await bytes('/b')]).toEqual([0, 8 * KIB])
    good(await brick.rmdir('/b/sub'))
    expect([await write(fd, 56, 8), await write(fd, 8, 64)]).toEqual([0, Errno.EDQUOT])
    fd.unref()
    expect([await usage('/a'), await usage('/b')]).toEqual([onDisk('/a'), onDisk('/b')])
  })

  test.each([false, true])(
    'counts once after a restart; its directory is removed: %s',
    async removes => {
      await limit('/a', 64 * KIB)
      const { fd: first } = await brick.create('/a/sub/f')
      const { gfid } = first.inode
      await write(first, 32)
      good(await brick.unlink('/a/sub/f'))
      if (removes) good(await brick.rmdir('/a/sub'))
      await stop()
      await start()
      const inode = brick.graph.inodes.obtain(gfid)
      const fd = brick.graph.openFd(inode, { flags: OpenFlag.RDWR, pid: 0 })
      good(await brick.top.open(brick.ctx, { loc: inodeLoc(inode), fd, flags: OpenFlag.RDWR }))
      expect(await bytes('/a')).toBe(32 * KIB)
      expect([await write(fd, 32, 32), await write(fd, 32, 64)]).toEqual([0, Errno.EDQUOT])
      fd.unref()
      expect(await bytes('/a')).toBe(0)
    },
  )
})

describe('a limit', () => {
  test('keeps its value when a restore brings back an earlier xattr', async () => {
    await limit('/a', 64 * KIB)
    const { xattrs, custody } = brick.graph.services(BrickServices).storage!.brick
    await stop()
    xattrs.set(
      `${home}/a`,
      `${PREFIX}limit-set.1`,
      encodeLimit({ hard: KIB, softPercent: null }),
      0,
    )
    invalidateCheckpoint(home, custody.id!, silentLog)
    await start()
    expect((await report())[0]?.limits).toEqual(limits)
    expect(await put('/a/f', 32)).toBe(0)
  })

  test('refuses growth, and allows overwriting, deleting and healing', async () => {
    await limit('/a', 64 * KIB)
    await limit('/a/sub', 1 << 30)
    expect([await put('/a/sub/f', 32), await put('/a/sub/f', 32, 128)]).toEqual([0, 0])
    expect(await put('/a/sub/f', 4, 160)).toBe(Errno.EDQUOT)
    expect(await put('/a/sub/f', 4, 64)).toBe(Errno.EDQUOT)
    expect(errnoOf(await brick.mkdir('/a/new'))).toBe(Errno.EDQUOT)
    expect([await put('/a/sub/f', 32, 128), await put('/b/f', 100)]).toEqual([0, 0])
    good(await brick.rename('/a/sub/f', '/a/f'))
    const { ctx } = brick
    brick.ctx = { ...ctx, pid: SpecialPid.SELF_HEALD }
    expect(await put('/a/healed', 8)).toBe(0)
    brick.ctx = ctx
    good(await brick.unlink('/a/f'))
    const fd = await brick.open('/a/healed', OpenFlag.RDWR)
    const allocate = async (length: number) =>
      errnoOf(await brick.top.fallocate(ctx, { fd, flags: 0, offset: 0, length }))
    expect([await allocate(128 * KIB), await allocate(64 * KIB)]).toEqual([Errno.EDQUOT, 0])
    fd.unref()
  })

  test("allows GlusterFS's disperse to rewrite a last stripe with O_APPEND", async () => {
    await limit('/a', 64 * KIB)
    expect(await put('/a/f', 64)).toBe(0)
    const fd = await brick.open('/a/f', OpenFlag.RDWR)
    const write = { fd, data: Buffer.alloc(512), offset: 64 * KIB - 512, flags: OpenFlag.APPEND }
    expect(errnoOf(await brick.top.writev(brick.ctx, write))).toBe(Errno.EDQUOT)
    good(await brick.setxattr('/a/f', { 'trusted.ec.config': Buffer.alloc(8) }))
    good(await brick.top.writev(brick.ctx, write))
    fd.unref()
  })

  test('counts space reserved beyond the end, which can then be written', async () => {
    await limit('/a', 64 * KIB)
    const { fd } = await brick.create('/a/f')
    const reserve = async (offset: number) =>
      errnoOf(
        await brick.top.fallocate(brick.ctx, { fd, flags: KEEP_SIZE, offset, length: 64 * KIB }),
      )
    expect([await reserve(0), await reserve(0), await reserve(64 * KIB)]).toEqual([
      0,
      0,
      Errno.EDQUOT,
    ])
    fd.unref()
    await stop()
    await start()
    await report({ recount: limits.map(({ gfid }) => gfid) })
    expect((await usage('/a'))?.bytes).toBe(64 * KIB)
    expect([await put('/a/f', 60), await put('/a/f', 4, 60)]).toEqual([0, 0])
    expect((await usage('/a'))?.bytes).toBe(64 * KIB)
    good(await brick.unlink('/a/f'))
    expect((await usage('/a'))?.bytes).toBe(0)
  })

  test('refuses the writes behind a refused one, until that is repeated', async () => {
    await limit('/a', 64 * KIB)
    await put('/a/other', 32)
    const { fd } = await brick.create('/a/f')
    const write = async (kib: number, at: number) =>
      errnoOf(await brick.writeFd(fd, 'x'.repeat(kib * KIB), at * KIB))
    const all = () => Promise.all([write(8, 0), write(48, 8), write(4, 56)])
    expect(await all()).toEqual([0, Errno.EDQUOT, Errno.EDQUOT])
    expect(lstatSync(`${home}/a/f`).size).toBe(8 * KIB)
    good(await brick.unlink('/a/other'))
    expect(await all()).toEqual([0, 0, 0])
    fd.unref()
  })

  test('applies to a mount with no-root-squash, whose pid is negative', async () => {
    await limit('/a', 64 * KIB)
    brick.ctx = { ...brick.ctx, pid: SpecialPid.NO_ROOT_SQUASH }
    expect([await put('/a/f', 64), await put('/b/f', 4)]).toEqual([0, 0])
    const errnos = [
      await put('/a/f', 4, 64),
      await put('/a/new', 0),
      errnoOf(await brick.mkdir('/a/directory')),
      errnoOf(await brick.link('/b/f', '/a/link')),
      errnoOf(await brick.rename('/b/f', '/a/moved')),
    ]
    expect(errnos).toEqual(Array(5).fill(Errno.EDQUOT))
  })

  test('on objects counts files and directories', async () => {
    await limit('/a', 3, 'objects')
    expect([await put('/a/f', 4), await put('/a/g', 4), await put('/a/f', 400)]).toEqual([
      0,
      Errno.EDQUOT,
      0,
    ])
    good(await brick.link('/a/f', '/a/sub/f'))
  })

  test('decides links and renames into it by what they bring', async () => {
    await limit('/a', 64 * KIB)
    await mkdirs('/b/small')
    await put('/b/small/f', 40)
    await put('/b/big', 80)
    expect(errnoOf(await brick.link('/b/big', '/a/big'))).toBe(Errno.EDQUOT)
    expect(errnoOf(await brick.rename('/b/big', '/a/big'))).toBe(Errno.EDQUOT)
    expect(errnoOf(await brick.rename('/b', '/a/b'))).toBe(Errno.EDQUOT)
    good(await brick.rename('/b/small', '/a/small'))
    expect(await usage('/a')).toEqual(onDisk('/a'))
  })

  test('is bounded by shares while other bricks fill it unseen', async () => {
    sets = 2
    await limit('/a', 4096 * KIB)
    const { fd } = await brick.create('/a/f')
    const write = async (at: number) =>
      errnoOf(await brick.writeFd(fd, 'x'.repeat(4 * KIB), at * 4 * KIB))
    for (let at = 0; at < 40; at++) expect(await write(at)).toBe(0)
    expect(demands).toBeLessThan(5)
    elsewhere = { ...noUsage(), bytes: 4096 * KIB }
    let at = 40
    while ((await write(at)) === 0) at += 1
    expect((at - 40) * 4).toBeLessThanOrEqual(4096 / 64)
    elsewhere = noUsage()
    expect(await write(at)).toBe(0)
    fd.unref()
  })

  test('is the size in statfs, unless the disk is requested', async () => {
    await limit('/a', 64 * KIB)
    await put('/a/sub/f', 16)
    const space = async (path: string, xdata?: Dict) => {
      const { statfs } = good(
        await brick.top.statfs(brick.ctx, { loc: await brick.loc(path), xdata }),
      )
      return [statfs.blocks, statfs.bavail].map(blocks => (blocks * statfs.frsize) / KIB)
    }
    for (const path of ['/a', '/a/sub/f']) expect(await space(path)).toEqual([64, 48])
    expect((await space('/a', new Dict().setInt(IGNORE_DEEM_STATFS, 1)))[0]).toBe(
      (await space('/b'))[0],
    )
  })

  test('is stored and served as GlusterFS does, and erased when quota is disabled', async () => {
    await limit('/a', 0xa0_0000)
    await put('/a/sub/f', 4)
    const stored = '0000000000a00000ffffffffffffffff'
    expect([xattr('/a', 'limit-set.1'), xattr('/a/sub', 'dirty'), xattr('/b', 'dirty')]).toEqual([
      stored,
      '3100',
      undefined,
    ])
    const keys = [`${PREFIX}size`, `${PREFIX}limit-set`, 'glusterfs.ancestry.path']
    const request = keys.reduce((dict, key) => dict.setInt(key, 0), new Dict())
    const { xdata } = good(
      await brick.top.lookup(brick.ctx, { loc: await brick.loc('/a'), xdata: request }),
    )
    expect(xdata?.getBytes(`${PREFIX}size`)?.toString('hex')).toBe(
      ['1000', '1', '2'].map(n => n.padStart(16, '0')).join(''),
    )
    expect(xdata?.getBytes(`${PREFIX}limit-set`)?.toString('hex')).toBe(stored)
    expect(xdata?.getString('glusterfs.ancestry.path')).toBe('/a')
    expect(
      errnoOf(await brick.setxattr('/a', { [`${PREFIX}limit-set.1`]: Buffer.alloc(16) })),
    ).toBe(Errno.EPERM)
    brick.graph.reconfigure(parseVolfile(volfile('off')))
    expect(xattr('/a', 'limit-set.1')).toBeUndefined()
  })
})

test('a request for some directories leaves the limits of the others alone', async () => {
  for (const path of ['/one', '/two']) {
    good(await brick.mkdir(path))
    await limit(path, 8 * KIB)
  }
  const raised = { ...limits[0]!, serial: 9, limit: { hard: 99 * KIB, softPercent: null } }
  const only = [raised.gfid]
  expect(await report({ only, limits: [raised] })).toMatchObject([
    { path: '/one', limits: [raised] },
  ])
  expect(await report({ only, limits: [] })).toEqual([])
  expect([await put('/one/file', 200), await put('/two/file', 200)]).toEqual([0, Errno.EDQUOT])
})
