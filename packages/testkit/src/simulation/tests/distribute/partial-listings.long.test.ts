/** A listing that lacks a set returns the entries of the other sets, and then an error. */

import { Volume } from '@ashlar/client'
import { Errno, inodeLoc, OpenFlag } from '@ashlar/core'
import { describe, expect, it } from 'vitest'
import { Task } from '../../../kernel/task.ts'
import { errnoOf, good } from '../../../test-volume.ts'
import { withOptions } from '../../definition.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { rootOf } from '../../stored.ts'

const NAMES = Array.from({ length: 24 }, (_, index) => `f${index}`).sort()

/** Three sets of one brick, of which one is down. */
async function start(down: number) {
  const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 3, clients: 1, options: {} }
  const rig = await DirectedVolume.start({ ...plan, volumeOptions: {} })
  const { volume } = rig.client(0)
  good(await rig.finish(volume.mkdir('/d')))
  for (const name of NAMES) await rig.finish(volume.write(`/d/${name}`, ''))
  const client = await rig.mount()
  const absent = rootOf(rig.cluster.brick(down)).child('d').entries
  const reachable = NAMES.filter(name => !absent.has(name))
  expect(reachable.length).toBeLessThan(NAMES.length)
  rig.cluster.stopBrick(down, false)
  await rig.pass()
  const restart = async () => {
    await rig.cluster.startBrick(down)
    await rig.pass(10_000)
  }
  return { rig, client, reachable, restart, task: new Task(client.mount.kernel) }
}

const namesOf = (entries: readonly { name: string }[]) =>
  entries
    .map(({ name }) => name)
    .filter(name => !name.startsWith('.'))
    .sort()

/** Reads an open directory of a mount from `offset` to its end or its error. */
async function readOn(rig: DirectedVolume, task: Task, fd: number, offset = 0n) {
  const entries = []
  for (;;) {
    const page = await rig.finish(task.getdents(fd, offset).catch(error => error.code as string))
    if (typeof page === 'string') return { names: namesOf(entries), error: page }
    if (page.length === 0) return { names: namesOf(entries), error: undefined }
    entries.push(...page)
    offset = page.at(-1)!.offset
  }
}

const open = (rig: DirectedVolume, task: Task) =>
  rig.finish(task.open('/d', OpenFlag.RDONLY | OpenFlag.DIRECTORY))

describe.each([0, 1, 2])('while set %i is down', down => {
  it('the library fails after the reachable entries', async () => {
    const { rig, reachable } = await start(down)
    const { session } = rig.client(0).process
    const library = new Volume({ session, disconnect: async () => {} })
    const entries = []
    const list = async () => {
      for await (const entry of await library.opendir('/d')) entries.push(entry)
    }
    await expect(rig.finish(list())).rejects.toMatchObject({ code: 'ENOTCONN' })
    expect(namesOf(entries)).toEqual(reachable)
  })

  it('a mount fails likewise, and its kernel does not keep the partial listing', async () => {
    const { rig, task, reachable, restart } = await start(down)
    const fd = await open(rig, task)
    expect(await readOn(rig, task, fd)).toEqual({ names: reachable, error: 'ENOTCONN' })
    await restart()
    for (const each of [fd, fd, await open(rig, task), await open(rig, task)])
      expect(await readOn(rig, task, each)).toEqual({ names: NAMES, error: undefined })
  })
})

it.each([
  ['the set has returned', 'ENOTCONN'],
  ['a graph switch', 'ESTALE'],
  ['a handover', 'ESTALE'],
])('a listing that has skipped a set still fails after %s', async (event, error) => {
  const { rig, client, task, restart } = await start(0)
  const fd = await open(rig, task)
  const first = await rig.finish(task.getdents(fd, 0n))
  await restart()
  if (event === 'a handover') expect(await rig.finish(client.mount.handOver())).toBeUndefined()
  if (event === 'a graph switch') {
    rig.cluster.publish(withOptions(rig.cluster.definition, { 'performance.open-behind': 'off' }))
    await rig.finish(rig.cluster.update(client))
  }
  expect(await readOn(rig, task, fd, first.at(-1)!.offset)).toMatchObject({ error })
})

it('a listing fails if each of its pages is read through another fd, as by an NFS server', async () => {
  const { rig, restart } = await start(0)
  const { top, ctx, graph } = rig.client(0).volume
  const { inode } = await rig.finish(rig.client(0).volume.present('/d'))
  const read = async (offset: bigint) => {
    using fd = graph.openFd(inode, { flags: OpenFlag.DIRECTORY, pid: 1 })
    good(await top.opendir(ctx, { loc: inodeLoc(inode), fd }))
    return await top.readdirp(ctx, { fd: fd.bind(), size: 4096, offset })
  }
  let reply = await rig.finish(read(0n))
  await restart()
  while (reply.ok && !reply.eof) reply = await rig.finish(read(reply.entries.at(-1)!.offset))
  expect(errnoOf(reply)).toBe(Errno.ENOTCONN)
})
