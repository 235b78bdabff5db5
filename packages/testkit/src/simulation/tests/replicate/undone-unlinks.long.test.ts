/** A client dies during an unlink, and a heal gives the file back to the replicas that have removed it (seed 6102101). */

import { expect, test } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan, UNFLUSHED } from '../../plan.ts'
import { rootOf } from '../../stored.ts'

const TEXT = 'synced'
/** GFS3_OP_UNLINK. */
const UNLINK = 5

/** Only the replica `holder` keeps the files. The self-heal daemon is stopped. */
async function interruptUnlinks(holder: number, names: string[], options = {}) {
  const plan = { ...makePlan(1, { shape: 'replica-3' }), clients: 3, options, limits: {} }
  const rig = await DirectedVolume.start({
    ...plan,
    volumeOptions: UNFLUSHED,
    notifications: false,
  })
  const { cluster } = rig
  const [dying, healing, reader] = cluster.clients
  for (const name of names) await rig.finish(dying.volume.write(`/${name}`, TEXT))
  await rig.pass()
  cluster.stopClient(cluster.healer, true)
  cluster.network.filter = (from, to, bytes) =>
    to !== `brick-${holder}` || from !== dying.name || bytes.readUInt32BE(24) !== UNLINK
  for (const name of names) void dying.volume.unlink(`/${name}`)
  await rig.pass(1000)
  cluster.stopClient(dying, true)
  await rig.pass(5000)
  const holds = brick => names.filter(name => rootOf(brick).entries.has(name)).length
  expect(cluster.bricks.map(holds)).toEqual([0, 1, 2].map(at => (at === holder ? names.length : 0)))
  return { rig, healing, reader }
}

/** What `reader` gets from a file during the lookup that heals its name. */
async function readsDuringHeal({ rig, healing, reader }, path: string) {
  // The healing client's poll expires. The reader finds that nothing needs healing, and asks one brick from then on.
  await rig.pass(2000)
  await rig.finish(reader.volume.lookup('/other'))
  await rig.pass(10)
  const heal = healing.volume.lookup(path)
  const seen = new Set()
  for (let round = 0; round < 300; round++) {
    await rig.pass(10)
    seen.add(await rig.finish(reader.volume.read(path).catch(() => undefined)))
  }
  good(await rig.finish(heal))
  seen.delete(undefined)
  return [...seen]
}

test.each([0, 1, 2])(
  'no client reads an empty replica if brick %i has kept the files',
  async holder => {
    const names = ['a', 'b', 'c', 'd']
    // The set is in sync again after each file.
    const site = await interruptUnlinks(holder, names, {
      'data-self-heal': 'on',
      'metadata-self-heal': 'on',
    })
    for (const name of names) expect(await readsDuringHeal(site, `/${name}`)).toEqual([TEXT])
  },
)

test.each(['lookups', 'daemon'])(
  'the heals of many files by the %s share their waits',
  async by => {
    const names = Array.from({ length: 40 }, (_, n) => `f${n}`)
    const { rig, healing } = await interruptUnlinks(0, names)
    const { bricks, timeline } = rig.cluster
    const lookUp = async () => {
      for (const name of names) good(await healing.volume.lookup(`/${name}`))
    }
    const begun = by === 'daemon' ? rig.cluster.startHealer() : lookUp()
    const isBack = () => bricks.every(brick => names.every(name => rootOf(brick).entries.has(name)))
    expect(await timeline.run(timeline.now + 3000, isBack)).toBe(true)
    await rig.finish(begun)
  },
)
