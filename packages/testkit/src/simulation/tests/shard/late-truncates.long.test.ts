/** A truncate and another client's write each have a step on several bricks, and one of those steps is late. */

import { OpenFlag } from '@ashlar/core'
import { beforeAll, describe, expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan, RELEASED_MS, runsOf, setLinks } from '../../lost-locks.ts'

const STRIPED = { ...patientPlan('stripe'), sets: 2, stripe: { count: 2, coalesce: true } }
const SHARDED = { ...patientPlan('distribute', { 'features.shard': 'on' }), sets: 2 }

const write = async (volume, fd) => {
  const reply = await volume.writeFd(fd, 'B'.repeat(6000), 1000)
  return reply.ok ? volume.top.fsync(volume.ctx, { fd, datasync: false }) : reply
}
const truncate = ({ top, ctx }, fd) => top.ftruncate(ctx, { fd, offset: 0 })
const reopen = volume =>
  volume.open('/f', OpenFlag.RDWR | OpenFlag.TRUNC).then(
    () => ({ ok: true }),
    () => ({ ok: false }),
  )

/** Delays the `nth` message of `late` on its link or on all links, while `other` runs. Undefined if it has fewer. */
async function race(plan, { late, other, nth, delayMs, allLinks }) {
  const rig = await DirectedVolume.start(plan)
  const { network, timeline } = rig.cluster
  const [slow, { volume }] = [rig.client(0), rig.client(1)]
  await rig.finish(volume.write('/f', 'x'.repeat(8000)))
  const [own, fd] = await rig.finish(Promise.all([slow.volume.open('/f'), volume.open('/f')]))
  await rig.pass(3000)
  let sent = 0
  let hasEnded = false
  network.filter = (from, to) => {
    if (from !== slow.name || ++sent !== nth) return true
    if (allLinks) setLinks(rig, slow, 'silent')
    else network.set(from, to, 'silent')
    return true
  }
  const delayed = late(slow.volume, own).finally(() => (hasEnded = true))
  await timeline.run(timeline.now + 100, () => hasEnded)
  if (sent < nth) return undefined
  const running = other(volume, fd)
  await rig.pass(delayMs)
  setLinks(rig, slow, 'good')
  good(await rig.finish(running))
  const { ok } = await rig.finish(delayed)
  await rig.pass(3000)
  return { ok, runs: runsOf(await rig.finish(volume.read('/f'))) }
}

async function sweep(plan, late, other) {
  const outcomes = []
  const delays = [{ delayMs: 500 }, { delayMs: RELEASED_MS }]
  // The truncate then loses its lock on one brick while its step is on the way to another.
  if (late === truncate) delays.push({ delayMs: RELEASED_MS, allLinks: true })
  for (let nth = 1; ; nth++)
    for (const delay of delays) {
      const outcome = await race(plan, { late, other, nth, ...delay })
      if (outcome === undefined) return outcomes
      outcomes.push({ nth, ...delay, ...outcome })
    }
}

describe.each([
  ['a late truncate of a striped file', STRIPED, truncate, write],
  ['a late O_TRUNC of a striped file', STRIPED, reopen, write],
  ['a late write to a striped file', STRIPED, write, truncate],
  ['a late truncate of a sharded file', SHARDED, truncate, write],
  ['a late write to a sharded file', SHARDED, write, truncate],
])('%s', (_, plan, late, other) => {
  let outcomes
  beforeAll(async () => {
    outcomes = await sweep(plan, late, other)
  })

  it('leaves all of the write or none, unless it has lost its locks and fails', () => {
    const isRight = ({ ok, runs, delayMs }) =>
      ok ? ['', '_1000 B6000'].includes(runs) : delayMs === RELEASED_MS
    expect(outcomes.filter(each => !isRight(each))).toEqual([])
    expect(outcomes.length).toBeGreaterThan(4)
  })

  if (other === write)
    it('does so even if it fails', () => {
      expect(outcomes.filter(({ runs }) => !/^$|^.1000 B6000/.test(runs))).toEqual([])
    })
})

describe.each([3000, 20_000])('a sharded file of %i bytes', size => {
  /** Cuts a truncate's client off at its `nth` message. Undefined if it has fewer. */
  async function interrupt(nth) {
    const rig = await DirectedVolume.start(SHARDED)
    const [slow, { volume }] = [rig.client(0), rig.client(1)]
    await rig.finish(volume.write('/f', 'x'.repeat(size)))
    const [own, fd] = await rig.finish(Promise.all([slow.volume.open('/f'), volume.open('/f')]))
    await rig.pass(3000)
    let sent = 0
    let hasEnded = false
    rig.cluster.network.filter = from => {
      if (!hasEnded && from === slow.name && ++sent === nth) setLinks(rig, slow, 'silent')
      return true
    }
    const { top, ctx } = slow.volume
    void top.ftruncate(ctx, { fd: own, offset: 100 }).finally(() => (hasEnded = true))
    await rig.pass(RELEASED_MS)
    if (sent < nth) return undefined
    const left = runsOf(await rig.finish(volume.read('/f')))
    good(await rig.finish(volume.top.ftruncate(volume.ctx, { fd, offset: size })))
    return `${left}, then ${runsOf(await rig.finish(volume.read('/f')))}`
  }

  it('keeps its data or has the new size after an interrupted truncate', async () => {
    const outcomes = new Set()
    for (let nth = 1; ; nth++) {
      const outcome = await interrupt(nth)
      if (outcome === undefined) break
      outcomes.add(outcome)
    }
    expect([...outcomes]).toEqual([`x${size}, then x${size}`, `x100, then x100 _${size - 100}`])
  })
})
