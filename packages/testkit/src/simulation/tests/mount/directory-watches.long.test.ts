/** A mount's cached names depend on the bricks' watch of their directory. */

import { SetAttr } from '@ashlar/core'
import { expect, it } from 'vitest'
import { Task } from '../../../kernel/task.ts'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'

it('reports a rename that follows a chmod of its directory', async () => {
  const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 1, clients: 1 }
  const rig = await DirectedVolume.start({ ...plan, notifications: true, volumeOptions: {} })
  const { volume } = rig.client(0)
  good(await rig.finish(volume.mkdir('/d')))
  await rig.finish(volume.write('/d/f', 'data'))
  await rig.restartInTurn()
  const task = new Task((await rig.mount()).mount.kernel)
  await rig.pass(10_000)
  await rig.finish(task.stat('/d/f'))
  good(await rig.finish(volume.setattr('/d', SetAttr.MODE, { mode: 0o775 })))
  good(await rig.finish(volume.rename('/d/f', '/d/g')))
  await rig.pass(2000)
  await expect(rig.finish(task.stat('/d/f'))).rejects.toThrow('ENOENT')
})
