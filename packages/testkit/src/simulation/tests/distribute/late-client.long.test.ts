/** A client that has not received the volfile of an add-brick. */

import { Volume } from '@ashlar/client'
import {
  Dict,
  Errno,
  failure,
  Iatt,
  LockCommand,
  LockType,
  needsNextGraph,
  OpenFlag,
  refusedUntilNextGraph,
  Seek,
  SetAttr,
} from '@ashlar/core'
import { changed, healVolfile, widened } from '@ashlar/glusterd/volumes'
import { describe, expect, it } from 'vitest'
import { Task } from '../../../kernel/task.ts'
import { errnoOf, good } from '../../../test-volume.ts'
import { healersOf } from '../../cluster.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { rootOf } from '../../stored.ts'

const NAMES = 'abcdefghijkl'.split('')
const isRefused = reply => !reply.ok && needsNextGraph(reply)

async function grow(shape: string, sets = 1) {
  const plan = { ...makePlan(1, { shape }), sets, clients: 2, options: {}, volumeOptions: {} }
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const late = rig.client(1)
  const library = new Volume({ session: late.process.session, disconnect: async () => {} })
  for (const path of ['/d', '/empty']) good(await rig.finish(late.volume.mkdir(path)))
  for (const name of NAMES) await rig.finish(late.volume.write(`/d/${name}`, 'old'))
  await rig.addSubvolume([rig.client(0)])
  return { rig, cluster, late, library, rebalance: () => rig.rebalance() }
}

it('removes and renames no directory, but creates files in a directory of the old subvolumes', async () => {
  const { rig, cluster, late } = await grow('replica-3')
  const early = rig.client(0).volume
  good(await rig.finish(early.lookup('/empty')))
  expect(isRefused(await rig.finish(late.volume.rmdir('/empty')))).toBe(true)
  expect(isRefused(await rig.finish(late.volume.rename('/empty', '/e')))).toBe(true)
  await rig.finish(late.volume.write('/d/new', 'new'))
  await rig.finish(cluster.update(late))
  good(await rig.finish(late.volume.rmdir('/empty')))
  await rig.pass(2000)
  expect(errnoOf(await rig.finish(early.lookup('/empty')))).toBe(Errno.ENOENT)
})

// Found by simulation (seed 4311380). The root gets its layout from a lookup, and `/d` from the rebalance.
it.each(['', '/d'])(
  "creates no second file under a name in '%s/' while that gets a layout",
  async directory => {
    const { rig, late } = await grow('replica-3')
    const early = rig.client(0).volume
    const [set] = late.volume.graph.xlator('gv0-dht').distribution.children
    const create = set.create.bind(set)
    let resume
    const resumed = new Promise(resolve => (resume = resolve))
    set.create = (ctx, args) => resumed.then(() => create(ctx, args))
    const flags = OpenFlag.RDWR | OpenFlag.CREAT | OpenFlag.EXCL
    const paths = NAMES.map(name => `${directory}/new-${name}`)
    const createOne = async (volume, path) =>
      (await volume.lookup(path)).ok ? false : (await volume.create(path, { flags })).reply.ok
    const createAll = volume => Promise.all(paths.map(path => createOne(volume, path)))
    const first = createAll(late.volume)
    await rig.pass(1000)
    const spreading = directory === '' ? early.lookup('/') : (await rig.newRebalancer()).run()
    const second = spreading.then(() => createAll(early))
    await rig.pass(5000)
    resume()
    const [byLate, byEarly] = await rig.finish(Promise.all([first, second]))
    expect(byEarly).toEqual(byLate.map(isCreated => !isCreated))
  },
)

it.each([
  ['link', (volume, name) => volume.link(`/d/${name}`, `/d/new-${name}`)],
  ['symlink', (volume, name) => volume.symlink(`/d/new-${name}`, 'target')],
  ['mkdir', (volume, name) => volume.mkdir(`/d/new-${name}`)],
  ['rename', (volume, name) => volume.rename(`/d/${name}`, `/d/new-${name}`)],
])('keeps the layout of a directory from changing during a %s in it', async (fop, add) => {
  const { rig, cluster, late } = await grow('distribute')
  const [set] = late.volume.graph.xlator('gv0-dht').distribution.children
  const call = set[fop].bind(set)
  let resume
  const resumed = new Promise(resolve => (resume = resolve))
  set[fop] = (ctx, args) => resumed.then(() => call(ctx, args))
  const range = () => rootOf(cluster.brick(0)).child('d').xattrs.get('trusted.glusterfs.dht')
  const before = range().toString('hex')
  const adding = add(late.volume, 'a')
  await rig.pass(1000)
  const fixing = (await rig.newRebalancer('fix-layout')).run()
  await rig.pass(10_000)
  expect(range().toString('hex')).toBe(before)
  resume()
  good(await rig.finish(adding))
  await rig.finish(fixing)
  expect(range().toString('hex')).not.toBe(before)
})

it.each(['library', 'mount'])(
  "changes a directory's xattr on the new subvolume too, through the %s",
  async via => {
    const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 1, clients: 2, volumeOptions: {} }
    const rig = await DirectedVolume.start(plan)
    const { cluster } = rig
    const early = rig.client(0)
    const late = via === 'mount' ? await rig.mount() : rig.client(1)
    good(await rig.finish(early.volume.mkdir('/d')))
    await rig.addSubvolume([early])
    good(await rig.finish(early.volume.setxattr('/d', { 'user.mark': Buffer.from('old') })))
    const args = ['/d', 'user.mark', Buffer.from('new')] as const
    const change =
      via === 'mount'
        ? new Task(late.mount.kernel).setxattr(...args)
        : new Volume({ session: late.process.session, disconnect: async () => {} }).xattrs.set(
            ...args,
          )
    await rig.pass(1000)
    await rig.finish(cluster.update(late))
    await rig.finish(change)
    const values = cluster.bricks.map(brick => rootOf(brick).child('d').xattrs.get('user.mark'))
    expect(values.map(String)).toEqual(['new', 'new'])
  },
)

it('removes a directory once a remove-brick has undone the add-brick', async () => {
  const { rig, cluster, late, library } = await grow('distribute')
  const removal = library.rmdir('/empty')
  await rig.pass(1000)
  cluster.publish(changed(cluster.definition, { bricks: cluster.definition.bricks.slice(0, 1) }))
  await rig.finish(cluster.update(late))
  await rig.finish(removal)
  expect(rootOf(cluster.brick(0)).entries.has('empty')).toBe(false)
})

describe.each([1, 2])('after the rebalance of %i subvolumes', sets => {
  it('waits, and then finds and appends to every file', async () => {
    const { rig, cluster, late, library, rebalance } = await grow('distribute', sets)
    await rebalance()
    const listing = library.readdir('/d')
    const appends = Promise.all(NAMES.map(name => library.appendFile(`/d/${name}`, ' new')))
    await rig.pass(5000)
    await rig.finish(cluster.update(late))
    await rig.finish(appends)
    expect((await rig.finish(listing)).toSorted()).toEqual(NAMES)
    await rig.pass(2000)
    for (const name of NAMES)
      expect(await rig.finish(rig.client(0).volume.read(`/d/${name}`))).toBe('old new')
  })

  it('takes no reply of the stub that an open file has left', async () => {
    const { rig, cluster, late, rebalance } = await grow('distribute', sets)
    const { top, ctx } = late.volume
    const below = late.process.graph.xlator(`${cluster.definition.name}-dht`)
    const fds = await rig.finish(Promise.all(NAMES.map(name => late.volume.open(`/d/${name}`))))
    const dict = new Dict().setString('user.mark', 'text')
    for (const fd of fds) good(await rig.finish(top.fsetxattr(ctx, { fd, dict, flags: 0 })))
    await rebalance()
    const [moved] = rootOf(cluster.brick(sets)).child('d').entries.keys()
    const fd = fds[NAMES.indexOf(moved)]
    const calls = [
      ['seek', { offset: 0, what: Seek.DATA }],
      ['fgetxattr', { name: 'user.mark' }],
      ['fsetxattr', { dict, flags: 0 }],
      ['fremovexattr', { name: 'user.mark' }],
      ['fsetattr', { stat: Object.assign(new Iatt(), { mode: 0o600 }), valid: SetAttr.MODE }],
      ['readv', { offset: 0, size: 10, flags: 0 }],
      ['writev', { offset: 0, data: Buffer.from('new'), flags: 0 }],
      ['fsync', { datasync: false }],
    ]
    const answered = []
    for (const [fop, args] of calls) {
      const errno = errnoOf(await rig.finish(below[fop](ctx, { fd, ...args })))
      if (errno !== Errno.ESTALE) answered.push([fop, errno])
    }
    expect(answered).toEqual([])
  })

  it('fails with ENOTCONN after 30 s, and leaves the layout alone', async () => {
    const { rig, cluster, library, rebalance } = await grow('distribute', sets)
    await rebalance()
    const directories = cluster.bricks.map(brick => rootOf(brick).child('d'))
    const layouts = () => directories.map(each => each.xattrs.get('trusted.glusterfs.dht'))
    const before = layouts()
    const [moved] = directories.at(-1).entries.keys()
    await expect(rig.finish(library.stat(`/d/${moved}`))).rejects.toMatchObject({
      code: 'ENOTCONN',
    })
    expect(layouts()).toEqual(before)
  })
})

it.each(['library', 'mount'])(
  'holds the reads and writes of new shards through the %s',
  async via => {
    const volumeOptions = { 'features.shard': 'on' }
    const plan = {
      ...makePlan(1, { shape: 'distribute' }),
      sets: 1,
      clients: 1,
      options: {},
      volumeOptions,
    }
    const rig = await DirectedVolume.start(plan)
    const late = via === 'mount' ? await rig.mount() : rig.client(0)
    const open = async path => {
      if (via === 'library') {
        const file = await new Volume({
          session: late.process.session,
          disconnect: async () => {},
        }).open(path, 'w+')
        return {
          write: at => file.write(Buffer.from('data'), 0, 4, at),
          read: async at => (await file.read(Buffer.alloc(4, 1), 0, 4, at)).buffer,
          sync: () => file.sync(),
        }
      }
      const task = new Task(late.mount.kernel)
      const fd = await task.open(path, OpenFlag.RDWR | OpenFlag.CREAT)
      return {
        write: at => task.fork().write(fd, Buffer.from('data'), at),
        read: at => task.fork().read(fd, 4, at),
        sync: () => task.fsync(fd),
      }
    }
    const files = await rig.finish(Promise.all(NAMES.slice(0, 6).map(name => open(`/${name}`))))
    for (const file of files) await rig.finish(file.write(40_000))
    await rig.pass(3000)
    await rig.addSubvolume([])
    await rig.rebalance()
    const calls = Promise.allSettled(
      files.flatMap(file => [file.write(10_000), file.read(20_000), file.sync()]),
    )
    await rig.pass(5000)
    await rig.finish(rig.cluster.update(late))
    expect((await rig.finish(calls)).flatMap(({ reason }) => reason?.message ?? [])).toEqual([])
    for (const file of files) {
      await rig.finish(file.sync())
      expect(String(await rig.finish(file.read(10_000)))).toBe('data')
    }
  },
)

it.each([0, 2])(
  "repeats no sharded fsync that has got a disk's error for block %i",
  async failing => {
    const plan = makePlan(1, { shape: 'distribute' })
    const rig = await DirectedVolume.start({
      ...plan,
      sets: 1,
      volumeOptions: { ...plan.volumeOptions, 'features.shard': 'on' },
    })
    const { volume, process } = rig.client(0)
    const { fd } = await rig.finish(volume.create('/f'))
    good(await rig.finish(volume.writeFd(fd, 'x'.repeat(3 * plan.blockBytes))))
    const [child] = process.graph.xlator(`${rig.cluster.definition.name}-dht`).distribution.children
    const { fsync } = child
    let blocks = 0
    child.fsync = async (ctx, args) => {
      const index = args.fd === fd ? 0 : ++blocks
      if (index === 1) return refusedUntilNextGraph()
      const reply = await fsync(ctx, args)
      return index === failing ? failure(Errno.EIO) : reply
    }
    expect(await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: false }))).toEqual(
      failure(Errno.EIO),
    )
  },
)

it('leaves no added replica without its writes', async () => {
  const plan = {
    ...makePlan(1, { shape: 'replica-2' }),
    sets: 1,
    clients: 1,
    options: {},
    volumeOptions: {},
  }
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const late = rig.client(0)
  await rig.finish(late.volume.write('/f', 'old'))
  const added = cluster.newBrick('gv0-client-2')
  const next = widened(
    changed(cluster.definition, { replicaCount: 3, bricks: [...cluster.definition.bricks, added] }),
  )
  const marker = await cluster.addDaemon('glfsheal', healVolfile(next))
  await rig.pass(1000)
  expect(await rig.finish(healersOf(marker.process.graph)[0].markEmpty(added.id))).toBeUndefined()
  cluster.stopClient(marker, true)
  cluster.publish(next)
  await cluster.startBrick(cluster.brickOf(added))
  await rig.pass(20_000)
  await rig.finish(late.volume.write('/f', 'longer'))
  await rig.finish(cluster.update(late))
  await rig.pass()
  expect(rootOf(cluster.brickOf(added)).child('f').content.cached.size).toBe(6)
})

it('deletes no shards of an open file that is on the new subvolume', async () => {
  const plan = {
    ...makePlan(1, { shape: 'distribute' }),
    sets: 1,
    clients: 2,
    volumeOptions: { 'features.shard': 'on' },
  }
  const rig = await DirectedVolume.start(plan)
  const late = rig.client(1).volume
  const removeLargeFile = async (volume, path) => {
    const { fd } = await rig.finish(volume.create(path))
    good(await rig.finish(volume.writeFd(fd, 'data', plan.blockBytes)))
    good(await rig.finish(volume.unlink(path)))
    return fd
  }
  // While this file is open, the late client repeats its sweep.
  await removeLargeFile(late, '/first')
  await rig.addSubvolume([rig.client(0)])
  const early = rig.client(0).volume
  good(await rig.finish(early.mkdir('/d')))
  const fds = []
  for (const name of NAMES) fds.push(await removeLargeFile(early, `/d/${name}`))
  await rig.pass(10_000)
  for (const fd of fds) {
    const read = early.top.readv(early.ctx, { fd, offset: plan.blockBytes, size: 4, flags: 0 })
    expect(String(good(await rig.finish(read)).data)).toBe('data')
  }
})

// Found by the torture test (seed 682155).
it.each(['library', 'mount'])(
  'holds the calls on a file that is being copied, through the %s',
  async via => {
    const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 1, clients: 1 }
    const rig = await DirectedVolume.start({ ...plan, options: {}, volumeOptions: {} })
    const { cluster } = rig
    const late = via === 'mount' ? await rig.mount() : rig.client(0)
    const library = new Volume({ session: late.process.session, disconnect: async () => {} })
    const open = async path => {
      if (via === 'library') {
        const file = await library.open(path, 'w+')
        return {
          open: async () => (await library.open(path, 'r+')).close(),
          stat: () => file.stat(),
          read: () => file.read(Buffer.alloc(4), 0, 4, 0),
          write: () => file.write(Buffer.from('data'), 0, 4, 0).then(() => file.sync()),
          truncate: () => file.truncate(4),
          chmod: () => file.chmod(0o600),
        }
      }
      const task = new Task(late.mount.kernel)
      const fd = await task.open(path, OpenFlag.RDWR | OpenFlag.CREAT)
      const opener = task.fork()
      return {
        open: async () => opener.close(await opener.open(path, OpenFlag.RDWR)),
        stat: () => task.fork().stat(fd),
        read: () => task.fork().read(fd, 4, 0),
        write: () => task.write(fd, Buffer.from('data'), 0).then(() => task.fsync(fd)),
        truncate: () => task.fork().truncate(fd, 4),
        chmod: () => task.fork().chmod(fd, 0o600),
      }
    }
    const files = await rig.finish(Promise.all(NAMES.map(name => open(`/${name}`))))
    for (const file of files) await rig.finish(file.write())
    await rig.addSubvolume([])

    const rebalancer = await rig.newRebalancer()
    const { children } = cluster.daemons.at(-1).process.graph.xlator('gv0-dht').distribution
    const { fsync } = children[1]
    const paused = Promise.withResolvers<void>()
    children[1].fsync = (ctx, args) => paused.promise.then(() => fsync(ctx, args))
    const running = rebalancer.run()
    await rig.pass(5000)
    const modes = NAMES.map(name => rootOf(cluster.brick(0)).child(name).mode & 0o7000)
    expect(modes).toContain(0o3000)

    const calls = Promise.allSettled(files.flatMap(file => Object.values(file).map(call => call())))
    await rig.pass(5000)
    paused.resolve()
    await rig.finish(cluster.update(late))
    await rig.finish(running)
    expect((await rig.finish(calls)).flatMap(({ reason }) => reason?.message ?? [])).toEqual([])
    for (const file of NAMES) expect(await rig.finish(late.volume.read(`/${file}`))).toBe('data')
  },
)

it('fails the appends, locks and xattr changes of a file that is being copied, at once', async () => {
  const { rig, cluster, late } = await grow('distribute')
  const { top, ctx } = late.volume
  const fds = await rig.finish(Promise.all(NAMES.map(name => late.volume.open(`/d/${name}`))))
  const rebalancer = await rig.newRebalancer()
  const { children } = cluster.daemons.at(-1).process.graph.xlator('gv0-dht').distribution
  const { fsync } = children[1]
  const paused = Promise.withResolvers<void>()
  children[1].fsync = (caller, args) => paused.promise.then(() => fsync(caller, args))
  const running = rebalancer.run()
  await rig.pass(5000)
  const directory = rootOf(cluster.brick(0)).child('d')
  const at = NAMES.findIndex(name => (directory.child(name).mode & 0o7000) === 0o3000)
  const fd = fds[at]
  const flock = {
    type: LockType.WRLCK,
    whence: 0,
    start: 0n,
    len: 1n,
    pid: 1,
    lkOwner: ctx.lkOwner,
  }
  const dict = new Dict().setString('user.mark', 'text')
  const calls = Promise.all([
    top.writev(ctx, {
      fd,
      offset: 3,
      data: Buffer.from('new'),
      flags: OpenFlag.APPEND | OpenFlag.SYNC,
    }),
    top.lk(ctx, { fd, command: LockCommand.SETLK, flock }),
    top.fsetxattr(ctx, { fd, dict, flags: 0 }),
  ])
  expect(await rig.endsWithin(1000, calls)).toBe(true)
  // The library and the mount would hold and repeat a refused call.
  for (const reply of await calls)
    expect([errnoOf(reply), isRefused(reply)]).toEqual([Errno.ENOTCONN, false])
  paused.resolve()
  await rig.finish(running)
})
