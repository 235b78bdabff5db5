import {
  Dict,
  EMPTY_IATT,
  Errno,
  entryLoc,
  failure,
  Iatt,
  type Inode,
  inodeLoc,
  type Reply,
  ROOT_CTX,
  ROOT_GFID,
  S_IFDIR,
  UpcallFlag,
} from '@ashlar/core'
import { fileStat, gfidOf, type Scripted, scripted, settled } from '@ashlar/testkit'
import { beforeEach, describe, expect, test } from 'vitest'
import { mdCache } from './index.ts'

function rootStat(time: number): Iatt {
  const stat = new Iatt()
  stat.gfid = ROOT_GFID
  stat.mode = S_IFDIR | 0o755
  stat.mtime = time
  stat.ctime = time
  return stat
}

describe('md-cache', () => {
  let world: Scripted
  let file: Inode
  const start = (options: Record<string, string> = {}): void => {
    world = scripted(mdCache, options)
    file = world.file('f')
  }
  beforeEach(() => start())

  const stat = (inode = file): Promise<Reply<'stat'>> =>
    world.graph.top.stat(ROOT_CTX, { loc: inodeLoc(inode) })
  const answerStat = (reply: Iatt): Promise<void> =>
    world.waiting('stat').answer({ ok: true, stat: reply })
  const learn = async (reply: Iatt, inode = file): Promise<void> => {
    const asked = stat(inode)
    await answerStat(reply)
    await asked
  }
  const lookup = (name = 'f', xdata?: Dict): Promise<Reply<'lookup'>> => {
    const { root } = world.graph.inodes
    const inode = world.graph.inodes.child(root, name) ?? world.graph.inodes.create()
    return world.graph.top.lookup(ROOT_CTX, { loc: entryLoc(root, name, inode), xdata })
  }
  const chmod = (): Promise<Reply<'setattr'>> =>
    world.graph.top.setattr(ROOT_CTX, { loc: inodeLoc(file), stat: EMPTY_IATT, valid: 1 })
  const write = (): Promise<Reply<'writev'>> => {
    const fd = world.graph.openFd(file, { flags: 2, pid: 1 })
    return world.graph.top.writev(ROOT_CTX, { fd, data: Buffer.from('x'), offset: 0, flags: 0 })
  }

  test('attributes are good for a second', async () => {
    await learn(fileStat('f', 10))
    world.clock.advance(900)
    expect(await stat()).toMatchObject({ ok: true, stat: { mtime: 10 } })
    expect(world.calls).toHaveLength(1)
    world.clock.advance(200)
    void stat()
    expect(world.outstanding).toEqual(['stat'])
  })

  test('that second begins with the request, however late the reply is', async () => {
    const asked = stat()
    world.clock.advance(1100)
    await answerStat(fileStat('f', 10))
    await asked
    void stat()
    expect(world.outstanding).toEqual(['stat'])
  })

  const capability = () =>
    world.graph.top.getxattr(ROOT_CTX, { loc: inodeLoc(file), name: 'security.capability' })

  test('a lookup does not show the absence of an xattr that it has not requested', async () => {
    void lookup()
    void capability()
    await world
      .waiting('lookup')
      .answer({ ok: true, stat: fileStat('f', 10), postparent: EMPTY_IATT })
    void capability()
    expect(world.outstanding).toEqual(['getxattr', 'getxattr'])
  })

  test('xattrs are cached during writes', async () => {
    void write()
    void capability()
    await world.waiting('getxattr').answer(failure(Errno.ENODATA))
    void capability()
    expect(world.outstanding).toEqual(['writev'])
  })

  test("a rename's reply does not undo the removal of its new name", async () => {
    const { top, inodes } = world.graph
    const loc = entryLoc(inodes.root, 'g', file)
    void top.rename(ROOT_CTX, {
      oldloc: entryLoc(inodes.root, 'f', file),
      newloc: entryLoc(inodes.root, 'g', inodes.create()),
    })
    void top.unlink(ROOT_CTX, { loc, xflags: 0 })
    const parent = rootStat(11)
    await world.waiting('unlink').answer({ ok: true, preparent: parent, postparent: parent })
    await world.waiting('rename').answer({
      ...{ ok: true, stat: fileStat('f', 11), preoldparent: parent, prenewparent: parent },
      ...{ postoldparent: parent, postnewparent: parent },
    })
    void top.lookup(ROOT_CTX, { loc })
    void stat()
    expect(world.outstanding).toEqual(['lookup', 'stat'])
  })

  test('parallel creates keep the newest attributes of their directory cached', async () => {
    const { top, inodes } = world.graph
    for (const name of ['a', 'b'])
      void top.mknod(ROOT_CTX, {
        loc: entryLoc(inodes.root, name, inodes.create()),
        mode: 0,
        rdev: 0,
        umask: 0,
      })
    for (const [at, call] of world.calls.entries())
      await call.answer({
        ok: true,
        stat: fileStat(`${at}`, 1),
        preparent: EMPTY_IATT,
        postparent: rootStat(12 - at),
      })
    expect(await stat(inodes.root)).toMatchObject({ stat: { mtime: 12 } })
  })

  test("a rename's reply does not undo a later chmod of its directory", async () => {
    const { top, inodes } = world.graph
    const { root } = inodes
    const renamed = top.rename(ROOT_CTX, {
      oldloc: entryLoc(root, 'f', file),
      newloc: entryLoc(root, 'g', inodes.create()),
    })
    const changed = top.setattr(ROOT_CTX, { loc: inodeLoc(root), stat: EMPTY_IATT, valid: 1 })
    const [old, poststat] = [rootStat(11), Object.assign(rootStat(11), { mode: S_IFDIR | 0o700 })]
    await world.waiting('setattr').answer({ ok: true, prestat: old, poststat })
    await changed
    await world.waiting('rename').answer({
      ...{ ok: true, stat: fileStat('f', 11), preoldparent: old, prenewparent: old },
      ...{ postoldparent: old, postnewparent: old },
    })
    await renamed
    void stat(root)
    expect(world.outstanding).toEqual(['stat'])
  })

  test("a rename's reply does not undo a later change of its file", async () => {
    const { top, inodes } = world.graph
    const renamed = top.rename(ROOT_CTX, {
      oldloc: entryLoc(inodes.root, 'f', file),
      newloc: entryLoc(inodes.root, 'g', inodes.create()),
    })
    const changed = chmod()
    const [prestat, poststat, parent] = [fileStat('f', 11), fileStat('f', 12), rootStat(11)]
    await world.waiting('setattr').answer({ ok: true, prestat, poststat })
    await changed
    await world.waiting('rename').answer({
      ...{ ok: true, stat: prestat, preoldparent: parent, prenewparent: parent },
      ...{ postoldparent: parent, postnewparent: parent },
    })
    await renamed
    void stat()
    expect(world.outstanding).toEqual(['stat'])
  })

  test('a create returns the attributes of the directory', async () => {
    const { root, ...inodes } = world.graph.inodes
    void inodes
    const loc = entryLoc(root, 'new', world.graph.inodes.create())
    const made = world.graph.top.mkdir(ROOT_CTX, { loc, mode: 0o755, umask: 0 })
    await world.waiting('mkdir').answer({
      ...{ ok: true, stat: fileStat('n', 20) },
      ...{ preparent: rootStat(10), postparent: rootStat(20) },
    })
    await made
    expect(await stat(root)).toMatchObject({ ok: true, stat: { mtime: 20 } })
  })

  test('replies that overtake each other: the later ctime wins', async () => {
    await learn(fileStat('f', 10))
    const changed = chmod()
    await world.waiting('setattr').answer({
      ...{ ok: true, prestat: fileStat('f', 10), poststat: fileStat('f', 30) },
    })
    await changed
    const fd = world.graph.openFd(file, { flags: 0, pid: 1 })
    const read = world.graph.top.readv(ROOT_CTX, { fd, size: 1, offset: 0, flags: 0 })
    await world.waiting('readv').answer({
      ...{ ok: true, data: Buffer.alloc(0), eof: true, stat: fileStat('f', 20) },
    })
    await read
    expect(await stat()).toMatchObject({ stat: { ctime: 30 } })
  })

  test('a read’s reply never changes the link count', async () => {
    const linked = (nlink: number): Iatt => Object.assign(fileStat('f', 10), { nlink })
    await learn(linked(1))
    const fd = world.graph.openFd(file, { flags: 0, pid: 1 })
    for (const offset of [0, 1]) {
      const read = world.graph.top.readv(ROOT_CTX, { fd, size: 1, offset, flags: 0 })
      await world
        .waiting('readv')
        .answer({ ok: true, data: Buffer.alloc(1), eof: false, stat: linked(2) })
      await read
    }
    const asked = stat()
    await answerStat(linked(1))
    expect(await asked).toMatchObject({ stat: { nlink: 1 } })
  })

  test('a reply from before an early write does not get in after it', async () => {
    const asked = stat()
    const written = write()
    await world.waiting('writev').answer({
      ...{ ok: true, prestat: EMPTY_IATT, poststat: EMPTY_IATT, written: 1 },
    })
    await written
    await answerStat(fileStat('f', 10, 0))
    await asked
    void stat()
    expect(world.outstanding).toEqual(['stat'])
  })

  test('an early write makes attributes unknown', async () => {
    await learn(fileStat('f', 10))
    void write()
    await world.waiting('writev').answer({
      ...{ ok: true, prestat: EMPTY_IATT, poststat: EMPTY_IATT, written: 1 },
    })
    void stat()
    expect(world.outstanding).toEqual(['stat'])
  })

  test('another client’s change invalidates the kernel cache, and this client’s does not', async () => {
    await learn(fileStat('f', 10))
    world.clock.advance(2000)
    await learn(fileStat('f', 20))
    expect(world.events).toEqual([{ kind: 'inode-invalidate', inode: file }])
    void world.graph.top.truncate(ROOT_CTX, { loc: inodeLoc(file), offset: 0 })
    await world.waiting('truncate').answer({
      ...{ ok: true, prestat: fileStat('f', 20), poststat: fileStat('f', 30) },
    })
    expect(world.events).toHaveLength(1)
    void world.graph.top.truncate(ROOT_CTX, { loc: inodeLoc(file), offset: 0 })
    await world.waiting('truncate').answer({
      ...{ ok: true, prestat: fileStat('f', 35), poststat: fileStat('f', 40) },
    })
    expect(world.events).toHaveLength(2)
  })

  test('an entry is served for a second, and not after its removal', async () => {
    const found = lookup()
    await world.waiting('lookup').answer({
      ...{ ok: true, stat: fileStat('f', 10), postparent: rootStat(10) },
    })
    await found
    expect(await lookup()).toMatchObject({ ok: true, stat: { mtime: 10 } })
    expect(world.calls).toHaveLength(1)
    // Attributes stay fresh, but nobody has looked at the name.
    world.clock.advance(900)
    const fd = world.graph.openFd(file, { flags: 0, pid: 1 })
    void world.graph.top.readv(ROOT_CTX, { fd, size: 1, offset: 0, flags: 0 })
    await world.waiting('readv').answer({
      ...{ ok: true, data: Buffer.alloc(0), eof: true, stat: fileStat('f', 10) },
    })
    world.clock.advance(900)
    void lookup()
    expect(world.outstanding).toEqual(['lookup'])
  })

  test('an unlink drops the attributes and the entry', async () => {
    const found = lookup()
    await world.waiting('lookup').answer({
      ...{ ok: true, stat: fileStat('f', 10), postparent: rootStat(10) },
    })
    await found
    const loc = entryLoc(world.graph.inodes.root, 'f', file)
    void world.graph.top.unlink(ROOT_CTX, { loc, xflags: 0 })
    await world.waiting('unlink').answer({
      ...{ ok: true, preparent: rootStat(10), postparent: rootStat(20) },
    })
    void lookup()
    void stat()
    await settled()
    expect(world.outstanding).toEqual(['lookup', 'stat'])
  })

  test('a lookup that requests an xattr is served only when the xattr is cached', async () => {
    const key = 'security.ima'
    const asked = world.graph.top.getxattr(ROOT_CTX, { loc: inodeLoc(file), name: key })
    await world.waiting('getxattr').answer(failure(Errno.ENODATA))
    expect(await asked).toMatchObject({ errno: Errno.ENODATA })
    // Known to be absent, by that answer.
    expect(
      await world.graph.top.getxattr(ROOT_CTX, { loc: inodeLoc(file), name: key }),
    ).toMatchObject({ errno: Errno.ENODATA })
    expect(world.calls).toHaveLength(1)
    world.clock.advance(2000)
    // From now on lookups ask for it.
    const found = lookup()
    const call = world.waiting('lookup')
    expect([...(call.args.xdata?.keys() ?? [])]).toEqual([key])
    await call.answer({
      ...{ ok: true, stat: fileStat('f', 10), postparent: rootStat(10) },
      xdata: new Dict().setBytes(key, Buffer.from('v')),
    })
    await found
    const known = await lookup('f', new Dict().setUint(key, 0))
    expect(known.ok && known.xdata?.getString(key)).toBe('v')
    void lookup('f', new Dict().setUint('user.other', 0))
    await settled()
    expect(world.outstanding).toEqual(['lookup'])
  })

  test('setting an xattr drops all cached xattrs', async () => {
    const name = 'security.capability'
    const asked = world.graph.top.getxattr(ROOT_CTX, { loc: inodeLoc(file), name })
    await world.waiting('getxattr').answer(failure(Errno.ENODATA))
    await asked
    const dict = new Dict().setBytes(name, Buffer.from('c'))
    void world.graph.top.setxattr(ROOT_CTX, { loc: inodeLoc(file), dict, flags: 0 })
    await world.waiting('setxattr').answer({ ok: true })
    void world.graph.top.getxattr(ROOT_CTX, { loc: inodeLoc(file), name })
    expect(world.outstanding).toEqual(['getxattr'])
  })

  test('the cache is invalid after a brick went down', async () => {
    await learn(fileStat('f', 10))
    world.clock.advance(1)
    world.notify({ kind: 'some-descendent-down' })
    void stat()
    expect(world.outstanding).toEqual(['stat'])
  })

  test('an upcall updates the attributes, or drops them', async () => {
    start({ 'cache-invalidation': 'on', 'md-cache-timeout': '600' })
    const change = (flags: number, news: Iatt): void =>
      world.notify({
        kind: 'cache-invalidation',
        change: {
          ...{ gfid: gfidOf('f'), flags, expireTime: 60, stat: news },
          ...{ parentStat: EMPTY_IATT, oldParentStat: EMPTY_IATT },
        },
      })
    await learn(fileStat('f', 10))
    world.clock.advance(100_000)
    expect(await stat()).toMatchObject({ stat: { mtime: 10 } })
    change(UpcallFlag.TIMES, fileStat('f', 20))
    expect(await stat()).toMatchObject({ stat: { mtime: 20 } })
    change(UpcallFlag.NLINK, fileStat('f', 30))
    void stat()
    expect(world.outstanding).toEqual(['stat'])
    // The kernel hears of both.
    expect(world.events.map(event => event.kind)).toEqual([
      'cache-invalidation',
      'cache-invalidation',
    ])
  })

  test('with cache-invalidation the bricks learn which xattrs are cached', () => {
    start({ 'cache-invalidation': 'on', 'cache-selinux': 'on' })
    world.notify({ kind: 'child-up' })
    const { args } = world.waiting('ipc')
    expect(args.op).toBe(2)
    expect([...(args.xdata?.keys() ?? [])]).toEqual([
      'security.capability',
      'security.ima',
      'security.selinux',
    ])
  })

  test('pass-through caches nothing', async () => {
    start({ 'pass-through': 'on' })
    await learn(fileStat('f', 10))
    void stat()
    expect(world.outstanding).toEqual(['stat'])
  })
})
