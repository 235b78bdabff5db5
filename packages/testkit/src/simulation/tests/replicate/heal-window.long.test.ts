/** A data heal of several windows, whose source or sink a client cannot reach. */

import { Errno } from '@ashlar/core'
import { fopProgram } from '@ashlar/wire'
import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { differences, rootOf } from '../../stored.ts'

const MIB = 2 ** 20
const AT = 3 * MIB
/** Of the procedure's number in a record. */
const PROCEDURE_AT = 24

it('does not copy over a write that the source has missed since the heal began', async () => {
  const plan = makePlan(1, { shape: 'replica-3' })
  const rig = await DirectedVolume.start({ ...plan, clients: 1, options: { 'heal-timeout': '60' } })
  const { cluster } = rig
  const { timeline, network } = cluster
  const { volume, name } = rig.client(0)
  // The gfid chooses the source among the good replicas, and this one chooses the last.
  let fd
  for (;;) {
    fd = (await rig.finish(volume.create('/f'))).fd
    if (fd.inode.gfid.charCodeAt(15) % 2 === 1) break
    fd.unref()
    await rig.finish(volume.unlink('/f'))
  }
  const write = async (text: string, offset: number) => {
    good(await rig.finish(volume.writeFd(fd, text, offset)))
    good(await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: false })))
  }
  for (let at = 0; at < 4 * MIB; at += MIB / 2) await write('o'.repeat(MIB / 2), at)
  await rig.pass(5000)
  cluster.stopBrick(0, false)
  await rig.pass(4000)
  await write('x', 0)
  await rig.pass(5000)
  // Brick 1 heals brick 0, and brick 2 keeps its old blame.
  cluster.stopBrick(2, false)
  await cluster.startBrick(0)
  await rig.pass(30_000)

  const compared = new Set<string>()
  network.filter = (from, to, bytes) => {
    const isCall = from === 'healer' && bytes.length > PROCEDURE_AT + 4
    if (isCall && bytes.readUInt32BE(PROCEDURE_AT) === fopProgram.procedures.RCHECKSUM.num)
      compared.add(to)
    return true
  }
  network.set(name, 'brick-2', 'cut')
  await cluster.startBrick(2)
  await timeline.run(timeline.now + 60_000, () => compared.size > 1)
  expect([...compared].toSorted()).toEqual(['brick-0', 'brick-2'])
  await write('NEW', AT)

  const stored = (index: number) =>
    rootOf(cluster.brick(index))
      .child('f')
      .content.cached.bytes()
      .toString('latin1', AT, AT + 3)
  for (let step = 0; step < 100; step++) {
    expect([stored(0), stored(1)]).toEqual(['NEW', 'NEW'])
    await rig.pass(5)
  }
  network.set(name, 'brick-2', 'good')
  await rig.pass()
  expect(stored(2)).toBe('NEW')
  expect(differences(cluster)).toEqual([])
})

// Found by simulation (seed 4520101).
it('does not replace a source that fails its sync with a sink that has missed a truncate', async () => {
  const plan = makePlan(1, { shape: 'replica-2-quorum' })
  const rig = await DirectedVolume.start({ ...plan, clients: 1, options: { 'heal-timeout': '60' } })
  const { cluster } = rig
  const { timeline, network } = cluster
  const { volume, name } = rig.client(0)
  const { fd } = await rig.finish(volume.create('/f'))
  const fill = async (letter: string) => {
    for (let at = 0; at < 4 * MIB; at += MIB / 2)
      good(await rig.finish(volume.writeFd(fd, letter.repeat(MIB / 2), at)))
    good(await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: false })))
    await rig.pass(5000)
  }
  await fill('o')
  cluster.stopBrick(1, false)
  await rig.pass(4000)
  await fill('n')
  network.set(name, 'brick-1', 'cut')
  await cluster.startBrick(1)
  const stored = (index: number) => rootOf(cluster.brick(index)).child('f').content.cached
  const first = Buffer.alloc(1)
  const hasBegun = () => {
    stored(1).readInto(first, 0)
    return String(first) === 'n'
  }
  expect(await timeline.run(timeline.now + 60_000, hasBegun)).toBe(true)
  const { troubles } = cluster.brick(0).disk
  troubles.errors = { accesses: ['sync'], errno: Errno.EIO, chance: 1 }
  good(await rig.finish(volume.top.ftruncate(volume.ctx, { fd, offset: 0 })))
  await rig.pass(10_000)
  troubles.errors = undefined
  network.set(name, 'brick-1', 'good')
  await rig.pass()
  expect([stored(0).size, stored(1).size]).toEqual([0, 0])
  expect(differences(cluster)).toEqual([])
})
