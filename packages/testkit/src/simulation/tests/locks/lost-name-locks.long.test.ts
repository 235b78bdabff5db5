/** A rename or a migration is cut off at each of its messages, while another client takes its locks. */

import { Errno, OpenFlag, SetAttr, SpecialPid } from '@ashlar/core'
import { changed, rebalanceVolfile } from '@ashlar/glusterd/volumes'
import { rebalancerOf } from '@ashlar/xlators'
import { describe, expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { libraryOf } from '../../library-access.ts'
import { patientPlan, RELEASED_MS, setLinks, silenceAt } from '../../lost-locks.ts'
import { holdsData, rootOf } from '../../stored.ts'

const WORM = { 'features.worm-file-level': 'on' }

async function start(volumeOptions = {}, sets = 2) {
  const rig = await DirectedVolume.start({ ...patientPlan('distribute', volumeOptions), sets })
  const { volume } = rig.client(1)
  let count = 0
  /** A free name that hashes to the brick. */
  const nameOn = async (index: number): Promise<string> => {
    const name = `n${count++}`
    await rig.finish(volume.write(`/${name}`, ''))
    const isThere = rootOf(rig.cluster.brick(index)).entries.has(name)
    good(await rig.finish(volume.unlink(`/${name}`)))
    return isThere ? `/${name}` : nameOn(index)
  }
  /** A file whose name hashes to brick 0, and whose data is on brick 1. */
  const misplaced = async (content: string): Promise<string> => {
    const [first, path] = [await nameOn(1), await nameOn(0)]
    await rig.finish(volume.write(first, content))
    good(await rig.finish(volume.rename(first, path)))
    return path
  }
  const finalRead = async (path: string) => {
    await rig.pass(20_000)
    const reader = await rig.cluster.addClient()
    await rig.pass(300)
    return rig.finish(reader.volume.read(path)).catch(String)
  }
  return { rig, volume, nameOn, misplaced, finalRead }
}

async function startRebalance(rig: DirectedVolume) {
  const volfile = rebalanceVolfile(rig.cluster.definition)
  const daemon = await rig.cluster.addDaemon('rebalance', volfile, SpecialPid.DEFRAG)
  await rig.pass(1000)
  const shares = [{ subvolume: 1, part: 0, parts: 1 }]
  const job = { kind: 'rebalance', force: true, commitHash: 7, shares } as const
  return { daemon, run: () => rebalancerOf(daemon.process.graph, job).run() }
}

it("a rename does not remove the file that has taken its target's name", async () => {
  let nth = 1
  for (; ; nth++) {
    const { rig, volume, nameOn, misplaced, finalRead } = await start()
    const [source, other, target] = [await nameOn(0), await nameOn(1), await misplaced('old')]
    await rig.finish(volume.write(source, 'source'))
    await rig.finish(volume.write(other, 'other'))
    const cutOff = rig.client(0)
    const struck = await silenceAt(rig, cutOff, nth, () => cutOff.volume.rename(source, target))
    if (struck === undefined) break
    good(await rig.finish(volume.unlink(target)))
    good(await rig.finish(volume.rename(other, target)))
    const isSourceLeft = (await rig.finish(volume.lookup(source))).ok
    setLinks(rig, cutOff, 'good')
    await rig.finish(struck.result.catch(() => {}))
    expect(isSourceLeft ? ['other', 'source'] : ['other']).toContain(await finalRead(target))
  }
  expect(nth).toBeGreaterThan(4)
})

// The source's brick, and whether the target's data is away from its hashed brick.
it.each([
  [0, true],
  [1, false],
  [2, true],
])('another client repairs the rename of a client that has died: %s, %s', async (from, isAway) => {
  const { rig, volume, nameOn, misplaced } = await start({}, 3)
  const holders = (path: string) =>
    rig.cluster.bricks
      .map(brick => rootOf(brick).child(path.slice(1)))
      .filter(file => file && holdsData(file))
  let doubled = 0
  for (let nth = 1; ; nth++) {
    const [source, target] = [await nameOn(from), isAway ? await misplaced('old') : await nameOn(0)]
    await rig.finish(Promise.all([volume.write(source, 'new'), volume.write(target, 'old')]))
    const dying = await rig.cluster.addClient()
    await rig.pass(300)
    if (!(await silenceAt(rig, dying, nth, () => dying.volume.rename(source, target)))) break
    rig.cluster.stopClient(dying, true)
    setLinks(rig, dying, 'good')
    await rig.pass(RELEASED_MS)
    if (holders(target).length > 1) doubled++
    const reader = await rig.cluster.addClient()
    await rig.pass(300)
    const content = await rig.finish(reader.volume.read(target))
    good(await rig.finish(reader.volume.unlink(target)))
    expect(await rig.finish(reader.volume.names('/'))).not.toContain(target.slice(1))
    expect(holders(target)).toEqual([])
    expect(content === 'old' ? await rig.finish(reader.volume.read(source)) : content).toBe('new')
    rig.cluster.stopClient(reader, true)
  }
  expect(doubled).toBeGreaterThan(0)
})

// The source is on the target's hashed brick, or on a third one.
describe.each([0, 2])('a rename from brick %i that leaves two files under one name', from => {
  async function prepared(options = {}) {
    const { rig, volume, nameOn, misplaced } = await start(options, 3)
    const { cluster } = rig
    const [source, target] = [await nameOn(from), await misplaced('old')]
    await rig.finish(volume.write(source, 'new'))
    await rig.pass(100)
    const stored = (index: number) => rootOf(cluster.brick(index)).child(target.slice(1))
    for (const { disk } of cluster.bricks) disk.files.syncAll()
    return {
      rig,
      cluster,
      volume,
      source,
      target,
      stored,
      /** The client dies when the hashed brick has changed. */
      interrupt: async () => {
        const linkto = stored(0)
        void rig.client(0).volume.rename(source, target)
        await cluster.timeline.run(cluster.timeline.now + 2000, () => stored(0) !== linkto)
        cluster.stopClient(rig.client(0), true)
        expect(holdsData(stored(1))).toBe(true)
      },
      /** Returns the target's content, after checking that no second file has its name. */
      survivor: async () => {
        const reader = (await cluster.addClient()).volume
        await rig.pass(300)
        const names = await rig.finish(reader.names('/'))
        expect(names.filter(name => `/${name}` === target)).toHaveLength(1)
        expect(cluster.bricks.filter((_, n) => stored(n) && holdsData(stored(n)))).toHaveLength(1)
        const content = await rig.finish(reader.read(target))
        if (content === 'old') expect(await rig.finish(reader.read(source))).toBe('new')
        return content
      },
    }
  }

  it.each(['before', 'after'])('keeps one in a blackout %s the repair', async when => {
    const { rig, cluster, interrupt, survivor } = await prepared()
    await interrupt()
    if (when === 'after') expect(await survivor()).toBe('new')
    for (const brick of cluster.bricks) cluster.stopBrick(brick, true)
    for (const brick of cluster.bricks) await cluster.startBrick(brick)
    await rig.pass(5000)
    expect(when === 'after' ? ['new'] : ['old', 'new']).toContain(await survivor())
  })

  it('loses the replaced one in a rebalance', async () => {
    const { rig, interrupt, survivor } = await prepared()
    await interrupt()
    await rig.rebalance()
    expect(await survivor()).toBe('new')
  })

  it('is repaired after the removal of its hashed brick', async () => {
    const { rig, cluster, interrupt, survivor } = await prepared()
    await interrupt()
    const bricks = cluster.definition.bricks.map((brick, n) => ({
      ...brick,
      decommissioned: n === 0,
    }))
    const volfile = rebalanceVolfile(changed(cluster.definition, { bricks }))
    const { process } = await cluster.addDaemon('rebalance', volfile, SpecialPid.DEFRAG)
    await rig.pass(1000)
    const shares = [{ subvolume: 0, part: 0, parts: 1 }]
    const drain = rebalancerOf(process.graph, {
      kind: 'remove-brick',
      force: true,
      commitHash: 7,
      shares,
    })
    await rig.finish(drain.run())
    expect(drain.progress).toMatchObject({ state: 'completed', failures: 0, skipped: 0 })
    cluster.publish(changed(cluster.definition, { bricks: bricks.slice(1) }))
    expect(['old', 'new']).toContain(await survivor())
  })

  it('keeps the only file that a forced removal of its hashed brick leaves', async () => {
    const { cluster, rig, target, interrupt, survivor } = await prepared()
    await interrupt()
    cluster.publish(changed(cluster.definition, { bricks: cluster.definition.bricks.slice(1) }))
    await rig.rebalance()
    const reader = (await cluster.addClient()).volume
    await rig.pass(300)
    expect(['old', 'new']).toContain(
      await (from === 0 ? rig.finish(reader.read(target)) : survivor()),
    )
  })

  it('is refused before it hides a retained file', async () => {
    const { rig, volume, source, target, stored, survivor } = await prepared(WORM)
    good(await rig.finish(volume.setattr(target, SetAttr.MODE, { mode: 0o444 })))
    const linkto = stored(0)
    expect(errnoOf(await rig.finish(volume.rename(source, target)))).toBe(Errno.EROFS)
    expect(stored(0) === linkto).toBe(true)
    expect(await survivor()).toBe('old')
  })

  it('hides, but keeps, a replaced file that WORM commits before the repair', async () => {
    const { rig, volume, target, stored, interrupt } = await prepared({
      ...WORM,
      'features.auto-commit-period': '5',
    })
    await interrupt()
    await rig.pass(10_000)
    expect(
      (await rig.finish(volume.names('/'))).filter(name => `/${name}` === target),
    ).toHaveLength(1)
    expect(await rig.finish(volume.read(target))).toBe('new')
    expect(holdsData(stored(1))).toBe(true)
  })

  it("leaves a writeback's ENOSPC for the writer of the target", async () => {
    const { rig, volume, source, target } = await prepared()
    const file = await rig.finish(libraryOf(rig.client(1).process.session).open(target, 'r+'))
    const { troubles } = rig.cluster.brick(1).disk
    troubles.errors = { accesses: ['sync'], errno: Errno.ENOSPC, chance: 1 }
    expect(errnoOf(await rig.finish(volume.rename(source, target)))).toBe(Errno.ENOSPC)
    troubles.errors = undefined
    await expect(rig.finish(file.sync())).rejects.toThrow('ENOSPC')
  })
})

it('a name is never missing while a lookup replaces the linkto file of its previous file', async () => {
  const { rig, volume, nameOn, misplaced } = await start()
  const { timeline, bricks } = rig.cluster
  const [source, target] = [await nameOn(1), await misplaced('old')]
  await rig.finish(volume.write(source, 'new'))
  const [oldloc, newloc] = await rig.finish(
    Promise.all([volume.present(source), volume.free(target)]),
  )
  good(await rig.finish(volume.graph.xlator('gv0-client-1').rename(volume.ctx, { oldloc, newloc })))
  const linkto = () => rootOf(bricks[0]).child(target.slice(1))
  const before = linkto()
  const reading = rig.client(0).volume.read(target)
  expect(await timeline.run(timeline.now + 2000, () => linkto() !== before)).toBe(true)
  expect(linkto()).toBeDefined()
  expect(await rig.finish(reading)).toBe('new')
})

it('a migration that has lost its locks keeps the file that another client has renamed and written', async () => {
  let nth = 1
  for (; ; nth++) {
    const { rig, volume, nameOn, misplaced, finalRead } = await start()
    const [path, next] = [await misplaced('old'), await nameOn(1)]
    const { daemon, run } = await startRebalance(rig)
    const struck = await silenceAt(rig, daemon, nth, run)
    if (struck === undefined) break
    good(await rig.finish(volume.rename(path, next)))
    const fd = await rig.finish(volume.open(next))
    good(await rig.finish(volume.writeFd(fd, 'new')))
    good(await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: false })))
    setLinks(rig, daemon, 'good')
    await rig.finish(struck.result)
    expect([nth, await finalRead(next)]).toEqual([nth, 'new'])
  }
  expect(nth).toBeGreaterThan(30)
})

it('a size that is repeated late on the destination of a migration does not shrink a sharded file', async () => {
  let nth = 1
  for (; ; nth++) {
    const { rig, volume, misplaced, finalRead } = await start({ 'features.shard': 'on' })
    const path = await misplaced('old')
    const isMarked = () => (rootOf(rig.cluster.brick(1)).child(path.slice(1)).mode & 0o3000) !== 0
    const first = await startRebalance(rig)
    void first.run()
    expect(await rig.cluster.timeline.run(rig.cluster.timeline.now + 5000, isMarked)).toBe(true)
    rig.cluster.stopClient(first.daemon, true)

    const cutOff = rig.client(0)
    const own = await rig.finish(cutOff.volume.open(path, OpenFlag.RDWR))
    const fd = await rig.finish(volume.open(path, OpenFlag.RDWR))
    const struck = await silenceAt(rig, cutOff, nth, () => cutOff.volume.writeFd(own, 'A', 3))
    if (struck === undefined) break
    const written = volume.writeFd(fd, 'BBB', 4)
    await rig.pass(RELEASED_MS)
    good(await rig.finish(written))
    await rig.finish((await startRebalance(rig)).run())
    expect(holdsData(rootOf(rig.cluster.brick(0)).child(path.slice(1)))).toBe(true)
    setLinks(rig, cutOff, 'good')
    await rig.finish(struck.result)
    expect([nth, (await finalRead(path)).slice(4)]).toEqual([nth, 'BBB'])
  }
  expect(nth).toBeGreaterThan(6)
})

it('a rename goes on with the brick for which it has waited', async () => {
  const plan = { ...patientPlan('replica-3'), sets: 2, fileSystem: 'ext4' } as const
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const { volume } = rig.client(0)
  const atPosition = (index: number) => cluster.sets.map(set => set[index])
  await rig.finish(volume.write('/f', 'text'))
  cluster.stopClient(cluster.healer, true)
  for (const brick of atPosition(2)) await rig.finish(cluster.shutDown(brick))
  good(await rig.finish(volume.mkdir('/p')))
  const places = await rig.finish(Promise.all([volume.present('/f'), volume.free('/p/g')]))
  for (const brick of atPosition(2)) await cluster.startBrick(brick)
  await rig.pass(4000)
  for (const brick of atPosition(0)) await rig.finish(cluster.shutDown(brick))
  const renamed = volume.rename(...places)
  await rig.pass(1000)
  for (const brick of atPosition(0)) await cluster.startBrick(brick)
  good(await rig.finish(renamed))
  // No lock is left on any brick.
  good(await rig.finish(rig.client(1).volume.rename('/p/g', '/f')))
  expect(await rig.finish(volume.read('/f'))).toBe('text')
})

/** Cuts client 0 off at each message of a rename, while client 1 saves a file under `saved`. Checks the contents of both names. */
async function renameBesideSave(begin, saved: 'source' | 'target', allowed: string[]) {
  let nth = 1
  for (; ; nth++) {
    const { rig, source, target, temporary } = await begin()
    const [cutOff, { volume }] = [rig.client(0), rig.client(1)]
    const struck = await silenceAt(rig, cutOff, nth, () => cutOff.volume.rename(source, target))
    if (struck === undefined) break
    await rig.finish(volume.write(temporary, 'B'.repeat(5000)))
    const saving = volume.rename(temporary, saved === 'source' ? source : target)
    await rig.pass(RELEASED_MS)
    setLinks(rig, cutOff, 'good')
    good(await rig.finish(saving))
    await rig.finish(struck.result.catch(() => {}))
    await rig.pass(20_000)
    const reader = await rig.cluster.addClient()
    await rig.pass(300)
    const read = (path: string) =>
      rig.finish(reader.volume.read(path)).then(
        text => [...new Set(text)].join(''),
        ({ message }) => (message === `errno ${Errno.ENOENT}` ? '-' : message),
      )
    expect(allowed, `message ${nth}`).toContain(`${await read(source)} ${await read(target)}`)
  }
  expect(nth).toBeGreaterThan(8)
}

it("a late rename of a striped file replaces no piece of another client's file", () =>
  renameBesideSave(
    async () => {
      const stripe = { count: 2, coalesce: true }
      const rig = await DirectedVolume.start({ ...patientPlan('stripe'), sets: 2, stripe })
      await rig.finish(rig.client(0).volume.write('/p', 'x'.repeat(5000)))
      await rig.finish(rig.client(0).volume.write('/q', 'y'.repeat(5000)))
      return { rig, source: '/p', target: '/q', temporary: '/tmp' }
    },
    'target',
    ['- B', '- x', 'x B'],
  ))

it("a late rename of a linkto file does not move another client's file", () =>
  renameBesideSave(
    async () => {
      const { rig, volume, nameOn } = await start({}, 3)
      const [first, source] = [await nameOn(2), await nameOn(1)]
      const [target, temporary] = [await nameOn(0), await nameOn(0)]
      await rig.finish(volume.write(first, 'x'))
      good(await rig.finish(volume.rename(first, source)))
      await rig.finish(volume.write(target, 'y'))
      await rig.pass(3000)
      return { rig, source, target, temporary }
    },
    'source',
    ['B x', '- B', 'B y'],
  ))

it('an rmdir does not succeed after another client has healed the directory', async () => {
  let nth = 1
  for (; ; nth++) {
    const rig = await DirectedVolume.start({ ...patientPlan('replica-3'), sets: 2, arbiter: false })
    const [cutOff, { volume }] = rig.cluster.clients
    good(await rig.finish(cutOff.volume.mkdir('/d')))
    await rig.pass(3000)
    const struck = await silenceAt(rig, cutOff, nth, () => cutOff.volume.rmdir('/d'))
    if (struck === undefined) break
    await rig.pass(RELEASED_MS)
    await rig.finish(volume.lookup('/d'))
    setLinks(rig, cutOff, 'good')
    const reply = await rig.finish(struck.result.catch(() => {}))
    await rig.pass()
    const holders = rig.cluster.bricks.filter(brick => rootOf(brick).entries.has('d'))
    expect(reply?.ok === true ? holders.length : 0, `message ${nth}`).toBe(0)
  }
  expect(nth).toBeGreaterThan(4)
})
