/** One data brick of an arbiter set is down, and a blackout undoes the removal of a file on the arbiter only. */

import { Dict, Errno, Xattrop } from '@ashlar/core'
import { encodeCounters } from '@ashlar/formats'
import { expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { differences, rootOf, setAside } from '../../stored.ts'

const KEEP_ALL = { integer: limit => limit - 1, chance: () => true }
const [STALE, CURRENT, ARBITER] = [0, 1, 2]

/** Returns with all bricks stopped. */
async function removeAndCutPower(losses = KEEP_ALL) {
  const rig = await DirectedVolume.start({ ...patientPlan('arbiter'), fileSystem: 'ext4' })
  const { cluster } = rig
  const { volume } = rig.client(0)
  await rig.finish(volume.mkdir('/d'))
  await rig.finish(volume.write('/d/f', 'old'))
  await rig.pass(60_000)
  cluster.stopClient(cluster.healer, true)
  cluster.stopBrick(STALE, false)
  await rig.pass(10_000)
  await rig.finish(volume.write('/d/f', 'new'))
  await rig.finish(volume.write('/d/other', 'other'))
  await rig.pass(60_000)
  good(await rig.finish(volume.unlink('/d/f')))
  for (const client of cluster.clients) cluster.stopClient(client, true)
  chooseLosses(cluster.brick(CURRENT).disk.files, losses)
  chooseLosses(cluster.brick(ARBITER).disk.files, LOSE_ALL)
  for (const index of [CURRENT, ARBITER]) cluster.stopBrick(index, true)
  return rig
}

/** `blames`: the bricks that one brick blames for the directory's entries. */
async function heal(rig, blames = {}) {
  const { cluster } = rig
  for (const index of [STALE, CURRENT, ARBITER]) await cluster.startBrick(index)
  const { volume } = await cluster.addClient()
  await rig.pass(1000)
  const loc = await rig.finish(volume.loc('/d'))
  for (const [accuser, accused] of Object.entries(blames)) {
    const dict = new Dict()
    for (const index of accused)
      dict.setBytes(`trusted.afr.${cluster.childName(index)}`, encodeCounters([1, 0, 1]))
    const child = volume.graph.xlator(cluster.childName(Number(accuser)))
    good(await rig.finish(child.xattrop(volume.ctx, { loc, op: Xattrop.ADD_ARRAY, dict })))
  }
  await cluster.startHealer()
  await rig.pass(1_300_000)
  return volume
}

const holders = ({ bricks }) =>
  [0, 1, 2].filter(index => rootOf(bricks[index]).child('d').child('f') !== undefined)

// Found by the torture test (seed 301365).
it.each([
  ['no brick', {}],
  ['the others', { [STALE]: [CURRENT, ARBITER] }],
])('the heal completes the removal if the stale brick blames %s', async (_, blames) => {
  const rig = await removeAndCutPower()
  const { cluster } = rig
  expect(holders(cluster)).toEqual([STALE, ARBITER])
  const volume = await heal(rig, blames)
  expect(errnoOf(await rig.finish(volume.lookup('/d/f')))).toBe(Errno.ENOENT)
  expect(await rig.finish(volume.read('/d/other'))).toBe('other')
  expect(setAside(cluster.brick(STALE))).toEqual(['old'])
  expect(differences(cluster)).toEqual([])
})

it('the file returns with its current data if both bricks have lost the removal', async () => {
  const rig = await removeAndCutPower(LOSE_ALL)
  const volume = await heal(rig)
  expect(await rig.finish(volume.read('/d/f'))).toBe('new')
  expect(differences(rig.cluster)).toEqual([])
})

it('the stale replica stays if the arbiter blames the other brick for the directory', async () => {
  const rig = await removeAndCutPower()
  await heal(rig, { [ARBITER]: [CURRENT] })
  const file = rootOf(rig.cluster.brick(STALE)).child('d').child('f')
  expect(file.content.cached.bytes().toString()).toBe('old')
})

it('the arbiter keeps its blame until the stale brick has stored the removal', async () => {
  const rig = await removeAndCutPower()
  const { cluster } = rig
  const { files } = cluster.brick(ARBITER).disk
  const setEntries = files.setEntries.bind(files)
  let isCut = false
  files.setEntries = (...settings) => {
    setEntries(...settings)
    if (isCut || holders(cluster).includes(ARBITER)) return
    isCut = true
    chooseLosses(cluster.brick(STALE).disk.files, LOSE_ALL)
    cluster.stopBrick(STALE, true)
  }
  await heal(rig)
  expect(isCut).toBe(true)
  expect(holders(cluster)).toEqual([])
})
