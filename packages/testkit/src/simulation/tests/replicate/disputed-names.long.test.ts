/** All replicas of a directory blame each other, as after power failures in turn. A quorum agrees on one of its files. */

import { Dict, Errno, Xattrop } from '@ashlar/core'
import { encodeCounters } from '@ashlar/formats'
import { describe, expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { differences, rootOf, setAside } from '../../stored.ts'

/** `/a` and `/tmp` are synced on the bricks that are not `absent`. No daemon heals yet. */
async function start(arbiter, absent, beforeRename = () => {}) {
  const rig = await DirectedVolume.start({ ...patientPlan('arbiter'), arbiter, fileSystem: 'ext4' })
  const { cluster } = rig
  const { volume } = rig.client(0)
  await rig.finish(volume.write('/a', 'old'))
  await rig.pass(60_000)
  cluster.stopClient(cluster.healer, true)
  cluster.stopBrick(absent, false)
  await rig.pass(10_000)
  await rig.finish(volume.write('/tmp', 'new'))
  await rig.pass(60_000)
  beforeRename(cluster)
  good(await rig.finish(volume.rename('/tmp', '/a')))
  return { rig, cluster }
}

/** Starts the stopped bricks, adds the blame, and lets the daemon heal. Returns a new client's volume. */
async function disputeAndHeal(rig, stopped, prepare = () => {}) {
  const { cluster } = rig
  for (const client of cluster.clients) cluster.stopClient(client, true)
  for (const index of stopped) await cluster.startBrick(index)
  const { volume } = await cluster.addClient()
  await rig.pass(1000)
  const loc = await rig.finish(volume.loc('/'))
  for (const index of [0, 1, 2]) {
    const dict = new Dict()
    for (const other of [0, 1, 2].filter(each => each !== index))
      dict.setBytes(`trusted.afr.${cluster.childName(other)}`, encodeCounters([1, 0, 1]))
    const child = volume.graph.xlator(cluster.childName(index))
    good(await rig.finish(child.xattrop(volume.ctx, { loc, op: Xattrop.ADD_ARRAY, dict })))
  }
  prepare()
  await cluster.startHealer()
  await rig.pass(700_000)
  return volume
}

describe.each([true, false])('arbiter: %s', arbiter => {
  // Found by simulation (seed 4354439).
  it("the quorum's file wins, and the other is set aside", async () => {
    const { rig, cluster } = await start(arbiter, 1)
    const volume = await disputeAndHeal(rig, [1])
    expect(await rig.finish(volume.read('/a'))).toBe('new')
    expect(setAside(cluster.brick(1))).toEqual(['old'])
    expect(differences(cluster)).toEqual([])
  })

  it('the quorum wins although one of its bricks has kept the handle of the other file', async () => {
    let restore
    const { rig, cluster } = await start(arbiter, 1, each => {
      const { files } = each.brick(0).disk
      const setEntries = files.setEntries.bind(files)
      files.setEntries = (...settings) => {
        if (settings.some(([, inode]) => inode !== undefined)) setEntries(...settings)
      }
      restore = () => Object.assign(files, { setEntries })
    })
    restore()
    cluster.stopBrick(0, false)
    const volume = await disputeAndHeal(rig, [0, 1])
    expect(await rig.finish(volume.read('/a'))).toBe('new')
    expect(setAside(cluster.brick(1))).toEqual(['old'])
  })

  it('the name stays in split-brain if the other file cannot be set aside', async () => {
    const { rig, cluster } = await start(arbiter, 1)
    const { disk } = cluster.brick(1)
    const admit = disk.admit.bind(disk)
    const isCopying = () => new Error().stack.includes('copyAside')
    const volume = await disputeAndHeal(rig, [1], () => {
      disk.admit = access => admit(access) || (isCopying() ? -Errno.EIO : 0)
    })
    expect(errnoOf(await rig.finish(volume.lookup('/a')))).toBe(Errno.EIO)
    expect(rootOf(cluster.brick(1)).child('a').content.cached.bytes().toString()).toBe('old')
  })

  it('a synced file gets its old name back before its unsynced rename is undone', async () => {
    const { rig, cluster } = await start(arbiter, 0)
    chooseLosses(cluster.brick(2).disk.files, LOSE_ALL)
    cluster.stopBrick(2, true)
    const volume = await disputeAndHeal(rig, [0, 2])
    expect(await rig.finish(volume.read('/a'))).toBe('old')
    expect(await rig.finish(volume.read('/tmp'))).toBe('new')
    expect(setAside(cluster.brick(1))).toEqual([])
    expect(differences(cluster)).toEqual([])
  })
})
