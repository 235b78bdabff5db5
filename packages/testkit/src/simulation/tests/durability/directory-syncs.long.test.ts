/** A directory's fsync needs exactly the subvolumes that have the client's unsynced entries. */

import { Errno, OpenFlag } from '@ashlar/core'
import { expect, it } from 'vitest'
import { Task } from '../../../kernel/task.ts'
import { errnoOf, good } from '../../../test-volume.ts'
import { withOptions } from '../../definition.ts'
import { DirectedVolume } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { rootOf } from '../../stored.ts'

/** `/f` is new, and on the brick `holder`. */
async function start(limits = {}) {
  const rig = await DirectedVolume.start({ ...patientPlan('distribute'), sets: 2, limits })
  const { cluster } = rig
  const client = rig.client(0)
  const sync = async () => {
    await rig.pass(100)
    const { volume } = client
    const { top, ctx, graph } = volume
    const fd = graph.openFd(graph.inodes.root, { flags: OpenFlag.DIRECTORY, pid: 1 })
    good(await rig.finish(top.opendir(ctx, { loc: await rig.finish(volume.loc('/')), fd })))
    return errnoOf(await rig.finish(top.fsyncdir(ctx, { fd, datasync: false })))
  }
  await rig.finish(client.volume.write('/f', ''))
  await rig.pass(500)
  const holder = cluster.bricks.findIndex(brick => rootOf(brick).entries.has('f'))
  return { rig, cluster, client, holder, sync }
}

it.each([
  ['rename', '/f', '/g'],
  ['link', '/f', '/g'],
  ['unlink', '/f'],
  ['mkdir', '/d'],
])('fails after a %s until the brick is back', async (call, ...paths) => {
  const { rig, cluster, client, holder, sync } = await start()
  expect(await sync()).toBe(0)
  good(await rig.finish(client.volume[call](...paths)))
  cluster.stopBrick(holder, false)
  expect([await sync(), await sync()]).toEqual([Errno.ENOTCONN, Errno.ENOTCONN])
  await cluster.startBrick(holder)
  await rig.pass(10_000)
  expect(await sync()).toBe(0)
})

it('fails after a create and a graph switch, until the server must have stored the entry', async () => {
  const { rig, cluster, client, holder, sync } = await start()
  cluster.stopBrick(holder, false)
  cluster.publish(withOptions(cluster.definition, { 'performance.read-ahead': 'on' }))
  const { graph } = client.volume
  await rig.finish(cluster.update(client))
  expect(client.volume.graph === graph).toBe(false)
  expect(await sync()).toBe(Errno.ENOTCONN)
  await rig.pass(300_000)
  expect(await sync()).toBe(0)
})

it('fails for a directory that the full table has dropped', async () => {
  const { rig, cluster, client, holder, sync } = await start({ unsyncedDirectories: 1 })
  for (const path of ['/d', '/d/e']) good(await rig.finish(client.volume.mkdir(path)))
  cluster.stopBrick(holder, false)
  expect(await sync()).toBe(Errno.ENOTCONN)
})

it.each(['has no new entry', 'has synced it'])('succeeds without a brick that %s', async how => {
  const { cluster, holder, sync } = await start()
  if (how === 'has synced it') expect(await sync()).toBe(0)
  cluster.stopBrick(how === 'has synced it' ? holder : 1 - holder, false)
  expect(await sync()).toBe(0)
})

it('fails after an unlink whose file another client had replaced with one on the other brick', async () => {
  const { rig, cluster, client, holder, sync } = await start()
  const { top, ctx } = client.volume
  const loc = await rig.finish(client.volume.present('/f'))
  const other = (await cluster.addClient()).volume
  await rig.pass(5000)
  for (const name of 'abcde') await rig.finish(other.write(`/${name}`, ''))
  const elsewhere = rootOf(cluster.bricks[1 - holder]).entries
  good(
    await rig.finish(
      other.rename(`/${['a', 'b', 'c', 'd', 'e'].find(name => elsewhere.has(name))}`, '/f'),
    ),
  )
  expect(await sync()).toBe(0)
  good(await rig.finish(top.unlink(ctx, { loc, xflags: 0 })))
  expect(elsewhere.has('f')).toBe(false)
  cluster.stopBrick(1 - holder, false)
  expect(await sync()).toBe(Errno.ENOTCONN)
})

it("fails after an unlink by the mount's previous process", async () => {
  const { rig, cluster, holder } = await start()
  const { mount } = await rig.mount()
  const task = new Task(mount.kernel)
  await rig.finish(task.unlink('/f'))
  expect(await rig.finish(mount.handOver())).toBeUndefined()
  const fd = await rig.finish(task.open('/', OpenFlag.DIRECTORY))
  cluster.stopBrick(holder, false)
  await rig.pass(100)
  await expect(rig.finish(task.fsync(fd))).rejects.toThrow('ENOTCONN')
})

it.each([
  [0, Errno.ENOTCONN],
  [100, 0],
])("after a failed unlink %i ms after the brick's stop, ends with errno %i", async (ms, errno) => {
  const { rig, cluster, client, holder, sync } = await start()
  expect(await sync()).toBe(0)
  const loc = await rig.finish(client.volume.present('/f'))
  cluster.stopBrick(holder, false)
  if (ms > 0) await rig.pass(ms)
  expect(errnoOf(await rig.finish(client.volume.unlink(loc)))).toBe(Errno.ENOTCONN)
  expect(await sync()).toBe(errno)
})
