/** The rename of a directory that a full subvolume lacks. */

import { expect, it } from 'vitest'
import { good } from '../test-volume.ts'
import { DirectedVolume } from './directed.ts'
import { patientPlan } from './lost-locks.ts'
import { rootOf } from './stored.ts'

it('succeeds only if every client finds the directory under its new name', async () => {
  const rig = await DirectedVolume.start({ ...patientPlan('distribute'), sets: 2 })
  const { cluster } = rig
  const { volume } = rig.client(0)
  const names = Array.from({ length: 12 }, (_, n) => `n${n}`)
  for (const name of names) await rig.finish(volume.write(`/${name}`, ''))
  const [source, target] = [0, 1].map(index =>
    names.find(name => rootOf(cluster.brick(index)).entries.has(name)),
  )
  for (const name of names) good(await rig.finish(volume.unlink(`/${name}`)))
  cluster.brick(1).disk.troubles.full = true
  good(await rig.finish(volume.mkdir(`/${source}`)))
  expect(rootOf(cluster.brick(1)).entries.has(source)).toBe(false)

  const renamed = await rig.finish(volume.rename(`/${source}`, `/${target}`))
  const other = rig.client(1).volume
  const found = await rig.finish(
    Promise.all([source, target].map(name => other.lookup(`/${name}`))),
  )
  expect(found.map(reply => reply.ok)).toEqual([!renamed.ok, renamed.ok])
})
