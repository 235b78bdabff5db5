/** A client reads a symbolic link that has migrated, and that a rename has given a linkto file on its old subvolume. */

import { inodeLoc } from '@ashlar/core'
import { expect, it } from 'vitest'
import { good } from '../test-volume.ts'
import { DirectedVolume } from './directed.ts'
import { patientPlan } from './lost-locks.ts'

const NAMES = Array.from({ length: 16 }, (_, n) => `/link${n}`)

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
