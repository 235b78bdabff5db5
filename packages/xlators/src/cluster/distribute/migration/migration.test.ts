/** A client of two bricks while a scripted migrator takes the steps of GlusterFS's rebalance. */

import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { locks, posix } from '@ashlar/brick'
import {
  defineXlator,
  Dict,
  entryLoc,
  Errno,
  failure,
  type Fd,
  Iatt,
  inodeLoc,
  internalFop,
  KEEP_MARKS,
  KeepMarks,
  LINKTO_KEY,
  LockCommand,
  LockType,
  MdataFlag,
  OpenFlag,
  SetAttr,
  SpecialPid,
  stepsOf,
} from '@ashlar/core'
import { LOCK_FREEZE } from '@ashlar/formats'
import { xlators } from '@ashlar/host'
import { socketCalls } from '@ashlar/sys'
import { errnoOf, good, SocketBrick, TestVolume, until } from '@ashlar/testkit'
import { tcpNetwork } from '@ashlar/transport'
import { expect, it, onTestFinished } from 'vitest'
import { NameHash } from '../hash.ts'

const WHOLE = { whence: 0, start: 0n, len: 0n, pid: 1, lkOwner: 'owner', type: LockType.WRLCK }

async function setUp(flags: number = OpenFlag.RDWR, above = []) {
  const home = mkdtempSync(`${tmpdir()}/ashlar-migration-`)
  const bricks: SocketBrick[] = []
  for (const i of [0, 1]) {
    mkdirSync(`${home}/${i}`)
    bricks.push(
      await SocketBrick.start({
        layers: [[posix, { directory: `${home}/${i}` }], locks, ...above],
      }),
    )
  }
  const clients = bricks.map(
    ({ address }, i) => `volume c${i}
      type protocol/client
      option remote-host ${address.host}
      option remote-port ${address.port}
      option remote-subvolume /b
    end-volume\n`,
  )
  const client = await TestVolume.start({
    definitions: xlators.values(),
    env: { network: tcpNetwork(socketCalls) },
    volfile: `${clients.join('')}volume dht\ntype cluster/distribute\nsubvolumes c0 c1\nend-volume`,
  })
  onTestFinished(async () => {
    await client.stop()
    for (const brick of bricks) await brick.stop()
    rmSync(home, { recursive: true })
  })
  await until('the bricks', 8000, () => client.events.some(({ kind }) => kind === 'child-up'))
  good(await client.lookup('/'))
  const { gfid } = await client.write('/f', '0123456789')
  const fd = await client.open('/f', flags)
  const direct = await Promise.all(bricks.map(brick => brick.mount()))
  let from = statSync(`${home}/0/f`, { throwIfNoEntry: false }) === undefined ? 1 : 0
  const [source, destination] = [() => direct[from]!, () => direct[1 - from]!]
  const chmod = async (on: TestVolume, mode: number) =>
    good(await on.setattr('/f', SetAttr.MODE, { mode }))
  const migrateLock = async (type: number) => {
    const args = {
      domain: 'dht.file.migrate',
      command: LockCommand.SETLK,
      flock: { ...WHOLE, type },
    }
    good(await source().top.inodelk(source().ctx, { loc: locked!, ...args }))
  }
  let locked: ReturnType<typeof inodeLoc> | undefined
  const migrator = {
    /** Phase 1, with all data copied. */
    async begin() {
      locked = await source().loc('/f')
      await migrateLock(LockType.WRLCK)
      const xdata = internalFop().setGfid('gfid-req', gfid).setString(LINKTO_KEY, `c${from}`)
      good(await destination().mknod('/f', 0o101000, xdata))
      good(await source().setxattr('/f', { [LINKTO_KEY]: Buffer.from(`c${1 - from}`) }))
      await chmod(source(), 0o3644)
      const target = await destination().open('/f')
      good(await destination().writeFd(target, await source().read('/f')))
      target.unref()
    },
    /** Phase 2; the stub is still there. */
    async switchOver() {
      await chmod(destination(), (await source().stat('/f')).mode & 0o777)
      await chmod(source(), 0o1000)
      good(await source().top.truncate(source().ctx, { loc: locked!, offset: 0 }))
      const loc = await destination().loc('/f')
      good(await destination().top.removexattr(destination().ctx, { loc, name: LINKTO_KEY }))
      await migrateLock(LockType.UNLCK)
    },
    die: () => migrateLock(LockType.UNLCK),
    async finish() {
      good(await source().unlink('/f'))
      from = 1 - from
    },
    async run() {
      await migrator.begin()
      await migrator.switchOver()
      await migrator.finish()
    },
  }
  const read = async (by: Fd) =>
    good(await client.top.readv(client.ctx, { fd: by, size: 99, offset: 0, flags: 0 }))
  const onDisk = (index: number) => readFileSync(`${home}/${index}/f`, 'latin1')
  return { client, fd, migrator, read, onDisk, bricks, direct, first: from, second: 1 - from }
}

it('names the subvolume to which a name hashes', async () => {
  const { client, first } = await setUp()
  const key = 'dht.file.hashed-subvol.f'
  expect(good(await client.getxattr('/', key)).dict.getString(key)).toBe(`c${first}`)
  expect(errnoOf(await client.getxattr('/f', key))).toBe(Errno.ENODATA)
})

it('repeats changes on the destination during phase 1, and hides the marks', async () => {
  const { client, fd, migrator, onDisk, first, second, direct } = await setUp()
  const { top, ctx } = client
  await migrator.begin()
  expect(good(await client.writeFd(fd, 'ab', 1)).poststat.mode & 0o7777).toBe(0o644)
  good(await top.ftruncate(ctx, { fd, offset: 8 }))
  good(await top.zerofill(ctx, { fd, offset: 4, length: 1 }))
  const appender = await client.open('/f', OpenFlag.WRONLY | OpenFlag.APPEND)
  good(await client.writeFd(appender, '+', 0))
  good(await client.setxattr('/f', { 'user.a': Buffer.from('1') }))
  expect([onDisk(first), onDisk(second)]).toEqual(['0ab3\x00567+', '0ab3\x00567+'])
  expect(good(await direct[second]!.getxattr('/f', 'user.a')).dict.getString('user.a')).toBe('1')
  const listed = (await client.list('/')).filter(({ name }) => name === 'f')
  const stats = [
    good(await client.lookup('/f')).stat,
    await client.stat('/f'),
    ...listed.map(each => each.stat),
  ]
  expect(stats.map(({ mode }) => mode & 0o7777)).toEqual([0o644, 0o644, 0o644])
})

it("truncates the destination for O_TRUNC, and fails the migrator's later writes", async () => {
  const { client, migrator, onDisk, second, direct } = await setUp()
  await migrator.begin()
  await client.open('/f', OpenFlag.WRONLY | OpenFlag.TRUNC)
  expect(onDisk(second)).toBe('')
  const on = direct[second]!
  const xdata = new Dict().setInt('glusterfs.avoid.overwrite', 1)
  const write = { fd: await on.open('/f'), data: Buffer.from('old'), offset: 0, flags: 0, xdata }
  expect(errnoOf(await on.top.writev(on.ctx, write))).toBe(Errno.EBUSY)
})

it.each(['stub', 'unlinked', 'migrated back'])('an open file follows its data: %s', async stage => {
  const { client, fd, migrator, read, onDisk, first, second } = await setUp()
  await migrator.begin()
  await migrator.switchOver()
  if (stage !== 'stub') await migrator.finish()
  if (stage === 'migrated back') {
    await read(fd)
    await migrator.run()
  }
  expect(good(await client.top.seek(client.ctx, { fd, offset: 0, what: 1 })).offset).toBe(10)
  good(await client.writeFd(fd, 'ab'))
  expect((await read(fd)).data.toString()).toBe('ab23456789')
  expect(onDisk(stage === 'migrated back' ? first : second)).toBe('ab23456789')
})

it('does not take a stub for the file when its linkto xattr cannot be read', async () => {
  let unreadable = false
  const disk = defineXlator({
    type: 'test/disk',
    options: {},
    create: self => ({
      fgetxattr: async (ctx, args) =>
        unreadable ? failure(Errno.EIO) : self.child.fgetxattr(ctx, args),
    }),
  })
  const { client, fd, migrator, direct, second } = await setUp(OpenFlag.RDWR, [disk])
  const read = () => client.top.readv(client.ctx, { fd, size: 99, offset: 0, flags: 0 })
  await migrator.run()
  good(await direct[second]!.unlink('/f'))
  unreadable = true
  expect(errnoOf(await read())).toBe(Errno.EIO)
  unreadable = false
  expect(errnoOf(await read())).toBe(Errno.ESTALE)
})

it.each(['stub', 'unlinked'])(
  'links a file that has moved to the hashed subvolume: %s',
  async stage => {
    const { client, migrator, direct, second } = await setUp()
    const oldloc = await client.loc('/f')
    const names = []
    for (const name of 'abcdeghijklm') {
      const key = `dht.file.hashed-subvol.${name}`
      if (good(await client.getxattr('/', key)).dict.getString(key) === `c${second}`)
        names.push(name)
    }
    await migrator.begin()
    await migrator.switchOver()
    if (stage !== 'stub') await migrator.finish()
    const newloc = entryLoc(oldloc.inode.table.root, names[0], oldloc.inode)
    const time = { flags: MdataFlag.CTIME, sec: 4_000_000_000, nsec: 0 }
    const link = () => client.top.link({ ...client.ctx, time }, { oldloc, newloc })
    expect(good(await link()).stat).toMatchObject({ nlink: 2, size: 10, ctime: time.sec })
    expect(String(await direct[second]!.read(`/${names[0]}`))).toBe('0123456789')
    expect(errnoOf(await link())).toBe(Errno.EEXIST)
  },
)

it('a write that hits the stub runs again on the destination', async () => {
  const { client, fd, migrator, onDisk, second } = await setUp(OpenFlag.RDWR | OpenFlag.APPEND)
  await migrator.run()
  good(await client.writeFd(fd, 'ab'))
  expect(onDisk(second)).toBe('0123456789ab')
})

const lock = (by: TestVolume, fd: Fd) =>
  by.top.lk(by.ctx, { fd, command: LockCommand.SETLK, flock: WHOLE })

it('a lock taken after the migration excludes other clients', async () => {
  const { client, fd, migrator, direct, second } = await setUp()
  await migrator.run()
  good(await lock(client, fd))
  const other = direct[second]!
  expect(errnoOf(await lock(other, await other.open('/f')))).toBe(Errno.EAGAIN)
})

it('a lock that the migrator has left behind is lost, because a rival may have come and gone', async () => {
  const { client, fd, migrator, onDisk, second } = await setUp()
  good(await lock(client, fd))
  await migrator.run()
  expect(errnoOf(await client.writeFd(fd, 'ab'))).toBe(Errno.EIO)
  expect(onDisk(second)).toBe('0123456789')
})

it.each([
  ['none', SetAttr.MODE],
  ['copying', 0],
  ['copying', SetAttr.MODE],
  ['stub', SetAttr.MODE],
])('a write with a setattr follows a migration: %s, mode %d', async (stage, mode) => {
  const { client, fd, migrator, onDisk, bricks, direct, first, second } = await setUp()
  const { top, ctx } = client
  if (stage !== 'none') await migrator.begin()
  if (stage === 'stub') await migrator.switchOver()
  const stat = Object.assign(new Iatt(), { mode: 0o666, mtime: 5 })
  const steps = stepsOf({
    write: { ctx, args: { fd, data: Buffer.from('ab'), offset: 0, flags: 0 } },
    setattr: { ctx, args: { fd, stat, valid: SetAttr.MTIME | mode } },
  })
  const sending = top.compound(ctx, { steps })
  if (stage === 'copying' && mode !== 0) {
    await until('the wait', 8000, () => bricks[first]!.clients().some(c => c.waitingLocks > 0))
    await migrator.switchOver()
  }
  expect(good(await sending).replies.map(({ ok }) => ok)).toEqual([true, true])
  const holder = stage === 'none' ? first : second
  expect(onDisk(holder)).toBe('ab23456789')
  const found = await direct[holder]!.stat('/f')
  expect(found.mtime).toBe(5)
  if (mode !== 0) expect(found.mode & 0o7777).toBe(0o666)
})

it('chmod keeps the marks and waits for the migration', async () => {
  const { client, fd, migrator, bricks, direct, first, second } = await setUp()
  await migrator.begin()
  const stat = Object.assign(new Iatt(), { mode: 0o600 })
  const changing = client.top.fsetattr(client.ctx, { fd, stat, valid: SetAttr.MODE })
  await until('the wait', 8000, () => bricks[first]!.clients().some(each => each.waitingLocks > 0))
  expect((await direct[first]!.stat('/f')).mode & 0o7777).toBe(0o3644)
  await migrator.switchOver()
  good(await changing)
  expect((await direct[first]!.stat('/f')).mode & 0o7777).toBe(0o1000)
  expect((await direct[second]!.stat('/f')).mode & 0o7777).toBe(0o600)
})

it('a brick rejects a chmod that would erase the marks', async () => {
  const { migrator, direct, first } = await setUp()
  const source = direct[first]!
  const chmod = async (kept: number) => {
    const stat = Object.assign(new Iatt(), { mode: 0o3600 })
    const xdata = new Dict().setUint(KEEP_MARKS, kept)
    const args = { loc: await source.loc('/f'), stat, valid: SetAttr.MODE, xdata }
    return source.top.setattr(source.ctx, args)
  }
  good(await chmod(KeepMarks.STUB_OR_COPYING))
  good(await chmod(KeepMarks.STUB_OR_COPYING))
  await migrator.begin()
  expect(errnoOf(await chmod(KeepMarks.STUB_OR_COPYING))).toBe(Errno.EBUSY)
  good(await chmod(KeepMarks.STUB))
  await migrator.switchOver()
  expect(errnoOf(await chmod(KeepMarks.STUB))).toBe(Errno.EBUSY)
})

it('a hard link waits for the migration and reaches the data', async () => {
  const { client, migrator, bricks, first } = await setUp()
  await migrator.begin()
  const linking = client.link('/f', '/g')
  await until('the wait', 8000, () => bricks[first]!.clients().some(each => each.waitingLocks > 0))
  await migrator.switchOver()
  good(await linking)
  await migrator.finish()
  expect(await client.read('/g')).toBe('0123456789')
  expect((await client.stat('/g')).nlink).toBe(2)
})

it('lists a file once if its migrator has died before the switch', async () => {
  const { client, migrator, direct, second } = await setUp()
  await migrator.begin()
  good(await direct[second]!.setattr('/f', SetAttr.MODE, { mode: 0o644 }))
  await migrator.die()
  expect((await client.list('/')).filter(({ name }) => name === 'f')).toHaveLength(1)
})

it('a revalidation leads to the source of a file that is migrating back to its cached subvolume', async () => {
  const { client, migrator, direct, first, second, onDisk } = await setUp()
  const { inode } = await client.loc('/f')
  const loc = entryLoc(inode.table.root, 'f', inode)
  await migrator.run()
  await migrator.begin()
  good(await direct[first]!.setattr('/f', SetAttr.MODE, { mode: 0o644 }))
  await migrator.die()
  good(await client.top.lookup(client.ctx, { loc }))
  good(await client.top.truncate(client.ctx, { loc, offset: 4 }))
  expect([onDisk(first), onDisk(second)]).toEqual(['0123', '0123'])
})

it('an open leads to the source of a file that is migrating back to its cached subvolume', async () => {
  const { client, migrator, direct, first, second, onDisk } = await setUp()
  const loc = await client.loc('/f')
  await migrator.run()
  await migrator.begin()
  good(await direct[first]!.setattr('/f', SetAttr.MODE, { mode: 0o644 }))
  await migrator.die()
  const flags = OpenFlag.WRONLY | OpenFlag.APPEND
  const fd = client.graph.openFd(loc.inode, { flags, pid: 1 })
  good(await client.top.open(client.ctx, { loc, fd, flags }))
  fd.bind()
  good(await client.writeFd(fd, '+'))
  expect([onDisk(first), onDisk(second)]).toEqual(['0123456789+', '0123456789+'])
})

it('lists the copy of a migration whose source has become a stub', async () => {
  const { client, migrator, direct, first, second } = await setUp()
  await migrator.begin()
  good(await direct[second]!.setattr('/f', SetAttr.MODE, { mode: 0o644 }))
  good(await direct[first]!.setattr('/f', SetAttr.MODE, { mode: 0o1000 }))
  const listed = (await client.list('/')).filter(({ name }) => name === 'f')
  expect(listed.map(({ stat }) => stat.size)).toEqual([10])
})

it('an idle open file outlives the brick that it was migrated from', async () => {
  const { fd, migrator, read, bricks, first } = await setUp()
  await migrator.run()
  await bricks[first]!.stop()
  expect((await read(fd)).data.toString()).toBe('0123456789')
})

it.each([0o3755, 0o1000])('a mode of %i that a user has set is not a migration', async mode => {
  const { client, fd, read } = await setUp()
  good(await client.setattr('/f', SetAttr.MODE, { mode }))
  good(await client.writeFd(fd, 'ab'))
  const { data, stat } = await read(fd)
  expect([data.toString(), stat.mode & 0o7777]).toEqual(['ab23456789', mode])
})

it('rename hides the marks that an interrupted migration has left, but not the bits of a user', async () => {
  const { client, direct, first, second } = await setUp()
  const renamedMode = async (from: string, to: string) =>
    good(await client.rename(from, to)).stat.mode & 0o7777
  good(await client.setattr('/f', SetAttr.MODE, { mode: 0o3644 }))
  const linkto = new Dict().setString(LINKTO_KEY, `gv0-client-${second}`)
  expect(await renamedMode('/f', '/g')).toBe(0o3644)
  const source = direct[first]!
  good(
    await source.top.setxattr(source.ctx, { loc: await source.loc('/g'), dict: linkto, flags: 0 }),
  )
  expect(await renamedMode('/g', '/f')).toBe(0o644)
})

it.each(['stub', 'unlinked'])('rename finds a file that has migrated: %s', async stage => {
  const { client, migrator } = await setUp()
  const { inode } = await client.loc('/f')
  const oldloc = entryLoc(inode.table.root, 'f', inode)
  const newloc = entryLoc(oldloc.inode.table.root, 'g', oldloc.inode.table.create())
  // The listing records the subvolume that the file is about to leave.
  await client.list('/')
  await migrator.begin()
  await migrator.switchOver()
  if (stage !== 'stub') await migrator.finish()
  good(await client.top.rename(client.ctx, { oldloc, newloc }))
  expect(await client.read('/g')).toBe('0123456789')
})

it.each(['rename', 'link'] as const)(
  '%s places the new entry by a layout that has changed',
  async fop => {
    const { client, direct } = await setUp()
    const { inode } = await client.loc('/f')
    const oldloc = entryLoc(inode.table.root, 'f', inode)
    const newloc = entryLoc(oldloc.inode.table.root, 'g', oldloc.inode.table.create())
    const key = 'trusted.glusterfs.dht'
    const ranges = await Promise.all(
      direct.map(async on => good(await on.getxattr('/', key)).dict.getBytes(key)!),
    )
    ranges.reverse()
    for (const [i, on] of direct.entries()) good(await on.setxattr('/', { [key]: ranges[i]! }))
    good(await client.top[fop](client.ctx, { oldloc, newloc }))
    const hash = new NameHash({}).hash('g')
    const hashed = ranges.findIndex(
      range => hash >= range.readUInt32BE(8) && hash <= range.readUInt32BE(12),
    )
    good(await direct[hashed]!.lookup('/g'))
  },
)

it.each(['before', 'after'])(
  'keeps a lock where the file is if the migrator dies %s its commit',
  async when => {
    const { client, fd, migrator, direct, first, second } = await setUp()
    const lock = async (on: TestVolume, through: Fd, command: number, xdata?: Dict) =>
      on.top.lk(
        { ...on.ctx, lkOwner: WHOLE.lkOwner, pid: xdata ? SpecialPid.DEFRAG : 1 },
        { fd: through, command, flock: WHOLE, xdata },
      )
    good(await lock(client, fd, LockCommand.SETLK))
    await migrator.begin()
    const probes = await Promise.all(direct.map(brick => brick.open('/f')))
    const isLocked = async (n: number) =>
      good(await lock(direct[n]!, probes[n]!, LockCommand.GETLK)).flock.type === LockType.WRLCK
    const frozen = await direct[first]!.open('/f')
    const freeze = () =>
      lock(
        direct[first]!,
        frozen,
        LockCommand.SETLK,
        new Dict().setString(LOCK_FREEZE, `c${second}`),
      )
    expect(errnoOf(await freeze())).toBe(Errno.EAGAIN)
    await until('the lock is confirmed', 8000, async () => (await freeze()).ok)
    expect([await isLocked(first), await isLocked(second)]).toEqual([true, true])
    if (when === 'after') good(await direct[second]!.setattr('/f', SetAttr.MODE, { mode: 0o644 }))
    frozen.unref()
    await migrator.die()
    const [kept, left] = when === 'after' ? [second, first] : [first, second]
    await until('one lock is released', 8000, async () => !(await isLocked(left)))
    expect(await isLocked(kept)).toBe(true)
    expect((await direct[left]!.stat('/f')).mode & 0o7777).toBe(0o1000)
    good(await lock(client, fd, LockCommand.SETLK))
  },
)
