/** Replica 2 with default options serves no stale data, and fails over in both directions. */

import { Errno, errnoName, SetAttr } from '@ashlar/core'
import { brickVolfile, changed } from '@ashlar/glusterd/volumes'
import { controlOf } from '@ashlar/host'
import * as sys from '@ashlar/sys/model'
import { describe, expect, it } from 'vitest'
import { errnoOf, good } from '../../../test-volume.ts'
import { withOptions } from '../../definition.ts'
import { chooseLosses, DirectedVolume, LOSE_ALL } from '../../directed.ts'
import { patientPlan } from '../../lost-locks.ts'
import { moveRequest } from '../../move-brick.ts'
import { differences } from '../../stored.ts'

async function start(volumeOptions = {}) {
  const rig = await DirectedVolume.start(patientPlan('replica-2', volumeOptions))
  const { cluster } = rig
  const [writer, reader] = cluster.clients.map(({ volume }) => volume)
  good(await rig.finish(writer.mkdir('/d')))
  for (const path of ['/f', '/other', '/d/f']) await rig.finish(writer.write(path, 'old'))
  await rig.pass(60_000)
  const overwrite = async (volume, path, text) => {
    const fd = await volume.open(path)
    good(await volume.writeFd(fd, text, 0))
    good(await volume.top.fsync(volume.ctx, { fd, datasync: false }))
    fd.unref()
  }
  const stop = async (index, how = 'kill') => {
    const brick = cluster.brick(index)
    if (how === 'power') chooseLosses(brick.disk.files, LOSE_ALL)
    if (how === 'reboot') await rig.finish(cluster.shutDown(brick))
    else cluster.stopBrick(index, how === 'power')
    await rig.pass(how === 'power' ? 90_000 : 3000)
  }
  const restart = async index => {
    await cluster.startBrick(index)
    await rig.pass(10_000)
  }
  /** The text, the errno's name, or `waits`. */
  const attempt = async call => {
    const outcome = call.catch(error => errnoName(Number(/errno (\d+)/.exec(error.message)[1])))
    return (await rig.endsWithin(20_000, outcome)) ? outcome : 'waits'
  }
  const control = index => controlOf(cluster.brick(index).process.graph, 'features/index')
  const pauseHeals = () => cluster.stopClient(cluster.healer, true)
  const expectHealed = async () => {
    await cluster.startHealer()
    await rig.pass(120_000)
    expect(differences(cluster)).toEqual([])
  }
  const tools = { overwrite, stop, restart, attempt, control, pauseHeals, expectHealed }
  return { rig, cluster, writer, reader, ...tools }
}

const CASES = [0, 1].flatMap(stale => ['kill', 'reboot', 'power'].map(how => [stale, how]))

describe.each(CASES)('when brick %i has missed a write (%s)', (stale, how) => {
  const current = 1 - stale

  it('that brick does not serve alone after its return', async () => {
    const { rig, writer, reader, overwrite, stop, restart, attempt, expectHealed } = await start()
    await stop(stale, how)
    await rig.finish(overwrite(writer, '/f', 'new'))
    await stop(current, how)
    await restart(stale)
    expect(await attempt(reader.read('/f'))).toBe('ENOTCONN')
    expect(await attempt(overwrite(writer, '/f', 'bad'))).toBe('ENOTCONN')
    await restart(current)
    expect(await rig.finish(reader.read('/f'))).toBe('new')
    await expectHealed()
  })

  it('the other brick serves alone after its own restart', async () => {
    const { rig, writer, reader, overwrite, stop, restart } = await start()
    await stop(stale, how)
    await rig.finish(overwrite(writer, '/f', 'new'))
    await stop(current, how)
    await restart(current)
    expect(await rig.finish(reader.read('/f'))).toBe('new')
    await rig.finish(overwrite(writer, '/f', 'yet'))
  })

  it('that brick serves just its current files if the heal is cut short', async () => {
    const { rig, writer, reader, overwrite, stop, restart, attempt, pauseHeals, expectHealed } =
      await start()
    pauseHeals()
    await stop(stale, how === 'power' ? 'kill' : how)
    await rig.finish(overwrite(writer, '/f', 'new'))
    await restart(stale)
    await stop(current, how)
    await rig.finish(overwrite(writer, '/other', 'yet'))
    const reading = reader.read('/f')
    expect(await attempt(reading)).toBe('waits')
    await restart(current)
    expect(await rig.finish(reading)).toBe('new')
    expect(await rig.finish(reader.read('/other'))).toBe('yet')
    await expectHealed()
  })
})

it.each([
  ['a removed name', volume => volume.unlink('/d/f'), volume => volume.stat('/d/f')],
  ['a new name', volume => volume.mknod('/d/g'), volume => volume.stat('/d/g')],
  [
    "a directory's mode",
    volume => volume.setattr('/d', SetAttr.MODE, { mode: 0o700 }),
    volume => volume.stat('/d'),
  ],
])('waits for the brick that has %s', async (_, change, look) => {
  const { rig, writer, reader, stop, restart, attempt, pauseHeals } = await start()
  pauseHeals()
  await stop(1)
  good(await rig.finish(change(writer)))
  await restart(1)
  await stop(0)
  expect(await attempt(look(reader))).toBe('waits')
})

it('learns what a client that is cut off from it has changed', async () => {
  const { rig, cluster, writer, reader, overwrite, stop, attempt, pauseHeals } = await start()
  pauseHeals()
  cluster.network.set(cluster.clients[0].name, cluster.brick(1).name, 'cut')
  await rig.finish(overwrite(writer, '/f', 'new'))
  await stop(0)
  expect(await rig.finish(reader.read('/other'))).toBe('old')
  expect(await attempt(reader.read('/f'))).toBe('waits')
})

it('lets only one of two clients change a file, if each reaches another brick', async () => {
  const { rig, cluster, writer, reader, overwrite, attempt, pauseHeals, expectHealed } =
    await start()
  const link = state =>
    [0, 1].forEach(n => cluster.network.set(cluster.clients[n].name, cluster.brick(n).name, state))
  pauseHeals()
  link('cut')
  await rig.pass(3000)
  const writes = [overwrite(writer, '/f', 'one'), overwrite(reader, '/f', 'two')]
  const outcomes = [await attempt(writes[0]), await attempt(writes[1])]
  expect(outcomes.filter(outcome => outcome === undefined).length).toBeLessThan(2)
  link('good')
  await expectHealed()
})

it('does not serve after a pause in which its partner has taken over', async () => {
  const { rig, cluster, writer, reader, overwrite, attempt } = await start()
  cluster.brick(1).pausedUntil = cluster.timeline.now + 200_000
  await rig.pass(60_000)
  await rig.endsWithin(120_000, overwrite(writer, '/f', 'new'))
  cluster.stopBrick(0, false)
  await rig.pass(200_000)
  expect(await attempt(reader.read('/f'))).toBe('ENOTCONN')
})

it('does not serve alone if its disk has refused a blame', async () => {
  const { rig, cluster, writer, reader, overwrite, stop, attempt, control, pauseHeals } =
    await start()
  pauseHeals()
  cluster.network.set(cluster.clients[0].name, cluster.brick(1).name, 'cut')
  cluster.brick(1).disk.troubles.errors = { accesses: ['change'], errno: Errno.EIO, chance: 1 }
  await rig.finish(overwrite(writer, '/f', 'new'))
  expect(control(1)['pair-status']().service).toBe('beside-partner')
  cluster.network.set(cluster.clients[1].name, cluster.brick(0).name, 'cut')
  expect(await attempt(reader.read('/f'))).toBe('waits')
  await stop(0)
  expect(await attempt(reader.read('/f'))).toBe('ENOTCONN')
})

it('gives no two bricks that stop together the right to serve alone', async () => {
  const { rig, cluster, restart, stop, control } = await start()
  await rig.finish(Promise.all(cluster.bricks.map(brick => cluster.shutDown(brick))))
  const services = []
  for (const index of [0, 1]) {
    await restart(index)
    services.push(control(index)['pair-status']().service)
    await stop(index)
  }
  expect(services).toContain('waiting')
})

it('distrusts its solo record after GlusterFS has served it', async () => {
  const { cluster, stop, restart, control } = await start()
  await stop(1)
  await stop(0)
  // GlusterFS empties this directory when it starts a brick.
  const { disk, path } = cluster.brick(0)
  disk.startProcess()
  sys.rmSync(`${path}/.glusterfs/unlink/.custody`)
  disk.killProcess()
  await restart(0)
  expect(control(0)['pair-status']().service).toBe('waiting')
})

it('keeps its clients when the set becomes a pair', async () => {
  const { rig, cluster } = await start({ 'cluster.quorum-type': 'auto' })
  const definition = withOptions(cluster.definition, { 'cluster.quorum-type': 'none' })
  const connections = () =>
    cluster.brick(0).process.graph.xlator('gv0-server').control.servedClients()
  const before = [...connections()].map(({ hostname }) => hostname)
  const place = { workDirectory: '/brick-0/glusterd', peer: 'brick-0' }
  await rig.finish(cluster.brick(0).process.apply(brickVolfile(definition, 0, place)))
  await rig.pass(3000)
  cluster.publish(definition)
  await rig.pass(3000)
  expect([...connections()].map(({ hostname }) => hostname)).toEqual(before)
})

it('serves the only survivor of a blackout when an operator says so, also after a restart', async () => {
  const { rig, cluster, reader, restart, stop, attempt, control } = await start()
  for (const brick of cluster.bricks) cluster.stopBrick(brick, true)
  await restart(1)
  await rig.pass(60_000)
  expect(await attempt(reader.read('/f'))).toBe('ENOTCONN')
  await rig.finish(control(1)['serve-alone']())
  await rig.pass(10_000)
  expect(await rig.finish(reader.read('/f'))).toBe('old')
  await stop(1, 'power')
  await restart(1)
  expect(await rig.finish(reader.read('/f'))).toBe('old')
})

it('accepts no change of a retained file on a brick that has missed its commit', async () => {
  const { rig, cluster, writer, stop, restart, attempt, pauseHeals, overwrite, expectHealed } =
    await start({ 'features.worm-file-level': 'on', 'features.auto-commit-period': '86400' })
  const fd = await rig.finish(writer.open('/f'))
  pauseHeals()
  await stop(1)
  good(await rig.finish(writer.setattr('/f', SetAttr.MODE, { mode: 0o444 })))
  await restart(1)
  await stop(0)
  const writing = writer.writeFd(fd, 'bad', 0)
  await rig.pass(700_000)
  expect(errnoOf(await rig.finish(writing))).not.toBe(0)
  await restart(0)
  await expectHealed()
  expect(await rig.finish(cluster.clients[1].volume.read('/f'))).toBe('old')
  expect(await attempt(overwrite(writer, '/f', 'bad'))).toBe('EROFS')
})

it('a brick whose file system stays frozen leaves the set to its partner after one timeout', async () => {
  const { rig, cluster, writer, reader, overwrite, control, expectHealed } = await start()
  cluster.brick(1).disk.hangsUntil = cluster.timeline.now + 100_000
  expect(await rig.endsWithin(45_000, overwrite(writer, '/f', 'new'))).toBe(true)
  expect([0, 1].map(index => control(index)['pair-status']().service)).toEqual([
    'independent',
    'waiting',
  ])
  await expectHealed()
  expect(control(1)['pair-status']().service).toBe('independent')
  expect(await rig.finish(reader.read('/f'))).toBe('new')
})

it('a brick is moved, and the new one can then serve alone', async () => {
  const { rig, cluster, writer, overwrite, stop } = await start()
  const successor = cluster.newBrick(cluster.childName(1))
  const next = changed(cluster.definition, { bricks: cluster.definition.bricks.with(1, successor) })
  const [source, destination] = [cluster.brick(1), cluster.brickOf(successor)]
  const request = ({ process }, action) =>
    rig.finish(
      controlOf(process.graph, 'storage/posix').move(moveRequest(cluster, destination, action)),
    )
  await cluster.startBrick(destination, next)
  await request(destination, 'receive')
  await request(source, 'copy')
  await rig.finish(overwrite(writer, '/f', 'new'))
  await rig.pass(10_000)
  expect((await request(source, 'copy')).state).toBe('complete')
  expect((await request(source, 'seal')).state).toBe('sealed')
  cluster.stopBrick(destination, false)
  await cluster.startBrick(destination, next)
  cluster.publish(next)
  await rig.finish(Promise.all(cluster.clients.map(client => cluster.update(client))))
  cluster.stopBrick(source, false)
  await rig.pass(60_000)
  await stop(0)
  expect(await rig.finish(cluster.clients[1].volume.read('/f'))).toBe('new')
})

it('a brick whose machine was suspended does not take over from a partner that has served alone', async () => {
  const { rig, cluster, writer, overwrite, stop, control } = await start()
  const brick = cluster.brick(1)
  const [from, to] = [cluster.timeline.now, cluster.timeline.now + 100_000]
  const { clock } = brick.process.env
  clock.monotonic = () => Math.max(from, cluster.timeline.now - (to - from))
  brick.pausedUntil = to
  await rig.finish(overwrite(writer, '/f', 'new'))
  await stop(0)
  await rig.pass(to + 60_000 - cluster.timeline.now)
  expect(control(1)['pair-status']().service).toBe('waiting')
})
