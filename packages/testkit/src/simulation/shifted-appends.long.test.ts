/** An interrupted append shifts the later ones on some replicas. An interrupted heal must then lose none of them. */

import { OpenFlag } from '@ashlar/core'
import { describe, expect, it } from 'vitest'
import { good } from '../test-volume.ts'
import { DirectedVolume } from './directed.ts'
import { makePlan } from './plan.ts'
import { differences, rootOf } from './stored.ts'

const RECORD_BYTES = 2048
const APPENDING = OpenFlag.RDWR | OpenFlag.APPEND

const textOf = brick => Buffer.from(rootOf(brick).child('f').content.cached.bytes()).toString()
const lettersOf = text => text.replace(/(.)\1*/gs, '$1')

/** Only the second brick has the record `x`, and `later` follows it. The heal's source dies after `steps` changes of a sink. */
async function interruptedHeal(shape, later, steps) {
  const rig = await DirectedVolume.start({
    ...makePlan(1, { shape }),
    clients: 2,
    volumeOptions: {},
    options: {},
    limits: { healWindowUnitBytes: 256 },
  })
  const { cluster } = rig
  const { timeline, network } = cluster
  const [dying, { volume }] = [rig.client(0), rig.client(1)]
  await rig.finish(volume.write('/f', 'a'.repeat(RECORD_BYTES)))
  await rig.pass(5000)
  cluster.stopClient(cluster.healer, true)
  const torn = await rig.finish(dying.volume.open('/f', APPENDING))
  network.filter = (from, to, bytes) =>
    from !== dying.name || to === 'brick-1' || bytes.length < RECORD_BYTES
  void dying.volume.writeFd(torn, 'x'.repeat(RECORD_BYTES), RECORD_BYTES)
  await rig.pass(300)
  cluster.stopClient(dying, true)
  await rig.pass(60_000)
  const fd = await rig.finish(volume.open('/f', APPENDING))
  for (const letter of later) {
    good(await rig.finish(volume.writeFd(fd, letter.repeat(RECORD_BYTES))))
    good(await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: true })))
  }
  await rig.pass(5000)
  const texts = () => cluster.bricks.slice(0, 2).map(textOf)
  const initial = texts()
  expect(initial.map(lettersOf)).toEqual([`a${later}`, `ax${later}`])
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
  it.each([1, 2, 3])('after %i changes, and no synced append is lost', async steps => {
    const { read, stored } = await interruptedHeal(shape, 'bcde', steps)
    for (const letters of [read, stored]) expect(letters).toMatch(/^ax?bcde$/)
  })

  it('and the others serve a file that differs only in its length', async () => {
    expect((await interruptedHeal(shape, '', 1)).hasWaited).toBe(false)
  })
})
