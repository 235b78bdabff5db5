/** WORM through the client and brick graphs of real volumes, with a wall clock that tests advance. */

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import {
  type Clock,
  Dict,
  type Env,
  Errno,
  type Fd,
  inodeLoc,
  internalFop,
  LockCommand,
  LockType,
  OpenFlag,
  SetAttr,
  SpecialPid,
  systemClock,
  systemRandom,
  Xattrop,
} from '@ashlar/core'
import { lgetxattr, lremovexattr, lsetxattr } from '@ashlar/sys'
import { errnoOf, good, type TestVolume, until, VolumeGraphs } from '@ashlar/testkit'
import { checkerOf, checkTop } from '@ashlar/services'
import { type HealingXlator, rebalancerOf } from '@ashlar/xlators'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { brickVolfile } from '../../model/volgen/brick.ts'
import { checkGraph, clientVolfile, rebalanceVolfile } from '../../model/volgen/client.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { newVolume } from './shape.ts'

const { EROFS } = Errno
const STATE = 'trusted.reten_state'
const WAIT_MS = 8000
const FILE_LEVEL = {
  'features.worm-file-level': 'on',
  'features.auto-commit-period': '100',
  'features.default-retention-period': '1000',
}
/** Every fop must reach the bricks. */
const UNCACHED = Object.fromEntries(
  ['open-behind', 'write-behind', 'quick-read', 'stat-prefetch'].map(name => [
    `performance.${name}`,
    'off',
  ]),
)
interface Topology {
  readonly bricks: number
  readonly counts?: object
}
const SINGLE: Topology = { bricks: 1 }
const REPLICATED: Topology = { bricks: 3, counts: { replica: 3 } }
const DISPERSED: Topology = { bricks: 3, counts: { disperse: 3 } }
const TYPES = Object.entries({
  distributed: { bricks: 3 },
  arbiter: { bricks: 3, counts: { replica: 3, arbiter: 1 } },
  dispersed: DISPERSED,
})

let graphs: VolumeGraphs
let volume: Volume
let client: TestVolume
let now: number
const clock: Clock = { ...systemClock, wall: () => ({ sec: now, nsec: 0 }) }

async function serve(topology: Topology, options: Record<string, string>): Promise<void> {
  now = systemClock.wall().sec
  graphs = new VolumeGraphs(topology.bricks, { clock, definitions: [checkTop] })
  const env = { random: systemRandom() } as Env
  volume = newVolume({ name: 'gv0', ...topology.counts }, graphs.bricks, env)
  await set({ ...UNCACHED, ...options })
  client = await graphs.connect(clientVolfile(volume, 'trusted'))
}

function set(options: Record<string, string>): Promise<void> {
  volume = { ...volume, options: new Map([...volume.options, ...Object.entries(options)]) }
  return graphs.serve(volume.id, index => brickVolfile(volume, index, graphs.place))
}

afterEach(() => graphs.stop())

/** The file on each brick that has it. */
function places(path: string): string[] {
  return volume.bricks.map(brick => brick.path + path).filter(existsSync)
}

function stored(path: string, name = STATE): (string | undefined)[] {
  return places(path).map(place => {
    const value = lgetxattr(place, graphs.xattrPrefix + name)
    return typeof value === 'number' ? undefined : value.toString()
  })
}

/** Returns when the bricks have released the creating fd. */
async function write(path: string): Promise<void> {
  const { gfid } = await client.write(path, 'data')
  await until('the file is closed', WAIT_MS, () =>
    graphs.brickGraphs.every(({ graph }) => !graph.inodes.find(gfid)?.fdCount),
  )
}

async function chmod(path: string, mode = 0o444): Promise<number> {
  return errnoOf(await client.setattr(path, SetAttr.MODE, { mode }))
}

async function setAtime(path: string, atime: number): Promise<number> {
  return errnoOf(await client.setattr(path, SetAttr.ATIME, { atime }))
}

/** Tries every change of content and names. `fd` was opened for writing before the protection. */
async function expectProtected(path: string, fd: Fd): Promise<void> {
  const { top, ctx, graph } = client
  const loc = await client.loc(path)
  const range = { fd, offset: 0, length: 2 }
  const open = (flags: number) =>
    top.open(ctx, { loc, flags, fd: graph.openFd(loc.inode, { flags, pid: 1 }) })
  const state = new Dict().setString(STATE, '1/0/0')
  const attempts = {
    open: () => open(OpenFlag.WRONLY),
    truncatingOpen: () => open(OpenFlag.TRUNC),
    create: async () =>
      (await client.create(await client.present(path), { flags: OpenFlag.RDWR | OpenFlag.TRUNC }))
        .reply,
    writev: () => client.writeFd(fd, 'x'),
    truncate: () => top.truncate(ctx, { loc, offset: 0 }),
    ftruncate: () => top.ftruncate(ctx, { fd, offset: 0 }),
    resize: () => client.setattr(path, SetAttr.SIZE, { size: 0 }),
    fallocate: () => top.fallocate(ctx, { fd, offset: 0, length: 8192, flags: 0 }),
    discard: () => top.discard(ctx, range),
    zerofill: () => top.zerofill(ctx, range),
    unlink: () => client.unlink(path),
    link: () => client.link(path, '/other'),
    rename: () => client.rename(path, '/other'),
    linktoMode: () => client.setattr(path, SetAttr.MODE, { mode: 0o1000 }),
    setState: () => top.setxattr(ctx, { loc, dict: state, flags: 0 }),
    setTimes: () => client.setxattr(path, { 'trusted.glusterfs.mdata': Buffer.alloc(57, 1) }),
    removeFlag: () => top.removexattr(ctx, { loc, name: 'trusted.worm_file' }),
    removeInBulk: () => top.removexattr(ctx, { loc, name: '', xdata: state }),
  }
  for (const [name, attempt] of Object.entries(attempts))
    expect([name, errnoOf(await attempt())]).toEqual([name, EROFS])
  expect(await client.read(path)).toBe('data')
  expect(await client.names('/')).not.toContain('other')
}

describe.each(TYPES)('on a %s volume', (_, topology) => {
  it('volume WORM lets a file be written only through the fd that created it', async () => {
    await serve(topology, {})
    await write('/old')
    const fd = await client.open('/old')
    await set({ 'features.worm': 'on' })
    await expectProtected('/old', fd)

    good(await client.mkdir('/d'))
    await write('/d/new')
    expect(await client.read('/d/new')).toBe('data')
    expect(errnoOf(await client.unlink('/d/new'))).toBe(EROFS)
    good(await client.mkdir('/empty'))
    expect(errnoOf(await client.rmdir('/empty'))).toBe(EROFS)
    expect(errnoOf(await client.rename('/d', '/e'))).toBe(EROFS)
    expect(await chmod('/old', 0o600)).toBe(0)
    await set({ 'features.worm': 'off' })
    good(await client.unlink('/old'))
  })

  it('a committed file is protected until its retention ends', async () => {
    await serve(topology, FILE_LEVEL)
    await write('/f')
    expect(new Set(stored('/f', 'trusted.start_time'))).toEqual(new Set([`${now}\0`]))
    const fd = await client.open('/f')
    // Writes postpone the commit, also on an arbiter.
    for (let i = 0; i < 3; i++) {
      now += 99
      good(await client.writeFd(fd, 'data'))
    }
    expect(new Set(stored('/f'))).toEqual(new Set([undefined]))
    now += 100
    await expectProtected('/f', fd)
    expect(new Set(stored('/f'))).toEqual(new Set(['3/1000/100\0']))
    expect((await client.stat('/f')).atime).toBe(now + 1000)
    expect(errnoOf(await client.setattr('/f', SetAttr.MTIME, { mtime: 5 }))).toBe(EROFS)

    for (const name of ['/a', '/b', '/c', '/d', '/e', '/g']) {
      await write(name)
      expect(errnoOf(await client.rename(name, '/f'))).toBe(EROFS)
      expect([await client.read(name), await client.read('/f')]).toEqual(['data', 'data'])
      good(await client.rename(name, `${name}2`))
    }
    now += 999
    expect(errnoOf(await client.unlink('/f'))).toBe(EROFS)
    now += 1
    expect(errnoOf(await client.writeFd(fd, 'x'))).toBe(EROFS)
    good(await client.unlink('/f'))
    expect(places('/f')).toEqual([])
  })
})

describe('a single file', () => {
  it('stays free if it is older than the option, but not if mknod created it', async () => {
    await serve(SINGLE, {})
    await write('/old')
    await set(FILE_LEVEL)
    good(await client.mknod('/node'))
    now += 100
    expect(await chmod('/old')).toBe(0)
    good(await client.unlink('/old'))
    expect(errnoOf(await client.unlink('/node'))).toBe(EROFS)
  })

  it('is committed at its close, and not before, with a period of 0', async () => {
    await serve(SINGLE, { ...FILE_LEVEL, 'features.auto-commit-period': '0' })
    const { fd } = await client.create('/f')
    now += 5
    good(await client.writeFd(fd, 'data'))
    expect(stored('/f')).toEqual([undefined])
    fd.unref()
    await until('the commit', WAIT_MS, () => stored('/f')[0] === '3/1000/0\0')
  })

  it('is committed by chmod, also against the fd that created it', async () => {
    await serve(SINGLE, FILE_LEVEL)
    const { fd } = await client.create('/f')
    good(await client.writeFd(fd, 'data'))
    expect([await chmod('/f'), await chmod('/f', 0o644)]).toEqual([0, 0])
    await expectProtected('/f', fd)
    good(await client.setxattr('/f', { 'user.note': Buffer.from('a') }))
  })

  it('is committed although its mtime is in the future', async () => {
    await serve(SINGLE, FILE_LEVEL)
    await write('/f')
    good(await client.setattr('/f', SetAttr.MTIME, { mtime: now + 10_000 }))
    now += 100
    expect(errnoOf(await client.unlink('/f'))).toBe(EROFS)
  })

  it('has a retention that its atime moves, in enterprise mode only forwards', async () => {
    await serve(SINGLE, { ...FILE_LEVEL, 'features.worm-files-deletable': 'off' })
    await write('/relax')
    await chmod('/relax')
    expect([await setAtime('/relax', now - 1), await setAtime('/relax', now + 10)]).toEqual([
      EROFS,
      0,
    ])
    expect(stored('/relax')).toEqual(['3/10/100\0'])

    await set({ 'features.retention-mode': 'enterprise' })
    await write('/f')
    await chmod('/f')
    expect([await setAtime('/f', now + 999), await setAtime('/f', now + 2000)]).toEqual([EROFS, 0])
    await set({ 'features.retention-mode': 'relax' })
    await chmod('/f')
    expect(stored('/f')).toEqual(['11/2000/100\0'])
    now += 2000
    expect(errnoOf(await client.unlink('/f'))).toBe(EROFS)
    expect(stored('/f')).toEqual(['9/0/0\0'])
    expect((await client.stat('/f')).atime).toBe(now - 2000)
  })

  it('keeps its retention when it is read without noatime', async () => {
    await serve(SINGLE, { ...FILE_LEVEL, 'ctime.noatime': 'off' })
    await write('/f')
    await write('/young')
    await chmod('/f')
    now += 5
    for (const path of ['/f', '/young']) await client.read(path)
    expect((await client.stat('/f')).atime).toBe(now + 995)
    expect((await client.stat('/young')).atime).toBe(now)
  })

  it('is protected from the requests of translators, and from claimed pids', async () => {
    await serve(SINGLE, FILE_LEVEL)
    good(await client.mkdir('/d'))
    await write('/d/f')
    await chmod('/d/f')
    const { top, ctx } = client
    const loc = await client.loc('/d/f')
    const dict = new Dict().setString(STATE, '1/0/0')
    expect(errnoOf(await top.xattrop(ctx, { loc, op: Xattrop.GET_AND_SET, dict }))).toBe(EROFS)
    expect(errnoOf(await client.rmdir('/d', 1))).toBe(EROFS)
    const link = internalFop().setGfid('gfid-req', loc.gfid)
    expect(errnoOf(await client.mknod('/link', 0o100644, link))).toBe(EROFS)
    const flock = { type: LockType.WRLCK, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner: 'o' }
    const lock = { loc, domain: 'dht.file.migrate', command: LockCommand.SETLK, flock }
    expect(errnoOf(await top.inodelk(ctx, lock))).toBe(EROFS)

    client.ctx = { ...ctx, pid: SpecialPid.NO_ROOT_SQUASH }
    expect(errnoOf(await client.unlink('/d/f', internalFop()))).toBe(EROFS)
    const outsider = await graphs.connect(clientVolfile(volume, 'plain'))
    outsider.ctx = { ...ctx, pid: SpecialPid.SELF_HEALD }
    expect(errnoOf(await outsider.unlink('/d/f'))).toBe(EROFS)
    client.ctx = outsider.ctx
    good(await client.unlink('/d/f'))
  })
})

describe.each(
  Object.entries({
    'replica 2': { bricks: 2, counts: { replica: 2 } },
    'replica 3': REPLICATED,
    arbiter: { bricks: 3, counts: { replica: 3, arbiter: 1 } },
  }),
)('a brick of %s that was down at the commit', (_, topology) => {
  let fd: Fd

  beforeEach(async () => {
    await serve(topology, { ...FILE_LEVEL, 'cluster.post-op-delay-secs': '0' })
    await write('/f')
    await write('/other')
    fd = await client.open('/f')
    await graphs.whileDown(1, async () => expect(await chmod('/f')).toBe(0))
    expect(stored('/f')[1]).toBeUndefined()
  })

  it('does not spread a write that the others refuse', async () => {
    const errno = errnoOf(await client.writeFd(fd, 'other data'))
    const before = await client.read('/f')
    const { healer } = client.graph.xlator('gv0-replicate-0') as HealingXlator
    expect(await healer.redundancy.heal(fd.inode.gfid)).toBeUndefined()
    const healed = places('/f').map(place => readFileSync(place, 'utf8'))
    expect([errno, before, ...healed.slice(0, 2)]).toEqual([EROFS, 'data', 'data', 'data'])
  })

  // Replica 2 has no quorum, so a change on one brick may have been acknowledged.
  const leftovers = [
    ['a crashed client has left', ['dirty']],
    ['a GlusterFS client has blamed the others for', ['gv0-client-0', 'gv0-client-2']],
  ] as const
  it.each(topology.bricks === 3 ? leftovers : [])(
    'is healed of a write that %s',
    async (_, counters) => {
      const stale = places('/f')[1]
      writeFileSync(stale, 'other, longer data')
      const once = Buffer.from([0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0])
      for (const name of counters)
        lsetxattr(stale, `${graphs.xattrPrefix}trusted.afr.${name}`, once, 0)
      const { healer } = client.graph.xlator('gv0-replicate-0') as HealingXlator
      expect(await healer.redundancy.heal(fd.inode.gfid)).toBeUndefined()
      const healed = places('/f').map(place => readFileSync(place, 'utf8'))
      expect([await client.read('/f'), ...healed.slice(0, 2)]).toEqual(['data', 'data', 'data'])
    },
  )

  it('does not delete, rename or replace the file', async () => {
    expect(errnoOf(await client.unlink('/f'))).toBe(EROFS)
    expect(errnoOf(await client.rename('/f', '/moved'))).toBe(EROFS)
    expect(errnoOf(await client.rename('/other', '/f'))).toBe(EROFS)
    const counts = ['/f', '/other', '/moved'].map(path => places(path).length)
    expect(counts).toEqual([topology.bricks, topology.bricks, 0])
  })
})

describe('the daemons', () => {
  async function check(): Promise<unknown[]> {
    const { graph } = await graphs.connect(checkGraph(volume).print())
    const checker = checkerOf(graph, { repair: true, sets: [0], stripeWidth: 1 })
    await checker.run()
    expect(checker.progress.state).toBe('completed')
    return checker.progress.findings.map(({ outcome }) => outcome)
  }

  it.each([REPLICATED, DISPERSED])('restore a retained file with its state: %j', async topology => {
    await serve(topology, FILE_LEVEL)
    await write('/f')
    await chmod('/f')
    const [first = '', , last = ''] = places('/f')
    const content = readFileSync(last)
    // One brick has missed the commit, which is no finding.
    lremovexattr(first, graphs.xattrPrefix + STATE)
    expect(await check()).toEqual([])
    await chmod('/f')

    const brick = client.graph.xlator('gv0-client-2')
    const healer = { ...client.ctx, pid: SpecialPid.SELF_HEALD }
    good(await brick.unlink(healer, { loc: await client.present('/f'), xflags: 0 }))
    await set({ 'features.worm': 'on' })
    expect(await check()).toContain('repaired')
    expect(readFileSync(last)).toEqual(content)
    expect(stored('/f')).toEqual(Array(3).fill('3/1000/100\0'))
    const { stat } = good(await brick.stat(healer, { loc: await client.loc('/f') }))
    expect(stat.atime).toBe(now + 1000)
  })

  it('do not undo a commit that the source of a heal lacks', async () => {
    await serve(SINGLE, FILE_LEVEL)
    await write('/f')
    await chmod('/f')
    const user = client.ctx
    client.ctx = { ...user, pid: SpecialPid.SELF_HEALD }
    const loc = inodeLoc(await client.inode('/f'))
    good(await client.top.removexattr(client.ctx, { loc, name: STATE }))
    expect(await setAtime('/f', now)).toBe(0)
    expect((await client.stat('/f')).atime).toBe(now + 1000)
    // A source on which the retention was shortened sends its state first.
    good(await client.setxattr('/f', { [STATE]: Buffer.from('3/10/100\0') }))
    expect(await setAtime('/f', now + 10)).toBe(0)
    expect((await client.stat('/f')).atime).toBe(now + 10)
  })

  it('migrate retained files with their retention', async () => {
    await serve({ bricks: 2 }, FILE_LEVEL)
    const paths = Array.from({ length: 12 }, (_, i) => `/f${i}`)
    for (const path of paths) {
      await write(`${path}.new`)
      good(await client.rename(`${path}.new`, path))
      await chmod(path)
    }
    await set({ 'features.worm': 'on' })
    const { graph } = await graphs.connect(rebalanceVolfile(volume))
    const shares = [0, 1].map(subvolume => ({ subvolume, part: 0, parts: 1 }))
    const job = { kind: 'rebalance', force: true, commitHash: 7, shares } as const
    const rebalancer = rebalancerOf(graph, job)
    await rebalancer?.run()
    expect(rebalancer?.progress).toMatchObject({ state: 'completed', failures: 0, skipped: 0 })
    expect(rebalancer?.progress.files).toBeGreaterThan(0)
    await set({ 'features.worm': 'off' })
    for (const path of paths) {
      expect(errnoOf(await client.unlink(path))).toBe(EROFS)
      expect(stored(path)).toEqual(['3/1000/100\0'])
      expect((await client.stat(path)).atime).toBe(now + 1000)
    }
  })
})
