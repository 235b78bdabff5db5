/** A client loses one brick while a command gives up another. */

import { healVolfile } from '@ashlar/glusterd/volumes'
import { controlOf } from '@ashlar/host'
import { describe, expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { healersOf } from '../../cluster.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan, type Plan } from '../../plan.ts'

const REPLICATED: Plan = {
  ...makePlan(1, { shape: 'replica-3' }),
  clients: 2,
  fileSystem: 'ext4',
  options: { 'self-heal-daemon': 'off' },
}
const LEAVING = 1

async function check(rig: DirectedVolume) {
  const { cluster } = rig
  const { process } = await cluster.addDaemon('glfsheal', healVolfile(cluster.definition))
  await rig.pass(200)
  const [healer] = healersOf(process.graph)
  return rig.finish(healer.soleSourcesAmong([cluster.childName(LEAVING)], 5000))
}

describe.each(
  Object.entries({
    'replica 2': { ...REPLICATED, setSize: 2 },
    arbiter: { ...REPLICATED, arbiter: true },
    disperse: {
      ...REPLICATED,
      shape: 'dispersed-crash',
      disperse: { redundancy: 1, undoLog: 'on' },
    },
  }),
)('on %s', (_, plan) => {
  async function start() {
    const rig = await DirectedVolume.start(plan)
    const { cluster } = rig
    const { volume, name } = rig.client(0)
    await rig.finish(volume.write('/f', 'old'))
    const fd = await rig.finish(volume.open('/f'))
    await rig.pass()
    const { process } = cluster.brick(LEAVING)
    return {
      rig,
      volume,
      exclude: () =>
        rig.finish(controlOf(process.graph, 'protocol/server').exclude({ ms: 600_000 })),
      /** True if the write was synced. */
      writeWithoutFirstBrick: async () => {
        cluster.network.set(name, 'brick-0', 'cut')
        await rig.pass(10)
        const written = await rig.finish(volume.writeFd(fd, 'new'))
        const synced = await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: false }))
        return written.ok && synced.ok
      },
    }
  }

  it('needs the brick for a write that precedes the exclusion', async () => {
    const { rig, exclude, writeWithoutFirstBrick } = await start()
    expect(await writeWithoutFirstBrick()).toBe(true)
    await exclude()
    expect(await check(rig)).toMatchObject({ count: 1 })
  })

  it('syncs no write that needs the brick which excludes its clients', async () => {
    const { rig, exclude, writeWithoutFirstBrick } = await start()
    await exclude()
    expect(await writeWithoutFirstBrick()).toBe(false)
    await rig.finish(rig.cluster.replaceBrick(LEAVING))
    await rig.pass()
    expect(await rig.finish(rig.client(1).volume.read('/f'))).toMatch(/^(old|new)$/)
  })

  it('does not need the brick for a file that is deleted during the check', async () => {
    const { rig, volume, exclude } = await start()
    const replaceFile = async () => {
      await rig.finish(volume.write('/temporary', 'text'))
      good(await rig.finish(volume.rename('/temporary', '/report')))
    }
    await replaceFile()
    await exclude()
    await replaceFile()
    await rig.pass(100)
    expect(await check(rig)).toMatchObject({ count: 0, isComplete: true })
  })
})
