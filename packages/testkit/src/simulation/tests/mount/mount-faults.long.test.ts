/** Directed tests of the faults that seeds have found in the FUSE bridge. */

import { Errno, failure, LockCommand, LockType, MdataFlag, OpenFlag, SetAttr } from '@ashlar/core'
import { expect, test } from 'vitest'
import { errnoOf } from '../../../kernel/process.ts'
import { Task } from '../../../kernel/task.ts'
import { good } from '../../../test-volume.ts'
import { withOptions } from '../../definition.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { rootOf } from '../../stored.ts'

const { CREAT, RDWR } = OpenFlag
const DATA = Buffer.from('data')

/** One brick with the default caches. A program on each of two mounts has opened `/f`, under the same descriptor. */
async function start(changes = {}, options = {}) {
  const plan = {
    ...makePlan(1, { shape: 'distribute' }),
    sets: 1,
    clients: 0,
    volumeOptions: {},
    timeouts: {},
  }
  const rig = await DirectedVolume.start({ ...plan, ...changes })
  const [client, other] = [await rig.mount(options), await rig.mount()]
  const [local, remote] = [client, other].map(({ mount }) => new Task(mount.kernel))
  const fd = await rig.finish(local.open('/f', RDWR | CREAT))
  await rig.finish(remote.open('/f', RDWR))
  await rig.pass(5000)
  return { rig, cluster: rig.cluster, client, local, remote, fd }
}

const outcomeOf = call => call.then(() => 0, errnoOf)

test("a close reports a failed write although a child's close is already waiting for it", async () => {
  const { rig, cluster, local, fd } = await start()
  cluster.brick(0).disk.troubles.full = true
  cluster.brick(0).pausedUntil = cluster.timeline.now + 100
  await rig.finish(local.write(fd, DATA, 0))
  expect(await rig.endsWithin(10, local.fork().exit())).toBe(false)
  expect(await rig.finish(outcomeOf(local.close(fd)))).toBe(Errno.ENOSPC)
})

test('a read reaches the end of its file although a notification arrives during its GETATTR', async () => {
  const { rig, cluster, client, local, remote, fd } = await start()
  await rig.finish(remote.write(fd, DATA, 100))
  await rig.pass(5000)
  // This renews the brick's watch, and gives the kernel no attributes.
  await rig.finish(client.volume.stat('/f'))
  await rig.pass(2000)
  const release = cluster.network.hold(client.name, cluster.brick(0).name)
  await rig.finish(remote.chmod(fd, 0o600))
  const read = local.read(fd, 200, 0)
  expect(await rig.endsWithin(100, read)).toBe(false)
  release()
  expect(await rig.finish(read)).toHaveLength(104)
})

test('a read that has waited for a handover reaches the end of its file', async () => {
  const { rig, cluster, client, local, remote, fd } = await start()
  await rig.finish(remote.write(fd, DATA, 100))
  await rig.pass(5000)
  const { top } = client.process.graph
  const { fsync } = top
  let [syncs, read] = [0, undefined]
  // The old process syncs its files a second time when it has stopped reading requests.
  top.fsync = (ctx, args) => {
    if (++syncs === 2) read = local.read(fd, 200, 0)
    return fsync(ctx, args)
  }
  expect(await rig.finish(client.mount.handOver())).toBeUndefined()
  expect(await rig.finish(read)).toHaveLength(104)
  expect(cluster.hosts.bugs).toEqual([])
})

test('a listing waits for the volfile of an add-brick that its mount has missed', async () => {
  const { rig, cluster, client, local } = await start()
  await rig.addSubvolume([])
  await rig.rebalance()
  const listing = local.readdir('/')
  expect(await rig.endsWithin(5000, listing)).toBe(false)
  await rig.finish(cluster.update(client))
  expect(await rig.finish(listing)).toEqual(['f'])
})

test.each([20_000, 22_000])(
  'a file that a switch could not open works within a second after an outage of %i ms',
  async ms => {
    const { rig, cluster, client, local, fd } = await start({ sets: 2 })
    const index = cluster.bricks.findIndex(brick => rootOf(brick).entries.has('f'))
    cluster.stopBrick(index, false)
    cluster.publish(withOptions(cluster.definition, { 'performance.open-behind': 'off' }))
    await rig.finish(cluster.update(client))
    await rig.pass(ms)
    expect(await rig.finish(outcomeOf(local.fsync(fd)))).toBe(Errno.ENOTCONN)
    await cluster.startBrick(index)
    await cluster.timeline.run(cluster.timeline.now + 60_000, () => cluster.reaches(client, index))
    await rig.pass(1000)
    expect(await rig.finish(outcomeOf(local.fsync(fd)))).toBe(0)
  },
)

test('a writer that has lost its deleted file does not read its old pages', async () => {
  const { rig, client, local, remote, fd } = await start()
  await rig.finish(local.write(fd, DATA, 0))
  await rig.pass(5000)
  expect(await rig.finish(local.read(fd, 10, 0))).toEqual(DATA)
  await rig.pass(5000)
  // As if the file had migrated just before its deletion.
  client.process.graph.top.fstat = async () => failure(Errno.ESTALE)
  await rig.finish(remote.unlink('/f'))
  await rig.finish(remote.write(fd, Buffer.from('news'), 0))
  await rig.pass(5000)
  expect(await rig.finish(outcomeOf(local.read(fd, 10, 0)))).toBe(Errno.ESTALE)
})

test('a write reaches the renamed file although the kernel had cached another as the source', async () => {
  const { rig, cluster, client, local, remote } = await start()
  await rig.finish(local.stat('/f'))
  const { top } = client.process.graph
  const { rename } = top
  top.rename = async (ctx, args) => {
    await remote.rename('/f', '/old')
    await remote.close(await remote.open('/f', RDWR | CREAT))
    return rename(ctx, args)
  }
  const fd = await rig.finish(local.rename('/f', '/new').then(() => local.open('/new', RDWR)))
  await rig.finish(local.write(fd, DATA, 0))
  await rig.finish(local.fsync(fd))
  await rig.pass(2000)
  const stats = await rig.finish(Promise.all([remote.stat('/old'), remote.fork().stat('/new')]))
  expect(stats.map(({ size }) => size)).toEqual([0, DATA.length])
  expect(cluster.hosts.bugs).toEqual([])
})

test.each([1, 3])(
  'a stat just after a rename shows the file that has moved, with %i replicas',
  async setSize => {
    const { rig, client, local, remote, fd } = await start({ setSize })
    await rig.finish(remote.write(fd, DATA, 0))
    await rig.pass(5000)
    await rig.finish(local.stat('/f'))
    const { top } = client.process.graph
    const { rename } = top
    top.rename = async (ctx, args) => {
      top.rename = rename
      await remote.rename('/f', '/old')
      await remote.close(await remote.open('/f', RDWR | CREAT))
      return rename(ctx, args)
    }
    const { size } = await rig.finish(local.rename('/f', '/new').then(() => local.stat('/new')))
    expect(size).toBe(0)
  },
)

// Found by simulation (seed 5700043).
test.each([false, true])(
  'a stat just after a repeated rename shows the file that has moved (another thread uses the source: %s)',
  async isShared => {
    const { rig, client, local, remote } = await start({ setSize: 3, notifications: false })
    await rig.finish(remote.open('/second', RDWR | CREAT))
    const fd = await rig.finish(remote.open('/third', RDWR | CREAT))
    await rig.finish(remote.write(fd, DATA, 0))
    await rig.pass(5000)
    const { top } = client.process.graph
    const { rename } = top
    const successors = ['second', 'third']
    top.rename = async (ctx, args) => {
      const successor = successors.shift()
      if (isShared && successors.length === 0) await local.fork().stat('/f')
      await remote.rename('/f', `/before-${successor}`)
      await remote.rename(`/${successor}`, '/f')
      return rename(ctx, args)
    }
    const found = await rig.finish(local.rename('/f', '/new').then(() => local.stat('/new')))
    expect([successors, found.size]).toEqual([[], DATA.length])
  },
)

test.each([
  [0, 'nothing'],
  [5000, 'nothing'],
  [0, 'a graph switch'],
  [0, 'a handover'],
])(
  'a write reaches the renamed file although another thread has found a new source %i ms earlier, after %s',
  async (ms, event) => {
    const { rig, cluster, client, local, remote } = await start(
      { volumeOptions: { 'performance.stat-prefetch': 'off' } },
      { entryTimeout: 60 },
    )
    // The kernel would forget an unused successor at once, and the bridge would then know no source.
    await rig.finish(local.open('/g', RDWR | CREAT))
    await rig.finish(local.stat('/f'))
    if (event === 'a handover') expect(await rig.finish(client.mount.handOver())).toBeUndefined()
    if (event === 'a graph switch') {
      cluster.publish(withOptions(cluster.definition, { 'performance.open-behind': 'off' }))
      await rig.finish(cluster.update(client))
    }
    const { top } = client.process.graph
    const { lookup, open } = top
    // The rename has resolved its source, and is looking its target up.
    top.lookup = async (ctx, args) => {
      if (args.loc.name !== 'new') return lookup(ctx, args)
      await remote.rename('/f', '/old')
      await remote.rename('/g', '/f')
      const found = Promise.withResolvers<void>()
      top.lookup = async (...call) => {
        const reply = await lookup(...call)
        if (reply.ok) found.resolve(undefined)
        return reply
      }
      top.open = async () => {
        top.open = open
        return failure(Errno.ESTALE)
      }
      void outcomeOf(local.fork().open('/f', RDWR))
      await found.promise
      if (ms > 0) await new Promise(resolve => client.volume.env.clock.after(ms, resolve))
      return lookup(ctx, args)
    }
    const fd = await rig.finish(local.rename('/f', '/new').then(() => local.open('/new', RDWR)))
    await rig.finish(local.write(fd, DATA, 0))
    await rig.finish(local.fsync(fd))
    await rig.pass(2000)
    const stats = await rig.finish(Promise.all([remote.stat('/old'), remote.fork().stat('/new')]))
    expect(stats.map(({ size }) => size)).toEqual([0, DATA.length])
    expect(cluster.hosts.bugs).toEqual([])
  },
)

test('a write reaches the renamed file although the dentry of its source predates a graph switch', async () => {
  const { rig, cluster, client, local, remote } = await start()
  await rig.finish(local.close(await rig.finish(local.open('/g', RDWR | CREAT))))
  cluster.publish(withOptions(cluster.definition, { 'performance.open-behind': 'off' }))
  await rig.finish(cluster.update(client))
  await rig.finish(remote.rename('/g', '/old').then(() => remote.rename('/f', '/g')))
  const fd = await rig.finish(local.rename('/g', '/new').then(() => local.open('/new', RDWR)))
  await rig.finish(local.write(fd, DATA, 0).then(() => local.fsync(fd)))
  const sizes = ['old', 'new'].map(
    name => rootOf(cluster.brick(0)).child(name).content.cached.bytes().length,
  )
  expect(sizes).toEqual([0, DATA.length])
})

test('a repeated rename moves no directory that the kernel takes for the replaced one', async () => {
  const { rig, client, local, remote } = await start()
  for (const path of ['/source', '/spare', '/target', '/target/entry'])
    await rig.finish(remote.mkdir(path))
  const { top } = client.process.graph
  const { rename } = top
  const successors = ['/spare', '/target']
  top.rename = async (ctx, args) => {
    await remote.rename(successors.shift(), '/source')
    return rename(ctx, args)
  }
  expect(await rig.finish(outcomeOf(local.rename('/source', '/target')))).toBe(Errno.ESTALE)
  await rig.pass(5000)
  expect(await rig.finish(local.readdir('/source'))).toContain('entry')
})

test.each([
  ['rename', task => task.rename('/source', '/target')],
  ['rmdir', task => task.rmdir('/target')],
])(
  'an open directory that leaves its name during a %s is not empty under its new name',
  async (fop, call) => {
    const { rig, client, local, remote } = await start()
    for (const path of ['/source', '/target', '/target/entry']) await rig.finish(remote.mkdir(path))
    await rig.finish(local.open('/target', OpenFlag.DIRECTORY))
    const { top } = client.process.graph
    const send = top[fop]
    top[fop] = async (ctx, args) => {
      top[fop] = send
      await remote.rename('/target', '/moved')
      await remote.mkdir('/target')
      return send(ctx, args)
    }
    await rig.finish(call(local))
    await rig.pass(5000)
    expect(await rig.finish(outcomeOf(local.stat('/moved/entry')))).toBe(0)
  },
)

test('the kernel does not cache an entry whose lookup has taken seconds', async () => {
  const { rig, cluster, client, local, remote } = await start()
  await rig.finish(remote.mkdir('/d'))
  const { top } = client.process.graph
  const { lookup } = top
  top.lookup = async (ctx, args) => {
    const reply = await lookup(ctx, args)
    if (args.loc.name !== 'd') return reply
    top.lookup = lookup
    await remote.rename('/d', '/e')
    await cluster.timeline.sleep(5000)
    return reply
  }
  await rig.finish(local.stat('/d'))
  expect(await rig.finish(outcomeOf(local.stat('/d')))).toBe(Errno.ENOENT)
})

test("a read of a deleted file shows another client's write that has left the mtime as it was", async () => {
  const { rig, local, fd } = await start({ clients: 1 })
  await rig.finish(local.write(fd, DATA, 0))
  await rig.pass(5000)
  expect(await rig.finish(local.read(fd, 10, 0))).toEqual(DATA)
  const { volume } = rig.client(0)
  const other = await rig.finish(volume.open('/f'))
  const stat = await rig.finish(volume.stat('/f'))
  good(await rig.finish(volume.unlink('/f')))
  good(await rig.finish(volume.writeFd(other, 'news')))
  good(await rig.finish(volume.top.fsetattr(volume.ctx, { fd: other, stat, valid: SetAttr.MTIME })))
  await rig.pass(5000)
  expect(String(await rig.finish(local.read(fd, 10, 0)))).toBe('news')
})

test('a handover is refused while a request still runs on an earlier graph', async () => {
  const { rig, cluster, client, local } = await start()
  const { top } = client.process.graph
  const { mkdir } = top
  top.mkdir = (ctx, args) => cluster.timeline.sleep(60_000).then(() => mkdir(ctx, args))
  const made = outcomeOf(local.mkdir('/d'))
  await rig.pass(100)
  cluster.publish(withOptions(cluster.definition, { 'performance.open-behind': 'off' }))
  void cluster.update(client)
  await rig.pass(20_000)
  expect(await rig.finish(client.mount.handOver())).toContain('calls wait')
  expect(await rig.finish(made)).toBe(0)
  await rig.pass(1000)
  expect(await rig.finish(client.mount.handOver())).toBeUndefined()
})

test('a sync reports a write that a power failure has undone just before a handover', async () => {
  const { rig, cluster, client, local, fd } = await start({ fileSystem: 'xfs' })
  cluster.brick(0).disk.files.syncAll()
  await rig.finish(local.write(fd, DATA, 0))
  await rig.finish(local.fork().exit())
  cluster.stopBrick(0, true)
  await rig.pass(60_000)
  await cluster.startBrick(0)
  expect(await rig.finish(client.mount.handOver())).toBeUndefined()
  await rig.pass(5000)
  expect(await rig.finish(outcomeOf(local.fsync(fd)))).toBe(Errno.EIO)
})

test.each(['a handover', 'a graph switch'])(
  "the first lock after %s shows that another client has removed the file's journal",
  async move => {
    // With these options the mount gets no notifications.
    const { rig, cluster, client, local, remote, fd } = await start(
      {},
      { attributeTimeout: 1, entryTimeout: 1 },
    )
    await rig.finish(remote.close(await rig.finish(remote.open('/journal', RDWR | CREAT))))
    if (move === 'a handover') expect(await rig.finish(client.mount.handOver())).toBeUndefined()
    else {
      cluster.publish(withOptions(cluster.definition, { 'performance.open-behind': 'off' }))
      await rig.finish(cluster.update(client))
    }
    await rig.pass(5000)
    await rig.finish(local.stat('/journal'))
    await rig.finish(remote.unlink('/journal'))
    const range = { type: LockType.WRLCK, start: 0n, len: 0n }
    await rig.finish(local.fcntl(fd, LockCommand.SETLK, range))
    expect(await rig.finish(outcomeOf(local.stat('/journal')))).toBe(Errno.ENOENT)
  },
)

test("a lookup that misses an open file's name drops its link count", async () => {
  const { rig, local, remote, fd } = await start({}, { attributeTimeout: 1, entryTimeout: 1 })
  expect((await rig.finish(local.stat('/f'))).nlink).toBe(1)
  await rig.finish(remote.unlink('/f'))
  expect(await rig.finish(outcomeOf(local.unlink('/f')))).toBe(Errno.ENOENT)
  await rig.finish(local.open('/f', RDWR | CREAT | OpenFlag.EXCL))
  expect((await rig.finish(local.stat(fd))).nlink).toBe(0)
})

test("a chown does not hide another client's write from the kernel", async () => {
  const volumeOptions = { 'performance.stat-prefetch': 'off' }
  const { rig, local, remote, fd } = await start(
    { volumeOptions },
    { attributeTimeout: 1, entryTimeout: 1 },
  )
  const write = text =>
    rig.finish(remote.write(fd, Buffer.from(text), 0).then(() => remote.fsync(fd)))
  const readLater = () => rig.pass(3000).then(() => rig.finish(local.read(fd, 3, 0).then(String)))
  await write('old')
  expect(await readLater()).toBe('old')
  await write('new')
  await rig.finish(local.chown(fd, 1000, 1000))
  expect(await readLater()).toBe('new')
})

test('a read fails with EBADF after a switch has lost its lock, even if the file is deleted', async () => {
  const { rig, cluster, client, local, remote, fd } = await start({ sets: 2 })
  const brick = cluster.bricks.find(each => rootOf(each).entries.has('f'))
  await rig.finish(local.fcntl(fd, LockCommand.SETLK, { type: LockType.WRLCK, start: 0n, len: 0n }))
  await rig.finish(remote.close(fd))
  cluster.stopBrick(brick, false)
  await rig.pass(1000)
  cluster.publish(withOptions(cluster.definition, { 'performance.open-behind': 'off' }))
  await rig.finish(cluster.update(client))
  await cluster.startBrick(brick)
  await rig.pass(60_000)
  await rig.finish(remote.unlink('/f'))
  await rig.pass(2000)
  expect(await rig.finish(outcomeOf(local.read(fd, 1, 0)))).toBe(Errno.EBADF)
})

test('a write reaches the renamed file although the kernel has not repeated a refused rename', async () => {
  const { rig, cluster, client, local, remote } = await start(
    {},
    { attributeTimeout: 1, entryTimeout: 1 },
  )
  await rig.finish(local.mkdir('/p'))
  await rig.finish(local.close(await rig.finish(local.open('/p/g', RDWR | CREAT))))
  cluster.publish(withOptions(cluster.definition, { 'performance.stat-prefetch': 'off' }))
  await rig.finish(cluster.update(client))
  await rig.finish(remote.rename('/p/g', '/old').then(() => remote.rename('/f', '/p/g')))
  // The repetition fails before it has looked the source up.
  const { top } = client.process.graph
  const { lookup } = top
  await rig.finish(local.mkdir('/q'))
  top.lookup = async (ctx, args) => (args.loc.name === 'q' ? failure(Errno.EIO) : lookup(ctx, args))
  expect(await rig.finish(outcomeOf(local.rename('/p/g', '/q/new')))).toBe(Errno.EIO)
  top.lookup = lookup
  const fd = await rig.finish(local.rename('/p/g', '/new').then(() => local.open('/new', RDWR)))
  await rig.finish(local.write(fd, DATA, 0).then(() => local.fsync(fd)))
  expect(rootOf(cluster.brick(0)).child('new').content.cached.bytes()).toHaveLength(DATA.length)
})

test("a late write of the old graph does not overwrite the new graph's", async () => {
  const { rig, cluster, client, local, remote, fd } = await start({
    timeouts: { 'ping-timeout': '5' },
  })
  const release = cluster.network.hold(client.name, cluster.brick(0).name)
  const failed = outcomeOf(local.write(fd, Buffer.from('late'), 0).then(() => local.fsync(fd)))
  await rig.pass(100)
  cluster.publish(withOptions(cluster.definition, { 'performance.open-behind': 'off' }))
  await rig.finish(cluster.update(client))
  expect(await rig.finish(failed)).toBe(Errno.ENOTCONN)
  const next = await rig.finish(local.open('/f', RDWR))
  await rig.finish(outcomeOf(local.fsync(next)))
  await rig.finish(local.write(next, DATA, 0).then(() => local.fsync(next)))
  release()
  await rig.pass(5000)
  expect(await rig.finish(remote.read(fd, 100, 0))).toEqual(DATA)
})

test('an open file keeps its size when a new file gets the name that it has lost', async () => {
  const { rig, client, local, remote, fd } = await start({ notifications: false })
  await rig.finish(local.write(fd, DATA, 0).then(() => local.fsync(fd)))
  await rig.finish(remote.unlink('/f'))
  await rig.pass(5000)
  // The lookup meets another file of that name, which is gone before the next one.
  const { top } = client.volume.graph
  const { lookup } = top
  top.lookup = async (ctx, args) =>
    args.loc.name === 'f' && args.loc.inode.linked ? failure(Errno.ESTALE) : lookup(ctx, args)
  await rig.finish(local.open('/f', RDWR | CREAT))
  expect(await rig.finish(local.read(fd, 100, 0))).toEqual(DATA)
})

test.each([
  ['a pause', async () => {}],
  ['a lookup', local => local.stat('/f')],
])('the first read after %s returns an overwrite that has changed no time', async (_, precede) => {
  const { rig, cluster, local, fd } = await start({}, { attributeTimeout: 1 })
  await rig.finish(local.write(fd, DATA, 0).then(() => local.fsync(fd)))
  const { volume } = await rig.mount()
  const other = await rig.finish(volume.open('/f'))
  const brick = volume.graph.xlator(cluster.childName(0))
  for (const data of ['late', 'next', 'last'].map(text => Buffer.from(text))) {
    await rig.pass(100)
    await rig.finish(local.read(fd, 4, 0))
    const ctx = {
      ...volume.ctx,
      time: { flags: MdataFlag.MTIME | MdataFlag.CTIME, sec: 1, nsec: 0 },
    }
    good(await rig.finish(brick.writev(ctx, { fd: other, data, offset: 0, flags: 0 })))
    await rig.pass(5000)
    expect(await rig.finish(precede(local).then(() => local.read(fd, 4, 0)))).toEqual(data)
  }
})

/** Opens `/f`, which drops its pages, while a write of `n` over `o` is running. */
async function openBesideWrite() {
  const { rig, cluster, client, local, fd } = await start({}, { fopenKeepCache: 'off' })
  const [old, next] = ['o', 'n'].map(letter => Buffer.alloc(4096, letter))
  await rig.finish(local.write(fd, old, 0).then(() => local.fsync(fd)))
  const { top, info } = client.process.graph
  const { writev } = top
  top.writev = (ctx, args) => cluster.timeline.sleep(100).then(() => writev(ctx, args))
  const writing = local.write(fd, next, 0)
  await rig.pass(10)
  const reader = new Task(client.mount.kernel)
  const own = await rig.finish(reader.open('/f', RDWR))
  const read = async () => (await rig.finish(reader.read(own, 4096, 0))).toString('latin1', 0, 1)
  return { rig, brickWaits: info.brickWaits, writing, read }
}

test('a read does not refill a dropped page with the data that a running write replaces', async () => {
  const { rig, writing, read } = await openBesideWrite()
  expect(await read()).toBe('n')
  await rig.finish(writing)
})

test('the kernel drops a page that it has read while its write waited for a brick', async () => {
  const { rig, brickWaits, writing, read } = await openBesideWrite()
  brickWaits.unlessStalled = async () => 'stalled'
  expect(await read()).toBe('o')
  await rig.finish(writing)
  await rig.pass(1)
  expect(await read()).toBe('n')
})

test('a read ends with its truncated file although the notification arrives during its READ', async () => {
  const { rig, cluster, client, local, remote, fd } = await start()
  await rig.finish(remote.write(fd, Buffer.alloc(200, 'x'), 0))
  await rig.pass(5000)
  await rig.finish(local.stat(fd))
  await rig.finish(local.read(fd, 1, 300))
  await rig.finish(local.stat(fd))
  await rig.pass(50)
  const release = cluster.network.hold(client.name, cluster.brick(0).name)
  await rig.finish(remote.truncate(fd, 3))
  const read = local.read(fd, 200, 0)
  expect(await rig.endsWithin(100, read)).toBe(false)
  release()
  expect(String(await rig.finish(read))).toBe('xxx')
})

test.each(['a handover', 'a graph switch'])(
  'a blocked lock request outlasts an outage just after %s',
  async move => {
    const { rig, cluster, client, local, remote, fd } = await start()
    const range = { type: LockType.WRLCK, start: 0n, len: 0n }
    await rig.finish(remote.fcntl(fd, LockCommand.SETLK, range))
    const blocked = outcomeOf(local.fcntl(fd, LockCommand.SETLKW, range))
    await rig.pass(1000)
    if (move === 'a graph switch')
      cluster.publish(withOptions(cluster.definition, { 'performance.open-behind': 'off' }))
    await rig.finish(move === 'a handover' ? client.mount.handOver() : cluster.update(client))
    cluster.stopBrick(0, true)
    expect(await rig.endsWithin(90_000, blocked)).toBe(false)
    await cluster.startBrick(0)
    await rig.pass(60_000)
    await rig.finish(remote.close(fd))
    expect(await rig.finish(blocked)).toBe(0)
  },
)

test('an open reaches the new file of a path whose directory a slow call has locked', async () => {
  const { rig, client, local, remote } = await start()
  const fill = () => remote.mkdir('/d').then(() => remote.open('/d/f', RDWR | CREAT))
  await rig.finish(fill())
  await rig.pass(5000)
  await rig.finish(local.stat('/d/f'))
  const { top } = client.process.graph
  const { mkdir } = top
  let resume
  top.mkdir = (ctx, args) => new Promise(resolve => (resume = () => resolve(mkdir(ctx, args))))
  const locking = local.fork().mkdir('/slow')
  await rig.pass(10)
  await rig.finish(remote.rename('/d', '/old').then(fill))
  await rig.pass(15_000)
  const opening = local.open('/d/f', RDWR)
  await rig.pass(100)
  resume()
  const [fd] = await rig.finish(Promise.all([opening, locking]))
  await rig.finish(local.write(fd, DATA, 0))
  await rig.finish(local.fsync(fd))
  await rig.pass(2000)
  const stats = await rig.finish(Promise.all([remote.stat('/old/f'), remote.fork().stat('/d/f')]))
  expect(stats.map(({ size }) => size)).toEqual([0, DATA.length])
})

test('a handover repeats the expiry of a name that has overtaken its grant', async () => {
  const { rig, client, local, remote, fd } = await start()
  await rig.finish(local.close(fd))
  await rig.pass(30_000)
  await rig.finish(local.stat('/f'))
  const dentry = client.mount.kernel.cache.root.children.get('f')
  const { validUntil } = dentry
  expect(validUntil).toBeGreaterThan(rig.cluster.timeline.now + 60_000)
  await rig.finish(remote.rename('/f', '/g'))
  await rig.pass(100)
  // Only now does the thread that has looked the name up apply the reply.
  dentry.validUntil = validUntil
  expect(await rig.finish(client.mount.handOver())).toBeUndefined()
  await rig.pass(5000)
  expect(await rig.finish(outcomeOf(local.stat('/f')))).toBe(Errno.ENOENT)
})
