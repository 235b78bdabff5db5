/** A copy has equal replicas, even if a blackout follows it, or has left those of its source different. */

import { Errno } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { expect, test } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { chooseLosses, DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { differences } from '../../stored.ts'

const BYTES = 4096
/** Longer than an eager lock, and than two polls of the self-heal daemon. */
const SETTLE_MS = 15_000

function start(seed: number): Promise<DirectedVolume> {
  return DirectedVolume.start({
    ...makePlan(1, { shape: 'replica-3' }),
    seed,
    clients: 1,
    fileSystem: 'ext4',
    options: {},
    limits: { clientCopyBytes: 100 },
  })
}

async function blackout(rig: DirectedVolume): Promise<void> {
  const { cluster } = rig
  cluster.stopClient(rig.client(0), false)
  for (const index of cluster.bricks.keys()) cluster.stopBrick(index, true)
  for (const index of cluster.bricks.keys()) await cluster.startBrick(index)
  await rig.pass(SETTLE_MS)
}

/** A blackout has left one replica of `/torn` different and unmarked, as it can under GlusterFS. */
async function withTornFile(): Promise<DirectedVolume> {
  const rig = await start(1)
  const { cluster } = rig
  await rig.finish(rig.client(0).volume.write('/torn', 'o'.repeat(BYTES)))
  await rig.pass(SETTLE_MS)
  for (const { disk } of cluster.bricks) disk.files.syncAll()
  await blackout(rig)
  cluster.stopBrick(1, false)
  const { disk } = cluster.brick(1)
  disk.startProcess()
  sys.writeFileSync(`${cluster.definition.bricks[1].path}/torn`, 'n', { flag: 'r+' })
  disk.killProcess()
  await cluster.startBrick(1)
  await rig.pass(SETTLE_MS)
  return rig
}

test('the bricks copy only files that are newer than their last power failure', async () => {
  const rig = await withTornFile()
  const { volume } = await rig.cluster.addClient()
  await rig.pass(200)
  async function copy(path: string): Promise<number> {
    const source = await volume.open(path)
    const { fd: target } = await volume.create(`/copy-of-${path.slice(1)}`)
    const range = { sourceOffset: 0, targetOffset: 0, length: BYTES, flags: 0 }
    return errnoOf(await volume.top.copy_file_range(volume.ctx, { source, target, ...range }))
  }
  await rig.finish(volume.write('/new', 'x'.repeat(BYTES)))
  // A later change gives the file new times, but repairs nothing.
  good(await rig.finish(volume.writeFd(await rig.finish(volume.open('/torn')), 'x', BYTES)))
  await rig.pass(SETTLE_MS)
  const errnos = [await rig.finish(copy('/torn')), await rig.finish(copy('/new'))]
  await rig.pass(SETTLE_MS)
  const differing = new Set(differences(rig.cluster).map(line => line.split(':')[0]))
  expect([...differing]).toEqual(['/torn differs in data'])
  expect(errnos).toEqual([Errno.EXDEV, 0])
})

test('a copy over existing data stores the dirty mark, as a write does', async () => {
  const rig = await start(1)
  const { volume } = rig.client(0)
  for (const name of 'st') await rig.finish(volume.write(`/${name}`, name.repeat(BYTES)))
  await rig.pass(SETTLE_MS)
  const [source, target] = await rig.finish(Promise.all([volume.open('/s'), volume.open('/t')]))
  for (const { disk } of rig.cluster.bricks) disk.files.syncAll()
  const range = { sourceOffset: 0, targetOffset: 0, length: BYTES, flags: 0 }
  good(await rig.finish(volume.top.copy_file_range(volume.ctx, { source, target, ...range })))
  await rig.pass(400)
  // No journal has committed by itself, and only the first disk has written the data back.
  for (const [index, { disk }] of rig.cluster.bricks.entries()) {
    const dice = { integer: limit => (index === 0 ? limit - 1 : 0), chance: share => share === 1 }
    chooseLosses(disk.files, dice)
  }
  await blackout(rig)
  expect(differences(rig.cluster)).toEqual([])
})
