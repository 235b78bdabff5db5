/** Names that another client has given to something else since this one looked them up. */

import {
  existsSync,
  mkdirSync,
  readdirSync,
  rmdirSync,
  rmSync,
  statSync,
  unlinkSync,
} from 'node:fs'
import {
  type Clock,
  defineXlator,
  Dict,
  entryLoc,
  Errno,
  failure,
  type FopArgs,
  gfidText,
  hasLinktoMode,
  inodeLoc,
  type Loc,
  LockType,
  NO_CAPABILITIES,
  systemClock,
  UNLINK_NO_LINKTO,
} from '@ashlar/core'
import { BrickSet, errnoOf, good, type SetGraph, type TestVolume } from '@ashlar/testkit'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { Peer } from '../../protocol/client/peer.ts'
import { distribute } from './index.ts'
import { Layout, parseRange, type Range } from './layout.ts'
import { LOCK_HOLD_MS_MAX } from './locks/lock-timeout.ts'

const BRICKS = 3
/** Enough to hash to every brick. */
const ROUNDS = [...Array(12).keys()]

/**
 * Removes as a brick of GlusterFS does: linkto files, too, and tells what has gone. Facts: `posix_unlink`,
 * xlators/storage/posix/src/posix-entry-ops.c.
 */
const foreignRemoval = defineXlator({
  type: 'testing/foreign-removal',
  options: {},
  create: self => ({
    unlink: async (ctx, args) => {
      const removed = await self.child.lookup(ctx, { loc: args.loc })
      const xdata = args.xdata?.clone()
      xdata?.delete(UNLINK_NO_LINKTO)
      const reply = await self.child.unlink(ctx, { ...args, xdata })
      if (!reply.ok || !removed.ok || xdata?.has('dht-get-iatt-in-xattr') !== true) return reply
      return { ...reply, xdata: new Dict().setIatt('dht-get-iatt-in-xattr', removed.stat) }
    },
  }),
})

let set: BrickSet
let graph: SetGraph
let mine: TestVolume
let theirs: TestVolume

async function start(foreign = false): Promise<void> {
  if (foreign) vi.spyOn(Peer.prototype, 'capabilities', 'get').mockReturnValue(NO_CAPABILITIES)
  set = await BrickSet.start({ count: BRICKS, layers: () => (foreign ? [foreignRemoval] : []) })
  const join = async (): Promise<SetGraph> => {
    const joined = await set.join(distribute)
    good(await joined.volume.lookup('/'))
    return joined
  }
  graph = await join()
  mine = graph.volume
  theirs = (await join()).volume
  good(await mine.mkdir('/d'))
}
afterEach(async () => {
  await set.stop()
  vi.restoreAllMocks()
})

/**
 * A file that one client knows and whose name the other has given to another. It got that name by a rename:
 * its data lies elsewhere than the name hashes, or not. The other has a further name, h, in odd rounds.
 */
async function replaced(i: number): Promise<Loc> {
  await mine.write(`/d/e${i}`, 'old')
  good(await mine.rename(`/d/e${i}`, `/d/f${i}`))
  const known = await mine.present(`/d/f${i}`)
  await theirs.write(`/d/g${i}`, 'new')
  if (i % 2 === 1) good(await theirs.link(`/d/g${i}`, `/d/h${i}`))
  good(await theirs.rename(`/d/g${i}`, `/d/f${i}`))
  return known
}

/** How many bricks have anything of a path. */
function copies(path: string): number {
  return set.roots.filter(root => existsSync(root + path)).length
}

describe.each([
  ['our bricks', false],
  ['bricks of GlusterFS', true],
])('on %s', (_, foreign) => {
  beforeEach(() => start(foreign))

  test('a file that has replaced the one being removed is removed completely', async () => {
    for (const i of ROUNDS) {
      const known = await replaced(i)
      good(await mine.unlink(known))
      expect(copies(`/d/f${i}`), `f${i}`).toBe(0)
      if (i % 2 === 1) expect(await theirs.read(`/d/h${i}`)).toBe('new')
    }
  })

  test('a listed file that was removed since is missing, or another file has its name', async () => {
    const { inode: parent } = await mine.present('/d')
    for (const i of ROUNDS) {
      const path = `/d/l${i}`
      await theirs.write(path, 'old')
      const removed = await theirs.present(path)
      const listed = entryLoc(parent, `l${i}`, mine.graph.inodes.obtain(removed.gfid))
      good(await theirs.unlink(removed))
      if (i % 2 === 1) await theirs.write(path, 'new')
      expect(errnoOf(await mine.unlink(listed))).toBe(i % 2 === 1 ? 0 : Errno.ENOENT)
      expect(copies(path)).toBe(0)
    }
  })

  test('a directory that is used during its mkdir gets the layout of the creating client', async () => {
    /** As after a listing, which tells of it without a lookup of its name. */
    const use = async (path: string): Promise<void> => {
      const first = set.roots.findIndex(root => existsSync(root + path))
      const { gfid } = await set.brick(first).stat(path)
      await theirs.top.lookup(theirs.ctx, { loc: inodeLoc(theirs.graph.inodes.obtain(gfid)) })
    }
    for (const i of ROUNDS) {
      const path = `/d/a${i}`
      let made = 0
      let used: Promise<void> | undefined
      for (const index of set.roots.keys())
        graph.faultInjector(index).interfere(async fop => {
          if (fop === 'mkdir' && ++made > 1) await (used ??= use(path))
          return undefined
        })
      good(await mine.mkdir(path))
      const ranges = set.roots.map((_, index) =>
        parseRange(index, set.xattr(index, path, 'trusted.glusterfs.dht') ?? Buffer.alloc(0)),
      )
      expect(new Layout(ranges as Range[]).anomalies()).toMatchObject({ holes: 0, overlaps: 0 })
    }
  })

  test('a directory whose client died while it replaced another keeps all its entries', async () => {
    for (const i of ROUNDS) {
      await mine.write(`/d/b${i}`, '')
      const hashed = set.roots.findIndex(root => existsSync(`${root}/d/b${i}`))
      good(await mine.unlink(`/d/b${i}`))
      good(await mine.mkdir(`/d/a${i}`))
      good(await mine.mkdir(`/d/b${i}`))
      for (const name of ['1', '2', '3', '4', '5', '6']) await mine.write(`/d/a${i}/${name}`, name)
      for (const index of set.roots.keys())
        if (index !== hashed) good(await set.brick(index).rename(`/d/a${i}`, `/d/b${i}`))
      const { volume } = await set.join(distribute)
      good(await volume.lookup(`/d/b${i}`))
      expect((await volume.names(`/d/b${i}`)).toSorted()).toEqual(['1', '2', '3', '4', '5', '6'])
      expect(copies(`/d/a${i}`)).toBe(0)
    }
  })

  // Who had broken it off was gone, and the name still had its old directory on one more brick: EIO for ever.
  test('an interrupted directory replacement is repaired however many bricks had completed it', async () => {
    for (const i of ROUNDS) {
      await mine.write(`/d/b${i}`, '')
      const hashed = set.roots.findIndex(root => existsSync(`${root}/d/b${i}`))
      good(await mine.unlink(`/d/b${i}`))
      for (const name of ['a', 'b']) good(await mine.mkdir(`/d/${name}${i}`))
      for (const name of ['1', '2', '3', '4', '5', '6']) await mine.write(`/d/a${i}/${name}`, name)
      good(await set.brick((hashed + 1) % BRICKS).rename(`/d/a${i}`, `/d/b${i}`))
      const { volume } = await set.join(distribute)
      good(await volume.lookup(`/d/b${i}`))
      expect((await volume.names(`/d/b${i}`)).toSorted()).toEqual(['1', '2', '3', '4', '5', '6'])
      expect(copies(`/d/a${i}`)).toBe(0)
    }
  })
})

test('a file without a linkto file on its hashed subvolume blocks a directory of that name', async () => {
  await start(true)
  for (const i of ROUNDS) {
    await theirs.write(`/d/a${i}`, 'data')
    good(await theirs.rename(`/d/a${i}`, `/d/b${i}`))
    for (const [index, root] of set.roots.entries())
      if (existsSync(`${root}/d/b${i}`) && statSync(`${root}/d/b${i}`).size === 0)
        good(await set.brick(index).unlink(`/d/b${i}`))
    expect(errnoOf(await mine.mkdir(`/d/b${i}`))).toBe(Errno.EEXIST)
    expect(await mine.read(`/d/b${i}`)).toBe('data')
    good(await theirs.unlink(`/d/b${i}`))
    expect(copies(`/d/b${i}`)).toBe(0)
  }
})

test('a directory is listed whichever brick lacks it, unless all do', async () => {
  await start()
  for (const [index, root] of set.roots.entries()) {
    const path = `/d/a${index}`
    good(await mine.mkdir(path))
    for (const i of ROUNDS) await mine.write(`${path}/${i}`, 'text')
    const known = await mine.loc(path)
    const lost = readdirSync(root + path)
    rmSync(root + path, { recursive: true })
    const listed = (await mine.list(known)).map(({ name }) => name).filter(name => name[0] !== '.')
    const kept = ROUNDS.map(String).filter(name => !lost.includes(name))
    expect(listed.toSorted(), path).toEqual(kept.toSorted())
    for (const each of set.roots) rmSync(each + path, { recursive: true, force: true })
    await expect(mine.list(known), path).rejects.toThrow(String(Errno.ESTALE))
  }
})

test.each([0, BRICKS - 1])(
  'a directory that GlusterFS brick %i mistakes for another inode is listed and removed',
  async index => {
    await start(true)
    for (const i of ROUNDS) await mine.write(`/d/${i}`, '')
    const lost = readdirSync(`${set.roots[index]}/d`)
    for (const name of lost) good(await mine.unlink(`/d/${name}`))
    graph
      .faultInjector(index)
      .interfere(fop => (fop === 'readdirp' ? failure(Errno.ENOTDIR) : undefined))
    const names = await mine.names('/d')
    expect(names).toHaveLength(ROUNDS.length - lost.length)
    for (const name of names) good(await mine.unlink(`/d/${name}`))
    good(await mine.rmdir('/d'))
  },
)

test('a GlusterFS brick is sent the removal of the locked file, and of no other', async () => {
  await start(true)
  const asked: boolean[] = []
  let locked: Loc | undefined
  for (const index of set.roots.keys())
    graph.faultInjector(index).interfere(async (fop, args) => {
      if (fop === 'inodelk') {
        const { domain, loc, flock } = args as FopArgs['inodelk']
        if (domain === 'dht.file.migrate') locked = flock.type === LockType.UNLCK ? undefined : loc
      } else if (fop === 'unlink' && locked !== undefined) {
        const there = await set.brick(index).lookup(`/d/${(args as FopArgs['unlink']).loc.name}`)
        if (there.ok && !hasLinktoMode(there.stat)) asked.push(there.stat.gfid === locked.gfid)
      }
      return undefined
    })
  for (const i of ROUNDS) {
    const known = await replaced(i)
    good(await mine.unlink(known))
    expect(copies(`/d/f${i}`), `f${i}`).toBe(0)
  }
  expect(asked).toContain(true)
  expect(asked).not.toContain(false)
})

test.each(['unlink', 'rename'] as const)(
  'the client that locked the inode which a GlusterFS brick has for the name gets the name, and the %s continues',
  async how => {
    await start(true)
    const after: Clock['after'] = (ms, action) =>
      systemClock.after(ms === LOCK_HOLD_MS_MAX ? 50 : ms, action)
    const patient = await set.join(distribute, {}, { clock: { ...systemClock, after } })
    for (const i of ROUNDS) {
      const path = `/d/f${i}`
      await mine.write(`/d/e${i}`, 'old')
      good(await mine.rename(`/d/e${i}`, path))
      for (const name of [`/d/g${i}`, `/d/h${i}`]) await mine.write(name, name)
      const loc = await patient.volume.present(path)
      const source = await patient.volume.present(`/d/g${i}`)
      let other: Promise<unknown> | undefined
      for (const index of set.roots.keys())
        patient.faultInjector(index).interfere(async fop => {
          if (fop === how) await (other ??= theirs.rename(`/d/h${i}`, path))
          return undefined
        })
      good(
        await (how === 'unlink' ? patient.volume.unlink(loc) : patient.volume.rename(source, path)),
      )
      for (const index of set.roots.keys()) patient.faultInjector(index).interfere(undefined)
      const left = await theirs.lookup(path)
      // Both were under way at once: either may have been the first.
      const expected = how === 'unlink' ? [undefined] : [`/d/g${i}`, `/d/h${i}`]
      expect(expected).toContain(left.ok ? await theirs.read(path) : undefined)
      if (how === 'unlink') expect(copies(path)).toBe(0)
    }
  },
)

/** A new file on the given brick, whatever its name. */
async function writeOn(index: number, path: string): Promise<void> {
  for (let i = 0; ; i++) {
    await mine.write(`/d/new${i}`, 'new')
    const there = existsSync(`${set.roots[index]}/d/new${i}`)
    if (there) good(await mine.rename(`/d/new${i}`, path))
    else good(await mine.unlink(`/d/new${i}`))
    if (there) return
  }
}

describe('on bricks that verify the intended gfid', () => {
  beforeEach(() => start())

  test('a file that has taken the name of a directory is not renamed in its place', async () => {
    for (const i of ROUNDS) {
      good(await mine.mkdir(`/d/a${i}`))
      const known = await mine.present(`/d/a${i}`)
      good(await theirs.rmdir(`/d/a${i}`))
      await theirs.write(`/d/a${i}`, 'file')
      expect(errnoOf(await mine.rename(known, `/d/b${i}`))).toBe(Errno.ESTALE)
      expect(await theirs.read(`/d/a${i}`)).toBe('file')
      expect(copies(`/d/b${i}`)).toBe(0)
    }
  })

  test('a directory created meanwhile is replaced when it is empty, else nothing changes', async () => {
    for (const i of ROUNDS) {
      good(await mine.mkdir(`/d/a${i}`))
      const known = await mine.present(`/d/a${i}`)
      const free = await mine.present(`/d/b${i}`)
      good(await theirs.mkdir(`/d/b${i}`))
      await theirs.write(`/d/b${i}/file`, 'file')
      expect(errnoOf(await mine.rename(known, free))).toBe(Errno.ENOTEMPTY)
      expect([copies(`/d/a${i}`), copies(`/d/b${i}`)]).toEqual([BRICKS, BRICKS])
      good(await theirs.unlink(`/d/b${i}/file`))
      good(await mine.rename(known, free))
      expect([copies(`/d/a${i}`), copies(`/d/b${i}`)]).toEqual([0, BRICKS])
    }
  })

  test('a directory that is missing on a subvolume exists on all after it has replaced another', async () => {
    for (const i of ROUNDS) {
      good(await mine.mkdir(`/d/a${i}`))
      good(await mine.mkdir(`/d/b${i}`))
      const [known, replaced] = [await mine.present(`/d/a${i}`), await mine.present(`/d/b${i}`)]
      const hashed = mine.graph.xlator('gv0-replicate-0')
      expect(hashed).toBeDefined()
      good(await set.brick(i % BRICKS).rmdir(`/d/a${i}`))
      const reply = await mine.rename(known, replaced)
      // Where its own name hashes it is as good as gone: all is as it was then.
      if (!reply.ok) expect(reply.errno).toBe(Errno.ENOENT)
      expect(copies(`/d/b${i}`)).toBe(BRICKS)
      good(await theirs.lookup(`/d/b${i}`))
    }
  })

  test('stale linkto files do not prevent the removal of a directory', async () => {
    await mine.write('/d/f', 'data')
    for (const i of ROUNDS) good(await mine.link('/d/f', `/d/l${i}`))
    good(await mine.unlink('/d/f'))
    // The data goes, and what leads to it stays.
    for (const [i, root] of set.roots.entries())
      for (const name of readdirSync(`${root}/d`)) {
        const { mode } = await set.brick(i).stat(`/d/${name}`)
        if ((mode & 0o7777) === 0o644) good(await set.brick(i).unlink(`/d/${name}`))
      }
    expect(copies('/d/l0') + copies('/d/l1') + copies('/d/l2') + copies('/d/l3')).toBeGreaterThan(0)
    expect(await theirs.names('/d')).toEqual([])
    good(await theirs.rmdir('/d'))
    expect(copies('/d')).toBe(0)
  })

  test('an entry is created in a directory whose layout could not be written at lookup', async () => {
    await set.mkdir('/d/new')
    const refuse = (refusing: boolean): void => {
      for (const index of set.roots.keys())
        graph
          .faultInjector(index)
          .interfere(
            refusing ? fop => (fop === 'setxattr' ? failure(Errno.EIO) : undefined) : undefined,
          )
    }
    refuse(true)
    const inside = await mine.entry('/d/new/file')
    refuse(false)
    await mine.write('/d/file', 'data')
    good(await mine.rename('/d/file', inside))
    expect(await theirs.read('/d/new/file')).toBe('data')
  })

  // The other bricks gave it back its old name, and where that hashes it had the new one: no listing showed it.
  test.each([...Array(BRICKS).keys()])(
    'a directory is found that brick %i renamed without a reply, and whose client died',
    async index => {
      for (const i of ROUNDS) {
        good(await mine.mkdir(`/d/a${i}`))
        await mine.write(`/d/a${i}/file`, 'data')
      }
      for (const i of ROUNDS) {
        let done: Promise<void> | undefined
        const rename = async (): Promise<void> => {
          good(await set.brick(index).rename(`/d/a${i}`, `/d/b${i}`))
        }
        graph.faultInjector(index).interfere(async fop => {
          if (fop !== 'rename') return undefined
          await (done ??= rename())
          return failure(Errno.ENOTCONN)
        })
        expect(errnoOf(await mine.rename(`/d/a${i}`, `/d/b${i}`))).toBe(Errno.ENOTCONN)
      }
      await set.leave(graph)
      const { volume } = await set.join(distribute)
      for (const name of await volume.names('/d')) await volume.lookup(`/d/${name}`)
      const names = await volume.names('/d')
      expect(names.map(name => name.slice(1)).toSorted()).toEqual(ROUNDS.map(String).toSorted())
      for (const name of names) expect(await volume.read(`/d/${name}/file`)).toBe('data')
    },
  )

  // The data had its further name already, and the new name still its old file: "File exists" for ever.
  test('a file can be replaced whose client died while it replaced another', async () => {
    for (const i of ROUNDS) {
      await mine.write(`/d/b${i}`, 'old')
      const other = (set.roots.findIndex(root => existsSync(`${root}/d/b${i}`)) + 1) % BRICKS
      for (const name of ['a', 'c']) await writeOn(other, `/d/${name}${i}`)
      good(await set.brick(other).link(`/d/a${i}`, `/d/b${i}`))
      const { volume } = await set.join(distribute)
      expect(await volume.read(`/d/b${i}`)).toBe('old')
      good(await volume.rename(`/d/c${i}`, `/d/b${i}`))
      expect(await theirs.read(`/d/b${i}`)).toBe('new')
      expect((await volume.names('/d')).toSorted()).toEqual([`a${i}`, `b${i}`])
      for (const name of ['a', 'b']) good(await volume.unlink(`/d/${name}${i}`))
      expect(await volume.names('/d')).toEqual([])
    }
  })

  // A brick was killed within mkdir(2): its copy got a gfid of its own, and the name was EIO for ever.
  test('a directory that a brick had just created when it was killed gets the right gfid', async () => {
    for (const i of ROUNDS) {
      await mine.write(`/d/b${i}`, '')
      const hashed = set.roots.findIndex(root => existsSync(`${root}/d/b${i}`))
      good(await mine.unlink(`/d/b${i}`))
      good(await mine.mkdir(`/d/b${i}`))
      const text = gfidText((await mine.stat(`/d/b${i}`)).gfid)
      const root = set.roots[(hashed + 1) % BRICKS]
      rmdirSync(`${root}/d/b${i}`)
      unlinkSync(`${root}/.glusterfs/${text.slice(0, 2)}/${text.slice(2, 4)}/${text}`)
      mkdirSync(`${root}/d/b${i}`)
    }
    const { volume } = await set.join(distribute)
    for (const i of ROUNDS) {
      // Bricks leave alone what is younger than a second: somebody may be making it.
      const write = () => volume.write(`/d/b${i}/${i}`, '').then(() => 'done', String)
      good(await volume.lookup(`/d/b${i}`, volume.fresh()))
      await expect.poll(write, { timeout: 5000 }).toBe('done')
      good(await volume.unlink(`/d/b${i}/${i}`))
      good(await volume.rmdir(`/d/b${i}`))
    }
  })

  test.each([true, false])(
    'an unlisted directory becomes visible after it has blocked an operation (has a gfid: %s)',
    async whole => {
      for (const i of ROUNDS) {
        // A mkdir that is broken off leaves one without a gfid.
        if (!whole) mkdirSync(`${set.roots[i % BRICKS]}/d/${i}`)
        else {
          good(await mine.mkdir(`/d/${i}`))
          good(await set.brick(i % BRICKS).rmdir(`/d/${i}`))
        }
      }
      for (let i = 0; i < 3 && copies('/d') > 0; i++) {
        const shown = await theirs.names('/d')
        for (const name of shown) good(await theirs.rmdir(`/d/${name}`))
        await theirs.rmdir('/d')
      }
      expect(copies('/d')).toBe(0)
    },
  )
})
