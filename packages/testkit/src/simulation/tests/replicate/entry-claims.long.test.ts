/** The entry operations of one client on a replica set never wait for each other in a cycle. */

import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'

it('a rename within a directory and its rmdir both return', async () => {
  const rig = await DirectedVolume.start(patientPlan('replica-3'))
  const { volume } = rig.client(0)
  const { ctx } = volume
  good(await rig.finish(volume.mkdir('/p')))
  await rig.finish(volume.write('/p/tmp', 'new'))
  await rig.finish(volume.write('/p/c', 'old'))
  const [directory, oldloc, newloc] = await rig.finish(
    Promise.all(['/p', '/p/tmp', '/p/c'].map(path => volume.present(path))),
  )
  const set = rig.client(0).process.graph.xlator('gv0-replicate-0')
  // The rename waits for its first name, and the rmdir queues before it has claimed the second.
  const calls = [
    set.unlink(ctx, { loc: newloc, xflags: 0 }),
    set.rename(ctx, { oldloc, newloc }),
    set.rmdir(ctx, { loc: directory, xflags: 0 }),
  ]
  const replies = await rig.finish(Promise.all(calls))
  expect(replies.map(reply => reply.ok)).toEqual([true, true, false])
  expect(await rig.finish(rig.client(1).volume.read('/p/c'))).toBe('new')
})
