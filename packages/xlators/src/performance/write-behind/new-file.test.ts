import {
  BrickRules,
  Dict,
  EMPTY_IATT,
  Errno,
  failure,
  Iatt,
  inodeLoc,
  OpenFlag,
  ROOT_CTX,
  S_IFREG,
  SetAttr,
  WatchFlags,
} from '@ashlar/core'
import { fileStat, gfidOf, good, scripted, settled } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { writeBehind } from './index.ts'
import { NEW_MS } from './new-file.ts'

const { MODE, UID, GID, MTIME, MTIME_NOW } = SetAttr
const USER = { ...ROOT_CTX, uid: 1000, gid: 100 }
const CHANGED = { ok: true, prestat: EMPTY_IATT, poststat: EMPTY_IATT } as const
const wrote = (written: number) => ({ ...CHANGED, written })

async function create({
  ctx = ROOT_CTX,
  mode = 0o600,
  flags = OpenFlag.WRONLY as number,
  rules = 0 as number | null,
  requested = 'f',
} = {}) {
  const world = scripted(writeBehind)
  const { top, info } = world.graph
  if (rules !== null) info.watchedLeaves.set('child', rules)
  Object.assign(info, { brickCount: 1 })
  const loc = inodeLoc(world.file('f'))
  const fd = world.graph.openFd(loc.inode, { flags, pid: 1 }).bind()
  const xdata = new Dict().setGfid('gfid-req', gfidOf(requested))
  const creating = top.create(ctx, { loc, fd, flags, mode, umask: 0, xdata })
  const stat = Object.assign(fileStat('f', 10), {
    mode: S_IFREG | mode,
    uid: ctx.uid,
    gid: ctx.gid,
  })
  await world.waiting('create').answer({ ok: true, stat, preparent: stat, postparent: stat })
  good(await creating)
  return {
    world,
    top,
    loc,
    fd,
    write: (offset: number, data: string) =>
      top.writev(ctx, { fd, data: Buffer.from(data), offset, flags: 0 }),
    set: (valid: number, to: Partial<Iatt>, by = ctx) =>
      top.setattr(by, { loc, stat: Object.assign(new Iatt(), to), valid, creator: fd }),
    close: () => top.flush(ctx, { fd }),
    /** The pending fops that change the file. */
    sent: async () => {
      await settled()
      return world.outstanding.filter(fop => fop !== 'flush')
    },
  }
}

describe('write-behind on a new file', () => {
  test('sends the data and one setattr at the close, which waits for both', async () => {
    const { world, write, set, close, sent } = await create()
    await write(0, 'abc')
    await write(3, 'de')
    await set(MTIME | MTIME_NOW, { mtime: 99 })
    await set(MTIME, { mtime: 5 })
    await set(UID | GID, { uid: 7, gid: 8 })
    const attributes = { mode: S_IFREG | 0o644, uid: 7, gid: 8, mtime: 5 }
    expect(await set(MODE, { mode: S_IFREG | 0o644 })).toMatchObject({
      poststat: EMPTY_IATT,
      expected: { ...attributes, size: 5 },
    })
    expect(await sent()).toEqual([])
    let closed = false
    const closing = close().finally(() => (closed = true))
    expect(await sent()).toEqual(['writev'])
    expect(world.waiting('writev').args.data.toString()).toBe('abcde')
    await world.waiting('writev').answer(wrote(5))
    const { args } = world.waiting('fsetattr')
    expect(args).toMatchObject({
      valid: MODE | UID | GID | MTIME,
      stat: { uid: 7, gid: 8, mtime: 5 },
    })
    expect([args.stat.mode & 0o7777, closed]).toEqual([0o644, false])
    await world.waiting('fsetattr').answer(CHANGED)
    expect(await closing).toEqual({ ok: true })
  })

  test.each(['flush', 'fsync'] as const)('%s reports a failed setattr', async fop => {
    const { world, top, fd, set } = await create()
    await set(UID, { uid: 7 })
    const ending = top[fop](ROOT_CTX, { fd, datasync: false })
    await settled()
    await world.waiting('fsetattr').answer(failure(Errno.EDQUOT))
    if (fop === 'fsync') await world.waiting('fsync').answer(CHANGED)
    expect(await ending).toEqual(failure(Errno.EDQUOT))
  })

  test('sets the attributes after a failed write, and reports that write', async () => {
    const { world, write, set, close } = await create()
    await write(0, 'abc')
    await set(MTIME, { mtime: 5 })
    const closing = close()
    await settled()
    await world.waiting('writev').answer(failure(Errno.ENOSPC))
    await world.waiting('fsetattr').answer(CHANGED)
    expect(await closing).toEqual(failure(Errno.ENOSPC))
  })

  test('sets the attributes again after the remainder of a short write', async () => {
    const { world, write, set, close } = await create()
    await write(0, 'abc')
    await set(MTIME, { mtime: 5 })
    const closing = close()
    await settled()
    await world.waiting('writev').answer(wrote(1))
    await world.waiting('fsetattr').answer(CHANGED)
    expect(world.waiting('writev').args).toMatchObject({ offset: 1, data: Buffer.from('bc') })
    await world.waiting('writev').answer(wrote(2))
    await world.waiting('fsetattr').answer(CHANGED)
    expect(await closing).toEqual({ ok: true })
  })

  test('keeps a setattr between the writes before and after it', async () => {
    const { world, write, set, close, sent } = await create()
    await write(0, 'a')
    await write(9, 'b')
    await set(MTIME, { mtime: 5 })
    await write(10, 'c')
    void close()
    expect(await sent()).toEqual(['writev', 'writev'])
    await world.waiting('writev').answer(wrote(1))
    expect(await sent()).toEqual(['writev'])
    await world.waiting('writev').answer(wrote(1))
    expect(await sent()).toEqual(['fsetattr'])
    await world.waiting('fsetattr').answer(CHANGED)
    expect(world.waiting('writev').args.offset).toBe(10)
  })

  test('holds nothing for longer than 100 ms, nor a large write', async () => {
    const slow = await create()
    await slow.write(0, 'a')
    await slow.set(MTIME, { mtime: 5 })
    slow.world.clock.advance(100)
    expect(await slow.sent()).toEqual(['writev'])
    const large = await create()
    await large.write(0, 'x'.repeat(1024 * 1024))
    expect(await large.sent()).toEqual(['writev'])
  })

  test.each(['open', 'access', 'lookup', 'stat', 'getxattr', 'unlink', 'truncate'] as const)(
    '%s waits for the held attributes',
    async fop => {
      const { world, top, loc, fd, set, sent } = await create()
      await set(MODE, { mode: 0o644 })
      void top[fop](USER, { loc, fd, flags: 0 } as never)
      expect(await sent()).toEqual(['fsetattr'])
      await world.waiting('fsetattr').answer(CHANGED)
      expect(await sent()).toEqual([fop])
    },
  )

  test.each([
    ['a user sets the times', { ctx: USER }, MTIME, { mtime: 1 }, true],
    ['a user keeps owner and group', { ctx: USER, mode: 0o644 }, UID | GID, USER, true],
    ['the owner gives up write access', { mode: 0o644 }, MODE, { mode: 0o444 }, true],
    ['a user gives the file away', { ctx: USER }, UID, { uid: 0 }, false],
    ['a user chooses another group', { ctx: USER }, GID, { gid: 5 }, false],
    ['others lose access', { mode: 0o644 }, MODE, { mode: 0o600 }, false],
    ['a group loses access', { mode: 0o640 }, GID, { gid: 5 }, false],
    ['a set-id bit is set', {}, MODE, { mode: 0o4755 }, false],
    ['the file has a set-id bit', { mode: 0o4700 }, UID, { uid: 5 }, false],
    ['the size changes', {}, SetAttr.SIZE, { size: 5 }, false],
    ['a brick squashes callers', { rules: BrickRules.IDENTITY }, MTIME, { mtime: 1 }, false],
    ['a brick has WORM on', { rules: BrickRules.SETATTR }, MTIME, { mtime: 1 }, false],
    ['a brick is down or is not Ashlar', { rules: null }, MTIME, { mtime: 1 }, false],
    ['the create has opened an old file', { requested: 'other' }, MTIME, { mtime: 1 }, false],
    ['the fd is synchronous', { flags: OpenFlag.WRONLY | OpenFlag.SYNC }, MTIME, {}, false],
  ])('when %s', async (_name, how, valid, to, held) => {
    const { set, sent } = await create(how)
    void set(valid, to)
    expect(await sent()).toEqual(held ? [] : ['setattr'])
  })

  test.each(['another caller', 'no creator', 'a close', 'a second'])(
    'holds no setattr with %s',
    async cause => {
      const { world, top, loc, set, close, sent } = await create({ ctx: USER })
      if (cause === 'a close') await close()
      if (cause === 'a second') world.clock.advance(NEW_MS)
      if (cause === 'no creator') void top.setattr(USER, { loc, stat: new Iatt(), valid: MTIME })
      else void set(MTIME, {}, cause === 'another caller' ? ROOT_CTX : USER)
      expect(await sent()).toEqual(['setattr'])
    },
  )

  test('delays no chmod after another client has changed the file', async () => {
    const { world, set, sent } = await create({ ctx: USER })
    const stats = { stat: EMPTY_IATT, parentStat: EMPTY_IATT, oldParentStat: EMPTY_IATT }
    const change = { gfid: gfidOf('f'), flags: WatchFlags.ATTRIBUTES, expireTime: 0, ...stats }
    world.notify({ kind: 'cache-invalidation', change })
    void set(MODE, { mode: S_IFREG | 0o600 })
    expect(await sent()).toEqual(['setattr'])
  })
})
