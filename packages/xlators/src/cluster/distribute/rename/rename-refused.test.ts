/** Renames over a file of another subvolume, which refuses to let its names go: too few bricks. */

import { existsSync, readFileSync, rmSync, statSync } from 'node:fs'
import { mkdtemp } from 'node:fs/promises'
import { locks, posix } from '@ashlar/brick'
import {
  defineXlator,
  Dict,
  Errno,
  failure,
  layered,
  MODIFYING_FOPS,
  ALL_CAPABILITIES,
  NO_CAPABILITIES,
  setCapabilities,
  wrapFops,
  type Xlator,
} from '@ashlar/core'
import {
  breakableLink,
  errnoOf,
  good,
  linkedBrick,
  linkOf,
  scratchParent,
  TestVolume,
} from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { distribute } from '../index.ts'

const BRICKS = 3
const FILES = 60

let home: string
let volume: TestVolume
/** Names that a subvolume neither lets go nor gives to another file: `brick-0/name`. */
const refusing = new Set<string>()
/** Names whose linkto file no subvolume can create. */
const uncreatable = new Set<string>()
/** Subvolumes that do what they are asked, and whose answers to renames and removals are lost. */
const mute = new Set<string>()
/** True: further names are made, and the answers are lost. */
let muteLinks = false
/** What is told instead of those to renames. */
let lost: Errno = Errno.ENOTCONN

let onSync: ((subvolume: string) => void) | undefined
let capabilities = NO_CAPABILITIES

/** The changes and syncs that the bricks still get before the client is cut off. */
let stepsLeft = Number.POSITIVE_INFINITY

const cutting = (inner: Xlator) =>
  wrapFops(
    inner,
    [...MODIFYING_FOPS, 'fsyncdir'],
    call => async (ctx, args) => (stepsLeft-- > 0 ? call(ctx, args) : failure(Errno.ENOTCONN)),
  )

const stubborn = defineXlator({
  type: 'testing/stubborn',
  options: {},
  create: self =>
    layered(
      {
        capabilities: () => capabilities,
        mknod: async (ctx, args) =>
          uncreatable.has(args.loc.name) && places(args.loc.name).linkto.length === 0
            ? failure(Errno.EIO)
            : self.child.mknod(ctx, args),
        fsyncdir: (ctx, args) => {
          onSync?.(self.name)
          return self.child.fsyncdir(ctx, args)
        },
        unlink: async (ctx, args) => {
          const linkto = args.xdata?.has('unlink-only-if-dht-linkto-file') === true
          if (refusing.has(`${self.name}/${args.loc.name}`) && !linkto)
            return failure(Errno.ENOTCONN)
          const reply = await self.child.unlink(ctx, args)
          return mute.has(self.name) ? failure(Errno.ENOTCONN) : reply
        },
        link: async (ctx, args) => {
          const reply = await self.child.link(ctx, args)
          return muteLinks ? failure(Errno.ENOTCONN) : reply
        },
        rename: async (ctx, args) => {
          if (refusing.has(`${self.name}/${args.newloc.name}`)) return failure(Errno.ENOTCONN)
          const reply = await self.child.rename(ctx, args)
          return mute.has(self.name) ? failure(lost) : reply
        },
      },
      cutting,
    ),
})

beforeEach(async () => {
  home = await mkdtemp(`${scratchParent()}/ashlar-refused-`)
  const bricks = Array.from({ length: BRICKS }, (_, i) => {
    return `${linkedBrick(i, `${home}/${i}`)}
volume brick-${i}
  type testing/stubborn
  subvolumes link-${i}
end-volume`
  })
  volume = await TestVolume.start({
    definitions: [posix, locks, breakableLink, stubborn, distribute],
    volfile: `${bricks.join('')}
volume dht
  type cluster/distribute
  subvolumes brick-0 brick-1 brick-2
end-volume`,
  })
  good(await volume.lookup('/'))
})
afterEach(async () => {
  refusing.clear()
  uncreatable.clear()
  onSync = undefined
  capabilities = NO_CAPABILITIES
  mute.clear()
  stepsLeft = Number.POSITIVE_INFINITY
  muteLinks = false
  lost = Errno.ENOTCONN
  await volume.stop()
  rmSync(home, { recursive: true })
})

/** Where the data of a name lies, and where its linkto file. */
function places(name: string): { data: number[]; linkto: number[] } {
  const modes = Array.from({ length: BRICKS }, (_, i) =>
    existsSync(`${home}/${i}/${name}`) ? statSync(`${home}/${i}/${name}`).mode & 0o7777 : -1,
  )
  const holding = (linkto: boolean): number[] =>
    modes.flatMap((mode, i) => (mode !== -1 && (mode === 0o1000) === linkto ? [i] : []))
  return { data: holding(false), linkto: holding(true) }
}

/** A name whose data lies away from where it hashes. */
interface Moved {
  readonly name: string
  readonly data: number
  readonly hashed: number
}

/** Renames files until some lie away from where they hash. */
async function movedFiles(): Promise<Moved[]> {
  const moved: Moved[] = []
  for (let i = 0; i < FILES; i++) {
    await volume.write(`/made-${i}`, `old ${i}`)
    good(await volume.rename(`/made-${i}`, `/moved-${i}`))
    const { data, linkto } = places(`moved-${i}`)
    if (linkto.length > 0)
      moved.push({ name: `moved-${i}`, data: data[0] as number, hashed: linkto[0] as number })
  }
  return moved
}

/** A new file on the brick `data`. */
async function fileOn(data: number, prefix = 'new'): Promise<string> {
  for (let i = 0; ; i++) {
    const name = `${prefix}-${data}-${i}`
    await volume.write(`/${name}`, 'new')
    if (places(name).data[0] === data) return name
  }
}

/** Tries to rename one over the other; the name that `by` should let go stays. */
async function refused(source: string, target: Moved, by: number): Promise<void> {
  const before = [places(source), places(target.name)]
  const old = await volume.read(`/${target.name}`)
  refusing.add(`brick-${by}/${by === target.data ? target.name : source}`)
  expect(errnoOf(await volume.rename(`/${source}`, `/${target.name}`))).toBe(Errno.ENOTCONN)
  refusing.clear()
  expect([places(source), places(target.name)]).toEqual(before)
  expect(await volume.read(`/${source}`)).toBe('new')
  expect(await volume.read(`/${target.name}`)).toBe(old)
  const names = await volume.names('/')
  expect(names.filter(name => name === target.name)).toHaveLength(1)
  // It can be made later.
  good(await volume.rename(`/${source}`, `/${target.name}`))
  expect(await volume.read(`/${target.name}`)).toBe('new')
  expect(places(source)).toEqual({ data: [], linkto: [] })
  expect(places(target.name).data).toHaveLength(1)
}

// Found by outages of a volume of two sets: such renames were acknowledged, and the old data came back.
it('change nothing: a file from where the new name hashes', async () => {
  for (const target of (await movedFiles()).slice(0, 4))
    await refused(await fileOn(target.hashed), target, target.data)
})

it('change nothing: a file from a third subvolume', async () => {
  for (const target of (await movedFiles()).slice(0, 4)) {
    const third = BRICKS - target.data - target.hashed
    await refused(await fileOn(third), target, target.data)
  }
})

it('change nothing: a file whose old name stays', async () => {
  for (const target of (await movedFiles()).slice(0, 4)) {
    const third = BRICKS - target.data - target.hashed
    await refused(await fileOn(third), target, third)
  }
})

/** Two files on different subvolumes, whose names hash to the third. */
async function neighbours(): Promise<[source: Moved, target: Moved]> {
  const [target, ...others] = await movedFiles()
  const source = others.find(({ data, hashed }) => hashed === target.hashed && data !== target.data)
  good(await volume.unlink(`/${source.name}`))
  good(await volume.rename(`/${await fileOn(source.data)}`, `/${source.name}`))
  return [source, target]
}

it.each(['source', 'target'])(
  "change nothing: a file whose linkto file has replaced the target's, if the %s stays",
  async kept => {
    const [source, target] = await neighbours()
    await refused(source.name, target, kept === 'source' ? source.data : target.data)
  },
)

it("sync the old name's linkto file before they remove the new name", async () => {
  const [source, target] = await neighbours()
  const synced = []
  onSync = on =>
    synced.push([on, places(source.name).linkto, places(target.name).data.includes(source.data)])
  await refused(source.name, target, target.data)
  expect(synced).toContainEqual([`brick-${source.hashed}`, [source.hashed], true])
})

it('restore the linkto file of the old name later, if it has moved but the reply was lost', async () => {
  const [source, target] = await neighbours()
  mute.add(`brick-${target.hashed}`)
  uncreatable.add(source.name)
  expect(errnoOf(await volume.rename(`/${source.name}`, `/${target.name}`))).toBe(Errno.ENOTCONN)
  mute.clear()
  uncreatable.clear()
  await expect
    .poll(() => places(source.name))
    .toEqual({ data: [source.data], linkto: [source.hashed] })
})

async function renameWithoutLinkto() {
  const [target] = await movedFiles()
  const source = await fileOn(target.data)
  refusing.add(`brick-${target.hashed}/${target.name}`)
  uncreatable.add(target.name)
  good(await volume.rename(`/${source}`, `/${target.name}`))
  expect(places(target.name)).toEqual({ data: [target.data], linkto: [target.hashed] })
  good(await volume.lookup(await volume.free(`/${target.name}`)))
  expect(await volume.read(`/${target.name}`)).toBe('new')
}

it('keep the file reachable when its hashed subvolume can neither rename nor create the linkto file', () => {
  capabilities = setCapabilities([ALL_CAPABILITIES])
  return renameWithoutLinkto()
})

// A known issue: there, a linkto file is removed before its successor is created.
it.fails("keep the file reachable on GlusterFS's bricks too", renameWithoutLinkto)

it('correct the target of a linkto file without removing it', async () => {
  const [{ name, data, hashed }] = await movedFiles()
  const key = 'trusted.glusterfs.dht.linkto'
  const brick = volume.graph.xlator(`link-${hashed}`)
  const loc = await volume.loc(`/${name}`)
  const dict = new Dict().setString(key, `brick-${BRICKS - data - hashed}`)
  good(await brick.setxattr(volume.ctx, { loc, dict, flags: 0 }))
  uncreatable.add(name)
  good(await volume.lookup(await volume.free(`/${name}`)))
  const stored = good(await brick.getxattr(volume.ctx, { loc, name: key }))
  expect(stored.dict.getBytes(key).toString()).toBe(`brick-${data}\0`)
})

it('restore the linkto file later that their rollback could not create', async () => {
  const [target] = await movedFiles()
  const source = await fileOn(target.hashed)
  const old = await volume.read(`/${target.name}`)
  refusing.add(`brick-${target.data}/${target.name}`)
  uncreatable.add(target.name)
  expect(errnoOf(await volume.rename(`/${source}`, `/${target.name}`))).toBe(Errno.ENOTCONN)
  refusing.clear()
  uncreatable.clear()
  await expect
    .poll(() => places(target.name), { timeout: 10_000 })
    .toEqual({ data: [target.data], linkto: [target.hashed] })
  await expect.poll(() => volume.read(`/${target.name}`)).toBe(old)
  expect(await volume.read(`/${source}`)).toBe('new')
})

it('fail with both names on the file when the new link cannot be rolled back', async () => {
  for (const target of (await movedFiles()).slice(0, 4)) {
    const third = BRICKS - target.data - target.hashed
    const source = await fileOn(third)
    for (const name of [source, target.name]) refusing.add(`brick-${third}/${name}`)
    expect(errnoOf(await volume.rename(`/${source}`, `/${target.name}`))).toBe(Errno.ENOTCONN)
    expect(places(target.name)).toEqual({ data: [third], linkto: [target.hashed] })
    for (const name of [source, target.name]) expect(await volume.read(`/${name}`)).toBe('new')
  }
})

// Found with partitions that let requests pass and no answers: two files had the name then, or none.
it('leave one file with the new name when they ran but the reply was lost', async () => {
  for (const target of (await movedFiles()).slice(0, 4)) {
    const third = BRICKS - target.data - target.hashed
    for (const from of [target.hashed, third]) {
      const source = await fileOn(from)
      mute.add(`brick-${target.hashed}`)
      expect(errnoOf(await volume.rename(`/${source}`, `/${target.name}`))).toBe(Errno.ENOTCONN)
      mute.clear()
      await expect
        .poll(() => places(target.name).data.length, { timeout: 10_000, interval: 100 })
        .toBe(1)
      expect(await volume.read(`/${target.name}`)).toBe('new')
    }
  }
})

/** A rename over a file that could be neither finished nor taken back: both files have the name. */
async function giveToTwo(target: { name: string; data: number; hashed: number }): Promise<void> {
  const source = await fileOn(target.hashed)
  refusing.add(`brick-${target.data}/${target.name}`).add(`brick-${target.hashed}/${source}`)
  expect(errnoOf(await volume.rename(`/${source}`, `/${target.name}`))).toBe(Errno.ENOTCONN)
}

it('leave one file with the new name when they could not be rolled back', async () => {
  for (const target of (await movedFiles()).slice(0, 4)) {
    await giveToTwo(target)
    expect(places(target.name).data).toHaveLength(2)
    refusing.clear()
    await expect
      .poll(() => places(target.name).data.length, { timeout: 10_000, interval: 100 })
      .toBe(1)
    expect(await volume.read(`/${target.name}`)).toBe('new')
  }
})

// Found by killing bricks: the file that the name had at first was listed beside the last one, for good.
it('leave one file with the new name when a third file gets it before the repair', async () => {
  for (const target of (await movedFiles()).slice(0, 4)) {
    const later = await fileOn(BRICKS - target.data - target.hashed)
    await giveToTwo(target)
    good(await volume.rename(`/${later}`, await volume.free(`/${target.name}`)))
    expect(places(target.name).data).toHaveLength(2)
    refusing.clear()
    await expect
      .poll(() => places(target.name).data.length, { timeout: 10_000, interval: 100 })
      .toBe(1)
    expect(await volume.read(`/${target.name}`)).toBe('new')
  }
})

// Found by killing bricks: the name was listed when the brick was back, and could be neither opened nor removed.
it('keep the target reachable when it is removed before the repair', async () => {
  for (const target of (await movedFiles()).slice(0, 4)) {
    await giveToTwo(target)
    // Mounts forget both names then.
    good(await volume.lookup(await volume.free(`/${target.name}`)))
    good(await volume.unlink(`/${target.name}`))
    refusing.clear()
    await expect
      .poll(() => places(target.name), { timeout: 10_000, interval: 100 })
      .toEqual({ data: [target.data], linkto: [target.hashed] })
    good(await volume.unlink(`/${target.name}`))
    expect(places(target.name)).toEqual({ data: [], linkto: [] })
  }
})

it('lose nothing when the target was replaced but the reply was lost', async () => {
  const [target, source] = [await fileOn(0), await fileOn(1)]
  mute.add('brick-0')
  expect(errnoOf(await volume.rename(`/${source}`, `/${target}`))).toBe(Errno.ENOTCONN)
  mute.clear()
  expect(places(target)).toEqual({ data: [1], linkto: [0] })
  expect(await volume.read(`/${target}`)).toBe('new')
})

// Found by killing bricks: both names led to the one file meanwhile, so the kernel took a second try for done.
// The new name had its old file again when the brick was back.
it('leave the new name unresolved until its hashed subvolume returns', async () => {
  const [target, source] = [await fileOn(0), await fileOn(1)]
  const { gfid } = await volume.stat(`/${target}`)
  refusing.add(`brick-0/${target}`)
  expect(errnoOf(await volume.rename(`/${source}`, `/${target}`))).toBe(Errno.ENOTCONN)
  refusing.clear()
  const link = linkOf(volume.graph.xlator('link-0'))
  link?.cut()
  expect(errnoOf(await volume.lookup(await volume.free(`/${target}`)))).toBe(Errno.ENOTCONN)
  const listing = await volume.listUntilError('/')
  expect(listing.errno).toBe(Errno.ENOTCONN)
  expect(listing.entries.map(({ name }) => name)).not.toContain(target)
  link?.reconnect()
  expect((await volume.stat(`/${target}`)).gfid).toBe(gfid)
  good(await volume.rename(`/${source}`, `/${target}`))
  expect((await volume.stat(`/${target}`)).gfid).not.toBe(gfid)
})

// Found with partitions: too few copies had done it, and the file was under neither name afterwards.
it.each([Errno.ENOTCONN, Errno.EIO])(
  'keep the file reachable under its new name: %s',
  async errno => {
    lost = errno
    for (let i = 0; i < 8; i++) {
      const source = await fileOn(i % BRICKS)
      mute.add(`brick-${i % BRICKS}`)
      expect(errnoOf(await volume.rename(`/${source}`, `/away-${i}`))).toBe(errno)
      mute.clear()
      expect(await volume.read(`/away-${i}`)).toBe('new')
    }
  },
)

it('succeed when an entry was removed and only the reply was lost', async () => {
  for (const [i, target] of (await movedFiles()).slice(0, 4).entries()) {
    const third = BRICKS - target.data - target.hashed
    const source = await fileOn(third)
    mute.add(`brick-${i % 2 === 0 ? target.data : third}`)
    good(await volume.rename(`/${source}`, `/${target.name}`))
    mute.clear()
    expect(await volume.read(`/${target.name}`)).toBe('new')
    expect(places(source)).toEqual({ data: [], linkto: [] })
    expect(places(target.name).data).toHaveLength(1)
  }
})

// Found by stopping a brick for longer than the ping-timeout: listings showed the name, and nobody could open it.
it('find a hard link that was created although its reply was lost', async () => {
  await volume.write('/file', 'data')
  const [at] = places('file').data
  muteLinks = true
  for (let i = 0; i < 9; i++)
    expect(errnoOf(await volume.link('/file', `/link-${i}`))).toBe(Errno.ENOTCONN)
  muteLinks = false
  const names = Array.from({ length: 9 }, (_, i) => places(`link-${i}`))
  expect(names.filter(({ linkto }) => linkto.length === 1).length).toBeGreaterThan(0)
  for (let i = 0; i < 9; i++) {
    expect(places(`link-${i}`).data).toEqual([at])
    expect(await volume.read(`/link-${i}`)).toBe('data')
  }
})

// Found by stopping a brick for longer than the ping-timeout: a directory was under both names, some of its
// files under neither; the name of one that it was to replace was an error for ever.
it.each([false, true])(
  'keep a directory and its entries when they ran but the reply was lost; over another: %s',
  async over => {
    const files = ['a', 'b', 'c', 'd', 'e', 'f']
    for (let by = 0; by < BRICKS; by++) {
      const [source, target] = [`/from-${by}`, `/to-${by}`] as const
      good(await volume.mkdir(source))
      for (const name of files) await volume.write(`${source}/${name}`, name)
      if (over) good(await volume.mkdir(target))
      mute.add(`brick-${by}`)
      expect(errnoOf(await volume.rename(source, target))).toBe(Errno.ENOTCONN)
      mute.clear()
      const errno = async (): Promise<Errno | undefined> => errnoOf(await volume.lookup(target))
      await expect.poll(errno, { timeout: 10_000, interval: 100 }).not.toBe(Errno.EIO)
      const found: string[] = []
      for (const path of [source, target])
        if ((await volume.lookup(path)).ok) found.push(...(await volume.names(path)))
      expect(found.sort()).toEqual(files)
    }
  },
)

it('a rename that is cut after any step loses neither the source nor the target name', async () => {
  const contents = (name: string) =>
    places(name).data.map(brick => readFileSync(`${home}/${brick}/${name}`, 'utf8'))
  const targets = await movedFiles()
  let cuts = 0
  // The source is on the target's cached subvolume, on its hashed one, and on the third.
  for (const on of [
    (t: Moved) => t.data,
    (t: Moved) => t.hashed,
    (t: Moved) => BRICKS - t.data - t.hashed,
  ]) {
    for (let steps = 0, isDone = false; !isDone; steps++) {
      const target = targets.pop() as Moved
      const [old] = contents(target.name)
      const source = await fileOn(on(target), `cut-${targets.length}`)
      stepsLeft = steps
      const reply = await volume.rename(`/${source}`, `/${target.name}`)
      isDone = stepsLeft >= 0
      stepsLeft = 0
      const [left, found] = [contents(source), contents(target.name)]
      expect([...left, ...found]).toContain('new')
      expect(found.includes('new') || found.includes(old as string)).toBe(true)
      if (reply.ok) expect([left, found]).toEqual([[], ['new']])
      else cuts += 1
      stepsLeft = Number.POSITIVE_INFINITY
    }
  }
  expect(cuts).toBeGreaterThan(12)
})
