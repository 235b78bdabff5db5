import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { differences } from '../../stored.ts'

it('heals entries although the bricks evict each inode that is not in use', async () => {
  const plan = makePlan(1, { shape: 'replica-3' })
  const rig = await DirectedVolume.start({
    ...{ ...plan, clients: 1, options: { 'heal-timeout': '60' } },
    volumeOptions: { ...plan.volumeOptions, 'network.inode-lru-limit': '1' },
  })
  const { cluster } = rig
  const { volume } = rig.client(0)
  const directories = ['/p', '/q', '/r']
  for (const path of directories) good(await rig.finish(volume.mkdir(path)))
  cluster.stopBrick(1, false)
  for (const path of directories) await rig.finish(volume.write(`${path}/f`, 'new'))
  await cluster.startBrick(1)
  await rig.pass(30_000)
  expect(differences(cluster)).toEqual([])
})
