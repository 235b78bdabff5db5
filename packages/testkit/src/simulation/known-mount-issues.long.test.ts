/**
 * Strict tests of the faults in docs/known-issues.md that need a mount. The hooks build the situation, so that
 * only the assertion can be the expected failure. With the fix, drop `.fails`.
 */

import { OpenFlag } from '@ashlar/core'
import { beforeAll, describe, expect, test } from 'vitest'
import { Task } from '../kernel/task.ts'
import { DirectedVolume } from './directed.ts'
import { KnownFault } from './oracle/known-faults.ts'
import { makePlan } from './plan.ts'

const { CREAT, RDWR } = OpenFlag
const DATA = Buffer.from('data')
const PLAN = {
  ...makePlan(1, { shape: 'arbiter' }),
  clients: 0,
  options: {},
  volumeOptions: { 'performance.quick-read': 'off' },
}

describe(KnownFault.OVERTAKEN_SIZE, () => {
  let length
  beforeAll(async () => {
    const rig = await DirectedVolume.start(PLAN)
    const [reader, remote] = [await rig.mount(), await rig.mount()].map(
      ({ mount }) => new Task(mount.kernel),
    )
    const fd = await rig.finish(reader.open('/f', RDWR | CREAT))
    await rig.finish(remote.write(await rig.finish(remote.open('/f', RDWR)), DATA, 100))
    await rig.pass(10_000)
    const [data] = await rig.finish(
      Promise.all([reader.read(fd, 200, 0), reader.fork().write(fd, DATA, 0)]),
    )
    length = data.length
  })
  test.fails('a read beside a write reaches the end that another mount has given the file', () =>
    expect(length).toBe(104))
})
