/** A deleted file survives a graph switch or a handover during an outage that keeps its client from opening it again. */

import { AWAIT_CLIENTS, delay, Errno, gfidText, Graph, OpenFlag } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Task } from '../../../kernel/task.ts'
import { good } from '../../../test-volume.ts'
import { withOptions } from '../../definition.ts'
import { DirectedVolume } from '../../directed.ts'
import { libraryOf } from '../../library-access.ts'
import { makePlan, type Plan } from '../../plan.ts'
import { differences } from '../../stored.ts'

const REPLICATED: Plan = {
  ...makePlan(1, { shape: 'replica-3' }),
  clients: 2,
  volumeOptions: {},
  options: { 'absent-brick-timeout': '5' },
}
const DISPERSED: Plan = {
  ...REPLICATED,
  shape: 'dispersed-crash',
  disperse: { redundancy: 1, undoLog: 'sync' },
}
const MOVES = ['a handover', 'the switch of a mount', 'the switch of a library']

/** A program has `/f` open. */
async function start(plan: Plan, move: string) {
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const { volume } = rig.client(1)
  const client = move.endsWith('library') ? rig.client(0) : await rig.mount()
  const task = client.mount && new Task(client.mount.kernel)
  let file
  await rig.finish(volume.write('/f', 'data'))
  await rig.pass(6000)
  return {
    rig,
    cluster,
    volume,
    async open() {
      file = await rig.finish(
        task?.open('/f', OpenFlag.RDWR) ?? libraryOf(client.process.session).open('/f', 'r+'),
      )
    },
    async move() {
      await rig.pass(10_000)
      if (move === 'a handover')
        return expect(await rig.finish(client.mount.handOver())).toBeUndefined()
      cluster.publish(withOptions(cluster.definition, { 'performance.open-behind': 'off' }))
      await rig.finish(cluster.update(client))
    },
    async expectUsable() {
      await rig.pass(20_000)
      const read = await rig.finish(task?.read(file, 4, 0) ?? file.readFile())
      expect(String(read)).toBe('data')
      // The close can report that the sync before the move has failed.
      await rig.finish(Promise.allSettled([task?.close(file) ?? file.close()]))
      await rig.pass(320_000)
      expect(differences(cluster)).toEqual([])
    },
  }
}

describe.each([
  ['replicate', REPLICATED],
  ['disperse', DISPERSED],
])('a deleted file on %s', (_, plan) => {
  test.each(MOVES)('survives %s while one brick has freed it and one is down', async move => {
    const { rig, cluster, volume, ...program } = await start(plan, move)
    const setLinks = state => {
      for (const { name } of cluster.clients.filter(each => each !== rig.client(1)))
        cluster.network.set(name, 'brick-1', state)
    }
    cluster.stopClient(cluster.healer, true)
    setLinks('cut')
    await rig.pass(1000)
    await program.open()
    good(await rig.finish(volume.unlink('/f')))
    await rig.pass(3000)
    cluster.stopBrick(2, false)
    setLinks('good')
    await program.move()
    await cluster.startBrick(2)
    await cluster.startHealer()
    await program.expectUsable()
  })

  test.each(MOVES)('survives %s and ten minutes without a quorum', async move => {
    const { rig, cluster, volume, ...program } = await start(plan, move)
    await program.open()
    good(await rig.finish(volume.unlink('/f')))
    await rig.pass(3000)
    for (const index of [1, 2]) cluster.stopBrick(index, false)
    await program.move()
    await rig.pass(600_000)
    await cluster.startBrick(1)
    await rig.pass(400_000)
    await cluster.startBrick(2)
    await program.expectUsable()
  })
})

test.each([...MOVES.map(move => [move, 'slow']), ['a handover', 'failing']])(
  '%s waits until a %s brick keeps a deleted file',
  async (move, fault) => {
    const { rig, cluster, volume, ...program } = await start(DISPERSED, move)
    const gfid = gfidText(good(await rig.finish(volume.lookup('/f'))).stat.gfid)
    await program.open()
    good(await rig.finish(volume.unlink('/f')))
    await rig.pass(3000)
    for (const index of [1, 2]) cluster.stopBrick(index, false)
    const [{ disk, path, process }] = cluster.bricks
    const admit = disk.admit.bind(disk)
    let failing = 0
    let hasReplied = false
    vi.spyOn(disk, 'admit').mockImplementation(access => (failing > 0 ? -Errno.EIO : admit(access)))
    const disturb = async send => {
      if (fault === 'slow')
        return delay(process.env.clock, 10_000)
          .then(send)
          .finally(() => (hasReplied = true))
      failing += 1
      return send().finally(() => (failing -= 1))
    }
    const find = Reflect.get(Graph.prototype, 'xlator')
    const spy = vi.spyOn(Graph.prototype, 'xlator').mockImplementation(function (name) {
      const leaf = find.call(this, name)
      if (name !== cluster.childName(0)) return leaf
      const lookup = (ctx, args) =>
        args.xdata?.has(AWAIT_CLIENTS)
          ? disturb(() => leaf.lookup(ctx, args))
          : leaf.lookup(ctx, args)
      return new Proxy(leaf, {
        get: (_, key) => (key === 'lookup' ? lookup : (leaf[key]?.bind?.(leaf) ?? leaf[key])),
      })
    })
    onTestFinished(() => spy.mockRestore())
    await program.move()
    expect(hasReplied).toBe(fault === 'slow')
    await rig.pass(200_000)
    spy.mockRestore()
    expect(sys.readdirSync(`${path}/.glusterfs/unlink`)).toContain(gfid)
    for (const index of [1, 2]) await cluster.startBrick(index)
    await program.expectUsable()
  },
)

// Found by simulation (seed 4352825).
test('a client survives a slow create that one replica has missed', async () => {
  const rig = await DirectedVolume.start(REPLICATED)
  const { cluster } = rig
  const { volume, process } = rig.client(0)
  const critical = vi.spyOn(process.env.log, 'critical')
  const [set] = volume.graph.xlator('gv0-dht').distribution.children
  const create = set.create.bind(set)
  // As stripe does, which waits for its other sets. The inode has no gfid meanwhile.
  let resume
  const resumed = new Promise(resolve => (resume = resolve))
  set.create = (ctx, args) => create(ctx, args).finally(() => resumed)
  cluster.stopBrick(2, false)
  await rig.pass(1000)
  const creating = volume.create('/f')
  await rig.pass(100)
  cluster.stopClient(cluster.healer, true)
  await cluster.startBrick(2)
  await rig.pass(10_000)
  resume()
  good((await rig.finish(creating)).reply)
  expect(critical).not.toHaveBeenCalled()
})
