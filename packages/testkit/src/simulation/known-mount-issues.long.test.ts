/**
 * Strict tests of the faults in docs/known-issues.md that need a mount. The hooks build the situation, so that
 * only the assertion can be the expected failure. With the fix, drop `.fails`.
 */

import { OpenFlag } from '@ashlar/core'
import { beforeAll, describe, expect, test } from 'vitest'
import { errnoOf } from '../kernel/process.ts'
import { Task } from '../kernel/task.ts'
import { withOptions } from './definition.ts'
import { DirectedVolume } from './directed.ts'
import { KnownFault } from './oracle/known-faults.ts'
import { makePlan } from './plan.ts'

const { CREAT, RDWR } = OpenFlag
const PROMPT_MS = 15_000
const DATA = Buffer.from('data')
const PLAN = {
  ...makePlan(1, { shape: 'arbiter' }),
  clients: 0,
  options: {},
  volumeOptions: { 'performance.quick-read': 'off' },
}

/** Two programs have opened `/needy` and `/other`. Only a brick that is down has the current data of the first. */
async function withAbsentBrick(options = {}) {
  const rig = await DirectedVolume.start(PLAN)
  const { cluster } = rig
  const client = await rig.mount(options)
  const one = new Task(client.mount.kernel)
  const store = fd => rig.finish(one.write(fd, DATA, 0).then(() => one.fsync(fd)))
  const needy = await rig.finish(one.open('/needy', RDWR | CREAT))
  const other = await rig.finish(one.open('/other', RDWR | CREAT))
  await store(other)
  await rig.pass(3000)
  cluster.stopClient(cluster.healer, true)
  cluster.stopBrick(0, false)
  await store(needy)
  await rig.pass(3000)
  await cluster.startBrick(0)
  await rig.pass(10_000)
  await rig.finish(one.stat(needy))
  cluster.stopBrick(1, false)
  await rig.pass(100)
  const isPrompt = call => rig.endsWithin(PROMPT_MS, call)
  const waits = async call => expect(await rig.endsWithin(3000, call)).toBe(false)
  expect(await rig.endsWithin(100, one.stat(other))).toBe(true)
  return { rig, client, one, two: one.fork(), needy, other, isPrompt, waits }
}

/** `situation` returns true if the call that the title describes has ended promptly. */
function failsToBePrompt(title, situation) {
  let isPrompt
  beforeAll(async () => void (isPrompt = await situation()))
  test.fails(title, () => expect(isPrompt).toBe(true))
}

async function readBesideWaitingRead(backgroundQueueLength) {
  const { one, two, needy, other, isPrompt, waits } = await withAbsentBrick({
    backgroundQueueLength,
    attributeTimeout: 60,
  })
  await waits(one.read(needy, 4, 0))
  return isPrompt(two.read(other, 4, 0))
}

describe(KnownFault.FULL_SLOTS, () => {
  test('another file is read while a slot is free', async () =>
    expect(await readBesideWaitingRead(2)).toBe(true))
  failsToBePrompt('another file is read while no slot is free', () => readBesideWaitingRead(1))
})

describe(KnownFault.LOCKED_DIRECTORY, () => {
  failsToBePrompt('a directory is created beside a file whose open waits', async () => {
    const { rig, one, two, needy, isPrompt, waits } = await withAbsentBrick()
    expect(await isPrompt(two.mkdir('/before'))).toBe(true)
    await rig.finish(one.write(needy, DATA, 0))
    await waits(one.open('/needy', RDWR | CREAT))
    return isPrompt(two.mkdir('/after'))
  })
})

describe(KnownFault.UNKILLABLE, () => {
  const isKillable = async choose => {
    const situation = await withAbsentBrick()
    const { rig, one, needy, isPrompt, waits } = situation
    await rig.finish(one.write(needy, DATA, 0))
    const [task, call] = choose(situation)
    await waits(call)
    task.process.signal('kill')
    return isPrompt(call.catch(errnoOf))
  }
  test('SIGKILL ends the sync of a writer', async () =>
    expect(await isKillable(({ one, needy }) => [one, one.fsync(needy)])).toBe(true))
  failsToBePrompt("SIGKILL ends a stat behind another program's write", () =>
    isKillable(({ two, needy }) => [two, two.stat(needy)]),
  )
  failsToBePrompt('SIGKILL ends a writer that is exiting', () =>
    isKillable(({ one }) => [one, one.exit()]),
  )
})

describe(KnownFault.WAITING_SWITCH, () => {
  failsToBePrompt('another file is synced during a switch', async () => {
    const { rig, client, two, other, isPrompt } = await withAbsentBrick()
    rig.cluster.publish(withOptions(rig.cluster.definition, { 'performance.open-behind': 'off' }))
    await rig.endsWithin(3000, rig.cluster.update(client))
    return isPrompt(two.fsync(other))
  })
})

describe(KnownFault.OVERTAKEN_SIZE, () => {
  let length
  beforeAll(async () => {
    const rig = await DirectedVolume.start(PLAN)
    const [reader, remote] = [await rig.mount(), await rig.mount()].map(
      ({ mount }) => new Task(mount.kernel),
    )
    const fd = await rig.finish(reader.open('/f', RDWR | CREAT))
    await rig.finish(remote.write(await rig.finish(remote.open('/f', RDWR)), DATA, 100))
    await rig.pass(10_000)
    const [data] = await rig.finish(
      Promise.all([reader.read(fd, 200, 0), reader.fork().write(fd, DATA, 0)]),
    )
    length = data.length
  })
  test.fails('a read beside a write reaches the end that another mount has given the file', () =>
    expect(length).toBe(104))
})
