/** A striped file keeps all its pieces for as long as it has a name. */

import { OpenFlag } from '@ashlar/core'
import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { rootOf } from '../../stored.ts'

const DATA = 'x'.repeat(5000)

function start() {
  const plan = { ...makePlan(1, { shape: 'stripe' }), setSize: 1, clients: 2, volumeOptions: {} }
  return DirectedVolume.start({ ...plan, sets: plan.stripe.count })
}

/** `/f` is durable, and has just got the name `/g`. */
async function linkedFile() {
  const rig = await start()
  const { volume } = rig.client(0)
  await rig.finish(volume.write('/f', DATA))
  await rig.pass()
  good(await rig.finish(volume.link('/f', '/g')))
  return { rig, cluster: rig.cluster, volume }
}

it('keeps the new link of a piece through a power failure', async () => {
  const { cluster } = await linkedFile()
  chooseLosses(cluster.brick(1).disk.files, LOSE_ALL)
  cluster.stopBrick(1, true)
  expect(rootOf(cluster.brick(1)).entries.has('g')).toBe(true)
})

it.each(['unlink', 'rename'])('spares the last link of a piece in its %s', async fop => {
  const { rig, cluster, volume } = await linkedFile()
  const loc = await rig.finish(volume.present('/g'))
  const child = volume.graph.xlator(cluster.childName(1))
  good(await rig.finish(child.unlink(volume.ctx, { loc, xflags: 0 })))
  await rig.finish(volume.write('/other', 'other'))
  good(await rig.finish(fop === 'unlink' ? volume.unlink('/f') : volume.rename('/other', '/f')))
  await rig.pass()
  expect(await rig.finish(rig.client(1).volume.read('/g'))).toBe(DATA)
})

// Found by simulation (seed 4531536).
it.each([0, 1])('keeps a new file after a synchronous write to its piece %i', async piece => {
  const rig = await start()
  const { volume } = rig.client(0)
  const flags = OpenFlag.RDWR | OpenFlag.CREAT | OpenFlag.DSYNC
  const { fd } = await rig.finish(volume.create('/f', { flags }))
  const sizeOf = () => rootOf(rig.cluster.brick(piece)).child('f').content.cached.size
  const offset = (piece * rig.cluster.plan.blockBytes) / 2
  good(await rig.finish(volume.writeFd(fd, 'synced', offset)))
  expect(sizeOf()).toBeGreaterThan(0)
  await rig.blackout()
  expect(await rig.finish(rig.client(1).volume.read('/f'))).toBe(`${'\0'.repeat(offset)}synced`)
})
