/** A change waits for a silent brick, while the bricks that have made it restart and are healed from that one. */

import { Iatt, MdataFlag, OpenFlag, SetAttr } from '@ashlar/core'
import { describe, expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan, setLinks } from '../../lost-locks.ts'
import { differences } from '../../stored.ts'

const SILENT = 0

/** Runs `change` on the file `/f`, which has the content `old`. Returns another client, after the heals. */
async function overtake(shape, change, undo = async () => {}) {
  const timeouts = { 'ping-timeout': '42', 'failover-timeout': '0' }
  const rig = await DirectedVolume.start({ ...patientPlan(shape), sets: 1, timeouts })
  const { cluster } = rig
  const client = rig.client(0)
  const { volume } = client
  const other = rig.client(1).volume
  await rig.finish(volume.write('/f', 'old'))
  await rig.pass()
  const loc = await rig.finish(other.present('/f'))
  const stat = await rig.finish(other.stat('/f'))
  // This write leaves the data lock held on all bricks.
  const fd = await rig.finish(volume.open('/f'))
  good(await rig.finish(volume.writeFd(fd, 'old')))
  good(await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: false })))
  // After this change, the next one need not ask the silent brick for the file's state.
  good(await rig.finish(volume.top.fsetattr(volume.ctx, { fd, stat, valid: SetAttr.MODE })))
  await rig.pass(20)

  setLinks(rig, client, 'silent', [cluster.brick(SILENT)])
  const changing = change(volume, fd)
  await rig.pass(100)
  for (const brick of cluster.bricks) cluster.stopBrick(brick, false)
  for (const brick of cluster.bricks) await cluster.startBrick(brick)
  await rig.pass(10_000)
  for (const index of cluster.bricks.keys()) {
    const brick = other.graph.xlator(cluster.childName(index))
    await rig.finish(undo({ brick, other, loc, stat }))
  }
  await rig.pass(60_000)
  setLinks(rig, client, 'good')
  good(await rig.finish(changing))
  good(await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: false })))
  await rig.pass(130_000)
  expect(differences(cluster)).toEqual([])
  return { rig, reader: other }
}

// Found by simulation (seed 4804182).
describe.each(['replica-3', 'arbiter', 'dispersed'])('on %s', shape => {
  it('keeps a truncate, although the heal prefers the larger replica', async () => {
    const truncate = ({ top, ctx }, fd) => top.ftruncate(ctx, { fd, offset: 1 })
    const { rig, reader } = await overtake(shape, truncate)
    expect(await rig.finish(reader.read('/f'))).toBe('o')
  })
})

// Which of several dirty replicas a heal prefers depends on their times, so these tests undo the change themselves.
it.each([0, OpenFlag.DSYNC])('keeps a write with the flags %i', async flags => {
  const write = (on, ctx, fd, text) =>
    on.writev(ctx, { fd, data: Buffer.from(text), offset: 0, flags })
  const { rig, reader } = await overtake(
    'replica-3',
    ({ top, ctx }, fd) => write(top, ctx, fd, 'new'),
    async ({ brick, other, loc, stat }) => {
      const fd = other.graph.anonymousFd(loc.inode, OpenFlag.RDWR)
      good(
        await write(
          brick,
          {
            ...other.ctx,
            time: { sec: stat.mtime, nsec: 0, flags: MdataFlag.MTIME | MdataFlag.CTIME },
          },
          fd,
          'old',
        ),
      )
      fd.unref()
    },
  )
  expect(await rig.finish(reader.read('/f'))).toBe('new')
})

it('keeps a chmod', async () => {
  const { rig, reader } = await overtake(
    'replica-3',
    ({ top, ctx }, fd) =>
      top.fsetattr(ctx, {
        fd,
        stat: Object.assign(new Iatt(), { mode: 0o600 }),
        valid: SetAttr.MODE,
      }),
    async ({ brick, other, loc, stat }) =>
      good(await brick.setattr(other.ctx, { loc, stat, valid: SetAttr.MODE })),
  )
  expect((await rig.finish(reader.stat('/f'))).mode).toBe(0o100600)
})
