/** An inode outlives its names: link counts, deleted open files, and calls that race with a removal. */

import { Dict, gfidText } from '@ashlar/core'
import { describe, expect, test } from 'vitest'
import { good } from '../test-volume.ts'
import { DirectedVolume } from './directed.ts'
import { makePlan, type Plan } from './plan.ts'
import { differences, pendingHeals } from './stored.ts'

const OLD = 'old'.repeat(1000)
const REPLICATED: Plan = {
  ...makePlan(1, { shape: 'replica-3' }),
  fileSystem: 'ext4',
  options: { 'heal-timeout': '60' },
}
const DISPERSED: Plan = {
  ...REPLICATED,
  shape: 'dispersed-crash',
  disperse: { redundancy: 1, undoLog: 'sync' },
}
const SETS = [
  ['replicate', REPLICATED],
  ['disperse', DISPERSED],
] as const
const DISTRIBUTED: Plan = { ...makePlan(1, { shape: 'distribute' }), sets: 2, fileSystem: 'xfs' }

/** Two clients and the file `/f`. */
async function start(plan: Plan) {
  const rig = await DirectedVolume.start({ ...plan, clients: 2 })
  const [one, other] = [rig.client(0).volume, rig.client(1).volume]
  await rig.finish(one.write('/f', OLD))
  await rig.pass(3000)
  return { rig, cluster: rig.cluster, one, other, done: async call => good(await rig.finish(call)) }
}

test('a client that removes a name through a stale entry forgets the link count of its file', async () => {
  const { rig, one, other, done } = await start({
    ...DISTRIBUTED,
    sets: 1,
    volumeOptions: {},
    notifications: false,
  })
  await rig.finish(one.write('/g', OLD))
  await rig.pass(2000)
  const stale = await rig.finish(one.present('/g'))
  await done(other.unlink('/g'))
  await done(other.link('/f', '/g'))
  expect((await rig.finish(one.stat('/f'))).nlink).toBe(2)
  await done(one.top.unlink(one.ctx, { loc: stale, xflags: 0 }))
  expect((await rig.finish(one.stat('/f'))).nlink).toBe(1)
})

describe.each(SETS)('link counts on %s', (_, plan) => {
  test.each([
    ['link', ['/f', '/h'], 3],
    ['unlink', ['/g'], 1],
    ['rename', ['/new', '/g'], 1],
  ])('a brick that has missed a %s is outdated for the file', async (fop, paths, links) => {
    const options = plan === REPLICATED ? { 'read-hash-mode': '0' } : {}
    const { rig, cluster, one, other, done } = await start({ ...plan, options })
    await done(one.link('/f', '/g'))
    await rig.finish(one.write('/new', OLD))
    const fd = await rig.finish(other.open('/f'))
    await rig.pass(6000)
    cluster.stopClient(cluster.healer, true)
    cluster.stopBrick(0, false)
    await done(one[fop](...paths))
    await cluster.startBrick(0)
    await rig.pass(10_000)
    expect(pendingHeals(cluster.brick(1))).toContain(gfidText(fd.inode.gfid))
    expect((await done(other.top.fstat(other.ctx, { fd }))).stat.nlink).toBe(links)
    await cluster.startHealer()
    await rig.pass(10_000)
    expect(differences(cluster)).toEqual([])
  })

  test('a heal waits once for a count that no entry heal corrects', async () => {
    const { rig, cluster, one, done } = await start(plan)
    const [oldloc, newloc] = await rig.finish(Promise.all([one.loc('/f'), one.free('/stray')]))
    await rig.pass(3000)
    cluster.stopClient(cluster.healer, true)
    cluster.stopBrick(0, false)
    await done(
      one.top.setxattr(one.ctx, {
        loc: oldloc,
        dict: new Dict().setString('user.a', 'b'),
        flags: 0,
      }),
    )
    await cluster.startBrick(0)
    await rig.pass(10_000)
    await done(one.graph.xlator('gv0-client-0').link(one.ctx, { oldloc, newloc }))
    await cluster.startHealer()
    await rig.pass(40_000)
    expect(cluster.healers[0].statistics().some(({ failed }) => failed > 0)).toBe(true)
    expect(cluster.bricks.flatMap(pendingHeals)).toEqual([])
  })
})
