// Damage planted directly on real bricks, below replicate and disperse.
import * as fs from 'node:fs'
import { arbiter, bitrotStub, BrickServices, SIGNATURE_KEY, VERSION_KEY } from '@ashlar/brick'
import {
  Dict,
  Errno,
  failure,
  gfidText,
  S_IFREG,
  silentLog,
  SpecialPid,
  systemClock,
} from '@ashlar/core'
import { SHARD_DIRECTORY_GFID } from '@ashlar/formats'
import { controlOf } from '@ashlar/host'
import * as sys from '@ashlar/sys'
import {
  BrickSet,
  errnoOf,
  good,
  longCases,
  SeededRandom,
  sized,
  type TestVolume,
  until,
} from '@ashlar/testkit'
import { disperse, HEAL_CTX, healerOf, RepairWatch, replicate } from '@ashlar/xlators'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { Checker } from './checker.ts'
import { loneBrick } from './lone-brick.ts'

const SHAPES = {
  'replica 2': { count: 2, top: replicate, options: {} },
  'replica 3': { count: 3, top: replicate, options: {} },
  arbiter: { count: 3, top: replicate, options: { 'arbiter-count': '1' } },
  '2+1': { count: 3, top: disperse, options: { redundancy: '1' } },
  '4+2': { count: 6, top: disperse, options: { redundancy: '2' } },
}
const SETTINGS = {
  signingSeconds: 0,
  signerFiles: 4,
  scrubFiles: 4,
  scrubSeconds: 3600,
  paused: false,
  compared: true,
}
const rng = new SeededRandom(1, 'content')
const FILES = {
  '/small': rng.bytes(1500).toString('hex'),
  '/d/large': rng.bytes(150_000).toString('hex'),
  '/d/other': 'other',
  '/d/tree/inner': 'inner',
}
const enabledStub = {
  ...bitrotStub,
  options: { bitrot: { ...bitrotStub.options.bitrot, default: 'on' } },
}

let bricks: BrickSet
afterEach(() => bricks.stop())

async function start(shape: keyof typeof SHAPES, signed = false) {
  const { count, top, options } = SHAPES[shape]
  const isArbiter = (index: number) => shape === 'arbiter' && index === 2
  bricks = await BrickSet.start({
    count,
    layers: n => (isArbiter(n) ? [arbiter, enabledStub] : [enabledStub]),
  })
  const join = () => bricks.join(top, options)
  const writer = await join()
  for (const path of ['/d', '/d/tree']) good(await writer.volume.mkdir(path))
  for (const [path, text] of Object.entries(FILES)) await writer.volume.write(path, text)
  good(await writer.volume.symlink('/d/link', 'large'))
  await bricks.leave(writer)
  const daemon = await join()
  const { redundancy } = healerOf(daemon.top)!
  const dataBricks = [...bricks.roots.keys()].filter(n => !isArbiter(n))
  const at = (index: number, path: string) => `${bricks.roots[index]}${path}`
  const bitrot = (index: number, scrub = false) =>
    controlOf(bricks.brick(index).graph, 'features/bitrot-stub')!.bitrot({
      settings: SETTINGS,
      scrub,
    })
  const isSigned = (n: number, path: string) =>
    bricks.xattr(n, path, 'trusted.bit-rot.signature')?.subarray(1, 9).toString('hex') ===
    (bricks.xattr(n, path, 'trusted.bit-rot.version')?.subarray(0, 8).toString('hex') ?? '')
  const allSigned = () =>
    until('all files are signed', 10_000, () =>
      dataBricks.every(n => bitrot(n) && Object.keys(FILES).every(path => isSigned(n, path))),
    )
  if (signed) await allSigned()
  const env = { clock: systemClock, log: silentLog } as never
  const gfidOf = (index: number, path: string) =>
    bricks.xattr(index, path, 'trusted.gfid')!.latin1Slice() as never
  const checker = (repair: boolean, from?) => {
    return new Checker(
      { env, sets: [redundancy], job: { repair, sets: [0], stripeWidth: 1 } },
      from,
    )
  }
  return {
    at,
    join,
    daemon,
    bitrot,
    checker,
    allSigned,
    isSigned,
    watch: () => new RepairWatch(redundancy).run(dataBricks, () => false),
    gfidOf,
    blame: (gfid: never, members: number) =>
      redundancy.set.withInode(gfid, S_IFREG, inode =>
        redundancy.blame(HEAL_CTX, inode, 'data', members),
      ),
    /** The self-heal daemon's heal of one file. */
    heal: (path: string) => redundancy.heal(gfidOf(0, path)),
    /** Takes each brick for a set, and repairs the second, as its server would. */
    repairSecond: async (stripeWidth: number) => {
      const { self, children } = redundancy.set
      const sets = children.map(child => loneBrick(self, child))
      const run = new Checker({ env, sets, job: { repair: true, sets: [1], stripeWidth } })
      await run.run()
      return run.progress.findings.map(({ kind, outcome }) => `${kind} ${outcome}`)
    },
    handle: (index: number, path: string) => {
      const gfid = gfidText(gfidOf(index, path))
      return at(index, `/.glusterfs/${gfid.slice(0, 2)}/${gfid.slice(2, 4)}/${gfid}`)
    },
    flip: (index: number, path: string, ...offsets: number[]) => {
      const data = fs.readFileSync(at(index, path))
      for (const offset of offsets) data[offset] ^= 0xff
      fs.writeFileSync(at(index, path), data, { flag: 'r+' })
    },
    check: async (repair = false) => {
      const run = checker(repair)
      await run.run()
      expect(run.progress.state).toBe('completed')
      return run.progress.findings
        .map(
          ({ kind, path, bricks, outcome }) =>
            `${kind} ${path} ${bricks.map(b => b.at(-1)).join('')} ${outcome}`,
        )
        .sort()
    },
    scrub: async () => {
      for (const n of dataBricks) bitrot(n, true)
      await until('the scrub ends', 10_000, () => dataBricks.every(n => !bitrot(n).scrubbing))
      return dataBricks.map(n => bitrot(n).errors)
    },
    /** The contents of the files that brick `index` has set aside. */
    aside: (index: number) =>
      fs
        .readdirSync(at(index, '/.glusterfs/set-aside'), { recursive: true, withFileTypes: true })
        .filter(entry => entry.isFile())
        .map(entry => fs.readFileSync(`${entry.parentPath}/${entry.name}`, 'latin1')),
    /** As if another program had served the brick since the signing. */
    makeForeign: (index: number, path: string) => {
      const version = bricks.xattr(index, path, VERSION_KEY)!.fill(1, 8)
      sys.lsetxattr(at(index, path), VERSION_KEY, version, 0)
    },
    /** What brick `index` holds. */
    contents: (index: number) => {
      const below = fs
        .readdirSync(at(index, '/d'), { recursive: true, encoding: 'utf8' })
        .map(name => `d/${name}`)
      const names = [...fs.readdirSync(at(index, '')), ...below]
      return names
        .filter(name => !name.startsWith('.glusterfs'))
        .sort()
        .map(name => {
          const { mode, uid } = fs.lstatSync(at(index, `/${name}`))
          const isFile = (mode & 0o170000) === 0o100000
          return [name, mode, uid, isFile && fs.readFileSync(at(index, `/${name}`), 'hex')]
        })
    },
  }
}

const describeAsRoot = describe.skipIf(process.getuid!() !== 0)

describeAsRoot('a check', () => {
  test.each([
    ['replica 3', false],
    ['4+2', false],
    ...longCases(['arbiter', true] as const),
    ['2+1', true],
  ] as const)('finds and repairs the damage of one brick of %s', async (shape, signed) => {
    const { at, check, contents, flip, handle } = await start(shape, signed)
    expect(await check()).toEqual([])
    const before = contents(1)
    // Equal errors in two chunks of a fragment.
    flip(1, '/d/large', 7, 7 + 512)
    fs.truncateSync(at(1, '/small'), 100)
    fs.rmSync(handle(1, '/d/other'))
    fs.rmSync(at(1, '/d/other'))
    fs.rmSync(at(1, '/d/tree'), { recursive: true })
    fs.chownSync(at(1, '/d'), 7, 7)
    fs.writeFileSync(at(1, '/d/stray'), 'stray')
    fs.rmSync(at(1, '/d/link'))
    fs.writeFileSync(at(1, '/d/link'), 'not a link')
    const damaged = contents(1)
    const findings = ['attributes /d', 'data /d/large', 'data /small', 'extra /d/stray']
    findings.push('identity /d/link', 'missing /d/other', 'missing /d/tree')
    expect(await check()).toEqual(findings.map(each => `${each} 1 found`))
    expect(contents(1)).toEqual(damaged)
    expect(await check(true)).toEqual(findings.map(each => `${each} 1 repaired`))
    expect(contents(1)).toEqual(before)
    expect(await check()).toEqual([])
    const kept = fs.readdirSync(at(1, '/.glusterfs/set-aside'), { recursive: true }) as string[]
    const stray = kept.find(name => name.endsWith('/stray'))
    expect(fs.readFileSync(at(1, `/.glusterfs/set-aside/${stray}`), 'utf8')).toBe('stray')
  })

  test('overwrites nothing without a signature or a majority', async () => {
    const { at, check, contents, flip, handle } = await start('replica 3')
    flip(0, '/d/large', 1)
    flip(1, '/d/large', 299_000)
    fs.rmSync(handle(0, '/small'))
    fs.rmSync(at(0, '/small'))
    flip(1, '/small', 1)
    const damaged = [0, 1, 2].map(contents)
    expect(await check(true)).toEqual([
      'data /d/large 012 unrepaired',
      'missing /small 0 unrepaired',
    ])
    expect([0, 1, 2].map(contents)).toEqual(damaged)
  })

  test.each(['2+1', ...longCases('arbiter', 'replica 2')] as const)(
    'cannot tell which brick of %s is wrong without signatures',
    async shape => {
      const { check, contents, flip } = await start(shape)
      flip(1, '/small', 1)
      const damaged = [0, 1].map(contents)
      expect(await check(true)).toEqual([expect.stringMatching(/^data \/small 012? unrepaired$/)])
      expect([0, 1].map(contents)).toEqual(damaged)
    },
  )

  test('lets no heal of attributes delete an undecided entry of a disperse set', async () => {
    const { at, check } = await start('4+2')
    await bricks.write('/d/half', 'half', [0, 1, 2])
    fs.chownSync(at(1, '/d'), 7, 7)
    expect(await check(true)).toEqual([
      'attributes /d 1 unrepaired',
      'missing /d/half 345 unrepaired',
    ])
    expect(fs.existsSync(at(0, '/d/half'))).toBe(true)
  })

  test('lets a signature outvote two replicas that are damaged alike', async () => {
    const { at, check, flip } = await start('replica 3', true)
    for (const index of [0, 1]) flip(index, '/small', 1)
    expect(await check(true)).toEqual(['data /small 01 repaired'])
    expect(fs.readFileSync(at(0, '/small'), 'utf8')).toBe(FILES['/small'])
  })

  test('repairs handles and a rename on one brick, and leaves pending heals alone', async () => {
    const { at, check, contents, flip, handle } = await start('replica 3')
    const before = contents(0)
    fs.rmSync(handle(0, '/d/other'))
    fs.renameSync(at(0, '/d/tree'), at(0, '/moved'))
    await bricks.write('/orphan', 'lost', [2])
    fs.rmSync(at(2, '/orphan'))
    flip(1, '/small', 1)
    await bricks.blame(0, '/small', 1, [1, 0, 0])
    expect(await check(true)).toEqual([
      'extra /moved 0 repaired',
      'handle /d/other 0 repaired',
      'missing /d/tree 0 repaired',
      'orphan /orphan 2 repaired',
    ])
    expect(await check()).toEqual([])
    expect(contents(0)).toEqual(before)
    expect(fs.readFileSync(at(1, '/small'), 'utf8')).not.toBe(FILES['/small'])
  })

  test.for(['replica 3', '2+1'] as const)(
    'finds nothing on %s under load',
    { timeout: 600_000 },
    async (shape, { signal }) => {
      const { check, join } = await start(shape)
      let going = true
      const work = async (seed: number) => {
        const { volume } = await join()
        const random = new SeededRandom(seed, 'load')
        const path = () => `/d/${random.pick(['a', 'b', 'c', 'tree/a', 'e', 'e/a'])}`
        const actions = [
          () => volume.write(path(), 'x'.repeat(random.integer(90_000))),
          () => volume.write(path(), 'y'.repeat(random.integer(9000))),
          () => volume.rename(path(), path()),
          () => volume.link(path(), path()),
          () => volume.unlink(path()),
          () => volume.mkdir(path()),
          () => volume.rmdir(path()),
          () => volume.setxattr(path(), { 'user.a': random.bytes(4) }),
        ]
        // After a timeout the bricks stop, and actions fail without yielding to the event loop.
        while (going && !signal.aborted)
          await Promise.resolve(random.pick(actions)()).catch(() => undefined)
      }
      const workers = [work(1), work(2)]
      try {
        for (let round = 0; round < sized(2, 300); round++) expect(await check(true)).toEqual([])
      } finally {
        going = false
        await Promise.all(workers)
      }
    },
  )

  test.each(['shard', ...longCases('piece')])(
    'keeps a %s whose file has lost only its handle, on another set',
    async kind => {
      const { at, gfidOf, handle, repairSecond } = await start('replica 2')
      let part = '/small'
      if (kind === 'shard') {
        await bricks.write('/base', 'first block', [0])
        const xdata = new Dict().setGfid('gfid-req', SHARD_DIRECTORY_GFID)
        for (const index of [0, 1]) good(await bricks.brick(index).mkdir('/.shard', 0o755, xdata))
        part = `/.shard/${gfidText(gfidOf(0, '/base'))}.1`
        await bricks.write(part, 'second block', [1])
      }
      fs.rmSync(handle(0, kind === 'shard' ? '/base' : part))
      expect(await repairSecond(kind === 'shard' ? 1 : 2)).toEqual([`${kind} unrepaired`])
      expect(fs.existsSync(at(1, part))).toBe(true)
    },
  )

  test('sets aside an outvoted fragment, and the data and entries of an outdated brick', async () => {
    const { aside, at, check, contents, flip } = await start('4+2')
    const before = contents(1)
    for (const path of ['/small', '/d/other']) flip(1, path, 1)
    await bricks.write('/d/tree/own', 'only here', [1])
    for (const path of ['/d/tree', '/d/other'])
      sys.lsetxattr(at(1, path), 'trusted.ec.version', Buffer.alloc(16), 0)
    const doomed = ['/small', '/d/other', '/d/tree/own'].map(path =>
      fs.readFileSync(at(1, path), 'latin1'),
    )
    expect(await check(true)).toEqual([
      'data /small 1 repaired',
      'outdated /d/other 1 repaired',
      'outdated /d/tree 1 repaired',
    ])
    expect(contents(1)).toEqual(before)
    expect(aside(1).sort()).toEqual(doomed.sort())
  })

  test.each([5000, ...longCases(2 ** 30 + 1)])(
    'sets aside an outvoted replica of %d bytes, or else leaves it',
    async size => {
      const { at, check } = await start('replica 3')
      const home = at(1, '/.glusterfs/set-aside')
      fs.truncateSync(at(1, '/small'), size)
      fs.writeFileSync(home, 'in the way')
      expect(await check(true)).toEqual(['data /small 1 unrepaired'])
      fs.rmSync(home)
      expect(await check(true)).toEqual(['data /small 1 repaired'])
      const kept = fs.readdirSync(home, { recursive: true, encoding: 'utf8' })
      expect(kept.map(name => fs.statSync(`${home}/${name}`).size)).toContain(size)
    },
    120_000,
  )

  test('resumes after its checkpoint', async () => {
    const { checker, flip, handle } = await start('replica 3')
    const paths = Object.keys(FILES).sort((a, b) => (handle(0, a) < handle(0, b) ? -1 : 1))
    for (const path of paths) flip(0, path, 1)
    const after = handle(0, paths[1]).slice(-36)
    const run = checker(false, { ...checker(false).checkpoint, after })
    await run.run()
    expect(run.progress.findings.map(({ path }) => path).sort()).toEqual(paths.slice(2).sort())
  })
})

describeAsRoot('a scrub', () => {
  test.each(['replica 2', '2+1', ...longCases('replica 3', 'arbiter', '4+2')] as const)(
    'keeps clients away from a damaged brick of %s, which is then repaired',
    async shape => {
      const { at, bitrot, contents, flip, join, scrub, watch, allSigned } = await start(shape, true)
      const before = contents(0)
      flip(0, '/d/large', 1)
      expect((await scrub()).slice(0, 2)).toEqual([1, 0])
      expect(bitrot(0).damaged).toMatchObject([{ path: '/d/large', reason: null }])
      expect(fs.readdirSync(at(0, '/.glusterfs/quarantine'))).toHaveLength(2)
      await expect(bricks.brick(0).read('/d/large')).rejects.toThrow()
      expect(await (await join()).volume.read('/d/large')).toBe(FILES['/d/large'].slice(0, 65_536))
      await watch()
      expect(contents(0)).toEqual(before)
      expect(bitrot(0)).toMatchObject({ damaged: [], repaired: 1, repairs: [{ path: '/d/large' }] })
      await allSigned()
      expect((await scrub()).slice(0, 2)).toEqual([0, 0])
    },
  )

  test('overwrites nothing without a verified source', async () => {
    const { bitrot, contents, flip, scrub, watch } = await start('replica 2', true)
    for (const index of [0, 1]) flip(index, '/small', 1)
    const damaged = [0, 1].map(contents)
    expect(await scrub()).toEqual([1, 1])
    await watch()
    expect([0, 1].map(contents)).toEqual(damaged)
    expect(bitrot(0).damaged).toMatchObject([
      { path: '/small', reason: expect.stringMatching(/no signature/) },
    ])
    const fd = await bricks.brick(0).open('/small')
    expect(errnoOf(await bricks.brick(0).writeFd(fd, 'x'))).toBe(Errno.EIO)
    fd.unref()
    good(await bricks.brick(0).unlink('/small'))
    expect(bitrot(0).damagedCount).toBe(0)
  })

  test.each(['replica 3', ...longCases('replica 2', 'arbiter')] as const)(
    'keeps a heal from giving the good replicas of %s the size of a damaged one',
    async shape => {
      const { at, contents, heal, scrub, watch } = await start(shape, true)
      const before = contents(1)
      fs.appendFileSync(at(0, '/small'), 'garbage')
      await scrub()
      await heal('/small')
      expect(contents(1)).toEqual(before)
      await watch()
      expect([0, 1].map(contents)).toEqual([before, before])
    },
  )

  test('lets a heal that is pending take the other good replica for its source', async () => {
    const { at, contents, flip, gfidOf, heal, scrub, watch } = await start('replica 3', true)
    const before = contents(2)
    // The replica that a heal would otherwise read.
    const damaged = (gfidOf(0, '/small') as string).charCodeAt(15) % 2
    flip(damaged, '/small', 1)
    await scrub()
    for (const index of [0, 1]) await bricks.blame(index, '/small', 2, [1, 0, 0])
    fs.truncateSync(at(2, '/small'), 0)
    expect(await heal('/small')).toBeUndefined()
    await watch()
    expect([0, 1, 2].map(contents)).toEqual([before, before, before])
  })

  test('leaves a stale replica as it is while the only current one is damaged', async () => {
    const { at, heal, scrub } = await start('replica 2', true)
    fs.truncateSync(at(0, '/small'), 10)
    await scrub()
    await bricks.blame(0, '/small', 1, [1, 0, 0])
    const reason = await heal('/small')
    expect(fs.readFileSync(at(1, '/small'), 'utf8')).toBe(FILES['/small'])
    expect(reason).toMatch(/does not match its signature/)
  })

  test.each(['2+1', ...longCases('replica 3')] as const)(
    'does not take the bricks of %s that a heal has filled from the damage for a source',
    async shape => {
      const { allSigned, at, bitrot, flip, gfidOf, heal, scrub, watch, blame } = await start(
        shape,
        true,
      )
      flip(0, '/small', 1)
      await blame(gfidOf(0, '/small'), shape === '2+1' ? 0b100 : 0b110)
      // The heal must not see the signature, like that of GlusterFS or of an earlier release.
      const signature = bricks.xattr(0, '/small', SIGNATURE_KEY)!
      sys.lremovexattr(at(0, '/small'), SIGNATURE_KEY)
      expect(await heal('/small')).toBeUndefined()
      sys.lsetxattr(at(0, '/small'), SIGNATURE_KEY, signature, 0)
      await allSigned()
      expect(await scrub()).toEqual([1, 0, 0])
      await watch()
      expect(bitrot(0)).toMatchObject({ repaired: 0, damaged: [{ path: '/small' }] })
    },
  )

  test.each(['arbiter', ...longCases('replica 2', '2+1', '4+2')] as const)(
    'keeps what a client writes to a damaged file of %s',
    async shape => {
      const { bitrot, check, flip, heal, join, scrub, watch } = await start(shape, true)
      flip(0, '/small', 200)
      await scrub()
      const writer = await join()
      const fd = await writer.volume.open('/small')
      good(await writer.volume.writeFd(fd, 'new'))
      fd.unref()
      await bricks.leave(writer)
      expect(await heal('/small')).toBeUndefined()
      await watch()
      expect(bitrot(0).damaged).toEqual([])
      expect(await check()).toEqual([])
      expect(await (await join()).volume.read('/small')).toBe(`new${FILES['/small'].slice(3)}`)
    },
  )

  test('does not take an older replica with a valid signature for a source', async () => {
    const { at, flip, scrub, watch, allSigned } = await start('replica 2', true)
    await bricks.overwrite(0, '/small', 'newer')
    await allSigned()
    flip(0, '/small', 100)
    expect(await scrub()).toEqual([1, 0])
    await watch()
    expect(fs.readFileSync(at(0, '/small'), 'utf8')).toMatch(/^newer/)
  })

  test('signs again what another program has changed without raising the version', async () => {
    const { at, bitrot, flip, join, scrub, watch, allSigned } = await start('replica 2', true)
    for (const index of [0, 1]) {
      const version = bricks.xattr(index, '/small', 'trusted.bit-rot.version')!.fill(1, 8)
      sys.lsetxattr(at(index, '/small'), 'trusted.bit-rot.version', version, 0)
      fs.writeFileSync(at(index, '/small'), 'changed')
    }
    expect(await scrub()).toEqual([0, 0])
    expect(await (await join()).volume.read('/small')).toBe('changed')
    await watch()
    await allSigned()
    expect(bitrot(0)).toMatchObject({ errors: 0, repaired: 0, damaged: [] })
    flip(0, '/small', 1)
    expect(await scrub()).toEqual([1, 0])
  })

  test('frees a marked file that matches its signature again', async () => {
    const { bitrot, flip, isSigned, scrub } = await start('replica 2', true)
    flip(0, '/small', 1)
    expect([await scrub(), await scrub()]).toEqual([
      [1, 0],
      [1, 0],
    ])
    flip(0, '/small', 1)
    expect(await scrub()).toEqual([0, 0])
    expect([bitrot(0).damaged, isSigned(0, '/small')]).toEqual([[], true])
    expect(await bricks.brick(0).read('/small')).toBe(FILES['/small'])
  })

  test('skips a file until it is closed and signed again', async () => {
    const { allSigned, bitrot, isSigned, scrub } = await start('replica 2', true)
    const fd = await bricks.brick(0).open('/small')
    good(await bricks.brick(0).writeFd(fd, 'changed'))
    expect(await scrub()).toEqual([0, 0])
    expect(bitrot(0)).toMatchObject({ files: 3, skipped: 1 })
    expect(isSigned(0, '/small')).toBe(false)
    fd.unref()
    await allSigned()
  })
})

describeAsRoot('a heal', () => {
  test.each([
    ['replica 3', 'own'],
    ...longCases(['replica 3', 'foreign'], ['4+2', 'own']),
    ['4+2', 'foreign'],
  ] as const)(
    'of %s avoids a source that fails its %s signature before any scrub',
    async (shape, origin) => {
      const { at, blame, contents, daemon, flip, gfidOf, heal, makeForeign, watch } = await start(
        shape,
        true,
      )
      const before = [0, 1, 2].map(contents)
      // The brick that the heal would read. Of 4+2, it reads four of the other five.
      const firstRead = async (path: string) => {
        let first: number | undefined
        for (const n of [0, 1])
          daemon
            .faultInjector(n)
            .interfere(fop =>
              fop === 'readv' ? ((first ??= n), failure(Errno.EMFILE)) : undefined,
            )
        await heal(path)
        for (const n of [0, 1]) daemon.faultInjector(n).interfere(undefined)
        return first!
      }
      for (const path of ['/small', '/d/large']) {
        await blame(gfidOf(0, path), 0b100)
        fs.truncateSync(at(2, path), 0)
        const damaged = await firstRead(path)
        flip(damaged, path, 1)
        if (origin === 'foreign') makeForeign(damaged, path)
        expect(await heal(path)).toBeUndefined()
      }
      expect(contents(2)).toEqual(before[2])
      await watch()
      expect([0, 1, 2].map(contents)).toEqual(before)
    },
  )

  test.each(['replica 2', 'arbiter', '2+1'] as const)(
    'of %s reports that its only source is damaged',
    async shape => {
      const { bitrot, blame, flip, gfidOf, heal, watch } = await start(shape, true)
      flip(0, '/small', 1)
      await blame(gfidOf(0, '/small'), 0b10)
      expect(await heal('/small')).toMatch(/does not match its signature|cannot be decoded/)
      await watch()
      expect(bitrot(0).damaged).toMatchObject([
        { path: '/small', reason: 'the other bricks lack its current data' },
      ])
    },
  )

  test.each(['replica 2', '2+1'] as const)(
    'of %s is not held up by stale foreign signatures',
    async shape => {
      const { at, blame, contents, gfidOf, heal, makeForeign } = await start(shape, true)
      const before = contents(1)
      makeForeign(0, '/small')
      sys.lsetxattr(
        at(0, '/small'),
        SIGNATURE_KEY,
        bricks.xattr(0, '/small', SIGNATURE_KEY)!.fill(1, 9),
        0,
      )
      await blame(gfidOf(0, '/small'), 0b10)
      fs.truncateSync(at(1, '/small'), 0)
      expect(await heal('/small')).toBeUndefined()
      expect(contents(1)).toEqual(before)
    },
  )

  test('reads the other good replica where its source is unreadable', async () => {
    const { at, blame, contents, daemon, gfidOf, heal } = await start('replica 3')
    for (const injector of [0, 1].map(index => daemon.faultInjector(index))) {
      await blame(gfidOf(0, '/small'), 0b100)
      fs.truncateSync(at(2, '/small'), 0)
      injector.interfere(fop => (fop === 'readv' ? failure(Errno.EIO) : undefined))
      expect(await heal('/small')).toBeUndefined()
      injector.interfere(undefined)
      expect(contents(2)).toEqual(contents(0))
    }
  })

  test('without blame follows the majority, as reads do, and sets the other replica aside', async () => {
    const { aside, at, contents, daemon, heal } = await start('replica 3')
    const before = contents(1)
    const grown = `garbage${FILES['/small']}`
    fs.writeFileSync(at(0, '/small'), grown)
    const reader = await bricks.join(replicate, { 'data-self-heal': 'off' })
    expect(await reader.volume.read('/small')).toBe(FILES['/small'])
    // The first heal is interrupted when the sizes are already equal.
    daemon.faultInjector(0).interfere(fop => (fop === 'writev' ? failure(Errno.ENOSPC) : undefined))
    expect(await heal('/small')).toMatch(/full/)
    daemon.faultInjector(0).interfere(undefined)
    expect(await heal('/small')).toBeUndefined()
    expect([0, 1, 2].map(contents)).toEqual([before, before, before])
    expect(aside(0)).toEqual([grown])
  })

  test('of replica 2 loses no data of a replica that blames itself, or is just shorter', async () => {
    const { aside, at, contents, heal } = await start('replica 2')
    fs.appendFileSync(at(1, '/d/tree/inner'), 'garbage')
    fs.writeFileSync(at(0, '/d/other'), 'newer')
    await bricks.blame(0, '/d/other', 0, [1, 0, 0])
    for (const index of [0, 1]) await bricks.write(`/d/own-${index}`, '', [index])
    for (const [on, blamed] of [
      [0, 0],
      [0, 1],
      [1, 0],
    ])
      await bricks.blame(on, '/d', blamed, [0, 0, 1])
    for (const path of ['/d/tree/inner', '/d/other', '/d']) expect(await heal(path)).toBeUndefined()
    expect(contents(0)).toEqual(contents(1))
    expect(fs.readdirSync(at(0, '/d'))).toEqual(expect.arrayContaining(['own-0', 'own-1']))
    expect(aside(0).sort()).toEqual(['inner', 'newer'])
  })
})

describeAsRoot.each(['replica 2', '2+1'] as const)('a damaged brick of %s', shape => {
  test('gives rebalance and geo-replication no data', async () => {
    const { flip, join } = await start(shape, true)
    const { volume } = await join()
    for (const [n, [path, text]] of Object.entries(FILES).entries()) {
      flip(n % 2, path, 1)
      const pid = n < 2 ? SpecialPid.DEFRAG : SpecialPid.GSYNCD
      const read = async (on: TestVolume) => {
        const fd = on.graph.anonymousFd((await on.loc(path)).inode, 0)
        return on.top.readv({ ...on.ctx, pid }, { fd, size: 5, offset: 0, flags: 0 })
      }
      expect(good(await read(volume)).data.toString()).toBe(text.slice(0, 5))
      expect(errnoOf(await read(bricks.brick(n % 2)))).toBe(Errno.EIO)
    }
  })
})

test('reports an object whose lookup fails, and checks the others', async () => {
  const { flip, check, daemon, gfidOf } = await start('replica 3')
  for (const path of ['/small', '/d/other']) flip(1, path, 0)
  const child = healerOf(daemon.top)!.redundancy.set.child(0)
  const [{ lookup }, bad] = [child, gfidOf(0, '/small')]
  using _lookup = vi
    .spyOn(child, 'lookup')
    .mockImplementation(async (ctx, args) =>
      args.loc.gfid === bad ? failure(Errno.EIO) : lookup(ctx, args),
    )
  expect(await check()).toEqual([
    'data /d/other 1 found',
    `data <gfid:${gfidText(bad)}> 012 unrepaired`,
  ])
})

test('reports an object that a brick cannot summarize, and checks the others', async () => {
  const { flip, check, gfidOf } = await start('replica 3')
  flip(1, '/d/other', 0)
  const bad = gfidText(gfidOf(0, '/small'))
  const { xattrs } = bricks.brick(0).graph.services(BrickServices).storage!.brick
  const list = xattrs.list.bind(xattrs)
  using _list = vi
    .spyOn(xattrs, 'list')
    .mockImplementation(path => (String(path).endsWith(bad) ? -Errno.EIO : list(path)))
  expect(await check()).toEqual(['data /d/other 1 found', `data <gfid:${bad}> 0 unrepaired`])
})
