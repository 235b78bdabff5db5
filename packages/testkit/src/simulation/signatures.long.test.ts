/** A signature that outlived a write would make the next scrub take the file for damaged. */

import { Errno } from '@ashlar/core'
import { expect, it } from 'vitest'
import { DirectedVolume } from './directed.ts'
import { patientPlan } from './lost-locks.ts'
import { rootOf } from './stored.ts'

it('changes no file whose signature the disk cannot read', async () => {
  const plan = patientPlan('distribute', { 'features.bitrot': 'on' })
  const rig = await DirectedVolume.start({ ...plan, sets: 1, clients: 1 })
  const { volume } = rig.client(0)
  const brick = rig.cluster.brick(0)
  const names = Array.from({ length: 30 }, (_, n) => `f${n}`)
  const versionOf = name => rootOf(brick).child(name).xattrs.get('trusted.bit-rot.version')
  for (const name of names) await rig.finish(volume.write(`/${name}`, 'old'))
  await rig.pass()
  const before = names.map(versionOf)
  expect(before).not.toContain(undefined)
  const fds = await rig.finish(Promise.all(names.map(name => volume.open(`/${name}`))))
  brick.disk.troubles.errors = { accesses: ['inspect'], errno: Errno.EIO, chance: 0.1 }
  const replies = await rig.finish(Promise.all(fds.map(fd => volume.writeFd(fd, 'new'))))
  expect(new Set(replies.map(({ ok }) => ok)).size).toBe(2)
  expect(names.filter((name, n) => replies[n].ok && versionOf(name).equals(before[n]))).toEqual([])
})
