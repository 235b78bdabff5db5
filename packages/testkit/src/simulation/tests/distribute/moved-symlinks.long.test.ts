/** Symbolic links that migrate. They have no marks that could tell a client of that. */

import { Errno, failure, inodeLoc } from '@ashlar/core'
import { describe, expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { rootOf } from '../../stored.ts'

const NAMES = Array.from({ length: 16 }, (_, n) => `/link${n}`)

// A rename gives the link a linkto file on its old subvolume.
it.each(['distribute', 'replica-3', 'dispersed'])('finds the target on %s', async shape => {
  const rig = await DirectedVolume.start({ ...patientPlan(shape), sets: 1 })
  for (const name of NAMES) good(await rig.finish(rig.client(0).volume.symlink(name, name)))
  await rig.addSubvolume(rig.cluster.clients)
  const [reader, renamer] = rig.cluster.clients.map(({ volume }) => volume)
  const inodes = await rig.finish(Promise.all(NAMES.map(name => reader.inode(name))))
  await rig.rebalance()
  for (const name of NAMES) good(await rig.finish(renamer.rename(name, `${name}-new`)))
  const reads = inodes.map(inode =>
    reader.top.readlink(reader.ctx, { loc: inodeLoc(inode), size: 100 }),
  )
  const replies = await rig.finish(Promise.all(reads))
  expect(replies.map(reply => reply.target ?? reply.errno)).toEqual(NAMES)
})

/** The migrator has died after it copied a link from brick 0 to brick 1. */
async function interruptedMigration() {
  const rig = await DirectedVolume.start({ ...patientPlan('distribute'), sets: 1 })
  const { cluster } = rig
  for (const name of NAMES) good(await rig.finish(rig.client(0).volume.symlink(name, name)))
  await rig.addSubvolume(cluster.clients)
  const isOn = (brick, name) => rootOf(cluster.brick(brick)).child(name.slice(1))?.isSymlink
  const copied = () => NAMES.find(name => isOn(0, name) && isOn(1, name))
  void (await rig.newRebalancer()).run()
  expect(await cluster.timeline.run(cluster.timeline.now + 20_000, () => !!copied())).toBe(true)
  cluster.stopClient(cluster.daemons.at(-1), true)
  await rig.pass(60_000)
  const { volume } = rig.client(0)
  good(await rig.finish(volume.lookup('/')))
  const name = copied()
  const loc = await rig.finish(volume.present(name))
  const { distribution } = volume.graph.xlator('gv0-dht')
  const { cached } = distribution.states.get(loc.inode)
  // Both names of a rename hash to the subvolume on which the client has found the link.
  const free = NAMES.map(each => `${each}-new`).find(
    each => distribution.hashedChild(loc.parent, each.slice(1)) === cached,
  )
  await rig.finish(volume.write(free, 'file'))
  const spare = await rig.finish(volume.present(free))
  const other = distribution.children[1 - cached.index]
  return { rig, volume, name, loc, spare, other, copies: () => [isOn(0, name), isOn(1, name)] }
}

// Found by simulation (seed 4353900).
describe.each([
  ['unlink', ({ volume, loc }) => volume.top.unlink(volume.ctx, { loc, xflags: 0 })],
  ['rename', ({ volume, loc, spare }) => volume.rename(loc, spare)],
  ['replacement', ({ volume, loc, spare }) => volume.rename(spare, loc)],
])('the %s of a link that has a copy', (_, remove) => {
  it("changes nothing while the copy's brick is down", async () => {
    const state = await interruptedMigration()
    const { rig, other, copies } = state
    rig.cluster.stopBrick(other.index, false)
    await rig.pass(100)
    expect(errnoOf(await rig.finish(remove(state)))).toBe(Errno.ENOTCONN)
    expect(copies()).toEqual([true, true])
  })

  it('fails if the copy stays', async () => {
    const state = await interruptedMigration()
    state.other.unlink = async () => failure(Errno.EIO)
    expect(errnoOf(await state.rig.finish(remove(state)))).toBe(Errno.EIO)
  })
})
