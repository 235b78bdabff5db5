/** A call that adds or removes a name begins on a volume of one set, and reaches the bricks after the first add-brick. */

import { Volume } from '@ashlar/client'
import { Errno, needsNextGraph, OpenFlag } from '@ashlar/core'
import { LAYOUT_KEY } from '@ashlar/formats'
import { changed } from '@ashlar/glusterd/volumes'
import { describe, expect, it } from 'vitest'
import { Task } from '../../../kernel/task.ts'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { rootOf } from '../../stored.ts'

const NAMES = 'abcdefghijkl'.split('')
const EXCLUSIVE = OpenFlag.RDWR | OpenFlag.CREAT | OpenFlag.EXCL
const ADDITIONS = {
  create: async (volume, path) => (await volume.create(path)).reply,
  mknod: (volume, path) => volume.mknod(path),
  mkdir: (volume, path) => volume.mkdir(path),
  symlink: (volume, path) => volume.symlink(path, 'target'),
  link: (volume, path) => volume.link('/d/old', path),
  rename: (volume, path) => volume.rename('/d/old', path),
}

const REMOVALS = {
  unlink: (volume, path) => volume.unlink(path),
  rmdir: (volume, path) => volume.rmdir(path),
}

async function start(shape: string) {
  const drawn = makePlan(1, { shape })
  // The sets of a stripe are one subvolume.
  const sets = shape === 'stripe' ? drawn.sets : 1
  const plan = { ...drawn, sets, clients: 2, options: {}, volumeOptions: {} }
  const rig = await DirectedVolume.start(plan)
  const [early, late] = [rig.client(0), rig.client(1)]
  good(await rig.finish(late.volume.mkdir('/d')))
  await rig.finish(late.volume.write('/d/old', 'old'))
  return { rig, early, late, oldBricks: [...rig.cluster.bricks] }
}

/** Holds the client's calls of `fop` below distribute, until the returned function is called. */
function stall(client, fop: string): () => void {
  const [set] = client.process.graph.xlator('gv0-dht').distribution.children
  const call = set[fop].bind(set)
  const { promise, resolve } = Promise.withResolvers<void>()
  set[fop] = (ctx, args) => promise.then(() => call(ctx, args))
  return resolve
}

async function fixLayouts(rig: DirectedVolume): Promise<void> {
  await rig.finish((await rig.newRebalancer('fix-layout')).run())
}

describe.each(['distribute', 'replica-3', 'dispersed', 'stripe'])('on %s', shape => {
  it.each(Object.keys(ADDITIONS))('the bricks refuse a %s after a new layout', async fop => {
    const { rig, early, late, oldBricks } = await start(shape)
    const resume = stall(late, fop)
    const adding = ADDITIONS[fop](late.volume, '/d/new')
    await rig.pass(1000)
    await rig.addSubvolume([early])
    await fixLayouts(rig)
    resume()
    const reply = await rig.finish(adding)
    expect(errnoOf(reply)).toBe(Errno.ENOTCONN)
    expect(needsNextGraph(reply)).toBe(true)
    for (const brick of oldBricks) expect(rootOf(brick).child('d').entries.has('new')).toBe(false)
  })

  it.each(Object.keys(REMOVALS))('the bricks refuse an %s after a new layout', async fop => {
    const { rig, early, late, oldBricks } = await start(shape)
    await rig.finish(ADDITIONS[fop === 'rmdir' ? 'mkdir' : 'mknod'](late.volume, '/d/entry'))
    const resume = stall(late, fop)
    const removing = REMOVALS[fop](late.volume, '/d/entry')
    await rig.pass(1000)
    await rig.addSubvolume([early])
    await fixLayouts(rig)
    resume()
    const reply = await rig.finish(removing)
    expect(errnoOf(reply)).toBe(Errno.ENOTCONN)
    expect(needsNextGraph(reply)).toBe(true)
    for (const brick of oldBricks) expect(rootOf(brick).child('d').entries.has('entry')).toBe(true)
  })
})

it.each(['rmdir', 'rename'])(
  "the bricks refuse a directory's %s after its own new layout",
  async fop => {
    const { rig, early, late, oldBricks } = await start('distribute')
    good(await rig.finish(late.volume.mkdir('/d/e')))
    const { xattrs } = rootOf(oldBricks[0]).child('d')
    const whole = xattrs.get(LAYOUT_KEY)
    const resume = stall(late, fop)
    const changing = late.volume[fop](...(fop === 'rename' ? ['/d/e', '/d/new'] : ['/d/e']))
    await rig.pass(1000)
    await rig.addSubvolume([early])
    await fixLayouts(rig)
    xattrs.set(LAYOUT_KEY, whole)
    resume()
    expect(needsNextGraph(await rig.finish(changing))).toBe(true)
  },
)

it('a brick of GlusterFS gets no request for the check', async () => {
  const { rig, early, late } = await start('distribute')
  const resume = stall(late, 'mknod')
  const adding = late.volume.mknod('/d/new')
  await rig.pass(1000)
  await rig.addSubvolume([early])
  await fixLayouts(rig)
  const [set] = late.process.graph.xlator('gv0-dht').distribution.children
  set.capabilities().isAshlar = false
  resume()
  good(await rig.finish(adding))
})

it.each(Object.keys(ADDITIONS))('a %s succeeds while the layout is unchanged', async fop => {
  const { rig, early, late } = await start('replica-3')
  const resume = stall(late, fop)
  const adding = ADDITIONS[fop](late.volume, '/d/new')
  await rig.pass(1000)
  await rig.addSubvolume([early])
  resume()
  good(await rig.finish(adding))
  good(await rig.finish(early.volume.lookup('/d/new')))
})

// Found by simulation (seed 5704036).
describe.each(['library', 'mount'])('through the %s', via => {
  it.each(['', '/d'])("no second file gets a name in '%s/'", async directory => {
    const { rig, early, late: other } = await start('replica-3')
    const late = via === 'mount' ? await rig.mount() : other
    const library = new Volume({ session: late.process.session, disconnect: async () => {} })
    const create = path =>
      via === 'mount' ? new Task(late.mount.kernel).open(path, EXCLUSIVE) : library.open(path, 'wx')
    const resume = stall(late, 'create')
    const paths = NAMES.map(name => `${directory}/new-${name}`)
    const creating = Promise.allSettled(paths.map(create))
    await rig.pass(1000)
    await rig.addSubvolume([early])
    await fixLayouts(rig)
    for (const path of paths) await rig.finish(early.volume.write(path, 'early'))
    resume()
    await rig.pass(1000)
    await rig.finish(rig.cluster.update(late))
    const errors = (await rig.finish(creating)).map(({ reason }) => Math.abs(reason?.errno))
    expect(errors).toEqual(paths.map(() => Errno.EEXIST))
  })

  /** Creates the paths, and stalls their removal while `meanwhile` runs after the add-brick. */
  async function removeLate(fop, paths, meanwhile) {
    const { rig, early, late: other } = await start('replica-3')
    for (const path of paths)
      good(await rig.finish(ADDITIONS[fop === 'rmdir' ? 'mkdir' : 'mknod'](other.volume, path)))
    const late = via === 'mount' ? await rig.mount() : other
    const library = new Volume({ session: late.process.session, disconnect: async () => {} })
    const remove = path => (via === 'mount' ? new Task(late.mount.kernel) : library)[fop](path)
    const resume = stall(late, fop)
    const removing = Promise.allSettled(paths.map(remove))
    await rig.pass(1000)
    await rig.addSubvolume([early])
    await fixLayouts(rig)
    await meanwhile(rig, early.volume)
    resume()
    await rig.pass(1000)
    await rig.finish(rig.cluster.update(late))
    const errors = (await rig.finish(removing)).map(({ reason }) => Math.abs(reason?.errno ?? 0))
    return { rig, errors }
  }

  it('an rmdir finds the files that the new set has', async () => {
    const { errors } = await removeLate('rmdir', ['/e'], async (rig, volume) => {
      for (const name of NAMES) await rig.finish(volume.write(`/e/${name}`, 'early'))
      const onOldSet = [...rootOf(rig.cluster.brick(0)).child('e').entries.keys()]
      expect(onOldSet.length).toBeLessThan(NAMES.length)
      for (const name of onOldSet) good(await rig.finish(volume.unlink(`/e/${name}`)))
    })
    expect(errors).toEqual([Errno.ENOTEMPTY])
  })

  it('an unlink removes the file that has replaced its own from the new set', async () => {
    const paths = NAMES.toReversed().map(name => `/d/${name}`)
    const { rig, errors } = await removeLate('unlink', paths, async (rig, volume) => {
      for (const path of paths) {
        await rig.finish(volume.write(`${path}-next`, 'early'))
        good(await rig.finish(volume.rename(`${path}-next`, path)))
      }
    })
    expect(errors).toEqual(paths.map(() => 0))
    const names = rig.cluster.bricks.flatMap(brick => [...rootOf(brick).child('d').entries.keys()])
    expect(new Set(names)).toEqual(new Set(['old']))
  })
})

it('a rename that one replica has accepted is not repeated', async () => {
  const { rig, early, late, oldBricks } = await start('replica-3')
  const { xattrs } = rootOf(oldBricks[0]).child('d')
  const whole = xattrs.get(LAYOUT_KEY)
  const resume = stall(late, 'rename')
  const renaming = late.volume.rename('/d/old', '/d/new')
  await rig.pass(1000)
  await rig.addSubvolume([early])
  await fixLayouts(rig)
  xattrs.set(LAYOUT_KEY, whole)
  resume()
  expect(errnoOf(await rig.finish(renaming))).toBe(Errno.EIO)
})

it('the holes that a forced remove-brick leaves in a layout refuse no create', async () => {
  const { rig, early, late, oldBricks } = await start('distribute')
  const { cluster } = rig
  await rig.addSubvolume([early, late])
  await fixLayouts(rig)
  cluster.publish(changed(cluster.definition, { bricks: cluster.definition.bricks.slice(0, 1) }))
  await rig.finish(cluster.update(late))
  await rig.finish(late.volume.write('/d/new', 'new'))
  expect(rootOf(oldBricks[0]).child('d').entries.has('new')).toBe(true)
})
