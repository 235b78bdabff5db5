/** Who gets which lock, who waits, and what a statedump says of it. */

import {
  type Ctx,
  EntrylkCommand,
  EntrylkType,
  entryLoc,
  Dict,
  Errno,
  exclusiveXdata,
  type Fd,
  type Gfid,
  type Inode,
  inodeLoc,
  type Loc,
  LOCK_INFO,
  LOCK_OPTIONAL,
  LockCommand,
  LockType,
  ONLY_GRANTED,
  OpenFlag,
  RENAME_GFID,
  type Reply,
  RMDIR_GFID,
} from '@ashlar/core'
import { errnoOf, good, scratchStorage, TestVolume, until, within } from '@ashlar/testkit'
import { parseDict, serialiseDict } from '@ashlar/wire'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { BrickServices } from '../../services.ts'
import { CLIENT_LOCKS_MAX, ClientLocks } from './client-locks.ts'
import { LOCKS_SHOWN_MAX } from './dump.ts'
import { locks } from './index.ts'
import { PosixLocks } from './posix-locks.ts'
import { LOCKS_MAX } from './waiting.ts'

let volume: TestVolume
let file: Inode
let fd: Fd

beforeEach(async () => {
  volume = await TestVolume.start({
    definitions: [scratchStorage, locks],
    volfile: `volume m
  type testing/scratch
end-volume
volume l
  type features/locks
  subvolumes m
end-volume`,
  })
  await volume.write('/f', 'data')
  file = await volume.inode('/f')
  fd = await volume.open('/f', OpenFlag.RDWR)
})
afterEach(async () => {
  fd.unref()
  await volume.stop()
})

const by = (lkOwner: string, client = 'c1'): Ctx => ({ ...volume.ctx, client, lkOwner, pid: 7 })

function inodelk(
  ctx: Ctx,
  type: number,
  range: { start?: bigint; len?: bigint; wait?: boolean; domain?: string; xdata?: Dict } = {},
): Promise<Reply<'inodelk'>> {
  const { start = 0n, len = 0n, wait = false, domain = 'd', xdata } = range
  return volume.top.inodelk(ctx, {
    domain,
    xdata,
    loc: inodeLoc(file),
    command: wait ? LockCommand.SETLKW : LockCommand.SETLK,
    flock: { type, whence: 0, start, len, pid: ctx.pid, lkOwner: ctx.lkOwner },
  })
}

function entrylk(ctx: Ctx, command: number, name: string | undefined): Promise<Reply<'entrylk'>> {
  return volume.top.entrylk(ctx, {
    domain: 'd',
    loc: inodeLoc(volume.graph.inodes.root),
    name,
    command,
    type: EntrylkType.WRLCK,
  })
}

function posixlk(ctx: Ctx, type: number, wait = false, through = fd): Promise<Reply<'lk'>> {
  return volume.top.lk(ctx, {
    fd: through,
    command: wait ? LockCommand.SETLKW : LockCommand.SETLK,
    flock: { type, whence: 0, start: 10n, len: 5n, pid: ctx.pid, lkOwner: ctx.lkOwner },
  })
}

const dump = (): Readonly<Record<string, unknown>> => volume.graph.xlator('l')?.dump?.() ?? {}
const said = (): string[] =>
  Object.entries(dump())
    .filter(([key]) => key.includes('lk'))
    .map(([key, text]) => `${key}=${String(text)}`)

describe('removals', () => {
  const remove = (ctx: Ctx): Promise<Reply<'unlink'>> => {
    const loc = entryLoc(volume.graph.inodes.root, 'f', volume.graph.inodes.create())
    return volume.top.unlink(ctx, { loc, xflags: 0 })
  }

  it('wait for transactions of other clients on the inode', async () => {
    good(await inodelk(by('a', 'c2'), LockType.WRLCK))
    let removed = false
    const removal = remove(by('b')).then(reply => {
      removed = true
      return reply
    })
    // What comes after it on the wire is answered before it.
    expect(errnoOf(await inodelk(by('c', 'c3'), LockType.RDLCK))).toBe(Errno.EAGAIN)
    expect(removed).toBe(false)
    good(await inodelk(by('a', 'c2'), LockType.UNLCK))
    good(await removal)
  })

  // One client's rename has distribute's lock of a file and waits for replicate's lock of the name,
  // which another client's unlink has: bricks of GlusterFS leave both waiting for ever.
  it('do not wait for locks of distribute', async () => {
    good(await inodelk(by('a', 'c2'), LockType.WRLCK, { domain: 'dht.file.migrate' }))
    good(await inodelk(by('a', 'c2'), LockType.RDLCK, { domain: 'dht.layout.heal' }))
    good(await remove(by('b')))
  })

  // The name may lead to another file than the one whose lock the caller has.
  it.each(['gv0-shard', 'stripe.append'])('do not wait for a lock in %s', async domain => {
    good(await inodelk(by('a', 'c2'), LockType.WRLCK, { domain }))
    good(await remove(by('b')))
  })

  // The lock holder may be waiting for the parent's lock, which the caller holds.
  describe('of a locked directory', () => {
    const at = (name: string): Loc =>
      entryLoc(volume.graph.inodes.root, name, volume.graph.inodes.create())
    const rename = (source: string, xdata?: Dict): Promise<Reply<'rename'>> =>
      volume.top.rename(by('b'), { oldloc: at(source), newloc: at('locked'), xdata })
    const rmdir = (xdata: Dict): Promise<Reply<'rmdir'>> =>
      volume.top.rmdir(by('b'), { loc: at('locked'), xflags: 0, xdata })
    const otherGfid = (key: string): Dict => new Dict().setGfid(key, fd.inode.gfid)

    beforeEach(async () => {
      good(await volume.mkdir('/locked'))
      good(await volume.mkdir('/other'))
      file = await volume.inode('/locked')
      good(await inodelk(by('a', 'c2'), LockType.WRLCK))
    })

    it.each([
      ['a rename without a source', () => rename('missing')],
      ['a rename of a file', () => rename('f')],
      ['a rename of another gfid', () => rename('other', otherGfid(RENAME_GFID))],
      ['a rename that must not replace', () => rename('other', exclusiveXdata())],
      ['an rmdir of another gfid', () => rmdir(otherGfid(RMDIR_GFID))],
    ])('fail without waiting for %s', async (_, fop) => {
      expect((await within<{ ok: boolean }>('the fop returns', 1000, fop())).ok).toBe(false)
      expect((await volume.inode('/locked')).gfid).toBe(file.gfid)
    })

    it.each([
      ['a rename of a directory', () => rename('other')],
      ['an rmdir of its gfid', () => rmdir(new Dict().setGfid(RMDIR_GFID, file.gfid))],
    ])('wait for %s', async (_, fop) => {
      const removal = fop()
      await until('the holder is notified', 1000, () =>
        volume.events.some(event => event.kind === 'inodelk-contention'),
      )
      good(await inodelk(by('a', 'c2'), LockType.UNLCK))
      expect((await removal).ok).toBe(true)
    })
  })
})

describe('POSIX locks', () => {
  it('are granted to a waiting reader when the writer downgrades its lock', async () => {
    good(await posixlk(by('a'), LockType.WRLCK))
    const reader = posixlk(by('b', 'c2'), LockType.RDLCK, true)
    good(await posixlk(by('a'), LockType.RDLCK))
    expect((await reader).ok).toBe(true)
  })
})

describe('inodelks', () => {
  it('of readers are shared, and a writer waits for all of them', async () => {
    good(await inodelk(by('a'), LockType.RDLCK))
    good(await inodelk(by('b'), LockType.RDLCK))
    expect(errnoOf(await inodelk(by('c'), LockType.WRLCK))).toBe(Errno.EAGAIN)
    const waiting = inodelk(by('c'), LockType.WRLCK, { wait: true })
    good(await inodelk(by('a'), LockType.UNLCK))
    expect(said().some(line => line.includes('BLOCKED'))).toBe(true)
    good(await inodelk(by('b'), LockType.UNLCK))
    good(await waiting)
  })

  it('of disperse wait for a snapshot, unless they are optional', async () => {
    const domain = 'gv0-disperse-0'
    const xdata = new Dict().setInt(LOCK_OPTIONAL, 1)
    const drain = volume.graph.services(BrickServices).hooks.of('features/locks').drain
    drain.watch()
    drain.park()
    const parked = inodelk(by('a'), LockType.RDLCK, { domain })
    expect(errnoOf(await inodelk(by('b'), LockType.RDLCK, { domain, xdata }))).toBe(Errno.EAGAIN)
    expect(said()).toEqual([])
    drain.end()
    good(await parked)
    good(await inodelk(by('b'), LockType.RDLCK, { domain, xdata }))
  })

  it('are granted in request order', async () => {
    good(await inodelk(by('a'), LockType.RDLCK))
    const writer = inodelk(by('b'), LockType.WRLCK, { wait: true })
    // A reader would fit beside the first, but the writer was here before it.
    expect(errnoOf(await inodelk(by('c'), LockType.RDLCK))).toBe(Errno.EAGAIN)
    // Who holds a lock already must not wait behind one that waits for it.
    good(await inodelk(by('a'), LockType.RDLCK, { start: 5n }))
    good(await inodelk(by('a'), LockType.UNLCK, { start: 5n }))
    good(await inodelk(by('a'), LockType.UNLCK))
    good(await writer)
  })

  it('are released by exactly the range that was locked, in their own domain', async () => {
    good(await inodelk(by('a'), LockType.WRLCK, { len: 10n }))
    expect(errnoOf(await inodelk(by('a'), LockType.UNLCK, { len: 5n }))).toBe(Errno.EINVAL)
    good(await inodelk(by('b'), LockType.WRLCK, { len: 10n, domain: 'other' }))
    good(await inodelk(by('b'), LockType.WRLCK, { start: 10n }))
    good(await inodelk(by('a'), LockType.UNLCK, { len: 10n }))
  })

  it('are released when their client disconnects, and its waiting requests fail', async () => {
    good(await inodelk(by('a', 'c1'), LockType.WRLCK))
    const gone = inodelk(by('b', 'c2'), LockType.WRLCK, { wait: true })
    const next = inodelk(by('c', 'c3'), LockType.WRLCK, { wait: true })
    volume.graph.clientGone('c2')
    expect(errnoOf(await gone)).toBe(Errno.EAGAIN)
    volume.graph.clientGone('c1')
    good(await next)
  })
})

describe('entrylks', () => {
  it('of a name exclude that name, one of a directory all of its names', async () => {
    good(await entrylk(by('a'), EntrylkCommand.LOCK_NB, 'x'))
    good(await entrylk(by('b'), EntrylkCommand.LOCK_NB, 'y'))
    expect(errnoOf(await entrylk(by('b'), EntrylkCommand.LOCK_NB, 'x'))).toBe(Errno.EAGAIN)
    const whole = entrylk(by('c'), EntrylkCommand.LOCK, undefined)
    good(await entrylk(by('a'), EntrylkCommand.UNLOCK, 'x'))
    expect(errnoOf(await entrylk(by('d'), EntrylkCommand.LOCK_NB, 'x'))).toBe(Errno.EAGAIN)
    good(await entrylk(by('b'), EntrylkCommand.UNLOCK, 'y'))
    good(await whole)
    expect(errnoOf(await entrylk(by('a'), EntrylkCommand.UNLOCK, 'x'))).toBe(Errno.EINVAL)
  })

  // A rename has one name and waits for another one; a heal waits for the directory meanwhile.
  it('are granted to an existing holder before a client that waits for it', async () => {
    good(await entrylk(by('rename'), EntrylkCommand.LOCK, 'a'))
    good(await entrylk(by('other'), EntrylkCommand.LOCK, 'b'))
    const heal = entrylk(by('heal'), EntrylkCommand.LOCK, undefined)
    const second = entrylk(by('rename'), EntrylkCommand.LOCK, 'b')
    good(await entrylk(by('other'), EntrylkCommand.UNLOCK, 'b'))
    good(await within('the second name is had', 1000, second))
    good(await entrylk(by('rename'), EntrylkCommand.UNLOCK, 'a'))
    good(await entrylk(by('rename'), EntrylkCommand.UNLOCK, 'b'))
    good(await heal)
  })
})

describe('a set that has been renumbered by remove-brick', () => {
  it.each(['replicate', 'disperse'])('has one domain for the old and the new %s', async type => {
    const [old, renamed] = [`gv0-${type}-1`, `gv0-${type}-0`]
    good(await inodelk(by('a', 'c1'), LockType.WRLCK, { domain: old }))
    const waiting = inodelk(by('b', 'c2'), LockType.WRLCK, { domain: renamed, wait: true })
    // The holder recognizes only its own name of the domain.
    expect(volume.events).toContainEqual(
      expect.objectContaining({ kind: 'inodelk-contention', client: 'c1', domain: old }),
    )
    const xdata = new Dict().setString('glusterfs.inodelk-dom-count', `gv0-${type}-7`)
    const counted = good(await volume.top.stat(volume.ctx, { loc: inodeLoc(file), xdata }))
    expect(counted.xdata?.getNumber('glusterfs.inodelk-count')).toBe(2)
    expect(said().join()).toMatch(
      new RegExp(`inodelk.${old}.0..ACTIVE.*inodelk.${renamed}.0..BLOCKED`),
    )
    good(await inodelk(by('a', 'c1'), LockType.UNLCK, { domain: old }))
    good(await waiting)
  })

  it('has one domain for entries, and another for its healers', async () => {
    const lock = (client: string, domain: string) =>
      volume.top.entrylk(by('a', client), {
        domain,
        loc: inodeLoc(volume.graph.inodes.root),
        name: 'f',
        command: EntrylkCommand.LOCK_NB,
        type: EntrylkType.WRLCK,
      })
    good(await lock('c1', 'gv0-replicate-10'))
    expect(errnoOf(await lock('c2', 'gv0-replicate-9'))).toBe(Errno.EAGAIN)
    good(await lock('c2', 'gv0-replicate-9:self-heal'))
    expect(errnoOf(await lock('c1', 'gv0-replicate-10:self-heal'))).toBe(Errno.EAGAIN)
  })
})

describe('holders', () => {
  const told = (): string[] =>
    volume.events.flatMap(event =>
      event.kind === 'inodelk-contention' ? [event.client ?? ''] : [],
    )

  it('are notified of contention, once for each lock that they hold', async () => {
    good(await inodelk(by('a', 'c1'), LockType.WRLCK))
    const second = inodelk(by('b', 'c2'), LockType.WRLCK, { wait: true })
    const third = inodelk(by('c', 'c3'), LockType.WRLCK, { wait: true })
    expect(told()).toEqual(['c1'])
    good(await inodelk(by('a', 'c1'), LockType.UNLCK))
    good(await second)
    // The third one has waited since before the second had it.
    expect(told()).toEqual(['c1', 'c2'])
    const again = inodelk(by('a', 'c1'), LockType.WRLCK, { wait: true })
    good(await inodelk(by('b', 'c2'), LockType.UNLCK))
    good(await third)
    good(await inodelk(by('c', 'c3'), LockType.UNLCK))
    good(await again)
    const last = inodelk(by('b', 'c2'), LockType.WRLCK, { wait: true })
    expect(told()).toEqual(['c1', 'c2', 'c3', 'c1'])
    good(await inodelk(by('a', 'c1'), LockType.UNLCK))
    good(await last)
  })

  it('are notified of a waiting removal, whenever they got the lock', async () => {
    good(await inodelk(by('a', 'c1'), LockType.WRLCK))
    const second = inodelk(by('b', 'c2'), LockType.WRLCK, { wait: true })
    const loc = entryLoc(volume.graph.inodes.root, 'f', volume.graph.inodes.create())
    const removal = volume.top.unlink(by('c', 'c3'), { loc, xflags: 0 })
    good(await inodelk(by('a', 'c1'), LockType.UNLCK))
    good(await second)
    await until('the second is told', 1000, () => told().includes('c2'))
    good(await inodelk(by('b', 'c2'), LockType.UNLCK))
    good(await removal)
  })
})

describe('a statedump', () => {
  it('lists every lock: kind, domain, state, range or name, and holder', async () => {
    good(await inodelk(by('\x01\xff'), LockType.RDLCK, { start: 3n, len: 4n }))
    const waiting = inodelk(by('b', 'c2'), LockType.WRLCK, { wait: true })
    good(await posixlk(by('a'), LockType.WRLCK))
    const posix = posixlk(by('b', 'c2'), LockType.RDLCK, true)
    good(await entrylk(by('a'), EntrylkCommand.LOCK, 'na"me'))
    expect(dump()).toMatchObject({ 'locked-inodes': 2 })
    expect(said().map(line => line.replace(/^inode\.\d\./, ''))).toEqual([
      'inodelk.d[0](ACTIVE)=type=READ, start=3, len=4, pid=7, owner=01ff, client=c1',
      'inodelk.d[0](BLOCKED)=type=WRITE, start=0, len=0, pid=7, owner=62, client=c2',
      'posixlk[0](ACTIVE)=type=WRITE, start=10, len=5, pid=7, owner=61, client=c1',
      'posixlk[0](BLOCKED)=type=READ, start=10, len=5, pid=7, owner=62, client=c2',
      'entrylk.d[0](ACTIVE)=type=WRITE, on="na\\"me", pid=7, owner=61, client=c1',
    ])
    volume.graph.clientGone('c1')
    good(await waiting)
    good(await posix)
    volume.graph.clientGone('c2')
    expect(dump()).toEqual({ 'locked-inodes': 0 })
  })

  it('has a limit', async () => {
    for (let i = 0; i < LOCKS_SHOWN_MAX + 5; i++) {
      good(await inodelk(by(`o${i}`), LockType.RDLCK))
    }
    expect(said()).toHaveLength(LOCKS_SHOWN_MAX)
    expect(dump()).toMatchObject({ 'locks-not-shown': 5 })
  })
})

// What GlusterFS's FUSE bridge asks when a process that waits for a lock gets a signal.
it('a waiting fcntl lock is cancelled by the process that requested it, and no other', async () => {
  good(await posixlk(by('a'), LockType.WRLCK))
  const waiting = { ...by('b', 'c2'), pid: 100 }
  const flock = { type: LockType.WRLCK, whence: 0, start: 10n, len: 5n, pid: 99, lkOwner: 'b' }
  const waits = volume.top.lk(waiting, { fd, command: LockCommand.SETLKW, flock })
  const interrupt = (ctx: Ctx): Promise<Reply<'fgetxattr'>> =>
    volume.top.fgetxattr(ctx, { fd, name: 'glusterfs.intrlk.tposix.kblocked.0,10-5' })
  for (const other of [
    { ...waiting, pid: 99 },
    { ...waiting, client: 'c3' },
  ]) {
    good(await interrupt(other))
    expect(said().some(text => text.includes('BLOCKED'))).toBe(true)
  }
  good(await interrupt(waiting))
  expect(errnoOf(await waits)).toBe(Errno.EINTR)
})

it('only root can clear locks', async () => {
  good(await posixlk(by('a'), LockType.WRLCK))
  const clear = (uid: number) =>
    volume.top.fgetxattr({ ...by('b'), uid }, { fd, name: 'glusterfs.clrlk.tposix.kgranted' })
  expect(errnoOf(await clear(65534))).toBe(Errno.EPERM)
  expect(errnoOf(await posixlk(by('b'), LockType.WRLCK))).toBe(Errno.EAGAIN)
  good(await clear(0))
  good(await posixlk(by('b'), LockType.WRLCK))
})

// Clients of GlusterFS tell of a close when the process may have opened the file again, and wait for a lock.
it('a waiting fcntl lock is not cancelled when its process closes the file elsewhere', async () => {
  good(await posixlk(by('a'), LockType.WRLCK))
  const waiting = posixlk(by('b'), LockType.WRLCK, true)
  const other = await volume.open('/f', OpenFlag.RDWR)
  good(await volume.top.flush(by('b'), { fd: other }))
  volume.graph.xlator('l')?.release?.(other)
  other.unref()
  good(await volume.top.flush(by('a'), { fd }))
  good(await waiting)
})

// Without it GlusterFS's clients never open a file again on a brick that was away when they opened it.
it('a lock query also returns the other xdata of the request', async () => {
  const xdata = new Dict().setInt('fd-reopen-status', -1)
  const flock = { type: LockType.WRLCK, whence: 0, start: 0n, len: 0n, pid: 7, lkOwner: 'a' }
  const question = { fd, command: LockCommand.GETLK, flock, xdata }
  const reply = good(await volume.top.lk(by('a'), question))
  expect(reply.xdata?.has('fd-reopen-status')).toBe(true)
})

describe('locks that move to the next connection of their client', () => {
  let next: Ctx
  let fdNext: Fd
  let fdOther: Fd
  beforeEach(async () => {
    next = by('a', 'c1-next')
    fdNext = await volume.open('/f', OpenFlag.RDWR)
    fdOther = await volume.open('/f', OpenFlag.RDWR)
  })
  afterEach(() => {
    fdNext.unref()
    fdOther.unref()
  })

  async function lockInfo(of = fd): Promise<Dict> {
    return good(await volume.top.fgetxattr(by('a'), { fd: of, name: LOCK_INFO })).dict
  }
  async function claim(value: Dict | Buffer, xdata?: Dict): Promise<Reply<'fsetxattr'>> {
    const dict = value instanceof Dict ? value : new Dict().setBytes(LOCK_INFO, value)
    return volume.top.fsetxattr(next, { fd: fdNext, dict, flags: 0, xdata })
  }

  it('are named by the brick and the fd, in the form of GlusterFS', async () => {
    expect((await lockInfo()).size).toBe(0)
    good(await posixlk(by('a'), LockType.WRLCK))
    const named = parseDict((await lockInfo()).getBytes(LOCK_INFO) as Buffer)
    expect([...named].map(([, value]) => value)).toEqual([
      { kind: 'oldstr', value: Buffer.from(`${fd.serial}\0`) },
    ])
    expect((await lockInfo(fdNext)).size).toBe(0)
  })

  it('outlive the old fd and the old connection', async () => {
    good(await posixlk(by('a'), LockType.WRLCK))
    good(await claim(await lockInfo()))
    expect((await lockInfo()).size).toBe(0)
    volume.graph.xlator('l')?.release?.(fd)
    volume.graph.clientGone('c1')
    good(await volume.top.flush(by('a'), { fd }))
    expect(errnoOf(await posixlk(by('b', 'c2'), LockType.RDLCK))).toBe(Errno.EAGAIN)
    expect(said().map(line => line.replace(/^.*client=/, ''))).toEqual(['c1-next'])
    const waiting = posixlk(by('b', 'c2'), LockType.RDLCK, true)
    volume.graph.clientGone('c1-next')
    good(await waiting)
  })

  it('are still waited for after they have moved, and granted to the next connection', async () => {
    const other = by('b', 'c2')
    good(await posixlk(other, LockType.WRLCK, false, fdOther))
    const waiting = posixlk(by('a'), LockType.WRLCK, true)
    good(await claim(await lockInfo()))
    volume.graph.clientGone('c1')
    good(await posixlk(other, LockType.UNLCK, false, fdOther))
    good(await waiting)
    expect(errnoOf(await posixlk(other, LockType.RDLCK, false, fdOther))).toBe(Errno.EAGAIN)
    good(await posixlk(next, LockType.UNLCK))
    expect(dump()).toEqual({ 'locked-inodes': 0 })
  })

  it('move without their waiters, for Ashlar clients', async () => {
    const flock = { type: LockType.WRLCK, whence: 0, start: 50n, len: 5n, pid: 7, lkOwner: 'a' }
    good(await volume.top.lk(by('a'), { fd, command: LockCommand.SETLK, flock }))
    const other = by('b', 'c2')
    good(await posixlk(other, LockType.WRLCK, false, fdOther))
    const waiting = posixlk(by('a'), LockType.WRLCK, true)
    good(await claim(await lockInfo(), new Dict().setInt(ONLY_GRANTED, 1)))
    volume.graph.clientGone('c1')
    expect(errnoOf(await waiting)).toBe(Errno.EAGAIN)
    expect(said().map(line => line.replace(/^.*type=WRITE, /, ''))).toEqual([
      'start=50, len=5, pid=7, owner=61, client=c1-next',
      'start=10, len=5, pid=7, owner=62, client=c2',
    ])
  })

  it('stay where they are when other bricks are meant', async () => {
    good(await posixlk(by('a'), LockType.WRLCK))
    good(await claim(serialiseDict(new Dict().setUint('another-brick', fd.serial))))
    good(await claim(serialiseDict(new Dict())))
    volume.graph.clientGone('c1')
    expect(dump()).toEqual({ 'locked-inodes': 0 })
  })

  it('are not claimed by a malformed request', async () => {
    good(await posixlk(by('a'), LockType.WRLCK))
    expect(errnoOf(await claim(Buffer.from('garbage')))).toBe(Errno.EINVAL)
    expect(errnoOf(await claim(new Dict().setInt(LOCK_INFO, 5)))).toBe(Errno.EINVAL)
    const [brick = ''] = parseDict((await lockInfo()).getBytes(LOCK_INFO) as Buffer).keys()
    const wrong = serialiseDict(new Dict().setString(brick, 'no number'))
    expect(errnoOf(await claim(wrong))).toBe(Errno.EINVAL)
  })
})

it('are rejected when there are too many on one inode, and granted again after some are released', async () => {
  const far = (start: number) => ({ start: BigInt(start * 2), len: 1n })
  const taken = await Promise.all(
    Array.from({ length: LOCKS_MAX }, (_, i) => inodelk(by('a'), LockType.WRLCK, far(i))),
  )
  expect(taken.every(({ ok }) => ok)).toBe(true)
  expect(errnoOf(await inodelk(by('b'), LockType.WRLCK, far(LOCKS_MAX)))).toBe(Errno.ENOLCK)
  const waiting = inodelk(by('b'), LockType.WRLCK, { ...far(0), wait: true })
  expect(errnoOf(await waiting)).toBe(Errno.ENOLCK)
  good(await inodelk(by('a'), LockType.UNLCK, far(7)))
  good(await inodelk(by('b'), LockType.WRLCK, far(LOCKS_MAX)))
  // Those of another domain are counted by themselves.
  good(await inodelk(by('b'), LockType.WRLCK, { domain: 'other' }))
})

it('are refused with names that are too long, and in too many domains of one inode', async () => {
  const long = 'x'.repeat(1_000_000)
  const refused = await inodelk(by('a'), LockType.WRLCK, { domain: long })
  expect(errnoOf(refused)).toBe(Errno.ENAMETOOLONG)
  expect(errnoOf(await entrylk(by('a'), EntrylkCommand.LOCK, long))).toBe(Errno.ENAMETOOLONG)
  const taken = await Promise.all(
    Array.from({ length: 1000 }, (_, i) => inodelk(by('a'), LockType.WRLCK, { domain: `d${i}` })),
  )
  expect(taken.filter(({ ok }) => ok)).toHaveLength(256)
  expect(errnoOf(taken[999] as (typeof taken)[number])).toBe(Errno.ENOLCK)
  good(await inodelk(by('a'), LockType.UNLCK, { domain: 'd7' }))
  good(await inodelk(by('a'), LockType.WRLCK, { domain: 'another' }))
})

describe('a client at its lock limit', () => {
  const gfidAt = (i: number): Gfid =>
    `made up here${String.fromCharCode(i >> 8, i & 255)}  ` as Gfid
  const lockAll = async (kind: 'inodelk' | 'entrylk', count: number): Promise<number> => {
    let granted = 0
    for (let i = 0; i < count; i += 1) {
      const { inodes } = volume.graph
      const loc = inodeLoc(inodes.obtain(gfidAt(i)))
      const flock = { type: LockType.WRLCK, whence: 0, start: 0n, len: 0n, pid: 7, lkOwner: 'a' }
      const reply =
        kind === 'inodelk'
          ? volume.top.inodelk(by('a'), { domain: 'd', loc, command: LockCommand.SETLK, flock })
          : volume.top.entrylk(by('a'), {
              domain: 'd',
              loc,
              name: 'n',
              command: EntrylkCommand.LOCK_NB,
              type: EntrylkType.WRLCK,
            })
      if ((await reply).ok) granted += 1
    }
    return granted
  }

  it('gets no more locks on any inode until it releases some; other clients do', async () => {
    expect(await lockAll('inodelk', CLIENT_LOCKS_MAX - 2)).toBe(CLIENT_LOCKS_MAX - 2)
    good(await posixlk(by('a'), LockType.WRLCK))
    const waiting = posixlk(by('b'), LockType.WRLCK, true)
    expect(await lockAll('entrylk', 2)).toBe(0)
    expect(errnoOf(await posixlk(by('a'), LockType.RDLCK))).toBe(Errno.ENOLCK)
    expect(errnoOf(await inodelk(by('a'), LockType.WRLCK))).toBe(Errno.ENOLCK)
    good(await inodelk(by('a', 'c2'), LockType.WRLCK))
    good(await inodelk(by('a', 'c2'), LockType.UNLCK))
    good(await posixlk(by('a'), LockType.UNLCK))
    good(await waiting)
    expect(await lockAll('entrylk', 2)).toBe(1)
    volume.graph.clientGone('c1')
    expect(volume.graph.xlator('l')?.dump?.()).toEqual({ 'locked-inodes': 0 })
    expect(await lockAll('entrylk', 2)).toBe(2)
  })

  it('is no longer at the limit, however its locks were released', async () => {
    // Granted, waited for, merged, split, handed on, dropped with the file: none is left over.
    const clients = new ClientLocks()
    const changed = vi.spyOn(clients, 'change')
    const posix = new PosixLocks(clients)
    const holder = (client: string) => ({ client, owner: client, lkOwner: '', pid: 1, caller: 1 })
    const lock = (client: string, start: number, end: number, held = 1) => ({
      ...holder(client),
      start: BigInt(start),
      end: BigInt(end),
      write: true,
      fd: held,
    })
    void posix.acquire(lock('a', 0, 9), false)
    posix.settle()
    void posix.acquire(lock('b', 0, 4), true)
    posix.settle()
    void posix.acquire(lock('a', 10, 19), false)
    posix.settle()
    posix.unlock(lock('a', 2, 12))
    posix.settle()
    posix.unlock(lock('a', 0, 1))
    posix.settle()
    posix.move(1, { client: 'c', fd: 2 }, true)
    posix.settle()
    expect(posix.count).toBe(2)
    posix.drop(() => true)
    posix.settle()
    const left = new Map<string, number>()
    for (const [{ client }, by] of changed.mock.calls)
      left.set(client, (left.get(client) ?? 0) + by)
    expect([...left.values()]).toEqual([0, 0, 0])
  })
})
