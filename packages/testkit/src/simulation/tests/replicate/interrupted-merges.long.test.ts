/** A heal settles a half-done rename between the unblamed replicas, and dies between its unlink and its create. */

import { Dict, entryLoc, inodeLoc, Xattrop } from '@ashlar/core'
import { encodeCounters } from '@ashlar/formats'
import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { differences, rootOf } from '../../stored.ts'

it.each(['before', 'after'])(
  'keeps the name if a replica is blamed %s that, and another then fails',
  async when => {
    const rig = await DirectedVolume.start({ ...patientPlan('replica-3'), sets: 1 })
    const { cluster } = rig
    const { volume } = rig.client(0)
    const brick = index => volume.graph.xlator(cluster.childName(index))
    const hasName = index => rootOf(cluster.brick(index)).entries.has('f')
    const add = async (indices, name) => {
      const dict = new Dict().setBytes(`trusted.afr.${name}`, encodeCounters([0, 0, 1]))
      const args = { loc: inodeLoc(volume.graph.inodes.root), op: Xattrop.ADD_ARRAY, dict }
      for (const index of indices) good(await rig.finish(brick(index).xattrop(volume.ctx, args)))
    }
    for (const path of ['/f', '/next']) await rig.finish(volume.write(path, 'synced'))
    await rig.pass()
    cluster.stopClient(cluster.healer, false)
    const [oldloc, newloc] = await rig.finish(
      Promise.all([volume.entry('/next'), volume.entry('/f')]),
    )
    good(await rig.finish(brick(2).rename(volume.ctx, { oldloc, newloc })))
    await add([0, 2], 'dirty')
    if (when === 'before') await add([0, 2], cluster.childName(1))

    await cluster.startHealer()
    const { timeline } = cluster
    expect(await timeline.run(timeline.now + 700_000, () => ![0, 2].every(hasName))).toBe(true)
    cluster.stopClient(cluster.healer, false)
    if (when === 'after') await add([0, 2], cluster.childName(1))
    const holder = [0, 2].find(hasName)
    cluster.stopBrick(holder, false)
    await cluster.startHealer()
    await rig.pass(700_000)
    await cluster.startBrick(holder)
    await rig.pass(700_000)
    expect(differences(cluster)).toEqual([])
    expect(await rig.finish(rig.client(1).volume.read('/f'))).toBe('synced')
  },
)

/** Direct access to the bricks. `add` raises a counter of the root's entries on some of them. */
function bricksOf(rig) {
  const { volume } = rig.client(0)
  const brick = index => volume.graph.xlator(rig.cluster.childName(index))
  const add = async (indices, name) => {
    const dict = new Dict().setBytes(`trusted.afr.${name}`, encodeCounters([1, 0, 1]))
    const args = { loc: inodeLoc(volume.graph.inodes.root), op: Xattrop.ADD_ARRAY, dict }
    for (const index of indices) good(await rig.finish(brick(index).xattrop(volume.ctx, args)))
  }
  return { brick, add }
}

// Found by simulation (seed 4420228).
it.each([true, false])(
  'keeps a renamed file whose old name only one replica has. That one is then blamed: %s',
  async isBlamed => {
    const rig = await DirectedVolume.start({ ...patientPlan('replica-3'), sets: 1 })
    const { cluster } = rig
    const { volume } = rig.client(0)
    const { brick, add } = bricksOf(rig)
    await rig.finish(volume.write('/next', 'renamed'))
    await rig.pass(1000)
    // The replaced file has the later ctime, and so wins a tie.
    await rig.finish(volume.write('/f', 'replaced'))
    await rig.pass()
    cluster.stopClient(cluster.healer, false)
    const [oldloc, newloc] = await rig.finish(
      Promise.all([volume.entry('/next'), volume.entry('/f')]),
    )
    const { stat } = good(await rig.finish(volume.lookup('/next')))
    const ctx = { ...volume.ctx, time: { sec: stat.ctime, nsec: 0, flags: 0 } }
    for (const index of [1, 2]) good(await rig.finish(brick(index).rename(ctx, { oldloc, newloc })))
    await add([0, 1, 2], 'dirty')
    await add([0], cluster.childName(2))
    await rig.pass(5000)
    await rig.finish(rig.client(1).volume.lookup('/f'))
    if (isBlamed) await add([1, 2], cluster.childName(0))
    await cluster.startHealer()
    await rig.pass(700_000)
    expect(differences(cluster)).toEqual([])
    const name = isBlamed ? '/f' : '/next'
    expect(await rig.finish(rig.client(1).volume.read(name))).toBe('renamed')
  },
)

it.each([
  ['/a', '/b'],
  ['/b', '/a'],
])(
  'keeps both files if one replica has lost the swap of %s and the later %s',
  async (one, other) => {
    const rig = await DirectedVolume.start({ ...patientPlan('replica-3'), sets: 1 })
    const { cluster } = rig
    const { volume } = rig.client(0)
    const { brick, add } = bricksOf(rig)
    await rig.finish(volume.write(one, 'one'))
    await rig.pass(1000)
    await rig.finish(volume.write(other, 'other'))
    await rig.pass()
    cluster.stopClient(cluster.healer, false)
    const { inodes } = volume.graph
    const entry = path => entryLoc(inodes.root, path.slice(1), inodes.create())
    const { ctx } = volume
    for (const [from, to] of [
      [one, '/tmp'],
      [other, one],
      ['/tmp', other],
    ])
      for (const index of [1, 2])
        good(await rig.finish(brick(index).rename(ctx, { oldloc: entry(from), newloc: entry(to) })))
    await add([0, 1, 2], 'dirty')
    await add([0], cluster.childName(2))
    await rig.pass(5000)
    await cluster.startHealer()
    await rig.pass(700_000)
    expect(differences(cluster)).toEqual([])
    const read = path => rig.finish(rig.client(1).volume.read(path))
    expect([await read(one), await read(other)].sort()).toEqual(['one', 'other'])
  },
)

// Found by simulation (seed 4803681).
it('settles a rename over a file that the renaming replica still keeps without a name', async () => {
  const rig = await DirectedVolume.start({ ...patientPlan('replica-3'), sets: 1 })
  const { cluster } = rig
  const { volume } = rig.client(0)
  const brick = index => volume.graph.xlator(cluster.childName(index))
  const add = async (indices, name) => {
    const dict = new Dict().setBytes(`trusted.afr.${name}`, encodeCounters([1, 0, 1]))
    const args = { loc: inodeLoc(volume.graph.inodes.root), op: Xattrop.ADD_ARRAY, dict }
    for (const index of indices) good(await rig.finish(brick(index).xattrop(volume.ctx, args)))
  }
  await rig.finish(volume.write('/f', 'replaced'))
  await rig.pass(1000)
  await rig.finish(volume.write('/next', 'renamed'))
  await rig.pass()
  cluster.stopClient(cluster.healer, false)
  const [oldloc, newloc] = await rig.finish(
    Promise.all([volume.entry('/next'), volume.entry('/f')]),
  )
  // The brick dies before it has removed the replaced file's gfid handle.
  const { files } = cluster.brick(2).disk
  const setEntries = files.setEntries.bind(files)
  files.setEntries = (...settings) => {
    if (settings.some(([, inode]) => inode !== undefined)) setEntries(...settings)
  }
  good(await rig.finish(brick(2).rename(volume.ctx, { oldloc, newloc })))
  files.setEntries = setEntries
  await add([1, 2], 'dirty')
  await add([1, 2], cluster.childName(0))
  cluster.stopBrick(2, false)
  await cluster.startBrick(2)
  await cluster.startHealer()
  await rig.pass(130_000)
  expect(differences(cluster)).toEqual([])
  expect(await rig.finish(rig.client(1).volume.read('/f'))).toBe('renamed')
})
