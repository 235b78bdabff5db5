// md-cache over a scripted child that serves a tree. `serve` replies to all pending requests at once,
// so each call of it is one round trip.
import {
  type Ctx,
  type DirentPlus,
  direntType,
  EMPTY_IATT,
  entryLoc,
  Errno,
  failure,
  type Fd,
  type FopArgs,
  type FopName,
  type Graph,
  type Iatt,
  type Inode,
  inodeLoc,
  type Reply,
  ROOT_CTX,
  S_IFDIR,
  WatchFlags,
} from '@ashlar/core'
import { fileStat, gfidOf, good, type PendingCall, scripted } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { ListingCaches } from '../listing-cache.ts'
import { mdCache } from './index.ts'
import { BACKOFF_FIRST_MS, PIECE_BYTES } from './listed.ts'
import { HELD_MAX, RUNNING_MAX, WALK_ENTRIES_MAX } from './walk-ahead.ts'
import { UNVISITED_MAX, WINDOW_FIRST, WINDOW_MAX } from './walks.ts'

const cacheOf = (graph: Graph) => [...graph.services(ListingCaches).caches.values()][0]!

const WALKER: Ctx = { ...ROOT_CTX, uid: 7, gid: 7, groups: [7], pid: 70 }
const PAGE_ENTRIES = 300

interface TreeOptions {
  /** The number of subdirectories at each depth. They are listed in descending order of name. */
  readonly widths?: readonly number[]
  readonly files?: number
  readonly watched?: boolean
  /** Subdirectories are listed without attributes, as by distribute. */
  readonly bare?: boolean
}

const turn = (): Promise<void> => new Promise(resolve => setImmediate(resolve))

/** An object's name is its gfid: `t`, its subdirectory `t.00`, and that one's file `t.00:0`. */
function statOf(name: string): Iatt {
  const stat = fileStat(name, 10, 4)
  if (!name.includes(':')) stat.mode = S_IFDIR | 0o755
  return stat
}

const nameOf = ({ gfid }: Inode): string => gfid.replace(/-+$/, '')

function start({ widths = [8], files = 1, watched = true, bare = false }: TreeOptions = {}) {
  const world = scripted(mdCache)
  const { graph, clock } = world
  const { inodes, top } = graph
  if (watched) graph.info.watchedLeaves.set('child', 0)
  const failing = new Set<FopName>()
  let roundTrips = 0

  function entriesOf(directory: string): DirentPlus[] {
    const width = widths[directory.split('.').length - 1] ?? 0
    const names = [
      ...Array.from({ length: width }, (_, i) => `.${String(width - 1 - i).padStart(2, '0')}`),
      ...Array.from({ length: files }, (_, i) => `:${i}`),
    ]
    return names.map((suffix, i) => {
      const name = directory + suffix
      const stat = statOf(name)
      const shown = bare && stat.isDirectory ? EMPTY_IATT : stat
      return { name, ino: 1n, offset: BigInt(i + 1), type: direntType(stat.mode), stat: shown }
    })
  }

  function replyTo({ fop, args }: PendingCall): Reply<FopName> {
    if (failing.has(fop)) return failure(Errno.ENOTCONN)
    if (fop === 'lookup') {
      const { loc } = args as FopArgs['lookup']
      return { ok: true, stat: statOf(loc.name || nameOf(loc.inode)), postparent: EMPTY_IATT }
    }
    if (fop === 'readdirp') {
      const { fd, offset } = args as FopArgs['readdirp']
      const rest = entriesOf(nameOf(fd.inode)).slice(Number(offset))
      return { ok: true, entries: rest.slice(0, PAGE_ENTRIES), eof: rest.length <= PAGE_ENTRIES }
    }
    const stats = { prestat: EMPTY_IATT, poststat: EMPTY_IATT }
    return { ok: true, ...stats, preparent: EMPTY_IATT, postparent: EMPTY_IATT }
  }

  const pending = (): PendingCall[] => world.calls.filter(call => !call.answered)
  const isDeferred = ({ args }: PendingCall): boolean =>
    'fd' in args && 'loc' in args && cacheOf(world.graph).servedFds.has(args.fd)

  async function serve(): Promise<void> {
    // open-behind acknowledges a deferred opendir without a round trip.
    const deferred = pending().filter(isDeferred)
    if (deferred.length === 0) roundTrips += 1
    for (const call of deferred.length > 0 ? deferred : pending()) void call.answer(replyTo(call))
    await turn()
  }

  async function run<R>(work: Promise<R>): Promise<R> {
    let settled = false
    void Promise.allSettled([work]).then(() => (settled = true))
    for (await turn(); ; await serve()) if (settled) return work
  }

  async function drain(): Promise<void> {
    for (await turn(); pending().length > 0;) await serve()
  }

  /** Links an entry as the FUSE bridge does. */
  function link(name: string): Inode {
    const parent = inodes.find(gfidOf(name.replace(/[.:]\d+$/, ''))) ?? inodes.root
    const identity = { gfid: gfidOf(name), type: statOf(name).type }
    const inode = inodes.link(inodes.create(), identity, parent, name)
    inodes.lookup(inode)
    return inode
  }

  async function opendir(name: string, ctx = WALKER): Promise<Fd> {
    const inode = link(name)
    const fd = graph.openFd(inode, { flags: 0, pid: ctx.pid })
    good(await run(top.opendir(ctx, { loc: inodeLoc(inode), fd })))
    return fd
  }

  async function read(fd: Fd, ctx = WALKER): Promise<DirentPlus[]> {
    const entries: DirentPlus[] = []
    for (let eof = false; !eof;) {
      const offset = entries.at(-1)?.offset ?? 0n
      const page = good(await run(top.readdirp(ctx, { fd, size: PIECE_BYTES, offset })))
      entries.push(...page.entries)
      eof = page.eof
    }
    fd.unref()
    return entries
  }

  const list = async (name: string, ctx = WALKER) => read(await opendir(name, ctx), ctx)

  /** Returns the number of directories. */
  async function walk(name: string, byName = false): Promise<number> {
    const entries = (await list(name)).filter(entry => !entry.name.includes(':'))
    let count = 1
    for (const entry of byName ? entries.reverse() : entries) {
      const loc = entryLoc(link(name), entry.name, inodes.create())
      if (entry.stat.isEmpty) good(await run(top.lookup(WALKER, { loc })))
      count += await walk(entry.name, byName)
    }
    return count
  }

  const sent = (fop: FopName): PendingCall[] =>
    world.calls.filter(call => call.fop === fop && !isDeferred(call))
  const fdOf = ({ args }: PendingCall): Fd => (args as FopArgs['opendir']).fd

  return {
    ...{ world, top, clock, failing, run, drain, link, opendir, read, list, walk, sent, fdOf },
    roundTrips: () => roundTrips,
    openFds: () => sent('opendir').filter(call => fdOf(call).references > 0).length,
    /** Lists `t` and its first subdirectory, and lets the prefetch of the next ones finish. */
    async begin(): Promise<void> {
      await list('t')
      await list(`t.${String((widths[0] ?? 0) - 1).padStart(2, '0')}`)
      await drain()
    },
    /** True if `work` sends the child this fop for the object. */
    async sends(fop: FopName, name: string, work: () => Promise<unknown>): Promise<boolean> {
      const before = sent(fop).length
      await work()
      return sent(fop)
        .slice(before)
        .some(
          call => nameOf(fdOf(call)?.inode ?? (call.args as FopArgs['stat']).loc.inode) === name,
        )
    },
    notify(name: string): void {
      const stats = { stat: EMPTY_IATT, parentStat: EMPTY_IATT, oldParentStat: EMPTY_IATT }
      const change = { gfid: gfidOf(name), flags: WatchFlags.ENTRY, expireTime: 0, ...stats }
      world.notify({ kind: 'cache-invalidation', change: { ...change, watched: { name: '' } } })
    },
    chmod: (name: string) =>
      run(top.setattr(WALKER, { loc: inodeLoc(link(name)), stat: EMPTY_IATT, valid: 1 })),
  }
}
type Tree = ReturnType<typeof start>

/** Events after which nothing that was listed of `name` may be served. */
const INVALIDATIONS: [string, (tree: Tree, name: string) => unknown][] = [
  ['a notification', (tree, name) => tree.notify(name)],
  ['a change by this client', (tree, name) => tree.chmod(name)],
  ['a second', ({ clock }) => clock.advance(1000)],
  ['a disconnect', ({ world }) => world.notify({ kind: 'child-down' })],
  ['the loss of the watches', ({ world }) => world.notify({ kind: 'watches-lost' })],
]

describe('a tree walk', () => {
  test.each([
    { byName: false, bare: false },
    { byName: true, bare: false },
    { byName: false, bare: true },
  ])('waits for less than one round trip in two directories: %o', async ({ byName, bare }) => {
    const tree = start({ widths: [3, 40], bare })
    expect(await tree.walk('t', byName)).toBe(124)
    expect(tree.roundTrips()).toBeLessThan(124 / 2)
    expect(tree.sent('readdirp').length).toBeLessThan(124 + WINDOW_MAX)
    await tree.drain()
    tree.clock.advance(1000)
    expect(tree.openFds()).toBe(0)
  })

  test('is not prefetched for unless every brick sends notifications', async () => {
    const tree = start({ watched: false })
    await tree.begin()
    expect(tree.sent('opendir')).toHaveLength(2)
  })

  test('does not begin with one listing, nor with a descent after a pause', async () => {
    const tree = start()
    await tree.list('t')
    tree.clock.advance(1000)
    await tree.list('t.07')
    await tree.drain()
    expect(tree.sent('opendir')).toHaveLength(2)
  })

  test('is prefetched for within a window, with its own credentials', async () => {
    const tree = start({ widths: [90] })
    await tree.begin()
    expect(tree.sent('readdirp')).toHaveLength(2 + WINDOW_FIRST)
    for (let i = 88; i > 78; i--) await tree.list(`t.${i}`)
    await tree.drain()
    expect(tree.sent('readdirp')).toHaveLength(12 + WINDOW_MAX)
    for (const { ctx } of tree.world.calls) expect(ctx).toMatchObject(WALKER)
  })

  test('holds a bounded number of fds in a wide and deep tree', async () => {
    const tree = start({ widths: [30, 30, 30, 30] })
    await tree.list('t')
    for (let i = 29; i > 10; i--) {
      for (const name of [`t.${i}`, `t.${i}.29`, `t.${i}.28`]) await tree.list(name)
      await tree.drain()
      expect(tree.openFds()).toBeLessThanOrEqual(HELD_MAX)
    }
    expect(tree.sent('opendir').length).toBeGreaterThan(HELD_MAX + RUNNING_MAX)
  })

  test('forgets the oldest subdirectories beyond a limit', async () => {
    const tree = start({ widths: [UNVISITED_MAX / 4] })
    for (const name of ['t', 'u', 'v', 'w', 'x']) await tree.list(name)
    await tree.list('t.4095')
    expect(tree.sent('opendir')).toHaveLength(6)
    await tree.list('x.4095')
    expect(tree.sent('opendir')).toHaveLength(7 + WINDOW_FIRST)
  })

  test('continues a large directory on the fd that has listed its beginning', async () => {
    const tree = start({ widths: [2], files: 1000 })
    await tree.begin()
    const pages = () =>
      tree.sent('readdirp').filter(call => nameOf(tree.fdOf(call).inode) === 't.00')
    expect(pages()).toHaveLength(Math.ceil(WALK_ENTRIES_MAX / PAGE_ENTRIES))
    expect(new Set((await tree.list('t.00')).map(entry => entry.name)).size).toBe(1000)
    expect(pages()).toHaveLength(4)
    expect(new Set(pages().map(tree.fdOf)).size).toBe(1)
    expect(tree.openFds()).toBe(0)
  })

  test('is no longer prefetched for once prefetches have gone unused', async () => {
    const tree = start()
    const prefetches = async (): Promise<number> => {
      const before = tree.sent('opendir').length
      await tree.begin()
      tree.clock.advance(1000)
      return tree.sent('opendir').length - before - 2
    }
    for (let i = 0; i < 4; i++) expect(await prefetches()).toBe(WINDOW_FIRST)
    expect(await prefetches()).toBe(0)
    tree.clock.advance(BACKOFF_FIRST_MS)
    expect(await prefetches()).toBe(WINDOW_FIRST)
  })

  test.each(['opendir', 'readdirp'] as const)('survives a prefetch whose %s fails', async fop => {
    const tree = start()
    await tree.list('t')
    tree.failing.add(fop)
    const first = tree.link('t.07')
    const fd = tree.world.graph.openFd(first, { flags: 0, pid: 1 })
    await tree.run(tree.top.opendir(WALKER, { loc: inodeLoc(first), fd }))
    fd.unref()
    await tree.drain()
    tree.failing.clear()
    expect(await tree.list('t.06')).toHaveLength(1)
    await tree.drain()
    tree.clock.advance(1000)
    expect(tree.openFds()).toBe(0)
  })

  test('leaves no fd open when the graph stops during a prefetch', async () => {
    const tree = start()
    await tree.list('t')
    ;(await tree.opendir('t.07')).unref()
    expect(tree.openFds()).toBe(WINDOW_FIRST)
    await tree.world.graph.xlator('top')?.stop?.()
    await tree.drain()
    expect(tree.openFds()).toBe(0)
  })
})

describe('a prefetched directory', () => {
  const isListedAgain = (tree: Tree, ctx = WALKER): Promise<boolean> =>
    tree.sends('readdirp', 't.06', () => tree.list('t.06', ctx))

  test('is served to the walker, also twice', async () => {
    const tree = start()
    await tree.begin()
    expect([await isListedAgain(tree), await isListedAgain(tree)]).toEqual([false, false])
  })

  test.each([{ uid: 8 }, { gid: 8 }, { groups: [8] }, { pid: -1 }])(
    'is not served to a caller with %o',
    async other => {
      const tree = start()
      await tree.begin()
      expect(await isListedAgain(tree, { ...WALKER, ...other })).toBe(true)
      expect(await isListedAgain(tree)).toBe(false)
      expect(await isListedAgain(tree, { ...WALKER, ...other })).toBe(true)
    },
  )

  test.each(INVALIDATIONS)('is not served after %s', async (_, invalidate) => {
    const tree = start()
    await tree.begin()
    await invalidate(tree, 't.06')
    expect(await isListedAgain(tree)).toBe(true)
  })

  test('is not served after a notification that has overtaken its reply', async () => {
    const tree = start()
    await tree.list('t')
    ;(await tree.opendir('t.07')).unref()
    tree.notify('t.06')
    await tree.drain()
    expect(await isListedAgain(tree)).toBe(true)
  })

  test('is not served after an unlink between the opendir and the readdirp', async () => {
    const tree = start()
    await tree.begin()
    const fd = await tree.opendir('t.06')
    const loc = entryLoc(fd.inode, 't.06:0', tree.link('t.06:0'))
    good(await tree.run(tree.top.unlink(WALKER, { loc, xflags: 0 })))
    expect(await tree.sends('readdirp', 't.06', () => tree.read(fd))).toBe(true)
  })

  test('has no attributes for a file that has changed', async () => {
    const tree = start({ files: 3 })
    await tree.begin()
    tree.notify('t.06:0')
    await tree.chmod('t.06:1')
    const entries = await tree.list('t.06')
    expect(entries.map(entry => entry.stat.isEmpty)).toEqual([true, true, false])
  })

  test('is listed again when quick-read reports that contents are wanted', async () => {
    const tree = start()
    await tree.begin()
    const fd = tree.world.graph.openFd(tree.link('t.07:0'), { flags: 0, pid: 1 })
    // The walker's own listing no longer vouches for the file.
    tree.notify('t.07:0')
    tree.clock.advance(1)
    const before = tree.sent('readdirp').length
    cacheOf(tree.world.graph).prefetcher?.relist(WALKER, tree.link('t.07'))
    await tree.drain()
    const listed = tree.sent('readdirp').slice(before)
    const names = listed.map(call => nameOf(tree.fdOf(call).inode))
    expect(names.sort()).toEqual(['t.03', 't.04', 't.05', 't.06', 't.07'])
    for (const { ctx } of listed) expect(ctx.uid).toBe(WALKER.uid)
    const opening = { loc: inodeLoc(fd.inode), opening: true }
    good(await tree.run(tree.top.lookup(ROOT_CTX, opening)))
    expect(tree.sent('lookup')).toEqual([])
  })
})

describe('the prefetched lookup of a subdirectory', () => {
  async function isSent(tree: Tree, ctx = WALKER): Promise<boolean> {
    const loc = entryLoc(tree.link('t'), 't.06', tree.world.graph.inodes.create())
    const before = tree.sent('lookup').length
    good(await tree.run(tree.top.lookup(ctx, { loc })))
    return tree.sent('lookup').length > before
  }

  test('is served to the walker only, once, also after its siblings have changed', async () => {
    const tree = start({ bare: true })
    await tree.begin()
    tree.notify('t')
    expect(await isSent(tree, { ...WALKER, uid: 8 })).toBe(true)
    expect([await isSent(tree), await isSent(tree)]).toEqual([false, true])
  })

  test.each(INVALIDATIONS)('is not served after %s', async (_, invalidate) => {
    const tree = start({ bare: true })
    await tree.begin()
    await invalidate(tree, 't.06')
    expect(await isSent(tree)).toBe(true)
  })
})

describe('the lookup by gfid of a listed file', () => {
  const isSent = (tree: Tree, opening = true): Promise<boolean> =>
    tree.sends('lookup', 't:0', () =>
      tree.run(tree.top.lookup(ROOT_CTX, { loc: inodeLoc(tree.link('t:0')), opening })),
    )

  test('is served before an open, also without watches', async () => {
    const tree = start({ watched: false })
    await tree.list('t')
    expect([await isSent(tree, false), await isSent(tree)]).toEqual([true, false])
  })

  test.each(INVALIDATIONS)('is sent after %s', async (_, invalidate) => {
    const tree = start()
    await tree.list('t')
    await invalidate(tree, 't:0')
    expect(await isSent(tree)).toBe(true)
  })

  test('is sent after a notification that has overtaken the listing', async () => {
    const tree = start()
    const reading = tree.read(await tree.opendir('t'))
    tree.notify('t:0')
    await reading
    expect(await isSent(tree)).toBe(true)
  })
})
