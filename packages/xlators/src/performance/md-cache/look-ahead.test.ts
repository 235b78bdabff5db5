import {
  Dict,
  type DirentPlus,
  EMPTY_IATT,
  Errno,
  entryLoc,
  failure,
  type FopName,
  type Iatt,
  type Inode,
  inodeLoc,
  NAMES_LEASE,
  NULL_GFID,
  type Reply,
  ROOT_CTX,
  S_IFDIR,
} from '@ashlar/core'
import { fileStat, gfidOf, type Scripted, scripted, settled } from '@ashlar/testkit'
import { beforeEach, describe, expect, test } from 'vitest'
import { mdCache } from './index.ts'

/** Lookups in a row after which the directory is listed. */
const RUN = 8
const DT_DIR = 4
const DT_REG = 8
const MADE = { stat: fileStat('made', 20), preparent: EMPTY_IATT, postparent: EMPTY_IATT }

describe('look-ahead', () => {
  let world: Scripted
  let directory: Inode
  let looked = 0

  const start = (options: Record<string, string> = {}): void => {
    world = scripted(mdCache, options)
    directory = makeDirectory('dir')
  }
  beforeEach(() => start())

  function makeDirectory(name: string): Inode {
    const { inodes } = world.graph
    return inodes.link(inodes.create(), { gfid: gfidOf(name), type: S_IFDIR }, inodes.root, name)
  }

  const fresh = (name: string, parent = directory) =>
    entryLoc(parent, name, world.graph.inodes.create())

  const lookup = (name: string, parent = directory): Promise<Reply<'lookup'>> =>
    world.graph.top.lookup(ROOT_CTX, {
      loc: entryLoc(
        parent,
        name,
        world.graph.inodes.child(parent, name) ?? world.graph.inodes.create(),
      ),
    })

  /** A lookup that a brick has to answer. */
  async function asked(name: string, answer: Iatt | Errno, parent = directory): Promise<void> {
    const reply = lookup(name, parent)
    await world
      .waiting('lookup')
      .answer(
        typeof answer === 'number'
          ? failure(answer)
          : { ok: true, stat: answer, postparent: EMPTY_IATT },
      )
    await reply
  }

  /** So many lookups of names that are not there, each of another name. */
  async function scan(count = RUN, parent = directory): Promise<void> {
    for (let i = 0; i < count; i++) await asked(`looked-${looked++}`, Errno.ENOENT, parent)
  }

  const listed = (name: string, stat: Iatt = fileStat(name, 10)): DirentPlus => ({
    ...{ name, stat, ino: 1n, offset: 1n },
    type: stat.isDirectory ? DT_DIR : DT_REG,
  })

  const subdirectory = (name: string): Iatt =>
    Object.assign(fileStat(name, 10), { mode: S_IFDIR | 0o755 })

  const lease = (number: string) => new Dict().setString(NAMES_LEASE, number)

  async function opened(number: string | undefined): Promise<void> {
    await world
      .waiting('opendir')
      .answer({ ok: true, xdata: number === undefined ? undefined : lease(number) })
  }

  const read = (entries: readonly DirentPlus[], eof = true): Promise<void> =>
    world.waiting('readdirp').answer({ ok: true, entries, eof })

  /** The directory is listed, after enough lookups. */
  async function list(
    entries: readonly DirentPlus[],
    number: string | undefined = 'first',
    parent = directory,
  ): Promise<void> {
    await scan(RUN, parent)
    await opened(number)
    await read(entries)
    expect(world.outstanding).toEqual([])
  }

  /** True when a brick is asked for the name. */
  async function asks(name: string, parent = directory): Promise<boolean> {
    const before = world.calls.length
    void lookup(name, parent)
    await settled()
    const call = world.calls.slice(before).find(each => each.fop === 'lookup')
    await call?.answer(failure(Errno.EIO))
    return call !== undefined
  }

  async function isKnownAbsent(name: string, parent = directory): Promise<boolean> {
    const before = world.calls.filter(call => call.fop === 'lookup').length
    const reply = lookup(name, parent)
    await settled()
    const now = world.calls.filter(call => call.fop === 'lookup')
    if (now.length > before) {
      await now.at(-1)?.answer(failure(Errno.EIO))
      return false
    }
    const answer = await reply
    if (!answer.ok) expect(answer.errno).toBe(Errno.ENOENT)
    return !answer.ok
  }

  /** Makes a change of ours and has the brick answer it. */
  async function change<F extends FopName>(fop: F, sent: () => unknown, reply: object) {
    const done = sent()
    await world.waiting(fop).answer({ ok: true, ...reply } as Reply<F>)
    await done
  }

  const chmod = (inode: Inode): unknown =>
    world.graph.top.setattr(ROOT_CTX, { loc: inodeLoc(inode), stat: EMPTY_IATT, valid: 1 })
  const CHANGED = { prestat: EMPTY_IATT, poststat: EMPTY_IATT }

  describe('listing', () => {
    test('does not cache the absence of an xattr that it has not requested', async () => {
      await list([listed('a')])
      const getxattr = (inode: Inode): unknown =>
        world.graph.top.getxattr(ROOT_CTX, { loc: inodeLoc(inode), name: 'security.capability' })
      await change('getxattr', () => getxattr(directory), { dict: new Dict() })
      const loc = fresh('a')
      expect((await world.graph.top.lookup(ROOT_CTX, { loc })).ok).toBe(true)
      void getxattr(loc.inode)
      expect(world.outstanding).toEqual(['getxattr'])
    })

    test('begins at the eighth consecutive lookup, of existing or missing names', async () => {
      for (let i = 0; i < RUN - 1; i++)
        await asked(`n${i}`, i % 2 === 0 ? Errno.ENOENT : fileStat(`n${i}`, 10))
      expect(world.outstanding).toEqual([])
      await asked('last', Errno.ENOENT)
      expect(world.outstanding).toEqual(['opendir'])
      expect(world.waiting('opendir').args.xdata?.has(NAMES_LEASE)).toBe(true)
    })

    test('begins at the second lookup in a directory that this client has made', async () => {
      const loc = { ...fresh('new'), inode: makeDirectory('new') }
      const making = world.graph.top.mkdir(ROOT_CTX, { loc, mode: 0o755, umask: 0 })
      await world.waiting('mkdir').answer({ ok: true, ...MADE })
      await making
      await scan(1, loc.inode)
      expect(world.outstanding).toEqual([])
      await scan(1, loc.inode)
      expect(world.outstanding).toEqual(['opendir'])
    })

    test('does not begin when lookups are far between', async () => {
      for (let i = 0; i < 2 * RUN; i++) {
        await scan(1)
        world.clock.advance(300)
      }
      expect(world.outstanding).toEqual([])
    })

    test('begins again when a listed entry has been served and is looked up again', async () => {
      const found = async (): Promise<void> => {
        for (let i = 0; i < RUN; i++) await asked(`found-${looked++}`, fileStat('found', 10))
      }
      const names = Array.from({ length: 2 * RUN }, (_, i) => `n${i}`)
      await found()
      await opened(undefined)
      await read(names.map(name => listed(name)))
      for (const name of names.slice(0, RUN)) expect(await asks(name)).toBe(false)
      // Others than those that were told say nothing, nor do those that this client has made anew.
      await found()
      expect(world.outstanding).toEqual([])
      for (const name of names.slice(0, RUN)) {
        const loc = entryLoc(directory, name, world.file(name))
        const args = { loc, xflags: 0 }
        const gone = { preparent: EMPTY_IATT, postparent: EMPTY_IATT }
        await change('unlink', () => world.graph.top.unlink(ROOT_CTX, args), gone)
        world.graph.inodes.unlink(directory, name)
        await asked(name, Errno.ENOENT)
      }
      expect(world.outstanding).toEqual([])
      for (const name of names.slice(RUN)) expect(await asks(name)).toBe(false)
      for (const name of names.slice(RUN)) {
        world.graph.inodes.unlink(directory, name)
        await asked(name, fileStat(name, 11))
      }
      expect(world.outstanding).toEqual(['opendir'])
      await opened(undefined)
      await read([listed('b', fileStat('b', 12))])
      expect(await lookup('b')).toMatchObject({ ok: true, stat: { mtime: 12 } })
    })

    test('does not begin when caching is off', async () => {
      start({ 'md-cache-timeout': '0' })
      await scan(2 * RUN)
      expect(world.outstanding).toEqual([])
    })

    test('leaves no descriptor open, whatever its outcome', async () => {
      await list([listed('a')])
      expect(directory.fds.size).toBe(0)
      world.clock.advance(1500)
      expect(await isKnownAbsent('free')).toBe(true)
      await opened('first')
      expect(directory.fds.size).toBe(0)

      start()
      await scan()
      const { fd } = world.waiting('opendir').args
      await world.waiting('opendir').answer(failure(Errno.EACCES))
      expect(fd.references).toBe(0)

      start()
      await scan()
      await opened('first')
      const listing = world.waiting('readdirp').args.fd
      await world.waiting('readdirp').answer(failure(Errno.EIO))
      expect(listing.references).toBe(0)
      expect(await asks('free')).toBe(true)
    })

    test('is not used without a lease for a client that only creates files', async () => {
      await scan()
      await opened(undefined)
      expect(world.outstanding).toEqual([])
    })
  })

  describe('a name that was listed', () => {
    test('is served once', async () => {
      await list([listed('a'), listed('b')])
      expect(await lookup('a')).toMatchObject({ ok: true, stat: { gfid: gfidOf('a'), mtime: 10 } })
      expect(await asks('a')).toBe(true)
      expect(await asks('b')).toBe(false)
    })

    test.each(['1', '600'])('is a second old at most, with a timeout of %s s', async timeout => {
      start({ 'md-cache-timeout': timeout })
      await list([listed('a'), listed('b')])
      world.clock.advance(900)
      const inode = world.file('a')
      expect(await lookup('a')).toMatchObject({ ok: true })
      expect((await world.graph.top.stat(ROOT_CTX, { loc: inodeLoc(inode) })).ok).toBe(true)
      world.clock.advance(200)
      expect(await asks('b')).toBe(true)
      // What was taken over grows old as well.
      void world.graph.top.stat(ROOT_CTX, { loc: inodeLoc(inode) })
      expect(world.outstanding).toContain('stat')
    })

    test('is as old as its request, which a lower layer may have sent earlier', async () => {
      await scan()
      await opened('first')
      const began = world.clock.monotonic()
      world.clock.advance(600)
      await read([listed('a')], false)
      const ahead = { ok: true, entries: [listed('b')], eof: false, askedAt: began } as const
      await world.waiting('readdirp').answer(ahead)
      world.clock.advance(300)
      await read([listed('c')])
      world.clock.advance(100)
      expect(await asks('a')).toBe(true)
      expect(await asks('b')).toBe(true)
      expect(await asks('c')).toBe(false)
    })

    test('is looked up after a sibling file has been locked', async () => {
      const locked = world.file('locked')
      world.graph.inodes.link(locked, locked, directory, 'locked')
      const fd = world.graph.openFd(locked, { flags: 2, pid: 1 }).bind()
      const elsewhere = makeDirectory('elsewhere')
      await list([listed('a')])
      await list([listed('f', fileStat('locked', 10))], 'second', elsewhere)
      world.clock.advance(10)
      const flock = { type: 1, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner: 'o' }
      const args = { fd, command: 6, flock }
      await change('lk', () => world.graph.top.lk(ROOT_CTX, args), { flock })
      expect(await asks('a')).toBe(true)
      expect(await asks('f', elsewhere)).toBe(true)
    })

    test('is looked up when its gfid differs from the known one', async () => {
      await list([listed('f')])
      const { inodes } = world.graph
      const type = fileStat('x', 1).type
      inodes.link(inodes.create(), { gfid: gfidOf('other'), type }, directory, 'f')
      expect(await asks('f')).toBe(true)
    })

    test('is served for a directory when one of its subvolumes returned attributes', async () => {
      const nameOnly = { ...listed('d', subdirectory('d')), stat: EMPTY_IATT }
      await list([
        nameOnly,
        listed('d', subdirectory('d')),
        listed('e', subdirectory('e')),
        nameOnly,
      ])
      expect(await asks('d')).toBe(false)
      expect(await asks('e')).toBe(false)
      expect(await asks('d')).toBe(true)
    })

    test('is looked up when a subvolume of the directory was listed too long ago', async () => {
      const old = world.clock.monotonic() - 900
      await list([
        { ...listed('d', subdirectory('d')), askedAt: old },
        listed('e', subdirectory('e')),
      ])
      world.clock.advance(200)
      expect(await asks('d')).toBe(true)
      expect(await asks('e')).toBe(false)
    })

    test('is looked up for a directory after a change in it', async () => {
      const names = ['made', 'left', 'told']
      const { inodes } = world.graph
      const [made, left] = names.map(name =>
        inodes.link(inodes.create(), { gfid: gfidOf(name), type: S_IFDIR }, directory, name),
      )
      await list(names.map(name => listed(name, subdirectory(name))))
      world.clock.advance(10)
      const loc = fresh('f', made)
      await change('mkdir', () => world.graph.top.mkdir(ROOT_CTX, { loc, mode: 0, umask: 0 }), MADE)
      const gone = entryLoc(left as Inode, 'f', world.file('f'))
      const parents = { preparent: EMPTY_IATT, postparent: EMPTY_IATT }
      await change(
        'unlink',
        () => world.graph.top.unlink(ROOT_CTX, { loc: gone, xflags: 0 }),
        parents,
      )
      expect(await asks('made')).toBe(true)
      expect(await asks('left')).toBe(true)
      expect(await asks('told')).toBe(false)
    })

    test('directories in a row are listed as files are', async () => {
      for (let i = 0; i < RUN; i++) await asked(`d${i}`, subdirectory(`d${i}`))
      expect(world.outstanding).toEqual(['opendir'])
    })

    test('is looked up after a brick has returned something else for it', async () => {
      await list([listed('a')])
      const inode = world.file('a')
      world.graph.inodes.link(inode, inode, directory, 'a')
      void world.graph.top.lookup(ROOT_CTX, {
        loc: entryLoc(directory, 'a', inode),
        xdata: new Dict().setUint('user.x', 0),
      })
      await world.waiting('lookup').answer(failure(Errno.ENOENT))
      world.graph.inodes.unlink(directory, 'a')
      expect(await asks('a')).toBe(true)
    })

    test('is looked up when a brick replies during the listing', async () => {
      await scan()
      await opened('first')
      await asked('a', Errno.ENOENT)
      await read([listed('a')])
      expect(await asks('a')).toBe(true)
    })

    test('is looked up when a brick has disconnected since', async () => {
      await list([listed('a')])
      world.notify({ kind: 'some-descendent-down' })
      expect(await asks('a')).toBe(true)
      expect(await isKnownAbsent('free')).toBe(false)
    })
  })

  test('is looked up when its file cannot be opened', async () => {
    const file = world.file('f')
    await list([listed('f'), listed('g')])
    const fd = world.graph.openFd(file, { flags: 0, pid: 1 })
    const opening = world.graph.top.open(ROOT_CTX, { loc: inodeLoc(file), fd, flags: 0 })
    await world.waiting('open').answer(failure(Errno.ESTALE))
    expect(await opening).toMatchObject({ ok: false })
    expect(await asks('f')).toBe(true)
    expect(await asks('g')).toBe(false)
  })

  test('is looked up after a failed open, even if the listing has another file for it', async () => {
    const { inodes, top } = world.graph
    const file = inodes.link(inodes.create(), fileStat('first', 10), directory, 'f')
    await list([listed('f', fileStat('second', 10)), listed('g')])
    const fd = world.graph.openFd(file, { flags: 0, pid: 1 })
    void top.open(ROOT_CTX, { loc: inodeLoc(file), fd, flags: 0 })
    await world.waiting('open').answer(failure(Errno.ESTALE))
    inodes.unlink(directory, 'f')
    expect(await asks('f')).toBe(true)
    expect(await asks('g')).toBe(false)
  })

  test('the parent of a directory that no longer exists is looked up as well', async () => {
    const { inodes, top } = world.graph
    const above = subdirectory('above')
    const middle = inodes.link(inodes.create(), above, directory, 'above')
    const below = inodes.link(inodes.create(), subdirectory('below'), middle, 'below')
    await list([listed('above', above), listed('beside', subdirectory('beside'))])
    void top.lookup(ROOT_CTX, { loc: fresh('f', below) })
    await world.waiting('lookup').answer(failure(Errno.ESTALE))
    expect(await asks('above')).toBe(true)
    expect(await asks('beside')).toBe(false)
  })

  describe('changes by this client', () => {
    test('of a file, by whatever name', async () => {
      const elsewhere = makeDirectory('elsewhere')
      const file = world.file('f')
      await list([listed('a', fileStat('f', 10)), listed('b', fileStat('f', 10)), listed('c')])
      await list([listed('d', fileStat('f', 10))], 'second', elsewhere)
      await change('setattr', () => chmod(file), CHANGED)
      expect(await asks('a')).toBe(true)
      expect(await asks('b')).toBe(true)
      expect(await asks('d', elsewhere)).toBe(true)
      expect(await asks('c')).toBe(false)
    })

    test('through a descriptor, or by truncating it at its opening', async () => {
      const file = world.file('f')
      const other = world.file('g')
      await list([listed('f'), listed('g')])
      const fd = world.graph.openFd(file, { flags: 2, pid: 1 })
      const data = Buffer.from('x')
      const { top } = world.graph
      await change('writev', () => top.writev(ROOT_CTX, { fd, data, offset: 0, flags: 0 }), CHANGED)
      const opening = world.graph.openFd(other, { flags: 0o1001, pid: 1 })
      const args = { loc: inodeLoc(other), fd: opening, flags: 0o1001 }
      await change('open', () => top.open(ROOT_CTX, args), {})
      expect(await asks('f')).toBe(true)
      expect(await asks('g')).toBe(true)
    })

    test('while the listing was under way, or beginning before it and ending after it', async () => {
      const [f, g] = [world.file('f'), world.file('g')]
      void chmod(g)
      await scan()
      await opened('first')
      const dict = new Dict()
      const args = { loc: inodeLoc(f), dict, flags: 0 }
      await change('setxattr', () => world.graph.top.setxattr(ROOT_CTX, args), {})
      await read([listed('f'), listed('g'), listed('h')])
      expect(world.outstanding).toEqual(['setattr'])
      await world.waiting('setattr').answer({ ok: true, ...CHANGED })
      expect(await asks('f')).toBe(true)
      expect(await asks('g')).toBe(true)
      expect(await asks('h')).toBe(false)
    })

    test('that are still in progress', async () => {
      await list([listed('a'), listed('b')])
      const loc = entryLoc(directory, 'a', world.file('a'))
      void world.graph.top.unlink(ROOT_CTX, { loc, xflags: 0 })
      expect(await asks('a')).toBe(true)
      expect(await asks('b')).toBe(false)
      expect(world.outstanding).toEqual(['unlink'])
    })

    test('of an existing file that a create has opened, unknown to the caller', async () => {
      await list([listed('a', fileStat('f', 10))])
      const loc = fresh('new')
      const fd = world.graph.openFd(loc.inode, { flags: 0o1102, pid: 1 })
      const args = { loc, fd, flags: 0o1102, mode: 0o644, umask: 0 }
      await change('create', () => world.graph.top.create(ROOT_CTX, args), {
        ...MADE,
        stat: fileStat('f', 20),
      })
      expect(await asks('a')).toBe(true)
    })

    test('of entries: a removed one, a new one, and the file that it replaced', async () => {
      await list([
        ...[listed('a'), listed('b', fileStat('linked', 10)), listed('c', fileStat('linked', 10))],
        listed('d'),
      ])
      const [a, d] = [world.file('a'), world.file('d')]
      const { top } = world.graph
      const loc = entryLoc(directory, 'd', d)
      await change('unlink', () => top.unlink(ROOT_CTX, { loc, xflags: 0 }), {
        ...{ preparent: EMPTY_IATT, postparent: EMPTY_IATT },
      })
      const args = { oldloc: entryLoc(directory, 'a', a), newloc: fresh('b') }
      await change('rename', () => top.rename(ROOT_CTX, args), {
        ...{ stat: EMPTY_IATT, preoldparent: EMPTY_IATT, postoldparent: EMPTY_IATT },
        ...{ prenewparent: EMPTY_IATT, postnewparent: EMPTY_IATT },
      })
      for (const name of ['a', 'b', 'c', 'd']) expect(await asks(name), name).toBe(true)
    })

    test('of a name that is listed only afterwards', async () => {
      await scan()
      await opened('first')
      const args = { oldloc: entryLoc(directory, 'a', world.file('a')), newloc: fresh('b') }
      await change('rename', () => world.graph.top.rename(ROOT_CTX, args), {
        ...{ stat: EMPTY_IATT, preoldparent: EMPTY_IATT, postoldparent: EMPTY_IATT },
        ...{ prenewparent: EMPTY_IATT, postnewparent: EMPTY_IATT },
      })
      await read([listed('b', fileStat('replaced', 10)), listed('c')])
      expect(await asks('b')).toBe(true)
      expect(await asks('c')).toBe(false)
    })

    test('are forgotten with the attributes, and entirely when the cache is invalidated', async () => {
      const held = (): unknown => world.graph.xlator('top')?.dump?.()['ahead']
      await list([listed('a'), listed('b')])
      const file = world.file('a')
      await change('setattr', () => chmod(file), CHANGED)
      expect(held()).toEqual({ listings: 1, names: 2, entries: 2 })
      world.clock.advance(1000)
      expect(held()).toEqual({ listings: 1, names: 2, entries: 0 })
      world.notify({ kind: 'names-recall', gfid: directory.gfid, lease: 'first' })
      expect(held()).toEqual({ listings: 0, names: 0, entries: 0 })

      // Where others make names nobody asks for a lease for a while.
      world.clock.advance(5000)
      await world.graph.start()
      await list([listed('c')], 'second')
      await world.graph.stop()
      expect(held()).toEqual({ listings: 0, names: 0, entries: 0 })
    })
  })

  describe('a name that was not listed', () => {
    test('is reported missing while the lease lasts', async () => {
      await list([listed('a')])
      expect(await isKnownAbsent('b')).toBe(true)
      expect(await isKnownAbsent('b')).toBe(true)
      expect(await isKnownAbsent('a')).toBe(false)
      world.clock.advance(1949)
      expect(await isKnownAbsent('c')).toBe(true)
      world.clock.advance(1)
      expect(await isKnownAbsent('c')).toBe(false)
    })

    test('is valid from when the lease was requested', async () => {
      await scan()
      world.clock.advance(1000)
      await opened('first')
      await read([])
      world.clock.advance(949)
      expect(await isKnownAbsent('b')).toBe(true)
      world.clock.advance(1)
      expect(await isKnownAbsent('b')).toBe(false)
    })

    test('is looked up once the lease is recalled; listed entries are still served', async () => {
      await list([listed('a')])
      expect(await isKnownAbsent('b')).toBe(true)
      world.notify({ kind: 'names-recall', gfid: directory.gfid, lease: 'first' })
      expect(await isKnownAbsent('c')).toBe(false)
      expect(await asks('a')).toBe(false)
    })

    test('is served by a listing that continues while lookups do', async () => {
      await scan()
      await opened('first')
      await read(
        Array.from({ length: 600 }, (_, i) => listed(`many-${i}`)),
        false,
      )
      expect(world.outstanding).toEqual([])
      await scan(2)
      await read([listed('last')])
      expect(await isKnownAbsent('other')).toBe(true)
    })

    test('is looked up when there is no lease, or the listing is incomplete', async () => {
      for (let i = 0; i < RUN; i++) await asked(`n${i}`, fileStat(`n${i}`, 10))
      await opened(undefined)
      await read([listed('a')])
      expect(await isKnownAbsent('b')).toBe(false)

      start()
      await scan()
      await opened('first')
      const many = Array.from({ length: 600 }, (_, i) => listed(`many-${i}`))
      await read(many, false)
      expect(world.outstanding).toEqual([])
      expect(await isKnownAbsent('b')).toBe(false)
      expect(await asks('many-1')).toBe(false)
      world.clock.advance(250)
      await settled()
      world.clock.advance(1000)
      expect(world.graph.xlator('top')?.dump?.()['ahead']).toMatchObject({ listings: 0, names: 0 })
    })

    test('is looked up during the listing', async () => {
      await scan()
      await opened('first')
      await read([listed('a')], false)
      expect(await isKnownAbsent('b')).toBe(false)
      await read([listed('c')])
      expect(await isKnownAbsent('a')).toBe(false)
      expect(await isKnownAbsent('c')).toBe(false)
      expect(await isKnownAbsent('b')).toBe(true)
    })

    test('is looked up when it is hidden at the root, or too long', async () => {
      const { root } = world.graph.inodes
      await list([], 'first', root)
      expect(await isKnownAbsent('.hidden', root)).toBe(false)
      expect(await isKnownAbsent('plain', root)).toBe(true)
      expect(await isKnownAbsent('n'.repeat(255), root)).toBe(true)
      expect(await isKnownAbsent('n'.repeat(256), root)).toBe(false)
      expect(await isKnownAbsent('é'.repeat(128), root)).toBe(false)
    })

    test('may exist once a brick has reported it', async () => {
      await list([])
      const inode = world.file('a')
      void world.graph.top.lookup(ROOT_CTX, { loc: entryLoc(directory, 'a', inode) })
      const answer = { ok: true, stat: fileStat('a', 10), postparent: EMPTY_IATT } as const
      await world.waiting('lookup').answer(answer)
      world.clock.advance(1100)
      expect(await isKnownAbsent('a')).toBe(false)
      expect(await isKnownAbsent('b')).toBe(true)
    })

    test('may exist when its attributes were not listed', async () => {
      await list([listed('linkto', EMPTY_IATT)])
      expect(await isKnownAbsent('linkto')).toBe(false)
    })

    test('is looked up after the lease was recalled, however far the listing is', async () => {
      const recall = (): void =>
        world.notify({ kind: 'names-recall', gfid: directory.gfid, lease: 'first' })
      await list([listed('a')])
      world.notify({ kind: 'names-recall', gfid: gfidOf('another'), lease: 'other' })
      expect(await isKnownAbsent('b')).toBe(true)
      recall()
      expect(await isKnownAbsent('b')).toBe(false)

      start()
      await scan()
      recall()
      await opened('first')
      expect(world.outstanding).toEqual([])

      start()
      await scan()
      await opened('first')
      recall()
      await read([], true)
      expect(await isKnownAbsent('b')).toBe(false)

      start()
      await list([])
      world.clock.advance(1500)
      expect(await isKnownAbsent('b')).toBe(true)
      recall()
      await opened('first')
      expect(await isKnownAbsent('b')).toBe(false)
    })

    test('the lease is renewed while it is used, and stays valid when it is unbroken', async () => {
      await list([])
      expect(world.outstanding).toEqual([])
      for (let i = 0; i < 5; i++) {
        world.clock.advance(1200)
        expect(await isKnownAbsent('b')).toBe(true)
        expect(await isKnownAbsent('c')).toBe(true)
        expect(world.outstanding).toEqual(['opendir'])
        await opened('first')
      }
      // It has run out, and nobody has made a name.
      world.clock.advance(10_000)
      expect(await isKnownAbsent('b')).toBe(false)
      await opened('first')
      expect(await isKnownAbsent('d')).toBe(true)
    })

    test.each([
      ['another lease', { ok: true, xdata: new Dict().setString(NAMES_LEASE, 'second') } as const],
      ['no lease', { ok: true } as const],
      ['a failure', failure(Errno.ESTALE)],
    ])('is looked up when a renewal returns %s', async (_what, reply) => {
      await list([])
      world.clock.advance(1500)
      expect(await isKnownAbsent('b')).toBe(true)
      await world.waiting('opendir').answer(reply)
      expect(await isKnownAbsent('b')).toBe(false)
    })

    describe('exists once this client has created it', () => {
      const MAKERS: Record<string, (name: string) => unknown> = {
        create: name => {
          const loc = fresh(name)
          const fd = world.graph.openFd(loc.inode, { flags: 0o102, pid: 1 })
          const args = { loc, fd, flags: 0o102, mode: 0o644, umask: 0 }
          return world.graph.top.create(ROOT_CTX, args)
        },
        mknod: name =>
          world.graph.top.mknod(ROOT_CTX, { loc: fresh(name), mode: 0o100644, rdev: 0, umask: 0 }),
        mkdir: name => world.graph.top.mkdir(ROOT_CTX, { loc: fresh(name), mode: 0o755, umask: 0 }),
        symlink: name =>
          world.graph.top.symlink(ROOT_CTX, { loc: fresh(name), target: 't', umask: 0 }),
        link: name => {
          const inode = world.file('old')
          const newloc = entryLoc(directory, name, inode)
          return world.graph.top.link(ROOT_CTX, { oldloc: inodeLoc(inode), newloc })
        },
        rename: name => {
          const oldloc = entryLoc(world.graph.inodes.root, 'old', world.file('old'))
          return world.graph.top.rename(ROOT_CTX, { oldloc, newloc: fresh(name) })
        },
        'mkdir by the gfid of its parent': name =>
          world.graph.top.mkdir(ROOT_CTX, {
            loc: { ...fresh(name), parent: undefined, pargfid: directory.gfid, gfid: NULL_GFID },
            ...{ mode: 0o755, umask: 0 },
          }),
      }
      const REPLY = {
        ...MADE,
        ...{ preoldparent: EMPTY_IATT, postoldparent: EMPTY_IATT },
        ...{ prenewparent: EMPTY_IATT, postnewparent: EMPTY_IATT },
      }

      test.each(Object.keys(MAKERS))('%s', async how => {
        const fop = how.split(' ')[0] as FopName
        const make = MAKERS[how] as (name: string) => unknown
        await list([])
        expect(await isKnownAbsent('new')).toBe(true)
        await change(fop, () => make('new'), REPLY)
        expect(await isKnownAbsent('new')).toBe(false)
        expect(await isKnownAbsent('newer')).toBe(true)
      })

      test.each(Object.keys(MAKERS))('%s, under way since before the listing', async how => {
        const fop = how.split(' ')[0] as FopName
        const made = (MAKERS[how] as (name: string) => unknown)('new')
        await scan()
        await opened('first')
        await read([])
        await world.waiting(fop).answer({ ok: true, ...REPLY } as never)
        await made
        expect(await isKnownAbsent('new')).toBe(false)
      })
    })
  })

  test('renews the leases ahead of a scan that repeats, and heeds a broken one', async () => {
    const [a, b, c, d] = ['a', 'b', 'c', 'd'].map(makeDirectory)
    for (const each of [a, b, c, d]) await list([], 'first', each)
    for (const each of [a, b, c, d]) expect(await asks('missing', each)).toBe(false)
    world.clock.advance(10_000)
    for (const each of [a, b]) await asked('missing', Errno.ENOENT, each)
    const renewals = world.calls.filter(({ fop }) => fop === 'opendir').slice(4)
    expect(renewals.map(({ args }) => args.loc.gfid)).toEqual([a, b, c, d].map(({ gfid }) => gfid))
    for (const [i, call] of renewals.entries())
      await call.answer({ ok: true, xdata: lease(i === 3 ? 'second' : 'first') })
    expect([await asks('missing', c), await asks('missing', d)]).toEqual([false, true])
  })
})
