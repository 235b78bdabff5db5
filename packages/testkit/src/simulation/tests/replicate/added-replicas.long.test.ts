/** Open files survive an add-brick from one brick to replica 3, although the empty bricks are a quorum. */

import { markForEmptyBricks } from '@ashlar/brick'
import { Errno, gfidText, OpenFlag, ROOT_GFID } from '@ashlar/core'
import { changed, clientVolfile, healVolfile, widened } from '@ashlar/glusterd/volumes'
import { describe, expect, test, vi } from 'vitest'
import { Task } from '../../../kernel/task.ts'
import { good } from '../../../test-volume.ts'
import { healersOf } from '../../cluster.ts'
import { withOptions } from '../../definition.ts'
import { DirectedVolume } from '../../directed.ts'
import { libraryOf } from '../../library-access.ts'
import { makePlan } from '../../plan.ts'
import { differences, pendingHeals, rootOf, treeOf } from '../../stored.ts'

const SQUASHED = { 'server.root-squash': 'on' }
/** The owner and user 65534 may read and write. */
const ACL =
  '02000000 01000600ffffffff 02000600feff0000 04000000ffffffff 10000600ffffffff 20000000ffffffff'

/** A mount and a library without the volume's password have a deleted and a renamed file open. */
async function start(options: Record<string, string>, arbiterCount = 0) {
  const volumeOptions = { 'performance.quick-read': 'off' }
  const plan = { ...makePlan(1, { shape: 'distribute' }), sets: 1, clients: 2, volumeOptions }
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const [{ process }, admin] = [rig.client(0), rig.client(1).volume]
  const { mount } = await rig.mount()
  const task = new Task(mount.kernel)
  const writes = options['features.read-only'] === undefined
  const [files, fds] = [[], []]
  const open = async (path: string) => {
    await rig.finish(admin.write(path, 'old', 0o666))
    files.push(await rig.finish(libraryOf(process.session).open(path, writes ? 'r+' : 'r')))
    fds.push(await rig.finish(task.open(path, writes ? OpenFlag.RDWR : OpenFlag.RDONLY)))
    await rig.pass(500)
  }
  const done = async call => good(await rig.finish(call))
  for (const path of ['/d', '/d/e']) await done(admin.mkdir(path))
  for (const path of ['/f', '/g']) await open(path)
  await done(admin.unlink('/f'))
  await done(admin.rename('/g', '/d/e/g'))
  cluster.brick(0).disk.files.syncAll()

  const added = [1, 2].map(index => cluster.newBrick(`gv0-client-${index}`))
  const bricks = [...cluster.definition.bricks, ...added]
  const next = widened(
    changed(withOptions(cluster.definition, options), {
      kind: 'replicate',
      replicaCount: 3,
      arbiterCount,
      bricks,
    }),
  )
  const glfsheal = async () => {
    const daemon = await cluster.addDaemon(
      'glfsheal',
      healVolfile(withOptions(next, { 'cluster.self-heal-daemon': 'off' })),
    )
    await rig.pass(1000)
    return healersOf(daemon.process.graph)[0]
  }
  let content = 'old'
  return {
    rig,
    cluster,
    admin,
    open,
    done,
    glfsheal,
    async addBricks() {
      const marker = await glfsheal()
      for (const { id } of added) expect(await rig.finish(marker.markEmpty(id))).toBeUndefined()
      for (const brick of added) {
        cluster.brickOf(brick).disk.enter()
        await rig.finish(
          markForEmptyBricks(process.env, brick.path, { kind: 'replicate', children: [brick.id] }),
        )
      }
      cluster.stopClient(cluster.daemons.at(-1), true)
      cluster.publish(next)
      for (const index of [1, 2]) await cluster.startBrick(index)
    },
    switchClients() {
      cluster.stopClient(rig.client(1), true)
      return Promise.all([process, mount].map(each => each.apply(clientVolfile(next, 'plain'))))
    },
    async useFiles() {
      for (const [n, file] of files.entries()) {
        const { buffer, bytesRead } = await rig.finish(file.read(Buffer.alloc(9), 0, 9, 0))
        expect(buffer.toString('utf8', 0, bytesRead)).toBe(content)
        expect(String(await rig.finish(task.read(fds[n], 9, 0)))).toBe(content)
        if (!writes) continue
        await rig.finish(task.write(fds[n], Buffer.from('+'), content.length))
        await rig.finish(task.fsync(fds[n]))
      }
      if (writes) content += '+'
    },
    async blackout() {
      for (const brick of cluster.bricks) cluster.stopBrick(brick, true)
      for (const brick of cluster.bricks) await cluster.startBrick(brick)
      await rig.pass(25_000)
    },
    async expectHealed() {
      await cluster.startHealer()
      await rig.pass(40_000)
      expect([...differences(cluster), ...cluster.bricks.flatMap(pendingHeals)]).toEqual([])
      cluster.stopBrick(0, true)
      await this.useFiles()
    },
  }
}

describe.each([
  ['ordinary clients, with an arbiter', {}, 1],
  ['squashed clients', SQUASHED, 0],
  ['read-only clients', { 'features.read-only': 'on', ...SQUASHED }, 0],
])('the open files of %s', (_, options, arbiters) => {
  test('need no self-heal daemon, and survive a blackout', async () => {
    const added = await start(options, arbiters)
    await added.addBricks()
    const switching = added.switchClients()
    const command = (await added.glfsheal()).createOpenFiles()
    expect(await added.rig.endsWithin(5000, Promise.all([switching, command]))).toBe(true)
    expect(await command).toBeUndefined()
    await added.useFiles()
    await added.blackout()
    await added.useFiles()
    await added.expectHealed()
  })
})

test.each(['a late volfile', 'a blackout', 'no other fault'])(
  'open files survive the death of the command and %s',
  async fault => {
    const added = await start(SQUASHED)
    await added.addBricks()
    if (fault === 'a blackout') await added.blackout()
    await added.cluster.startHealer()
    if (fault === 'a late volfile') await added.rig.pass(100_000)
    await added.rig.finish(added.switchClients())
    await added.useFiles()
    await added.expectHealed()
  },
)

test('the root stays blamed while the new replicas have no room for a deleted file', async () => {
  const added = await start(SQUASHED)
  const { rig, cluster } = added
  await added.addBricks()
  const refusals = [1, 2].map(index => {
    const { disk } = cluster.brick(index)
    const staging = rootOf(cluster.brick(index)).child('.glusterfs').child('unlink')
    const admit = disk.admit.bind(disk)
    return vi.spyOn(disk, 'admit').mockImplementation(access => {
      if (!staging.entries.has('.staged') || access === 'inspect') return admit(access)
      staging.entries.delete('.staged')
      return -Errno.ENOSPC
    })
  })
  await cluster.startHealer()
  await rig.pass(100_000)
  expect(rootOf(cluster.brick(1)).entries.has('d')).toBe(true)
  expect(pendingHeals(cluster.brick(0))).toContain(gfidText(ROOT_GFID))
  for (const refusal of refusals) refusal.mockRestore()
  await cluster.startHealer()
  await rig.finish(added.switchClients())
  await added.useFiles()
  await added.expectHealed()
})

test('the command also creates the files that late clients open meanwhile', async () => {
  const added = await start({})
  const { rig } = added
  await added.addBricks()
  const command = (await added.glfsheal()).createOpenFiles()
  await rig.pass(20_000)
  await added.open('/late')
  await added.done(added.admin.unlink('/late'))
  expect(await rig.finish(command)).toBeUndefined()
  await rig.pass(100_000)
  await added.blackout()
  await rig.finish(added.switchClients())
  await added.useFiles()
  await added.expectHealed()
})

test('the new replicas honour an ACL, and serve no empty file without the old one', async () => {
  const added = await start(SQUASHED)
  const { rig, cluster } = added
  const acl = Buffer.from(ACL.replaceAll(' ', ''), 'hex')
  await added.done(added.admin.setxattr('/d/e/g', { 'system.posix_acl_access': acl }))
  await added.addBricks()
  const switching = added.switchClients()
  const glfsheal = await added.glfsheal()
  await rig.finish(Promise.all([switching, glfsheal.createOpenFiles()]))
  await added.useFiles()
  cluster.stopBrick(0, true)
  await rig.pass(5000)
  cluster.timeline.clock(() => true).after(20_000, () => void cluster.startBrick(0))
  await added.useFiles()
})

test("a client's own heal waits for the last write of a client with the old volfile", async () => {
  const heals = ['data', 'metadata', 'entry'].map(kind => [`cluster.${kind}-self-heal`, 'on'])
  const added = await start(Object.fromEntries(heals))
  const { rig, cluster } = added
  await added.addBricks()
  const { volume } = await cluster.addClient()
  for (let count = 0; count < 3; count++) {
    await rig.pass(2000)
    await rig.finish(volume.read('/d/e/g'))
  }
  await added.useFiles()
  await rig.finish(added.admin.write('/d/e/late', 'late'))
  const switching = added.switchClients()
  const glfsheal = await added.glfsheal()
  await rig.finish(Promise.all([switching, glfsheal.createOpenFiles()]))
  await added.expectHealed()
})

test('no command gives up one of the two replicas of a deleted open file', async () => {
  const rig = await DirectedVolume.start({ ...makePlan(1, { shape: 'replica-3' }), clients: 1 })
  const { cluster } = rig
  const { volume } = rig.client(0)
  cluster.stopClient(cluster.healer, true)
  cluster.stopBrick(0, false)
  const { fd } = await rig.finish(volume.create('/f'))
  good(await rig.finish(volume.unlink('/f')))
  good(await rig.finish(volume.writeFd(fd, 'data')))
  await rig.pass(3000)
  cluster.network.set(rig.client(0).name, 'brick-0', 'cut')
  await cluster.startBrick(0)
  const idle = withOptions(cluster.definition, { 'cluster.self-heal-daemon': 'off' })
  const { process } = await cluster.addDaemon('glfsheal', healVolfile(idle))
  await rig.pass(3000)
  const count = async () =>
    (await rig.finish(healersOf(process.graph)[0].soleSourcesAmong(['gv0-client-1'], 5000))).count
  expect(await count()).toBe(1)
  await cluster.startHealer()
  await rig.pass(20_000)
  expect(await count()).toBe(0)
})

// Found by simulation (seed 4234269).
test('opens a file that one replica has missed, while another replica is new', async () => {
  const volumeOptions = { 'cluster.self-heal-daemon': 'off', 'performance.open-behind': 'off' }
  const plan = { ...makePlan(1, { shape: 'replica-3' }), clients: 1, options: {}, volumeOptions }
  const rig = await DirectedVolume.start(plan)
  const { cluster } = rig
  const { volume } = rig.client(0)
  good(await rig.finish(volume.mkdir('/d')))
  await rig.pass()
  cluster.stopBrick(0, false)
  await rig.finish(volume.write('/d/f', 'old'))
  const loc = await rig.finish(volume.loc('/d/f'))
  await cluster.startBrick(0)
  await rig.pass()
  await rig.finish(cluster.replaceBrick(1))
  await rig.pass()
  expect(cluster.bricks.map(brick => treeOf(brick).has('/d/f'))).toEqual([false, false, true])
  // A graph switch reopens the file so, without a lookup of its path.
  const flags = OpenFlag.RDWR
  const fd = volume.graph.openFd(loc.inode, { flags, pid: 0 })
  good(await rig.finish(volume.top.open(volume.ctx, { loc, fd, flags })))
  good(await rig.finish(volume.writeFd(fd.bind(), 'new', 3)))
  good(await rig.finish(volume.top.fsync(volume.ctx, { fd, datasync: false })))
  await rig.blackout()
  expect(await rig.finish(volume.read('/d/f'))).toBe('oldnew')
})
