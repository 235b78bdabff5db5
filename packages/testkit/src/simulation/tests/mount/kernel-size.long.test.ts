/** Reads on a mount whose own writes make the kernel discard the size that another mount has given the file. */

import { delay, OpenFlag } from '@ashlar/core'
import { beforeAll, describe, expect, test } from 'vitest'
import { errnoOf } from '../../../kernel/process.ts'
import { Task } from '../../../kernel/task.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'

const { APPEND, CREAT, DSYNC, RDWR } = OpenFlag
const DATA = Buffer.from('data')
const PLAN = {
  ...makePlan(1, { shape: 'arbiter' }),
  clients: 0,
  options: {},
  volumeOptions: { 'performance.quick-read': 'off' },
}

async function enlarged(flags) {
  const rig = await DirectedVolume.start(PLAN)
  const client = await rig.mount()
  const [task, remote] = [client, await rig.mount()].map(({ mount }) => new Task(mount.kernel))
  const fd = await rig.finish(task.open('/f', RDWR | CREAT | flags))
  await rig.finish(task.write(fd, DATA, 0).then(() => task.fsync(fd)))
  await rig.finish(task.read(fd, 200, 0))
  await rig.finish(
    remote.write(await rig.finish(remote.open('/f', RDWR)), Buffer.from('OF ANOTHER MOUNT'), 4),
  )
  await rig.pass(10_000)
  const read = () => task.read(fd, 200, 0).then(String)
  return { rig, client, remote, fd, read, other: task.fork() }
}

test('a read beside a write reaches the new end', async () => {
  const { rig, fd, read, other } = await enlarged(0)
  const [text] = await rig.finish(Promise.all([read(), other.write(fd, DATA, 0)]))
  expect(text).toBe('dataOF ANOTHER MOUNT')
})

test("a read beside a write shows another client's overwrite without notifications", async () => {
  const rig = await DirectedVolume.start(PLAN)
  const client = await rig.mount({ attributeTimeout: 1, entryTimeout: 1 })
  const { volume } = await rig.mount()
  const task = new Task(client.mount.kernel)
  await rig.finish(volume.write('/f', 'old'.padEnd(10_000)))
  await rig.pass(10_000)
  const fd = await rig.finish(task.open('/f', RDWR))
  const read = () => rig.finish(task.read(fd, 3, 0).then(String))
  expect(await read()).toBe('old')
  await rig.finish(volume.writeFd(await rig.finish(volume.open('/f')), 'new'))
  await rig.pass(100)
  // md-cache attributes the new mtime to this write.
  await rig.finish(task.write(fd, DATA, 9000))
  await rig.pass(10_000)
  const { top } = client.process.graph
  const { fstat } = top
  top.fstat = (ctx, args) =>
    task
      .fork()
      .write(fd, DATA, 9000)
      .then(() => fstat(ctx, args))
  expect(await read()).toBe('new')
})

test('a read beside appends finds each at its offset', async () => {
  const { rig, client, fd, read, other } = await enlarged(APPEND | DSYNC)
  await rig.finish(other.write(fd, DATA, 0))
  const { top } = client.process.graph
  const { fstat } = top
  top.fstat = (ctx, args) => other.write(fd, DATA, 0).then(() => fstat(ctx, args))
  expect(await rig.finish(read())).toBe('dataOF ANOTHER MOUNTdatadata')
})

test('the raised size does not outlast a truncate', async () => {
  for (let ms = 0; ms < 2; ms += 0.4) {
    const { rig, fd, read, other } = await enlarged(0)
    const reading = read()
    await rig.pass(ms)
    await rig.finish(Promise.all([reading, other.truncate(fd, 4)]))
    const [text] = await rig.finish(Promise.all([read(), other.write(fd, DATA, 0)]))
    expect(text).toBe('data')
  }
})

test("a read beside a truncate shows no zeros up to the size before another mount's truncate", async () => {
  const { rig, client, remote, fd, read, other } = await enlarged(0)
  await rig.finish(read())
  await rig.finish(remote.truncate('/f', 4))
  await rig.pass(10_000)
  const { top } = client.process.graph
  const { ftruncate } = top
  top.ftruncate = (ctx, args) => rig.cluster.timeline.sleep(100).then(() => ftruncate(ctx, args))
  const truncating = other.truncate(fd, 4)
  await rig.pass(20)
  expect(await rig.finish(read())).toBe('data')
  await rig.finish(truncating)
})

test('a read that a write would overtake ends at the size after a truncate', async () => {
  const { rig, client, remote, fd, other } = await enlarged(0)
  await rig.finish(other.write(fd, DATA, 5000).then(() => other.fsync(fd)))
  await rig.finish(remote.truncate('/f', 4))
  await rig.pass(10_000)
  const { top } = client.process.graph
  const { fstat, readv } = top
  let writing
  // A write makes the kernel discard the GETATTR, and another runs during a slow READ.
  top.fstat = (ctx, args) => {
    top.fstat = fstat
    return other.write(fd, DATA, 0).then(() => fstat(ctx, args))
  }
  top.readv = (ctx, args) => {
    writing ??= other.fork().write(fd, DATA, 0)
    return delay(client.process.env.clock, 50).then(() => readv(ctx, args))
  }
  expect(String(await rig.finish(other.fork().read(fd, 4, 5000)))).toBe('')
  expect(await rig.finish(writing)).toBe(DATA.length)
})

test.each([
  [
    'fallocate',
    (task, fd) => task.fallocate(fd, { fop: 'fallocate', offset: 0, length: 8, flags: 0 }),
  ],
  // The volume refuses this copy, but the kernel takes no size until then.
  [
    'copy_file_range',
    (task, fd) =>
      task.copyFileRange(fd, fd, { sourceOffset: 0, targetOffset: 8192, length: 4 }).catch(errnoOf),
  ],
  // The append of a whole page locks none, so the read's drop of the pages does not wait for it.
  ['writev', (task, fd) => task.write(fd, Buffer.alloc(4096, 'a'), 0)],
])(
  'a read during a %s that resizes the file ends at the size after a truncate',
  async (fop, resize) => {
    const { rig, client, remote, fd, other } = await enlarged(APPEND)
    await rig.finish(other.truncate(fd, 8192))
    await rig.finish(remote.truncate('/f', 4))
    await rig.pass(10_000)
    const { top } = client.process.graph
    const send = top[fop]
    top[fop] = (ctx, args) => delay(client.process.env.clock, 1000).then(() => send(ctx, args))
    const resizing = resize(other, fd)
    await rig.pass(20)
    expect(String(await rig.finish(other.fork().read(fd, 4, 5000)))).toBe('')
    await rig.finish(resizing)
  },
)

describe('known issue: a read between two writes shows zeros up to the size before a truncate', () => {
  let text
  beforeAll(async () => {
    const { rig, client, remote, fd, other } = await enlarged(0)
    await rig.finish(other.write(fd, DATA, 5000).then(() => other.fsync(fd)))
    await rig.finish(remote.truncate('/f', 4))
    await rig.pass(10_000)
    const { top } = client.process.graph
    for (const fop of ['fstat', 'readv']) {
      const send = top[fop]
      top[fop] = (ctx, args) => other.write(fd, DATA, 0).then(() => send(ctx, args))
    }
    text = String(await rig.finish(other.fork().read(fd, 4, 5000)))
    expect(text).not.toBe('data')
  })
  test.fails('does not happen', () => expect(text).toBe(''))
})

test("a read shows no append in another record's place while a second reader raises the size", async () => {
  const { rig, client, remote, fd, read, other } = await enlarged(APPEND | DSYNC)
  const { cache } = client.mount.kernel
  const raiseSize = cache.raiseSize.bind(cache)
  const { timeline } = rig.cluster
  const { top } = client.process.graph
  const { readv } = top
  top.readv = (ctx, args) => timeline.sleep(100).then(() => readv(ctx, args))
  const calls = []
  const beforeRaise = [
    async () => {
      const theirs = await remote.open('/f', RDWR | DSYNC)
      await remote.write(theirs, Buffer.from('MORE'), 20)
      await timeline.sleep(2000)
      calls.push(other.fork().read(fd, 200, 0))
    },
    () => timeline.sleep(20).then(() => calls.push(other.write(fd, DATA, 0))),
  ]
  cache.raiseSize = async (nodeid, size) => {
    await beforeRaise.shift()?.()
    await timeline.sleep(20)
    return raiseSize(nodeid, size)
  }
  expect(await rig.finish(read())).toMatch(/^dataOF ANOTHER MOUNTMORE(data)?$/)
  expect(await rig.finish(Promise.all(calls))).toHaveLength(2)
})
