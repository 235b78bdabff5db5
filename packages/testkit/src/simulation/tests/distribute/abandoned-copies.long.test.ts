/** A migrator has died between its commit and the source's demotion, so two bricks have the whole file. */

import { Errno, failure } from '@ashlar/core'
import { describe, expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { killAfterCommit, STICKY } from '../../abandoned-migration.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { rootOf } from '../../stored.ts'

const NAMES = Array.from({ length: 16 }, (_, n) => `file${n}`)

async function start() {
  const rig = await DirectedVolume.start({ ...patientPlan('distribute'), sets: 1 })
  const { cluster } = rig
  for (const name of NAMES) await rig.finish(rig.client(0).volume.write(`/${name}`, name))
  await rig.addSubvolume(cluster.clients)
  const name = await killAfterCommit(rig, await rig.newRebalancer(), NAMES, cluster.sets[1])
  const { volume } = rig.client(0)
  good(await rig.finish(volume.lookup('/')))
  const { distribution } = volume.graph.xlator('gv0-dht')
  const [source, destination] = distribution.children
  const loc = await rig.finish(volume.present(`/${name}`))
  expect(distribution.states.get(loc.inode).cached).toBe(source)
  const free = NAMES.map(each => `${each}-new`).find(
    each => distribution.hashedChild(loc.parent, each) === source,
  )
  await rig.finish(volume.write(`/${free}`, 'spare'))
  const spare = await rig.finish(volume.present(`/${free}`))
  const copies = () => [0, 1].map(brick => rootOf(cluster.brick(brick)).child(name) !== undefined)
  return { rig, volume, loc, spare, source, destination, copies }
}

// Found by simulation (seed 4410067).
describe.each([
  ['unlink', ({ volume, loc }) => volume.top.unlink(volume.ctx, { loc, xflags: 0 })],
  ['rename', ({ volume, loc, spare }) => volume.rename(loc, spare)],
  ['replacement', ({ volume, loc, spare }) => volume.rename(spare, loc)],
])('the %s of such a file', (_, remove) => {
  it("changes nothing while the copy's brick is down", async () => {
    const state = await start()
    const { rig, copies } = state
    rig.cluster.stopBrick(1, false)
    await rig.pass(100)
    expect(errnoOf(await rig.finish(remove(state)))).toBe(Errno.ENOTCONN)
    expect(copies()).toEqual([true, true])
  })
})

it('the unlink of such a file fails if the copy stays', async () => {
  const { rig, volume, loc, destination } = await start()
  destination.unlink = async () => failure(Errno.EIO)
  expect(errnoOf(await rig.finish(volume.top.unlink(volume.ctx, { loc, xflags: 0 })))).toBe(
    Errno.EIO,
  )
})

it("the unlink of such a file changes nothing if its marks are unreadable while the copy's brick is down", async () => {
  const { rig, volume, loc, source, copies } = await start()
  rig.cluster.stopBrick(1, false)
  await rig.pass(100)
  source.lookup = async () => failure(Errno.EIO)
  const reply = await rig.finish(volume.top.unlink(volume.ctx, { loc, xflags: 0 }))
  expect([errnoOf(reply), copies()]).toEqual([Errno.ENOTCONN, [true, true]])
})

it('the unlink of such a file succeeds while a third brick is down', async () => {
  const {
    rig,
    loc: { name },
    copies,
  } = await start()
  await rig.addSubvolume(rig.cluster.clients)
  const { volume } = rig.client(0)
  await rig.finish(volume.stat(`/${name}`))
  rig.cluster.stopBrick(2, false)
  await rig.pass(100)
  expect(copies()).toEqual([true, true])
  good(await rig.finish(volume.unlink(`/${name}`)))
  expect(copies()).toEqual([false, false])
})

it('the replacement of such a file removes a copy that is not on the hashed brick', async () => {
  const { rig, loc, spare } = await start()
  const { cluster } = rig
  const { name } = loc
  const hashedIndex = async () => {
    const { volume } = rig.client(0)
    good(await rig.finish(volume.lookup('/')))
    const { parent } = await rig.finish(volume.free(`/${name}`))
    return volume.graph.xlator('gv0-dht').distribution.hashedChild(parent, name).index
  }
  while ((await hashedIndex()) === 1) {
    await rig.addSubvolume(cluster.clients)
    await rig.finish((await rig.newRebalancer('fix-layout')).run())
    await rig.pass(5000)
  }
  expect(rootOf(cluster.brick(1)).child(name)).toBeDefined()
  good(await rig.finish(rig.client(0).volume.rename(`/${spare.name}`, `/${name}`)))
  const dataFiles = cluster.bricks.filter(
    brick => ((rootOf(brick).child(name)?.mode ?? STICKY) & 0o777) !== 0,
  )
  expect(dataFiles).toHaveLength(1)
  expect(await rig.finish(rig.client(0).volume.read(`/${name}`))).toBe('spare')
})
