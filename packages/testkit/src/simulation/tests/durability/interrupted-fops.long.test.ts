/** Interrupts each changing fop of one brick at each of its system calls, and inspects the disk. */

import { brickXlators } from '@ashlar/brick'
import {
  Dict,
  Errno,
  gfidFromBytes,
  gfidText,
  gfidToBytes,
  Iatt,
  INTERNAL_FOP,
  MODIFYING_FOPS,
  OpenFlag,
  ROOT_GFID,
  SetAttr,
  Xattrop,
} from '@ashlar/core'
import { encodeCounters } from '@ashlar/formats'
import * as sys from '@ashlar/sys/model'
import { afterEach, describe, expect, it } from 'vitest'
import { SeededRandom } from '../../../seeded-random.ts'
import { errnoOf, good, TestVolume } from '../../../test-volume.ts'
import { Timeline } from '../../timeline.ts'

const ROOT = '/disk'
const OWNER = 7
const INDICES = { 'trusted.afr.v-client-1': 'xattrop', 'trusted.afr.dirty': 'dirty' }
const VOLFILE = `
volume posix
  type storage/posix
  option directory ${ROOT}
end-volume
volume index
  type features/index
  option index-base ${ROOT}/.glusterfs/indices
  option xattrop-pending-watchlist trusted.afr.v-
  option xattrop-dirty-watchlist trusted.afr.dirty
  subvolumes posix
end-volume`

class OneBrick {
  timeline = new Timeline()
  random = new SeededRandom(1, 'brick')
  disk: sys.Machine
  volume: TestVolume
  process: { alive: boolean }

  constructor(type) {
    const clock = this.timeline.clock(() => true)
    // A power failure keeps nothing by chance.
    const dice = { integer: () => 0, chance: () => false }
    this.disk = new sys.Machine({ name: ROOT.slice(1), type, clock, dice })
  }

  async start() {
    const process = (this.process = { alive: true })
    this.disk.startProcess()
    const env = { clock: this.timeline.clock(() => process.alive), random: this.random }
    this.volume = await this.finish(
      TestVolume.start({ brick: true, definitions: brickXlators, volfile: VOLFILE, env }),
    )
    this.volume.ctx = { ...this.volume.ctx, uid: OWNER, gid: OWNER }
  }

  kill() {
    this.process.alive = false
    this.disk.killProcess()
  }

  /** Undefined if the process dies first. */
  async finish(call) {
    let isDone = false
    const end = () => (isDone = true)
    call.then(end, end)
    expect(
      await this.timeline.run(this.timeline.now + 60_000, () => isDone || !this.process.alive),
    ).toBe(true)
    return this.process.alive ? call : undefined
  }

  /** The broken invariants of an object, and of all below it. */
  damage(path, inode = this.disk.files.root.child(path)) {
    const stored = inode.xattrs.get('trusted.gfid')
    if (stored === undefined) return [`${path} has no gfid`]
    const gfid = gfidText(gfidFromBytes(stored))
    const handle = new sys.Stat()
    sys.statat(
      sys.AT_FDCWD,
      `${ROOT}/.glusterfs/${gfid.slice(0, 2)}/${gfid.slice(2, 4)}/${gfid}`,
      handle,
      inode.isDirectory,
    )
    const lacks = {
      handle: handle.ino !== inode.ino,
      owner: inode.uid !== OWNER,
      'setgid bit': inode.isDirectory && path.endsWith('/setgid') && (inode.mode & 0o2000) === 0,
      'index entry': Object.entries(INDICES).some(
        ([key, index]) =>
          inode.xattrs.get(key)?.some(Boolean) &&
          !sys.existsSync(`${ROOT}/.glusterfs/indices/${index}/${gfid}`),
      ),
    }
    return [
      ...Object.keys(lacks).flatMap(part => (lacks[part] ? `${path} has no ${part}` : [])),
      ...[...inode.entries].flatMap(([name, entry]) => this.damage(`${path}/${name}`, entry.inode)),
    ]
  }
}

/** Creates the objects of one case in the new directory `home`, and returns arguments for them. */
async function fixtures(volume: TestVolume, home) {
  good(await volume.mkdir(home))
  const free = name => volume.free(`${home}/${name}`)
  const file = async (name, mode = 0o644) => {
    await volume.write(`${home}/${name}`, mode === 0o1000 ? '' : 'data', mode)
    return free(name)
  }
  const inode = async () => {
    await file('f')
    good(await volume.setxattr(`${home}/f`, { 'user.old': Buffer.from('x') }))
    return { loc: await volume.loc(`${home}/f`) }
  }
  const loc = await free('new')
  const flags = OpenFlag.RDWR | OpenFlag.CREAT
  return {
    free,
    file,
    inode,
    creating: { loc, mode: 0o104755, umask: 0, rdev: 0, xdata: volume.fresh() },
    opening: () => ({ flags, fd: volume.graph.openFd(loc.inode, { flags, pid: 1 }) }),
    open: async () => (await inode(), { fd: await volume.open(`${home}/f`) }),
    directory: async name => (good(await volume.mkdir(`${home}/${name}`)), free(name)),
    async blamed() {
      const target = await inode()
      good(await volume.top.xattrop(volume.ctx, { ...target, ...counters(1) }))
      return target
    },
  }
}

function counters(by) {
  const dict = new Dict()
  for (const key of Object.keys(INDICES)) dict.setBytes(key, encodeCounters([by, 0, 0]))
  return { op: Xattrop.ADD_ARRAY, dict }
}

const RANGE = { offset: 1, length: 9, flags: 0 }
/** The fops that have a variant for descriptors. */
const PAIRS = {
  truncate: { offset: 1 },
  setattr: { valid: SetAttr.MODE | SetAttr.MTIME, stat: new Iatt() },
  setxattr: { dict: Dict.from({ 'user.new': Buffer.from('x') }), flags: 0 },
  removexattr: { name: 'user.old' },
  xattrop: counters(1),
}

/** The first word is the fop. */
// biome-ignore format: a table
const CASES = {
  create: on => ({ ...on.creating, ...on.opening() }),
  mknod: on => ({ ...on.creating, mode: 0o010644 }),
  'mknod over a linkto file': async on => ({ ...on.creating, loc: await on.file('l', 0o1000), xdata: on.creating.xdata.setInt('force-replace', 1) }),
  'mknod of a known gfid': async on => ({ ...on.creating, xdata: new Dict().setInt(INTERNAL_FOP, 1).setGfid('gfid-req', (await on.inode()).loc.gfid) }),
  mkdir: async on => ({ ...on.creating, loc: await on.free('setgid'), mode: 0o2755 }),
  symlink: on => ({ ...on.creating, target: 'f' }),
  link: async on => ({ oldloc: (await on.inode()).loc, newloc: on.creating.loc }),
  'unlink of a blamed file': async on => (await on.blamed(), { loc: await on.free('f'), xflags: 0 }),
  'unlink of an open file': async on => (await on.open(), { loc: await on.free('f'), xflags: 0 }),
  rmdir: async on => ({ loc: await on.directory('d'), xflags: 0 }),
  'rename over a file': async on => ({ oldloc: await on.file('f'), newloc: await on.file('g') }),
  // In this order, the record of the last mkdir does not name the target.
  'rename over a directory': async on => ({ newloc: await on.directory('e'), oldloc: await on.directory('d') }),
  'xattrop that clears a blame': async on => ({ ...(await on.blamed()), ...counters(-1) }),
  writev: async on => ({ ...(await on.open()), ...RANGE, data: Buffer.from('new data') }),
  copy_file_range: on => on.open().then(({ fd }) => ({ source: fd, target: fd, sourceOffset: 0, targetOffset: 4, length: 4, flags: 0 })),
}
for (const fop of ['fallocate', 'discard', 'zerofill'])
  CASES[fop] = async on => ({ ...(await on.open()), ...RANGE })
for (const [fop, args] of Object.entries(PAIRS)) {
  CASES[fop] = async on => ({ ...(await on.inode()), ...args })
  CASES[`f${fop}`] = async on => ({ ...(await on.open()), ...args })
}

/** XFS and ext4 keep a prefix of the changes, so a commit before each call gives all their states. */
const FAULTS = {
  'a kill': { strike: () => {} },
  'a power failure': {
    strike(disk) {
      disk.files.commitJournal()
      disk.losePower()
    },
  },
  'a power failure after syncs on btrfs': {
    type: 'btrfs',
    strike(disk, directory) {
      for (const { inode } of [{ inode: directory }, ...directory.entries.values()])
        disk.files.sync(inode, disk.files.serial, false)
      disk.losePower()
    },
  },
  'one EIO': { errno: Errno.EIO },
  'lasting EIO': { errno: Errno.EIO, lasts: true },
  'one ENOSPC': { errno: Errno.ENOSPC },
  'lasting ENOSPC': { errno: Errno.ENOSPC, lasts: true },
}

/** Runs a fop whose call number `at` meets the fault. */
async function interrupt(brick: OneBrick, name, { strike, errno, lasts }, at) {
  const { disk, volume } = brick
  const args = await brick.finish(fixtures(volume, `/${at}`).then(CASES[name]))
  disk.files.syncAll()
  const admit = disk.admit.bind(disk)
  let calls = 0
  disk.admit = access => {
    const counts = errno === Errno.EIO || (access !== 'inspect' && access !== 'read')
    if (!counts || (lasts ? calls++ < at : calls++ !== at)) return admit(access)
    if (errno !== undefined) return -errno
    strike(disk, disk.files.root.child(`${at}`))
    brick.kill()
    return admit(access)
  }
  const reply = await brick.finish(volume.top[name.split(' ')[0]](volume.ctx, args))
  disk.admit = admit
  return { reply, isStruck: calls > at }
}

afterEach(() => sys.Machine.reset())

it('has a case for every changing fop', () => {
  expect(new Set(Object.keys(CASES).map(name => name.split(' ')[0]))).toEqual(MODIFYING_FOPS)
})

describe.each(Object.entries(FAULTS))('%s', (_, fault) => {
  it.each(Object.keys(CASES))('leaves every name complete at each call of %s', async name => {
    const brick = new OneBrick(fault.type ?? 'xfs')
    await brick.start()
    for (let at = 0; ; at++) {
      const { reply, isStruck } = await interrupt(brick, name, fault, at)
      if (!isStruck) return expect([errnoOf(reply), at > 0]).toEqual([0, true])
      if (reply === undefined) await brick.start()
      else expect([0, fault.errno], `call ${at}`).toContain(errnoOf(reply))
      good(await brick.finish(brick.volume.lookup('/')))
      // A full disk must accept a blame. The brick retries an index entry that the disk has refused.
      if (reply !== undefined && name.endsWith('xattrop'))
        await brick.timeline.run(brick.timeline.now + 10_000)
      expect(brick.damage(`${at}`), `call ${at}`).toEqual([])
    }
  })
})

it.each([
  [Errno.EIO, Errno.EIO],
  [Errno.ENOSPC, 0],
])(
  'serves no unfinished directory while errno %i prevents its removal',
  async (errno, ofOthers) => {
    const brick = new OneBrick('xfs')
    await brick.start()
    const { disk } = brick
    const admit = disk.admit.bind(disk)
    disk.admit = access =>
      access === 'change' && disk.files.root.child('d') ? -errno : admit(access)
    expect(errnoOf(await brick.volume.mkdir('/d'))).toBe(errno)
    expect(errnoOf(await brick.volume.lookup('/d', brick.volume.fresh()))).toBe(Errno.EIO)
    expect(errnoOf(await brick.volume.lookup('/'))).toBe(ofOthers)
    await brick.finish(brick.volume.stop())
    disk.admit = admit
    await brick.start()
    expect(disk.files.root.child('d')).toBeUndefined()
  },
)

it('repairs the entry that release 0.4.0 has recorded', async () => {
  const brick = new OneBrick('xfs')
  for (const name of ['.glusterfs', 'd']) sys.mkdirSync(`${ROOT}/${name}`)
  const parts = [gfidToBytes(brick.random.uuid()), gfidToBytes(ROOT_GFID), Buffer.from('d')]
  sys.writeFileSync(`${ROOT}/.glusterfs/changing-name`, Buffer.concat(parts, 288))
  await brick.start()
  expect(sys.readdirSync(ROOT)).toEqual(['.glusterfs'])
})

it("keeps a directory's handle when a create fails for having its gfid", async () => {
  const brick = new OneBrick('xfs')
  await brick.start()
  const xdata = brick.volume.fresh()
  good(await brick.volume.mkdir('/d', 0o755, xdata))
  expect(errnoOf(await brick.volume.mknod('/f', 0o100644, xdata))).toBe(Errno.EEXIST)
  expect(brick.damage('d')).toEqual([])
})
