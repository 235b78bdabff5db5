/** A client outside the pool has no special pid on the bricks, although it compares and heals like any other. */

import { clientVolfile } from '@ashlar/glusterd/volumes'
import { expect, it } from 'vitest'
import { DirectedVolume } from './directed.ts'
import { makePlan } from './plan.ts'
import { differences } from './stored.ts'

it('heals a dispersed file that an untrusted client has marked after a power failure', async () => {
  const rig = await DirectedVolume.start({
    ...makePlan(1, { shape: 'replica-3' }),
    shape: 'dispersed',
    fileSystem: 'ext4',
    disperse: { redundancy: 1, undoLog: 'sync' },
    options: {},
    // Each fragment then has its own mtime, so the comparison marks the file.
    volumeOptions: { 'features.ctime': 'off' },
    clients: 0,
  })
  const { cluster } = rig
  const { volume } = await cluster.addDaemon(
    'outsider',
    clientVolfile(cluster.definition, 'plain'),
    0,
  )
  await rig.pass(1000)
  cluster.stopClient(cluster.healer, true)
  await rig.finish(volume.write('/file', 'content'))
  await rig.pass(5000)
  for (const brick of cluster.bricks) brick.disk.files.syncAll()
  cluster.stopBrick(1, true)
  await cluster.startBrick(1)
  await rig.pass()
  expect(differences(cluster).join()).toContain('is in the heal index')
  await rig.finish(cluster.startHealer())
  await rig.pass()
  expect(differences(cluster)).toEqual([])
})
