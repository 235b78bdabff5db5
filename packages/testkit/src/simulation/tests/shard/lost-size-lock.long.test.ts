/** A client is cut off at each message of a change, while another takes its lock, appends and syncs. */

import { OpenFlag } from '@ashlar/core'
import { describe, expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan, RELEASED_MS, runsOf, setLinks, silenceAt } from '../../lost-locks.ts'
import { rootOf } from '../../stored.ts'

const OLD = 'x'.repeat(5000)
const OTHER = 'B'.repeat(3000)
const SHARDED = { 'features.shard': 'on' }

/** Creates files until the last block of one is on another subvolume than its base file. */
async function splitFile(rig: DirectedVolume) {
  const { cluster } = rig
  for (let count = 0; ; count++) {
    const path = `/f${count}`
    const { gfid } = await rig.finish(rig.client(0).volume.write(path, OLD))
    const base = cluster.bricks.filter(brick => rootOf(brick).entries.has(path.slice(1)))
    const prefix = Buffer.from(gfid, 'latin1').toString('hex', 0, 4)
    const isLast = name => name.startsWith(prefix) && name.endsWith('.2')
    const hasLast = brick => [...(rootOf(brick).child('.shard')?.entries.keys() ?? [])].some(isLast)
    if (cluster.plan.stripe !== undefined) return { path, base: cluster.sets[0] }
    if (cluster.plan.sets === 1 || !base.some(hasLast)) return { path, base }
  }
}

/** Returns undefined if the change has fewer messages. The links to the lock's bricks return first, or last. */
async function race(plan, { flags, nth, locksFirst, change }) {
  const rig = await DirectedVolume.start(plan)
  const [cutOff, { volume }] = [rig.client(0), rig.client(1)]
  const { path, base } = await splitFile(rig)
  await rig.pass(3000)
  const own = await rig.finish(cutOff.volume.open(path, OpenFlag.RDWR | flags))
  const fd = await rig.finish(volume.open(path, OpenFlag.RDWR | flags))
  const struck = await silenceAt(rig, cutOff, nth, () => change(cutOff.volume, own))
  if (struck === undefined) return undefined
  const other = volume
    .writeFd(fd, OTHER, 5004)
    .then(good)
    .then(() => volume.top.fsync(volume.ctx, { fd, datasync: false }))
  await rig.pass(RELEASED_MS)
  const rest = rig.cluster.bricks.filter(brick => !base.includes(brick))
  setLinks(rig, cutOff, 'good', locksFirst ? base : rest)
  void cutOff.volume.lookup('/')
  await rig.pass(5000)
  setLinks(rig, cutOff, 'good')
  good(await rig.finish(other))
  const reply = await rig.finish(struck.result)
  await rig.pass(6000)
  const reader = await rig.cluster.addClient()
  await rig.pass(300)
  return { isWritten: reply.ok, text: await rig.finish(reader.volume.read(path)) }
}

const write = (volume, fd) => volume.writeFd(fd, 'AAAA', 5000)
const enlarge = ({ top, ctx }, fd) => top.ftruncate(ctx, { fd, offset: 9000 })

async function sweep(
  plan,
  flags: number,
  check: (text: string, isWritten: boolean) => void,
  change = write,
) {
  // The messages to the bricks of one set are sent together.
  for (let nth = 1; ; nth += plan.setSize)
    for (const locksFirst of plan.sets === 1 ? [true] : [true, false]) {
      const outcome = await race(plan, { flags, nth, locksFirst, change })
      if (outcome === undefined) return expect(nth).toBeGreaterThan(2 * plan.setSize)
      check(outcome.text, outcome.isWritten)
    }
}

function checkAppends(text: string, isWritten: boolean) {
  const both = ['x5000 A4 B3000', 'x5000 B3000 A4']
  expect(isWritten ? both : [...both, 'x5000 B3000']).toContain(runsOf(text))
}

function checkTruncate(text: string, isDone: boolean) {
  const both = ['x5000 _4000 B3000', 'x5000 B3000 _1000']
  expect(isDone ? both : [...both, 'x5000 B3000']).toContain(runsOf(text))
}

it('a truncate of a sharded file keeps the append of the next lock holder', () =>
  sweep(patientPlan('distribute', SHARDED), OpenFlag.APPEND, checkTruncate, enlarge))

describe.each(['distribute', 'replica-3', 'two-sets', 'distributed-dispersed'] as const)(
  'a sharded file on %s',
  shape => {
    const plan = patientPlan(shape, SHARDED)

    it('keeps the append of the next lock holder', () => sweep(plan, OpenFlag.APPEND, checkAppends))

    it('keeps the size that the next lock holder has stored', () =>
      sweep(plan, 0, (text, isWritten) => {
        const written = 'x5000 A4 B3000'
        expect(isWritten ? [written] : [written, 'x5000 _4 B3000']).toContain(runsOf(text))
      }))
  },
)

// With blocks of 4,096 bytes, the end of the file is on the second child.
it.each(['stripe', 'striped'] as const)(
  'a file on %s keeps the append of the next lock holder',
  shape => sweep({ ...patientPlan(shape), blockBytes: 8192 }, OpenFlag.APPEND, checkAppends),
)

it('a truncate of a striped file keeps the append of the next lock holder', () =>
  sweep(
    { ...patientPlan('stripe'), sets: 2, stripe: { count: 2, coalesce: true } },
    OpenFlag.APPEND,
    checkTruncate,
    enlarge,
  ))

// The size lock is on the first child only, and the end of the file on another.
it('a file that is both sharded and striped keeps the append of the next lock holder', () => {
  const plan = { ...patientPlan('stripe', SHARDED), sets: 3, stripe: { count: 3, coalesce: true } }
  return sweep({ ...plan, blockBytes: 8192 }, OpenFlag.APPEND, checkAppends)
})

// Found by simulation (seed 4542553).
it('shows the size of the next lock holder while an earlier write still waits for another set', async () => {
  const plan = patientPlan('distribute', SHARDED)
  for (let nth = 1; ; nth++) {
    const rig = await DirectedVolume.start(plan)
    const [cutOff, { volume }] = [rig.client(0), rig.client(1)]
    const { path, base } = await splitFile(rig)
    await rig.pass(3000)
    const own = await rig.finish(cutOff.volume.open(path))
    const fd = await rig.finish(volume.open(path))
    if ((await silenceAt(rig, cutOff, nth, () => write(cutOff.volume, own))) === undefined)
      return expect(nth).toBeGreaterThan(2)
    good(await rig.finish(volume.writeFd(fd, OTHER, 5004)))
    good(await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: false })))
    await rig.pass(RELEASED_MS)
    setLinks(rig, cutOff, 'good', base)
    void cutOff.volume.lookup('/')
    await rig.pass(5000)
    // Write-behind would hold these calls until the write has ended.
    const shard = cutOff.volume.graph.xlator('gv0-shard')
    const { ctx } = cutOff.volume
    const { stat } = good(await rig.finish(shard.fstat(ctx, { fd: own })))
    const read = good(await rig.finish(shard.readv(ctx, { fd: own, offset: 0, size: 9, flags: 0 })))
    expect([stat.size, read.stat.size]).toEqual([8004, 8004])
  }
})
