/** On a mount, a brick that is down delays only the calls that need it. */

import { Volume } from '@ashlar/client'
import {
  Errno,
  failure,
  LockCommand,
  LockType,
  OpenFlag,
  refusedUntilNextGraph,
} from '@ashlar/core'
import { describe, expect, test } from 'vitest'
import { errnoOf } from '../../../kernel/process.ts'
import { Task } from '../../../kernel/task.ts'
import { withOptions } from '../../definition.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'

const { CREAT, RDWR, SYNC } = OpenFlag
const PROMPT_MS = 2500
const [DATA, MORE] = [Buffer.from('data'), Buffer.from('more')]
const ARBITER = {
  ...makePlan(1, { shape: 'arbiter' }),
  clients: 0,
  options: {},
  volumeOptions: { 'performance.quick-read': 'off' },
}
const DISPERSE = {
  ...ARBITER,
  shape: 'dispersed',
  arbiter: false,
  disperse: { redundancy: 1, undoLog: 'sync' },
}
const PLANS = Object.entries({ arbiter: ARBITER, disperse: DISPERSE })
const WIDE_PLANS = [
  ...PLANS,
  ...PLANS.map(([name, plan]) => [`${name} in two sets`, { ...plan, sets: 2 }]),
]

/**
 * Two programs have opened `/needy` and `/other`. The first, `/closed`, `/spare` and the directory `/changed` were
 * changed without the first brick of each set. That brick has not been healed, and the second is down now.
 */
async function withAbsentBrick(plan, options = {}) {
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const client = await rig.mount(options)
  const one = new Task(client.mount.kernel)
  const store = fd => rig.finish(one.write(fd, DATA, 0).then(() => one.fsync(fd)))
  const create = path => rig.finish(one.open(path, RDWR | CREAT))
  const stop = index => cluster.sets.forEach(set => cluster.stopBrick(set[index], false))
  const start = async index => {
    for (const set of cluster.sets) await cluster.startBrick(set[index])
  }
  const [needy, other] = [await create('/needy'), await create('/other')]
  const closed = [await create('/closed'), await create('/spare')]
  for (const path of ['/changed', '/sub']) await rig.finish(one.mkdir(path))
  await store(other)
  await rig.pass(3000)
  cluster.stopClient(cluster.healer, true)
  stop(0)
  for (const fd of [needy, ...closed]) await store(fd)
  for (const fd of closed) await rig.finish(one.close(fd))
  await rig.finish(one.mkdir('/changed/new'))
  await rig.pass(3000)
  await start(0)
  await rig.pass(10_000)
  await rig.finish(one.stat(needy))
  stop(1)
  await rig.pass(100)
  const promptly = async call => {
    expect(await rig.endsWithin(PROMPT_MS, call)).toBe(true)
    return call
  }
  const waits = async call => expect(await rig.endsWithin(PROMPT_MS, call)).toBe(false)
  const newTask = async () => new Task((await rig.mount()).mount.kernel)
  const contentOf = async path => {
    const task = await newTask()
    return String(await rig.finish(task.open(path, 0).then(fd => task.read(fd, 100, 0))))
  }
  const restart = () => start(1).then(() => rig.pass(6000))
  return {
    rig,
    client,
    one,
    two: one.fork(),
    needy,
    other,
    promptly,
    waits,
    newTask,
    contentOf,
    restart,
  }
}

describe('beside a read that waits', () => {
  test('another file is read, although the mount has one background slot', async () => {
    const { one, two, needy, other, promptly, waits, restart } = await withAbsentBrick(ARBITER, {
      backgroundQueueLength: 1,
      attributeTimeout: 60,
    })
    const reading = one.read(needy, 4, 0)
    await waits(reading)
    expect(await promptly(two.read(other, 4, 0))).toEqual(DATA)
    await restart()
    expect(await promptly(reading)).toEqual(DATA)
  })

  test('another file is read, although the kernel has queued releases behind that read', async () => {
    const { rig, one, two, needy, other, promptly, waits } = await withAbsentBrick(ARBITER, {
      backgroundQueueLength: 1,
      attributeTimeout: 60,
    })
    const fds = [await promptly(two.open('/other', 0)), await promptly(two.open('/other', 0))]
    const reading = one.read(needy, 4, 0)
    await rig.pass(20)
    for (const fd of fds) await promptly(two.close(fd))
    await waits(reading)
    expect(await promptly(two.read(other, 4, 0))).toEqual(DATA)
  })

  test("another file is locked, although the first one's pages cannot be invalidated", async () => {
    const { one, two, needy, other, promptly, waits } = await withAbsentBrick(ARBITER, {
      attributeTimeout: 60,
    })
    const lock = fd =>
      two.fork().fcntl(fd, LockCommand.SETLK, { type: LockType.WRLCK, start: 0n, len: 1n })
    await waits(one.read(needy, 4, 0))
    await waits(lock(needy))
    await promptly(lock(other))
  })
})

describe.each(WIDE_PLANS)('the directory of a file that waits, on %s', (_, plan) => {
  test('stays usable, and no caller sees provisional attributes', async () => {
    const { rig, one, two, needy, promptly, waits, newTask, restart } = await withAbsentBrick(plan)
    const fresh = await newTask()
    await rig.finish(one.write(needy, MORE, 4))
    const read = (task, path) =>
      task
        .open(path, RDWR | CREAT)
        .then(fd => task.read(fd, 100, 0))
        .then(String)
    const calls = [read(one, '/needy'), read(fresh.fork(), '/closed')]
    await waits(Promise.race(calls))
    calls.push(
      fresh
        .fork()
        .stat('/closed')
        .then(({ size }) => size),
    )
    const listing = fresh.fork().readdir('/changed')
    await waits(Promise.race(calls))
    await promptly(two.mkdir('/a'))
    await promptly(fresh.mkdir('/b'))
    expect(await promptly(fresh.readdir('/'))).toContain('closed')
    await restart()
    expect(await promptly(Promise.all(calls))).toEqual(['datamore', 'data', 4])
    expect(await promptly(listing)).toContain('new')
  })

  test('lets it be removed or renamed, and the heal keeps its data', async () => {
    const { rig, promptly, waits, newTask, contentOf, restart } = await withAbsentBrick(plan)
    const task = await newTask()
    await promptly(task.unlink('/spare'))
    const names = ['/closed', '/a', '/b', '/c', '/sub/d']
    for (const [at, name] of names.slice(1).entries()) await promptly(task.rename(names[at], name))
    const stat = task.stat('/sub/d')
    await waits(stat)
    await restart()
    expect((await promptly(stat)).size).toBe(4)
    expect(await contentOf('/sub/d')).toBe('data')
    await rig.cluster.startHealer()
    await rig.pass(30_000)
    for (const set of rig.cluster.sets) rig.cluster.stopBrick(set[1], false)
    expect(await contentOf('/sub/d')).toBe('data')
    await expect(promptly(task.stat('/spare'))).rejects.toMatchObject({ code: 'ENOENT' })
  })
})

test('the removal of an open file waits, and no open meanwhile reaches a sibling by its old name', async () => {
  const { rig, one, two, promptly, waits, newTask } = await withAbsentBrick(ARBITER)
  const remote = await newTask()
  await rig.pass(4000)
  await promptly(two.stat('/other'))
  await waits(one.unlink('/needy'))
  await promptly(remote.rename('/other', '/moved'))
  await rig.pass(1000)
  await waits(two.open('/other', RDWR))
})

describe.each(PLANS)('SIGKILL on %s', (_, plan) => {
  test("ends the calls behind another program's write, and they change nothing later", async () => {
    const { rig, one, needy, promptly, waits, contentOf, restart } = await withAbsentBrick(plan)
    await rig.finish(one.write(needy, MORE, 4))
    for (const begin of [
      task => task.stat(needy),
      task => task.stat('/needy'),
      task => task.stat('/closed'),
      task => task.read(needy, 8, 0),
      task => task.truncate(needy, 0),
      task => task.fsync(needy),
      task => task.close(needy),
      task => task.fcntl(needy, LockCommand.SETLK, { type: LockType.UNLCK, start: 0n, len: 1n }),
    ]) {
      const task = one.fork()
      const call = begin(task).catch(errnoOf)
      await waits(call)
      task.process.signal('kill')
      expect([Errno.EINTR, Errno.EIO, Errno.ENOTCONN]).toContain(await promptly(call))
      await promptly(task.exit())
    }
    await restart()
    await promptly(one.fsync(needy))
    expect(await contentOf('/needy')).toBe('datamore')
  })

  test('ends a writer, and keeps only its acknowledged write', async () => {
    const { rig, one, two, needy, promptly, waits, contentOf, restart } =
      await withAbsentBrick(plan)
    await promptly(two.exit())
    await rig.finish(one.write(needy, MORE, 4))
    one.process.descriptors.get(needy).flags |= SYNC
    const writing = one.write(needy, DATA, 4).catch(errnoOf)
    await waits(writing)
    one.process.signal('kill')
    expect(await promptly(writing)).toBe(Errno.EINTR)
    await rig.pass(3000)
    await promptly(one.exit())
    await restart()
    expect(await contentOf('/needy')).toBe('datamore')
  })
})

describe.each(PLANS)('while an open file on %s needs the brick', (_, plan) => {
  test('a graph switch lets other files go on, and ends when the brick is back', async () => {
    const { rig, client, two, needy, other, promptly, waits, restart } = await withAbsentBrick(plan)
    rig.cluster.publish(withOptions(rig.cluster.definition, { 'performance.open-behind': 'off' }))
    const switched = rig.cluster.update(client)
    await waits(switched)
    await promptly(two.fsync(other))
    await restart()
    await rig.finish(switched)
    expect(await promptly(two.read(needy, 4, 0))).toEqual(DATA)
  })

  test('a graph switch does not wait for a brick that it replaces', async () => {
    const { rig, client, two, needy, other, promptly, waits } = await withAbsentBrick(plan)
    const { cluster } = rig
    const { bricks } = cluster.definition
    const successor = cluster.newBrick(bricks[1].id)
    const next = { ...cluster.definition, bricks: bricks.with(1, successor) }
    cluster.publish(withOptions(next, { 'performance.open-behind': 'off' }))
    await cluster.startBrick(1)
    await waits(two.fsync(needy))
    expect(await rig.endsWithin(10 * PROMPT_MS, cluster.update(client))).toBe(true)
    await promptly(two.fsync(other))
  })

  test('the file outlives a graph switch after the wait has timed out', async () => {
    const volumeOptions = { ...plan.volumeOptions, 'cluster.absent-brick-timeout': '5' }
    const { rig, client, two, needy, restart } = await withAbsentBrick({ ...plan, volumeOptions })
    await rig.pass(6000)
    rig.cluster.publish(withOptions(rig.cluster.definition, { 'performance.open-behind': 'off' }))
    await rig.finish(rig.cluster.update(client))
    await restart()
    expect(await rig.finish(two.write(needy, MORE, 4))).toBe(4)
  })

  test('a handover is refused without a pause', async () => {
    const { rig, client, two, other, promptly } = await withAbsentBrick(plan)
    const handover = client.mount.handOver()
    while (!(await rig.endsWithin(500, handover))) await promptly(two.fsync(other))
    expect(await handover).toContain('calls wait for a brick that is down')
  })
})

test.each(WIDE_PLANS)(
  "on %s without a brick, a repeated scan sends nothing, and another mount's changes show within a second",
  async (_, plan) => {
    const rig = await DirectedVolume.start(plan)
    const [client, remote] = [await rig.mount(), await rig.mount()]
    const [reader, writer] = [client, remote].map(({ mount }) => new Task(mount.kernel))
    const write = async (path, offset) => {
      const fd = await writer.open(path, RDWR | CREAT)
      await writer.write(fd, DATA, offset)
      await writer.close(fd)
    }
    const scan = async () => {
      const sizes = {}
      for (const name of await reader.readdir('/'))
        if (!name.startsWith('.')) sizes[name] = (await reader.stat(`/${name}`)).size
      return sizes
    }
    for (const path of ['/a', '/b']) await rig.finish(write(path, 0))
    await rig.pass(3000)
    rig.cluster.stopBrick(0, false)
    for (let round = 0; round < 2; round++) await rig.pass(4000).then(() => rig.finish(scan()))
    await rig.pass(20_000)
    let sent = 0
    rig.cluster.network.filter = host => (sent += Number(host === client.name)) >= 0
    expect(await rig.finish(scan())).toEqual({ a: 4, b: 4 })
    expect(sent).toBe(0)
    await rig.finish(write('/a', 4).then(() => writer.rename('/b', '/c')))
    await rig.pass(1000)
    expect(await rig.finish(scan())).toEqual({ a: 8, c: 4 })
  },
)

describe('while a waiting call has locked the parent of a cached directory', () => {
  async function withLockedParent() {
    const context = await withAbsentBrick(ARBITER)
    const { rig, one, two, waits, newTask } = context
    const remote = await newTask()
    const fill = async () => {
      await remote.mkdir('/sub/deep')
      const fd = await remote.open('/sub/deep/file', RDWR | CREAT)
      await remote.write(fd, DATA, 0)
      await remote.close(fd)
    }
    await rig.finish(fill())
    await rig.pass(5000)
    await rig.finish(two.stat('/sub/deep/file'))
    await waits(one.unlink('/needy'))
    const replace = () =>
      remote
        .rename('/sub', '/old')
        .then(() => remote.mkdir('/sub'))
        .then(fill)
    return { ...context, remote, replace }
  }

  test.each(
    Object.entries({
      open: task => task.open('/sub/deep/file', RDWR | OpenFlag.TRUNC),
      truncate: task => task.truncate('/sub/deep/file', 0),
      chmod: task => task.chmod('/sub/deep/file', 0o400),
      create: task => task.open('/sub/deep/new', RDWR | CREAT),
      unlink: task => task.unlink('/sub/deep/file'),
      rename: task => task.rename('/sub/deep/file', '/sub/deep/new'),
    }),
  )('%s does not reach a renamed tree by its old path', async (_, begin) => {
    const { rig, two, remote, replace, promptly, restart } = await withLockedParent()
    const { mode } = await promptly(remote.stat('/sub/deep/file'))
    await promptly(replace())
    await rig.pass(1000)
    const call = begin(two)
    await rig.pass(1000)
    await restart()
    await promptly(call)
    expect(await promptly(remote.readdir('/old/deep'))).toEqual(['file'])
    expect(await promptly(remote.stat('/old/deep/file'))).toMatchObject({ size: 4, mode })
  })

  test('calls succeed below a name that was changed back', async () => {
    const { rig, two, remote, promptly } = await withLockedParent()
    await promptly(remote.rename('/sub', '/old').then(() => remote.rename('/old', '/sub')))
    await rig.pass(1000)
    await promptly(two.mkdir('/sub/deep/new'))
    const fd = await promptly(two.open('/sub/deep/file', RDWR))
    await promptly(two.chmod(fd, 0o600))
    await promptly(two.truncate(fd, 2))
    expect(String(await promptly(two.read(fd, 4, 0)))).toBe('da')
  })
})

describe('when the second request of a large transfer of the library fails once', () => {
  const content = Buffer.alloc(1024 * 1024 + 1, 1)
  async function failingOnce(fop, failed) {
    const rig = await DirectedVolume.start({ ...ARBITER, clients: 1 })
    const { session } = rig.client(0).process
    const file = await rig.finish(
      new Volume({ session, disconnect: async () => {} }).open('/large', 'w+'),
    )
    const { top } = session.graph
    const [call, failures] = [top[fop].bind(top), [failed]]
    top[fop] = async (ctx, args) => (args.offset > 0 && failures.pop()) || call(ctx, args)
    const { bytesWritten } = await rig.finish(file.write(content, 0, content.length, 0))
    return { bytesWritten, read: () => rig.finish(file.readFile().then(({ length }) => length)) }
  }

  test('readFile fails, instead of returning a part of the file', async () => {
    const { read } = await failingOnce('readv', failure(Errno.EIO))
    await expect(read()).rejects.toMatchObject({ code: 'EIO' })
  })

  test.each(['readv', 'writev'])('a %s that needs the next graph is repeated', async fop => {
    const { bytesWritten, read } = await failingOnce(fop, refusedUntilNextGraph())
    expect([bytesWritten, await read()]).toEqual([content.length, content.length])
  })
})

test('SIGKILL ends a sync that waits for the brick that can vouch for its lock', async () => {
  const rig = await DirectedVolume.start(ARBITER)
  const { cluster } = rig
  const task = new Task((await rig.mount()).mount.kernel)
  const fd = await rig.finish(task.open('/f', RDWR | CREAT))
  cluster.stopBrick(0, false)
  await rig.finish(task.fcntl(fd, LockCommand.SETLK, { type: LockType.WRLCK, start: 0n, len: 1n }))
  await cluster.startBrick(0)
  cluster.stopBrick(2, false)
  await rig.pass(6000)
  const synced = task.fsync(fd).catch(errnoOf)
  expect(await rig.endsWithin(PROMPT_MS, synced)).toBe(false)
  task.process.signal('kill')
  expect(await rig.endsWithin(PROMPT_MS, synced)).toBe(true)
})
