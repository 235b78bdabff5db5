/** Another client looks a file up just after one replica has missed its rename. */

import { entryLoc, Errno, failure, SpecialPid } from '@ashlar/core'
import { onBehalfOf } from '@ashlar/formats'
import { replicate } from '@ashlar/xlators'
import { expect, it, vi } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { conflicts } from '../../placement.ts'
import { makePlan } from '../../plan.ts'
import { differences, rootOf } from '../../stored.ts'

const NAMES = ['/a', '/b', '/c', '/d', '/e', '/f', '/g', '/h', '/i', '/j']

/** The first client gives each file the suffix `-new`, while it cannot reach one brick. */
async function missRenames(missing: number) {
  const rig = await DirectedVolume.start({ ...patientPlan('replica-3'), sets: 2 })
  const { cluster } = rig
  const [renamer, { volume: other }] = [rig.client(0), rig.client(1)]
  cluster.stopClient(cluster.healer, true)
  for (const name of NAMES.flatMap(each => [each, `${each}-rival`]))
    await rig.finish(renamer.volume.write(name, name))
  await rig.pass(3000)
  cluster.network.set(renamer.name, cluster.brick(missing).name, 'cut')
  await rig.pass(10_000)
  // The other client has just found both sets in sync.
  for (const name of NAMES) good(await rig.finish(other.lookup(name)))
  for (const name of NAMES) good(await rig.finish(renamer.volume.rename(name, `${name}-new`)))
  return { rig, cluster, other }
}

it.each([0, 1, 2])(
  'keeps the linkto file although replica %i lacks the new name',
  async missing => {
    const { rig, other } = await missRenames(missing)
    for (const name of NAMES) await rig.finish(other.lookup(`${name}-new`))
    await rig.pass(3000)
    for (const name of NAMES) good(await rig.finish(other.lookup(`${name}-new`)))
  },
)

it.each([1, 4])('replaces the file although replica %i lacks the new name', async missing => {
  const { rig, cluster, other } = await missRenames(missing)
  await rig.finish(
    Promise.all(NAMES.map(name => other.rename(`${name}-rival`, `${name}-new`).then(good))),
  )
  await cluster.startHealer()
  await rig.pass()
  expect(conflicts(cluster)).toEqual([])
})

it.each([0, 1, 2])(
  'an internal lookup finds the file although replica %i lacks the new name',
  async missing => {
    const { rig, cluster, other } = await missRenames(missing)
    const { graph } = rig.client(1).process
    const { children } = graph.xlator(`${cluster.definition.name}-dht`).distribution
    const internal = { ...other.ctx, groups: onBehalfOf(other.ctx) }
    const stored = [...rootOf(cluster.brick((missing + 1) % 3)).entries.keys()].filter(name =>
      name.endsWith('-new'),
    )
    expect(stored).not.toEqual([])
    for (const [index, name] of stored.entries()) {
      const ctx = index % 2 === 0 ? internal : { ...other.ctx, pid: SpecialPid.DEFRAG }
      const loc = entryLoc(graph.inodes.root, name, graph.inodes.create())
      good(await rig.finish(children[0].lookup(ctx, { loc })))
    }
  },
)

it('lets an unlink spare the linkto file of a running rename, and then remove both files', async () => {
  const plan = {
    ...makePlan(1, { shape: 'dispersed' }),
    clients: 2,
    sets: 2,
    setSize: 3,
    volumeOptions: {},
  }
  const rig = await DirectedVolume.start(plan)
  const [renamer, remover] = [rig.client(0).volume, rig.client(1).volume]
  const has = (set, name) => rootOf(rig.cluster.brick(3 * set)).entries.has(name)
  const names = ['a', 'b', 'c', 'd', 'e', 'f']
  for (const name of names) await rig.finish(renamer.write(`/${name}`, name))
  const [source, target] = [0, 1].map(set => names.find(name => has(set, name)))
  const loc = await rig.finish(remover.present(`/${target}`))
  const { timeline } = rig.cluster
  const renaming = renamer.rename(`/${source}`, `/${target}`)
  expect(await timeline.run(timeline.now + 1000, () => has(0, target) && !has(1, source))).toBe(
    true,
  )
  // The rename has moved its linkto file, and its next step on the source's set is late.
  const releases = [0, 1, 2].map(index =>
    rig.cluster.network.hold(rig.client(0).name, `brick-${index}`),
  )
  const removing = remover.unlink(loc)
  await rig.pass(500)
  expect(has(1, target)).toBe(true)
  for (const release of releases) release()
  good(await rig.finish(renaming))
  good(await rig.finish(removing))
  expect([has(0, target), has(1, target)]).toEqual([false, false])
})

it.each(['no other fault', 'another is stale', 'another is down', 'its lookups fail'])(
  'removes the source from a replica that still has the target as a link of the same file: %s',
  async fault => {
    const created = vi.spyOn(replicate, 'create')
    const rig = await DirectedVolume.start({ ...patientPlan('replica-3'), sets: 1 })
    const { cluster } = rig
    const { volume } = rig.client(0)
    cluster.stopClient(cluster.healer, true)
    good(await rig.finish(volume.mkdir('/d')))
    await rig.finish(volume.write('/target', 'data'))
    good(await rig.finish(volume.link('/target', '/d/source')))
    await rig.pass()
    cluster.network.set(rig.client(0).name, cluster.brick(0).name, 'cut')
    await rig.pass(10_000)
    good(await rig.finish(volume.unlink('/target')))
    const [oldloc, newloc] = await rig.finish(
      Promise.all([volume.entry('/d/source'), volume.free('/target')]),
    )
    cluster.network.set(rig.client(0).name, cluster.brick(0).name, 'good')
    await rig.pass()
    if (fault.startsWith('another')) cluster.stopBrick(2, false)
    if (fault === 'another is stale') {
      good(await rig.finish(volume.mkdir('/missed')))
      await cluster.startBrick(2)
      await rig.pass()
    }
    const [{ children }] = created.mock.calls.find(([self]) => self.inodes === volume.graph.inodes)
    const { lookup } = children[0]
    if (fault === 'its lookups fail')
      children[0].lookup = async (ctx, args) =>
        args.loc.name === 'source' ? failure(Errno.EIO) : lookup(ctx, args)
    const renaming = volume.top.rename(volume.ctx, { oldloc, newloc })
    await rig.pass(10_000)
    if (fault === 'another is down') await cluster.startBrick(2)
    good(await rig.finish(renaming))
    await cluster.startHealer()
    await rig.pass()
    expect(differences(cluster)).toEqual([])
    expect(await rig.finish(volume.names('/d'))).toEqual([])
  },
)
