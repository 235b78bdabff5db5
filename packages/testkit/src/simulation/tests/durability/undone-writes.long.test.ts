/** A blackout undoes a write together with its times, while a mount's kernel has the written page. */

import { LATE_WRITE_MS, OpenFlag } from '@ashlar/core'
import { expect, test } from 'vitest'
import { Task } from '../../../kernel/task.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'

const PLAN = { ...makePlan(1, { shape: 'replica-3' }), clients: 0, options: {}, timeouts: {} }

test.each([
  ['closed', 'with', {}],
  ['open', 'with', {}],
  ['closed', 'without', { attributeTimeout: 1, entryTimeout: 1 }],
])(
  'the writer reads the stored data of its %s file, %s notifications',
  async (state, _, options) => {
    const rig = await DirectedVolume.start(PLAN)
    const { volume, mount } = await rig.mount(options)
    const task = new Task(mount.kernel)
    await rig.finish(volume.write('/f', 'old'))
    await rig.pass(5 * LATE_WRITE_MS)
    let fd = await rig.finish(task.open('/f', OpenFlag.RDWR))
    const read = () => rig.finish(task.read(fd, 3, 0).then(String))
    expect(await read()).toBe('old')
    await rig.finish(task.write(fd, Buffer.from('new'), 0))
    await (state === 'closed' ? rig.finish(task.close(fd)) : rig.pass(50))
    await rig.blackout()
    expect(await rig.finish(volume.read('/f'))).toBe('old')
    if (state === 'closed') fd = await rig.finish(task.open('/f', OpenFlag.RDONLY))
    expect(await read()).toBe('old')
  },
)

test.each(['on', 'off'])(
  'so does a reader without notifications, with stat-prefetch %s',
  async value => {
    const volumeOptions = { 'performance.quick-read': 'off', 'performance.stat-prefetch': value }
    const rig = await DirectedVolume.start({ ...PLAN, clients: 1, volumeOptions })
    const { volume } = rig.client(0)
    const task = new Task((await rig.mount({ attributeTimeout: 1, entryTimeout: 1 })).mount.kernel)
    await rig.finish(volume.write('/f', 'old'))
    await rig.pass(5 * LATE_WRITE_MS)
    const fd = await rig.finish(task.open('/f', OpenFlag.RDONLY))
    const read = () => rig.finish(task.read(fd, 3, 0).then(String))
    await rig.finish(volume.writeFd(await rig.finish(volume.open('/f')), 'new', 0))
    await rig.pass(50)
    expect(await read()).toBe('new')
    await rig.blackout()
    expect(await read()).toBe('old')
  },
)
