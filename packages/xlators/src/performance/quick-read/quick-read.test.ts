import {
  Dict,
  entryLoc,
  Errno,
  failure,
  type Fd,
  type Graph,
  type Iatt,
  type Inode,
  inodeLoc,
  LATE_WRITE_MS,
  OpenFlag,
  type Reply,
  ROOT_CTX,
  UpcallFlag,
} from '@ashlar/core'
import { fileStat, good, type Scripted, scripted, settled } from '@ashlar/testkit'
import { beforeEach, describe, expect, test } from 'vitest'
import { ListingCaches } from '../listing-cache.ts'
import { quickRead } from './index.ts'

const cacheOf = (graph: Graph) => [...graph.services(ListingCaches).caches.values()][0]!

const CONTENT = 'glusterfs.content'

describe('quick-read', () => {
  let world: Scripted
  let inode: Inode
  let fd: Fd
  const start = (options: Record<string, string> = {}): void => {
    world = scripted(quickRead, options)
    world.graph.info.watchedLeaves.set('child', 0)
    inode = world.file('f')
    fd = world.graph.openFd(inode, { flags: OpenFlag.RDONLY, pid: 1 }).bind()
  }
  beforeEach(() => start())

  const postparent = fileStat('d', 1)
  /** Looks `f` up; the brick has this content, and sends it along when it is asked. */
  const lookup = async (content: string, time = 10): Promise<boolean> => {
    const loc = entryLoc(world.graph.inodes.root, 'f', inode)
    const answer = world.graph.top.lookup(ROOT_CTX, { loc })
    await settled()
    const call = world.waiting('lookup')
    const asked = call.args.xdata?.has(CONTENT) === true
    const xdata = asked ? new Dict().setBytes(CONTENT, Buffer.from(content)) : undefined
    const stat = fileStat('f', time, content.length)
    await call.answer({ ok: true, stat, postparent, xdata })
    await answer
    return asked
  }
  const read = async (offset = 0, size = 100, on = fd): Promise<string> => {
    const reply = world.graph.top.readv(ROOT_CTX, { fd: on, offset, size, flags: 0 })
    await settled()
    if (world.outstanding.includes('readv')) {
      const data = Buffer.from('brick')
      const stat = fileStat('f', 10, data.length)
      await world.waiting('readv').answer({ ok: true, data, stat, eof: true })
    }
    const got = await reply
    return got.ok ? got.data.toString() : `errno ${got.errno}`
  }

  test('reads what came with the lookup, for a second', async () => {
    expect(await lookup('text')).toBe(true)
    expect(await read()).toBe('text')
    expect(await read(1, 2)).toBe('ex')
    world.clock.advance(999)
    expect(await read()).toBe('text')
    world.clock.advance(1)
    expect(await read()).toBe('brick')
  })

  test('an open indicates to lower layers whether they will be sent reads', async () => {
    const held = async (): Promise<unknown> => {
      const opened = world.graph.openFd(inode, { flags: OpenFlag.RDONLY, pid: 1 })
      const args = { loc: inodeLoc(inode), fd: opened, flags: OpenFlag.RDONLY }
      const reply = world.graph.top.open(ROOT_CTX, args)
      await settled()
      await world.waiting('open').answer({ ok: true })
      await reply
      return cacheOf(world.graph).servedFds.has(opened)
    }
    expect(await held()).toBe(false)
    await lookup('text')
    world.clock.advance(799)
    expect(await held()).toBe(true)
    // A read that follows might come too late for it.
    world.clock.advance(1)
    expect(await held()).toBe(false)
    expect(await read()).toBe('text')
  })

  test('a read past the end is sent to the brick', async () => {
    await lookup('text')
    expect(await read(4)).toBe('brick')
  })

  test('is valid again when the attributes are unchanged, and dropped when they changed', async () => {
    world.clock.advance(2 * LATE_WRITE_MS)
    await lookup('text')
    world.clock.advance(5000)
    // It is there, so it is not sent again.
    expect(await lookup('text')).toBe(false)
    expect(await read()).toBe('text')
    world.clock.advance(5000)
    expect(await lookup('next', 11)).toBe(false)
    expect(await read()).toBe('brick')
    expect(await lookup('next', 11)).toBe(true)
    expect(await read()).toBe('next')
  })

  test('fetches a recently changed file again, although its attributes are unchanged', async () => {
    await lookup('text')
    world.clock.advance(1000)
    expect(await lookup('next')).toBe(true)
    expect(await read()).toBe('next')
  })

  // A kernel that has seen a new mtime keeps what it reads from then on.
  test('is dropped by newer attributes in a reply, even within its second', async () => {
    await lookup('text')
    const told = world.graph.top.fstat(ROOT_CTX, { fd })
    await settled()
    await world.waiting('fstat').answer({ ok: true, stat: fileStat('f', 11, 4) })
    await told
    expect(await read()).toBe('brick')
  })

  test('attributes from a listing apply, too', async () => {
    world.clock.advance(2 * LATE_WRITE_MS)
    await lookup('text')
    const entries = (stat: Iatt) => [{ name: 'f', ino: 1n, offset: 1n, type: 8, stat }]
    const list = async (stat: Iatt): Promise<void> => {
      const directory = world.graph.openFd(world.graph.inodes.root, { flags: 0, pid: 1 })
      const reply = world.graph.top.readdirp(ROOT_CTX, { fd: directory, size: 99, offset: 0n })
      await settled()
      await world.waiting('readdirp').answer({ ok: true, entries: entries(stat), eof: true })
      await reply
    }
    world.clock.advance(900)
    await list(fileStat('f', 10, 4))
    world.clock.advance(900)
    expect(await read()).toBe('text')
    await list(fileStat('f', 10, 5))
    expect(await read()).toBe('brick')
  })

  test.each([
    ['writev', () => ({ fd, data: Buffer.from('x'), offset: 0, flags: 0 })],
    ['ftruncate', () => ({ fd, offset: 1 })],
    ['truncate', () => ({ loc: inodeLoc(inode), offset: 1 })],
    ['fallocate', () => ({ fd, flags: 0, offset: 0, length: 9 })],
    ['discard', () => ({ fd, offset: 0, length: 9 })],
    ['zerofill', () => ({ fd, offset: 0, length: 9 })],
    ['setattr', () => ({ loc: inodeLoc(inode), stat: fileStat('f', 1), valid: 0 })],
    ['fsetattr', () => ({ fd, stat: fileStat('f', 1), valid: 0 })],
    ['open', () => ({ loc: inodeLoc(inode), fd, flags: OpenFlag.RDWR | OpenFlag.TRUNC })],
  ] as const)('%s drops it, and an earlier request does not restore it', async (fop, args) => {
    await lookup('text')
    const loc = entryLoc(world.graph.inodes.root, 'f', inode)
    const call = world.graph.top[fop] as (ctx: unknown, args: unknown) => Promise<unknown>
    const change = call(ROOT_CTX, args())
    await settled()
    expect(await read()).toBe('brick')
    const early = world.graph.top.lookup(ROOT_CTX, { loc })
    await settled()
    const stat = fileStat('f', 12)
    await world.waiting(fop).answer({ ok: true, prestat: stat, poststat: stat } as never)
    await change
    const xdata = new Dict().setBytes(CONTENT, Buffer.from('text'))
    const old = fileStat('f', 10, 4)
    await world.waiting('lookup').answer({ ok: true, stat: old, postparent, xdata })
    await early
    expect(await read()).toBe('brick')
  })

  test('an upcall, a disconnected brick and differing replicas drop it', async () => {
    await lookup('text')
    const change = { gfid: inode.gfid, flags: UpcallFlag.SIZE, expireTime: 60 }
    const stat = fileStat('f', 1)
    world.notify({
      kind: 'cache-invalidation',
      change: { ...change, stat, parentStat: stat, oldParentStat: stat },
    })
    expect(await read()).toBe('brick')
    await lookup('text')
    expect(await read()).toBe('text')
    world.notify({ kind: 'child-down' })
    expect(await read()).toBe('brick')
    await lookup('text')
    const missing: Reply<'lookup'> = failure(Errno.ENOENT)
    const loc = entryLoc(world.graph.inodes.root, 'f', inode)
    const gone = world.graph.top.lookup(ROOT_CTX, { loc })
    await settled()
    await world.waiting('lookup').answer(missing)
    await gone
    expect(await read()).toBe('brick')
  })

  test('unread content soon stops being requested, until files are read again', async () => {
    const names = (i: number): string => `file${i}`
    const visit = async (i: number): Promise<boolean> => {
      const loc = entryLoc(world.graph.inodes.root, names(i), world.file(names(i)))
      const answer = world.graph.top.lookup(ROOT_CTX, { loc })
      await settled()
      const call = world.waiting('lookup')
      await call.answer({ ok: true, stat: fileStat(names(i), 1, 4), postparent })
      await answer
      return call.args.xdata?.has(CONTENT) === true
    }
    let asked = 0
    for (let i = 0; i < 200; i++) if (await visit(i)) asked += 1
    expect(asked).toBeLessThan(100)
    expect(await visit(200)).toBe(false)
    await read()
    expect(await visit(201)).toBe(true)
  })

  test('the least used files are evicted when the cache is full', async () => {
    start({ 'cache-size': '500' })
    await lookup('x'.repeat(100))
    expect(await read(0, 3)).toBe('xxx')
    start({ 'cache-size': '100' })
    await lookup('x'.repeat(100))
    expect(await read(0, 3)).toBe('brick')
  })

  test('O_DIRECT and pass-through go to the brick', async () => {
    await lookup('text')
    const direct = world.graph.openFd(inode, { flags: OpenFlag.DIRECT, pid: 1 }).bind()
    expect(await read(0, 100, direct)).toBe('brick')
    start({ 'pass-through': 'on' })
    expect(await lookup('text')).toBe(false)
  })

  describe('contents that come with a listing', () => {
    const LISTED = 'ashlar.content'
    /** Small files are read one after the other: so are, it seems, those that will be listed. */
    const readMany = async (): Promise<void> => {
      await lookup('text')
      for (let i = 0; i < 20; i++) await read()
    }
    const other = (): Inode => world.file('g')
    const list = async (
      content: string,
      during = async (): Promise<void> => {},
    ): Promise<boolean> => {
      const dir = world.graph.openFd(world.graph.inodes.root, { flags: 0, pid: 1 })
      const reply = world.graph.top.readdirp(ROOT_CTX, { fd: dir, size: 1000, offset: 0n })
      await settled()
      const call = world.waiting('readdirp')
      const asked = call.args.xdata?.has(LISTED) === true
      await during()
      const dict = asked ? new Dict().setBytes(LISTED, Buffer.from(content)) : undefined
      const stat = fileStat('g', 10, content.length)
      const entry = { name: 'g', ino: 1n, offset: 1n, type: 8, stat, dict }
      await call.answer({ ok: true, entries: [entry], eof: true })
      await reply
      dir.unref()
      return asked
    }
    const readOther = (): Promise<string> =>
      read(0, 100, world.graph.openFd(other(), { flags: OpenFlag.RDONLY, pid: 1 }).bind())

    test('are requested while small files are read, and serve the reads', async () => {
      expect(await list('listed')).toBe(false)
      await readMany()
      expect(await list('listed')).toBe(true)
      expect(await readOther()).toBe('listed')
      expect(await readOther()).toBe('listed')
    })

    /** Of `count` reads that miss, those that have the directory listed again, from 1. */
    const relistingMisses = async (count: number): Promise<number[]> => {
      const relisting: number[] = []
      for (let i = 1; i <= count; i++) {
        cacheOf(world.graph).prefetcher = {
          entryChanges: () => {},
          relist: (_, directory) => directory.isRoot && relisting.push(i),
        }
        const reply = world.graph.top.readv(ROOT_CTX, { fd, offset: 0, size: 100, flags: 0 })
        const data = Buffer.from('brick')
        await world.waiting('readv').answer({ ok: true, data, stat: postparent, eof: true })
        good(await reply)
      }
      return relisting
    }

    test('are wanted of a directory that was listed before the reading began', async () => {
      await list('listed')
      expect(await relistingMisses(4)).toEqual([4])
      expect(await list('listed')).toBe(true)
      expect(await relistingMisses(20)).toEqual([])
    })

    test('are not wanted of GlusterFS bricks, which send none', async () => {
      world.graph.info.watchedLeaves.clear()
      await list('listed')
      expect(await relistingMisses(8)).toEqual([])
    })

    test('are wanted again after they have expired, but ever less readily', async () => {
      expect(await relistingMisses(8)).toEqual([])
      for (const needed of [2, 8, 32]) {
        await list('listed')
        await readOther()
        world.clock.advance(1000)
        expect(await relistingMisses(needed)).toEqual([needed])
        world.graph.inodes.evict(other())
      }
    })

    test('are requested again as soon as files are read, however many went unread before', async () => {
      await readMany()
      for (let i = 0; i < 20; i++) {
        await list('listed')
        world.clock.advance(1000)
        await lookup('text')
      }
      expect(await list('listed')).toBe(false)
      for (let i = 0; i < 7; i++) {
        await lookup('text')
        await read()
      }
      expect(await list('listed')).toBe(true)
    })

    test('are not requested while only attributes are used, whatever was read before', async () => {
      await readMany()
      for (let i = 0; i < 7; i++) await lookup('text')
      expect(await list('listed')).toBe(false)
    })

    test('are not requested when earlier ones were hardly read', async () => {
      await readMany()
      expect(await list('listed')).toBe(true)
      world.clock.advance(1000)
      expect(await list('listed')).toBe(false)
      await readMany()
      await list('listed')
      await readOther()
      world.clock.advance(1000)
      expect(await list('listed')).toBe(true)
    })

    test('are good for a second', async () => {
      await readMany()
      await list('listed')
      world.clock.advance(1000)
      expect(await readOther()).toBe('brick')
    })

    test('are not those of a file that this client changes meanwhile or later', async () => {
      const truncate = async (): Promise<void> => {
        const cut = world.graph.top.truncate(ROOT_CTX, { loc: inodeLoc(other()), offset: 0 })
        const stat = fileStat('g', 20)
        await world.waiting('truncate').answer({ ok: true, prestat: stat, poststat: stat })
        await cut
      }
      await readMany()
      await list('listed', truncate)
      expect(await readOther()).toBe('brick')
      await readMany()
      await list('listed')
      await truncate()
      expect(await readOther()).toBe('brick')
    })

    test('are dropped when the attributes have another time', async () => {
      await readMany()
      await list('listed')
      const loc = entryLoc(world.graph.inodes.root, 'g', other())
      const answer = world.graph.top.lookup(ROOT_CTX, { loc })
      await settled()
      await world.waiting('lookup').answer({ ok: true, stat: fileStat('g', 11, 6), postparent })
      await answer
      expect(await readOther()).toBe('brick')
    })
  })
})
