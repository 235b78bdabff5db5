/** A client outside the pool has no special pid on the bricks, although it compares and heals like any other. */

import { Dict, inodeLoc, LockCommand, LockType, ROOT_CTX, SpecialPid, Xattrop } from '@ashlar/core'
import { EC_SYNCED_KEY, encodeDelta, JUST_REMOVED } from '@ashlar/formats'
import { expect, it } from 'vitest'
import { good } from '../../../test-volume.ts'
import { DirectedVolume } from '../../directed.ts'
import { makePlan } from '../../plan.ts'
import { differences, rootOf } from '../../stored.ts'

async function start(clients, volumeOptions) {
  const rig = await DirectedVolume.start({
    ...makePlan(1, { shape: 'replica-3' }),
    shape: 'dispersed',
    fileSystem: 'ext4',
    disperse: { redundancy: 1, undoLog: 'sync' },
    options: {},
    volumeOptions,
    clients,
  })
  const { cluster } = rig
  cluster.stopClient(cluster.healer, true)
  const outsider = await cluster.addOutsider()
  await rig.pass(1000)
  return { rig, cluster, outsider }
}

it.each([false, true])(
  "ignores the special pid of a plan's clients only if they are outsiders: %s",
  async hasOutsiders => {
    const rig = await DirectedVolume.start({ ...makePlan(1, { shape: 'replica-3' }), hasOutsiders })
    const { graph } = rig.client(0).process
    const { gfid } = await rig.finish(rig.client(0).volume.write('/file', ''))
    await rig.pass()
    // Only daemons may read this xattr.
    const args = { loc: inodeLoc(graph.inodes.obtain(gfid)), name: 'trusted.glusterfs.mdata' }
    const ctx = { ...ROOT_CTX, pid: SpecialPid.SELF_HEALD }
    const reply = await rig.finish(graph.xlator(rig.cluster.childName(0)).getxattr(ctx, args))
    expect(reply.ok).toBe(!hasOutsiders)
  },
)

it('heals a dispersed file that an untrusted client has marked after a power failure', async () => {
  // Each fragment then has its own mtime, so the comparison marks the file.
  const { rig, cluster, outsider } = await start(0, { 'features.ctime': 'off' })
  await rig.finish(outsider.volume.write('/file', 'content'))
  await rig.pass(5000)
  for (const brick of cluster.bricks) brick.disk.files.syncAll()
  cluster.stopBrick(1, true)
  await cluster.startBrick(1)
  await rig.pass()
  expect(differences(cluster).join()).toContain('is in the heal index')
  await rig.finish(cluster.startHealer())
  await rig.pass()
  expect(differences(cluster)).toEqual([])
})

// A brick of 0.4.0 takes the mark of an untrusted client's heal for that of a change.
it('heals a dispersed file whose mark a connected client holds without a lock', async () => {
  const { rig, cluster, outsider } = await start(0, {})
  const { gfid } = await rig.finish(outsider.volume.write('/file', 'content'))
  await rig.pass(5000)
  const { graph } = outsider.process
  for (const index of cluster.bricks.keys()) {
    const loc = inodeLoc(graph.inodes.obtain(gfid))
    const mark = { loc, op: Xattrop.ADD_ARRAY64, dict: encodeDelta({ dirty: [1, 0] }) }
    good(await rig.finish(graph.xlator(cluster.childName(index)).xattrop(ROOT_CTX, mark)))
  }
  expect(differences(cluster).join()).toContain('is in the heal index')
  await rig.finish(cluster.startHealer())
  await rig.pass()
  expect(differences(cluster)).toEqual([])
})

it.each([
  [SpecialPid.SELF_HEALD, true],
  [0, false],
])(
  "keeps a dead appender's synced size only if an untrusted client's mark is that of a heal: pid %d",
  async (pid, isKept) => {
    const { rig, cluster, outsider } = await start(1, {})
    const writer = rig.client(0)
    const { gfid } = await rig.finish(writer.volume.write('/file', 'content'))
    cluster.stopClient(writer, true)
    await rig.pass(1000)
    const { xattrs } = rootOf(cluster.brick(0)).child('file')
    expect(xattrs.has(EC_SYNCED_KEY)).toBe(true)
    const { graph } = outsider.process
    const mark = {
      loc: inodeLoc(graph.inodes.obtain(gfid)),
      op: Xattrop.ADD_ARRAY64,
      dict: encodeDelta({ dirty: [1, 0] }),
    }
    good(await rig.finish(graph.xlator(cluster.childName(0)).xattrop({ ...ROOT_CTX, pid }, mark)))
    expect(xattrs.has(EC_SYNCED_KEY)).toBe(isKept)
  },
)

it.each([
  [SpecialPid.SELF_HEALD, false],
  [0, true],
])(
  "reports an untrusted client's unlink as a deletion unless it is that of a heal: pid %d",
  async (pid, isDeleted) => {
    const { rig, cluster, outsider } = await start(0, {})
    const { gfid } = await rig.finish(outsider.volume.write('/file', 'content'))
    await rig.pass(5000)
    const { graph } = outsider.process
    const child = graph.xlator(cluster.childName(0))
    const loc = await rig.finish(outsider.volume.present('/file'))
    good(await rig.finish(child.unlink({ ...ROOT_CTX, pid }, { loc, xflags: 0 })))
    const xdata = new Dict().setInt(JUST_REMOVED, 1)
    const reply = await rig.finish(
      child.lookup(ROOT_CTX, { loc: inodeLoc(graph.inodes.obtain(gfid)), xdata }),
    )
    expect([reply.ok, reply.xdata?.has(JUST_REMOVED) === true]).toEqual([false, isDeleted])
  },
)

// Found by simulation (seed 4314789): one heal's unlink waited for another heal, which waited for its lock.
it.each([
  { holder: SpecialPid.SELF_HEALD, remover: 0, waits: false },
  { holder: 0, remover: SpecialPid.SELF_HEALD, waits: false },
  { holder: 0, remover: 0, waits: true },
])(
  "an unlink waits for an untrusted client's lock only if no heal takes part: %j",
  async ({ holder, remover, waits }) => {
    const rig = await DirectedVolume.start({
      ...makePlan(1, { shape: 'replica-3' }),
      ...{ clients: 2, hasOutsiders: true },
    })
    const [one, other] = [0, 1].map(index => rig.client(index).volume)
    const childOf = ({ graph }) => graph.xlator(rig.cluster.childName(0))
    await rig.finish(one.write('/file', 'content'))
    await rig.pass(5000)
    const ctx = { ...ROOT_CTX, pid: holder, lkOwner: 'holder' }
    const lock = {
      loc: await rig.finish(one.present('/file')),
      domain: 'gv0-replicate-0',
      command: LockCommand.SETLK,
      flock: { type: LockType.WRLCK, whence: 0, start: 0n, len: 0n, pid: 0, lkOwner: ctx.lkOwner },
    }
    const loc = await rig.finish(other.present('/file'))
    good(await rig.finish(childOf(one).inodelk(ctx, lock)))
    const removal = childOf(other).unlink({ ...ROOT_CTX, pid: remover }, { loc, xflags: 0 })
    expect(await rig.endsWithin(5000, removal)).toBe(!waits)
    expect(rootOf(rig.cluster.brick(0)).entries.has('file')).toBe(waits)
  },
)
