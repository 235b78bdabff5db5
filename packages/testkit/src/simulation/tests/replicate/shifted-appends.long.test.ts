/** An interrupted append shifts the later ones on some replicas. An interrupted heal must then lose none of them. */

import { Dict, Errno, OpenFlag, Xattrop } from '@ashlar/core'
import { encodeCounters } from '@ashlar/formats'
import { beforeAll, describe, expect, it, vi } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { makePlan } from '../../plan.ts'
import { differences, rootOf } from '../../stored.ts'

const RECORD_BYTES = 2048
const APPENDING = OpenFlag.RDWR | OpenFlag.APPEND

const textOf = brick => Buffer.from(rootOf(brick).child('f').content.cached.bytes()).toString()
const lettersOf = text => text.replace(new RegExp(`(.)\\1{${RECORD_BYTES - 1}}`, 'gs'), '$1')

/** The brick stores no xattr after the next pre-op. */
function refuseBlame(brick) {
  const admit = brick.disk.admit.bind(brick.disk)
  const dirty = () => rootOf(brick).child('f').xattrs.get('trusted.afr.dirty')?.readUInt32BE() ?? 0
  const before = dirty()
  return vi
    .spyOn(brick.disk, 'admit')
    .mockImplementation(access =>
      access === 'change' && dirty() > before ? -Errno.ENOSPC : admit(access),
    )
}

async function tear(rig, letter) {
  const { cluster } = rig
  const dying = await cluster.addClient()
  await rig.pass(5000)
  const fd = await rig.finish(dying.volume.open('/f', APPENDING))
  cluster.network.filter = (from, to, bytes) =>
    from !== dying.name || (to === 'brick-1') === (letter === 'x') || bytes.length < RECORD_BYTES
  void dying.volume.writeFd(fd, letter.repeat(RECORD_BYTES), RECORD_BYTES)
  await rig.pass(300)
  cluster.stopClient(dying, true)
  await rig.pass(60_000)
}

/**
 * Appends `records`, of which `x` reaches only the second brick, and `y` only the others. The heal's source dies after
 * `steps` changes of a sink. A client that `isForeign` does not compare the bricks' offsets. The bricks
 * `refusing` cannot store a blame during `f`, which therefore fails.
 */
async function interruptedHeal(shape, records, steps, { isForeign = false, refusing = [] } = {}) {
  const rig = await DirectedVolume.start({
    ...makePlan(1, { shape }),
    clients: 1,
    volumeOptions: {},
    options: {},
    limits: { healWindowUnitBytes: 256 },
  })
  const { cluster } = rig
  const { timeline } = cluster
  const { volume } = rig.client(0)
  await rig.finish(volume.write('/f', 'a'.repeat(RECORD_BYTES)))
  await rig.pass(5000)
  cluster.stopClient(cluster.healer, true)
  const fd = await rig.finish(volume.open('/f', APPENDING))
  const bricks = cluster.bricks.map((_, index) => volume.graph.xlator(cluster.childName(index)))
  for (const letter of records) {
    if ('xy'.includes(letter)) await tear(rig, letter)
    else if (letter === 'f') {
      const spies = refusing.map(index => refuseBlame(cluster.brick(index)))
      await rig.finish(volume.writeFd(fd, letter.repeat(RECORD_BYTES)))
      const synced = await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: true }))
      expect(synced.ok).toBe(false)
      for (const spy of spies) spy.mockRestore()
    } else
      for (const target of isForeign ? bricks : [volume.top]) {
        const args = { fd, data: Buffer.alloc(RECORD_BYTES, letter), offset: 0, flags: 0 }
        good(await rig.finish(target.writev(volume.ctx, args)))
        good(await rig.finish(target.fsync(volume.ctx, { fd, datasync: true })))
      }
  }
  await rig.pass(5000)
  const texts = () => cluster.bricks.slice(0, 2).map(textOf)
  const initial = texts()
  expect(initial.map(lettersOf)).toEqual(['x', 'y'].map(torn => `a${records.replace(torn, '')}`))
  await cluster.startHealer()
  for (let step = 0; step < steps; step++) {
    const before = texts().join()
    expect(await timeline.run(timeline.now + 60_000, () => texts().join() !== before)).toBe(true)
  }
  const source = texts().findIndex((text, index) => text === initial[index])
  cluster.stopBrick(source, false)
  const reader = await cluster.addClient()
  await rig.pass(15_000)
  const reading = reader.volume.read('/f')
  const hasWaited = !(await rig.endsWithin(10_000, reading))
  await cluster.startBrick(source)
  const read = lettersOf(await rig.finish(reading))
  await rig.pass()
  expect(differences(cluster)).toEqual([])
  return { read, hasWaited, stored: lettersOf(texts()[0]) }
}

describe.each(['replica-3', 'arbiter'])('the source of a heal on %s dies', shape => {
  it.each([
    ['xbcde', false],
    ['xbcdye', false],
    ['xbcde', true],
  ])(
    'and no synced append of %s is lost; from a foreign client: %s',
    async (records, isForeign) => {
      for (const steps of [1, 2, 3]) {
        const { read, stored } = await interruptedHeal(shape, records, steps, { isForeign })
        for (const letters of [read, stored]) expect(letters).toMatch(/^ax?bcdy?e$/)
      }
    },
  )

  it.each([[[0, 1, 2]], [[1, 2]]])(
    'and no synced append is lost after bricks %j have refused a blame',
    async refusing => {
      for (const steps of [1, 2, 3]) {
        const { read, stored } = await interruptedHeal(shape, 'xfbcdye', steps, { refusing })
        for (const letters of [read, stored]) expect(letters).toMatch(/^ax?f?bcdy?e$/)
      }
    },
  )

  it('and the others serve a file that differs only in its length', async () => {
    expect((await interruptedHeal(shape, 'x', 1)).hasWaited).toBe(false)
  })
})

it('lets no sink blame itself on the word of an outvoted replica', async () => {
  const rig = await DirectedVolume.start(patientPlan('replica-3'))
  const { cluster } = rig
  const { volume } = rig.client(0)
  await rig.finish(volume.write('/f', 'data'))
  await rig.pass(5000)
  cluster.stopClient(cluster.healer, true)
  const loc = await rig.finish(volume.loc('/f'))
  const pendingKey = index => `trusted.afr.${cluster.childName(index)}`
  for (const [index, blamed] of [1, 0, 1].entries()) {
    const dict = new Dict()
    for (const key of [pendingKey(blamed), 'trusted.afr.dirty'])
      dict.setBytes(key, encodeCounters([1, 0, 0]))
    const brick = volume.graph.xlator(cluster.childName(index))
    good(await rig.finish(brick.xattrop(volume.ctx, { loc, op: Xattrop.ADD_ARRAY, dict })))
  }
  await cluster.startHealer()
  const blamesItself = () =>
    rootOf(cluster.brick(0)).child('f').xattrs.get(pendingKey(0))?.some(Boolean) === true
  expect(await cluster.timeline.run(cluster.timeline.now + 90_000, blamesItself)).toBe(false)
  expect(differences(cluster)).toEqual([])
})

describe("known issue: a foreign client's appends leave shifted replicas of equal length", () => {
  let read
  beforeAll(
    async () =>
      void ({ read } = await interruptedHeal('arbiter', 'xbcdye', 2, { isForeign: true })),
  )
  it.fails('and an interrupted heal loses none', () => expect(read).toMatch(/^ax?bcdy?e$/))
})
