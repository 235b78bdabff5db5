/** Two directories of a disperse set are stale on different bricks, as after hasty reboots (torture seed 682108). */

import { Errno, failure } from '@ashlar/core'
import { expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { differences, rootOf } from '../../stored.ts'

/** The rename of /a/f to /b/f has missed brick 0, on which the healer's `fop` fails. */
async function missRename(fop) {
  const rig = await DirectedVolume.start({ ...patientPlan('distributed-dispersed'), sets: 1 })
  const { cluster } = rig
  const { volume } = rig.client(0)
  const without = async (brick, call) => {
    cluster.stopBrick(brick, false)
    await rig.pass(1000)
    await rig.finish(call())
    await rig.pass(3000)
    await cluster.startBrick(brick)
    await rig.pass(10_000)
  }
  for (const path of ['/a', '/b']) good(await rig.finish(volume.mkdir(path)))
  for (const path of ['/a/f', '/a/other']) await rig.finish(volume.write(path, 'data'))
  await rig.pass(3000)
  cluster.healers[0].redundancy.set.child(0)[fop] = async () => failure(Errno.EIO)
  await without(0, async () => good(await volume.rename('/a/f', '/b/f')))
  const holders = () =>
    ['a', 'b'].map(directory =>
      cluster.bricks.flatMap((brick, n) =>
        rootOf(brick).child(directory)?.entries.has('f') ? n : [],
      ),
    )
  return { rig, cluster, volume, without, holders }
}

/** Brick 0 keeps the deleted file in /a, and brick 2 in /b. No healer runs. */
async function start() {
  const { rig, cluster, volume, without, holders } = await missRename('unlink')
  cluster.stopClient(cluster.healer, true)
  await without(2, async () => good(await volume.unlink('/b/f')))
  expect(holders()).toEqual([[0], [2]])
  return { rig, cluster, volume, holders }
}

it('their heals free a deleted file that each keeps under a stale name', async () => {
  const { rig, cluster, volume } = await start()
  await cluster.startHealer()
  await rig.pass()
  expect(differences(cluster)).toEqual([])
  expect(await rig.finish(volume.names('/b'))).toEqual([])
})

it('their heals free it if one stale name is in a directory that was removed', async () => {
  const { rig, cluster, volume, without, holders } = await missRename('unlink')
  await without(0, async () => {
    good(await volume.unlink('/a/other'))
    good(await volume.rmdir('/a'))
  })
  cluster.stopClient(cluster.healer, true)
  await without(2, async () => good(await volume.unlink('/b/f')))
  expect(holders()).toEqual([[0], [2]])
  await cluster.startHealer()
  await rig.pass()
  expect(holders()).toEqual([[], []])
  expect(differences(cluster)).toEqual([])
})

it('a heal keeps the fragment under a stale name if only one brick has the current name', async () => {
  const { rig, cluster, volume, holders } = await missRename('link')
  const brick = volume.graph.xlator(cluster.childName(1))
  const loc = await rig.finish(volume.present('/b/f'))
  good(await rig.finish(brick.unlink(volume.ctx, { loc, xflags: 0 })))
  cluster.healers[0].redundancy.set.child(1).mknod = async () => failure(Errno.EIO)
  await rig.pass(3000)
  cluster.healers[0].healIndex()
  await rig.pass()
  expect(holders()).toEqual([[0], [2]])
})

it('a rename between them waits for the heal', async () => {
  const { rig, cluster, volume } = await start()
  const renaming = volume.rename('/a/other', '/b/other')
  await rig.pass(2000)
  await cluster.startHealer()
  good(await rig.finish(renaming))
  await rig.pass()
  expect(differences(cluster)).toEqual([])
  expect(await rig.finish(volume.read('/b/other'))).toBe('data')
})

it('a rename between them fails and changes nothing if no heal comes', async () => {
  const { rig, volume } = await start()
  expect(errnoOf(await rig.finish(volume.rename('/a/other', '/b/other')))).toBe(Errno.EIO)
  expect(await rig.finish(volume.read('/a/other'))).toBe('data')
})

it('a rename between them ends when its caller gives up', async () => {
  const { rig, volume } = await start()
  const [oldloc, newloc] = [
    await rig.finish(volume.present('/a/other')),
    await rig.finish(volume.entry('/b/other')),
  ]
  const caller = new AbortController()
  const renaming = volume.top.rename({ ...volume.ctx, signal: caller.signal }, { oldloc, newloc })
  expect(await rig.endsWithin(2000, renaming)).toBe(false)
  caller.abort()
  expect(await rig.endsWithin(1000, renaming)).toBe(true)
  expect(await rig.finish(volume.read('/a/other'))).toBe('data')
})

it('their heals keep the fragments until the deletion is on the disk of the third brick', async () => {
  const { rig, cluster, holders } = await start()
  await cluster.startHealer()
  cluster.healers[0].redundancy.set.child(1).fsyncdir = async () => failure(Errno.EIO)
  await rig.pass()
  expect(holders()).toEqual([[0], [2]])
})
