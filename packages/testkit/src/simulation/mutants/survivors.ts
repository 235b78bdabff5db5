/**
 * The mutants that random seeds do not find in time, each with a directed test instead. The test must
 * hold for the product (../simulate.test.ts), and must not hold for its mutant (main.ts).
 */

import { OpenFlag } from '@ashlar/core'
import { Task } from '../../kernel/task.ts'
import { good } from '../../test-volume.ts'
import { withOptions } from '../definition.ts'
import { DirectedVolume } from '../directed.ts'
import { makePlan } from '../plan.ts'
import { differences, pendingHeals, rootOf } from '../stored.ts'

/** The exit status of a search whose directed test has caught the mutant. */
export const CAUGHT = 3

const DATA = Buffer.from('data')
/** Longer than a graph switch waits for a request. */
const STALL_MS = 15_000

/** A mount of one brick, beside a client of the library that has created `/f`. */
async function beforeSwitch() {
  const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 1, clients: 1, volumeOptions: {} }
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  await rig.finish(rig.client(0).volume.write('/f', ''))
  const client = await rig.mount()
  const acrossSwitch = async <T>(call: Promise<T>): Promise<T> => {
    await rig.pass(100)
    cluster.publish(withOptions(cluster.definition, { 'performance.open-behind': 'off' }))
    void cluster.update(client)
    return rig.finish(call)
  }
  const stall = (): Promise<void> => cluster.timeline.sleep(STALL_MS)
  const task = new Task(client.mount.kernel)
  return { rig, task, top: client.process.graph.top, stall, acrossSwitch }
}

export const SURVIVORS: Readonly<Record<string, () => Promise<boolean>>> = {
  /** The file must be deleted before the program's next call, which would open it on the new graph. */
  async 'open-stays-on-the-old-graph'() {
    const { rig, task, top, stall, acrossSwitch } = await beforeSwitch()
    const { open } = top
    top.open = (ctx, args) => stall().then(() => open(ctx, args))
    const fd = await acrossSwitch(task.open('/f', OpenFlag.RDWR))
    await rig.pass()
    good(await rig.finish(rig.client(0).volume.unlink('/f')))
    const stored = task.write(fd, DATA, 0).then(() => task.fsync(fd))
    return rig.finish(
      stored.then(
        () => true,
        () => false,
      ),
    )
  },

  /** The write must stall above write-behind, or the switch's own sync would wait for it. */
  async 'write-stays-on-the-old-graph'() {
    const { rig, task, top, stall, acrossSwitch } = await beforeSwitch()
    const { cluster } = rig
    const fd = await rig.finish(task.open('/f', OpenFlag.RDWR))
    const { writev } = top
    top.writev = async (ctx, args) => {
      await stall()
      const { delays } = cluster.network
      const usual = { ...delays }
      Object.assign(delays, { low: 500, high: 500 })
      cluster.timeline.after(0.001, () => Object.assign(delays, usual))
      return writev(ctx, args)
    }
    await acrossSwitch(task.write(fd, DATA, 0).then(() => task.fsync(fd)))
    return rootOf(cluster.brick(0)).child('f')?.content.cached.bytes().equals(DATA) === true
  },

  /** A brick must miss a file's first write and no change of its directory, and reply first to a rename. */
  async 'any-fragment-gives-attributes'() {
    const rig = await DirectedVolume.start({
      ...makePlan(1, { shape: 'dispersed' }),
      ...{ clients: 1, setSize: 3, disperse: { redundancy: 1, undoLog: 'on' } },
    })
    const { cluster } = rig
    const { volume } = rig.client(0)
    cluster.stopClient(cluster.healer, true)
    const { fd } = await rig.finish(volume.create('/0'))
    await rig.pass(5000)
    cluster.stopBrick(0, false)
    good(await rig.finish(volume.writeFd(fd, 'new')))
    await cluster.startBrick(0)
    await rig.pass(10_000)
    for (let count = 0; count < 16; count++) {
      const { stat } = good(await rig.finish(volume.rename(`/${count}`, `/${count + 1}`)))
      if (stat.size !== 3) return false
    }
    return true
  },

  /** A second program must write to a file while the first renames it. */
  async 'rename-reply-hides-a-write'() {
    const plan = { ...makePlan(1, { shape: 'replica-3' }), clients: 1, volumeOptions: {} }
    const rig = await DirectedVolume.start(plan)
    const { volume } = rig.client(0)
    for (let ms = 0; ms < 3; ms += 0.2) {
      const [from, to] = [`/f${ms}`, `/g${ms}`]
      await rig.finish(volume.write(from, 'old'))
      await rig.pass(2000)
      const fd = await rig.finish(volume.open(from))
      const places = await rig.finish(Promise.all([volume.present(from), volume.present(to)]))
      const renamed = volume.rename(...places)
      await rig.pass(ms)
      good(await rig.finish(volume.writeFd(fd, 'longer')))
      good(await rig.finish(renamed))
      const { stat } = good(await rig.finish(volume.top.fstat(volume.ctx, { fd })))
      if (stat.size !== 6) return false
    }
    return true
  },

  /** The power must fail just after a heal of data alone. */
  async 'data-heal-does-not-sync'() {
    const rig = await DirectedVolume.start({ ...makePlan(1, { shape: 'replica-3' }), clients: 1 })
    const { cluster } = rig
    const { volume } = rig.client(0)
    await rig.finish(volume.write('/f', 'o'.repeat(8192)))
    const fd = await rig.finish(volume.open('/f'))
    await rig.pass(5000)
    cluster.stopBrick(2, false)
    good(await rig.finish(volume.writeFd(fd, 'n'.repeat(8192))))
    await rig.pass(5000)
    await cluster.startBrick(2)
    const isHealed = (): boolean => cluster.bricks.every(each => pendingHeals(each).length === 0)
    await cluster.timeline.run(cluster.timeline.now + 90_000, isHealed)
    const hasHealed = isHealed()
    cluster.stopBrick(2, true)
    return hasHealed && !differences(cluster).some(each => each.includes('differs in data'))
  },
}
