/** Locks that say that their file is being changed, over a real brick. */

import { randomUUID } from 'node:crypto'
import { readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { mkdtemp } from 'node:fs/promises'
import {
  COPY_TORN,
  type Ctx,
  Dict,
  EntrylkCommand,
  EntrylkType,
  entryLoc,
  Errno,
  failure,
  type Failure,
  type FopArgs,
  gfidFromBytes,
  gfidText,
  type Inode,
  LOCK_CHANGES,
  LOCK_CLEAN,
  LockCommand,
  LockType,
  type LookupReply,
  ROOT_GFID,
  SpecialPid,
  WITHOUT_LOCKED,
  Xattrop,
} from '@ashlar/core'
import { decodeCounters, encodeCounters, METADATA_START } from '@ashlar/formats'
import { errnoOf, good, scratchParent, TestVolume } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { posix } from '../../storage/posix/index.ts'
import { trustedSpace, UserSpace } from '../../storage/posix/xattr-space.ts'
import { locks } from '../locks/index.ts'
import { ChangingFiles } from './changing-files.ts'
import { index } from './index.ts'
import { TornFiles } from './torn-files.ts'

const DIRTY = 'trusted.afr.dirty'

let root: string
let volume: TestVolume
let writer: Ctx

async function start(): Promise<void> {
  volume = await TestVolume.start({
    brick: true,
    definitions: [posix, locks, index],
    volfile: `
volume p
  type storage/posix
  option directory ${root}
end-volume
volume l
  type features/locks
  subvolumes p
end-volume
volume i
  type features/index
  option index-base ${root}/.glusterfs/indices
  option xattrop-dirty-watchlist ${DIRTY}
  subvolumes l
end-volume`,
  })
  writer = { ...volume.ctx, client: 'writer', lkOwner: 'one' }
}

beforeEach(async () => {
  root = await mkdtemp(`${scratchParent()}/changing-`)
  await start()
  await volume.write('/f', 'data')
})
afterEach(async () => {
  await volume.stop()
  rmSync(root, { recursive: true })
})

async function lock(type: number, word?: string, ctx = writer): Promise<{ ok: true } | Failure> {
  return volume.top.inodelk(ctx, {
    loc: await volume.loc('/f'),
    domain: 'gv0-replicate-0',
    command: LockCommand.SETLK,
    flock: { type, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner: ctx.lkOwner },
    xdata: word === undefined ? undefined : new Dict().setInt(word, 1),
  })
}

const listed = (): string[] =>
  readdirSync(`${root}/.glusterfs/indices/dirty`).filter(name => !name.startsWith('dirty'))

async function count(data: number): Promise<number> {
  const dict = Dict.from({ [DIRTY]: encodeCounters([data, 0, 0]) })
  const args = { loc: await volume.loc('/f'), op: Xattrop.ADD_ARRAY, dict }
  return decodeCounters(good(await volume.top.xattrop(volume.ctx, args)).dict.getBytes(DIRTY))[0]
}

/** The counter that lookups tell, and the one that is stored. */
async function dirty(): Promise<[told: number, stored: number]> {
  const loc = await volume.loc('/f')
  const xdata = new Dict().setUint(DIRTY, 0)
  const reply = good(await volume.top.lookup(volume.ctx, { loc, xdata })) as LookupReply
  return [decodeCounters(reply.xdata?.getBytes(DIRTY))[0], await count(0)]
}

it('lists a file while it is changed, and writes no counter', async () => {
  good(await lock(LockType.WRLCK, LOCK_CHANGES))
  expect(listed()).toEqual([gfidText((await volume.stat('/f')).gfid)])
  expect(await dirty()).toEqual([1, 0])
  good(await lock(LockType.UNLCK, LOCK_CLEAN))
  expect(listed()).toEqual([])
  expect(await dirty()).toEqual([0, 0])
})

it('raises the counter when the lock is released without a post-op', async () => {
  good(await lock(LockType.WRLCK, LOCK_CHANGES))
  good(await lock(LockType.UNLCK))
  expect(await dirty()).toEqual([1, 1])
  expect(listed()).toHaveLength(1)
})

it('raises the counter when the client disconnects', async () => {
  good(await lock(LockType.WRLCK, LOCK_CHANGES))
  volume.graph.clientGone('another')
  expect(await dirty()).toEqual([1, 0])
  volume.graph.clientGone('writer')
  expect(await dirty()).toEqual([1, 1])
})

// The next sweep found no counter and crossed the file off, whose copies may differ.
it('keeps a file in the index whose counter could not be written, and raises it later', async () => {
  good(await lock(LockType.WRLCK, LOCK_CHANGES))
  vi.spyOn(trustedSpace, 'set').mockReturnValue(-Errno.EIO)
  vi.spyOn(UserSpace.prototype, 'set').mockReturnValue(-Errno.EIO)
  volume.graph.clientGone('writer')
  await new Promise(resolve => setImmediate(resolve))
  vi.restoreAllMocks()
  expect(await count(0)).toBe(0)
  expect(listed()).toHaveLength(1)
  expect(await dirty()).toEqual([1, 1])
  await count(-1)
  expect(listed()).toEqual([])
})

it('raises the counter when a killed brick restarts', async () => {
  good(await lock(LockType.WRLCK, LOCK_CHANGES))
  await volume.stop()
  await start()
  expect(await dirty()).toEqual([1, 1])
  await volume.stop()
  await start()
  expect(await dirty()).toEqual([1, 1])
})

it('raises the data counter when a brick restarts with a metadata counter set', async () => {
  const attributes = Dict.from({ [DIRTY]: encodeCounters([0, 1, 0]) })
  const args = { loc: await volume.loc('/f'), op: Xattrop.ADD_ARRAY, dict: attributes }
  good(await volume.top.xattrop(volume.ctx, args))
  good(await lock(LockType.WRLCK, LOCK_CHANGES))
  await volume.stop()
  await start()
  expect(await dirty()).toEqual([1, 1])
})

it('reports one change to the next lock holder, not two', async () => {
  good(await lock(LockType.WRLCK, LOCK_CHANGES))
  const loc = await volume.loc('/f')
  const flock = { type: LockType.WRLCK, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner: 'healer' }
  const wait = { loc, domain: 'gv0-replicate-0', command: LockCommand.SETLKW, flock }
  const look = { loc, xdata: new Dict().setUint(DIRTY, 0) }
  const healer: Ctx = { ...writer, client: 'healer', lkOwner: 'healer' }
  const looked = volume.top.compound(healer, {
    steps: [
      { fop: 'inodelk', args: wait },
      { fop: 'lookup', args: look },
    ],
  })
  volume.graph.clientGone('writer')
  const found = good(await looked).replies[1] as LookupReply
  expect(decodeCounters(found.xdata?.getBytes(DIRTY))[0]).toBe(1)
  expect(await dirty()).toEqual([1, 1])
})

it('raises the counter with the lock when the index accepts no more entries', async () => {
  const list = `${root}/.glusterfs/indices/dirty`
  rmSync(list, { recursive: true })
  writeFileSync(list, '')
  good(await lock(LockType.WRLCK, LOCK_CHANGES))
  expect(await dirty()).toEqual([1, 1])
  good(await lock(LockType.UNLCK, LOCK_CLEAN))
  expect(await dirty()).toEqual([0, 0])
  good(await lock(LockType.WRLCK, LOCK_CHANGES))
  good(await lock(LockType.UNLCK))
  expect(await dirty()).toEqual([1, 1])
})

it('grants no lock when neither the index nor the counter can record the change', async () => {
  const changing = new ChangingFiles(
    {
      inodes: volume.graph.inodes,
      key: () => DIRTY,
      add: () => 'refused',
      remove: () => undefined,
      raise: () => Promise.resolve(failure(Errno.ENOSPC)),
    },
    new TornFiles({ add: () => undefined, remove: () => undefined, all: () => [] }),
  )
  const args = {
    loc: await volume.loc('/f'),
    domain: 'gv0-replicate-0',
    command: LockCommand.SETLK,
    flock: { type: LockType.WRLCK, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner: 'one' },
    xdata: new Dict().setInt(LOCK_CHANGES, 1),
  }
  const call = (asked: FopArgs['inodelk']) =>
    volume.top.inodelk(writer, { ...asked, xdata: undefined })
  expect(errnoOf(await changing.lock(writer, args, call))).toBe(Errno.ENOSPC)
  good(await lock(LockType.WRLCK, undefined, { ...writer, lkOwner: 'two' }))
})

it('is not misled by a lock that was refused, or by the release of another one', async () => {
  const other: Ctx = { ...writer, lkOwner: 'two' }
  good(await lock(LockType.WRLCK, undefined, other))
  expect(errnoOf(await lock(LockType.WRLCK, LOCK_CHANGES))).toBe(Errno.EAGAIN)
  expect(listed()).toEqual([])
  good(await lock(LockType.UNLCK, undefined, other))
  good(await lock(LockType.WRLCK, LOCK_CHANGES))
  expect(errnoOf(await lock(LockType.UNLCK, undefined, other))).toBe(Errno.EINVAL)
  expect(await dirty()).toEqual([1, 0])
})

it('keeps a file in the index that has a dirty counter, is being changed, or both', async () => {
  good(await lock(LockType.WRLCK, LOCK_CHANGES))
  await count(1)
  await count(-1)
  expect(listed()).toHaveLength(1)
  await count(1)
  good(await lock(LockType.UNLCK, LOCK_CLEAN))
  expect(listed()).toHaveLength(1)
  good(await lock(LockType.WRLCK, LOCK_CHANGES))
  good(await lock(LockType.UNLCK, LOCK_CLEAN))
  expect(listed()).toHaveLength(1)
  await count(-1)
  expect(listed()).toEqual([])
})

/** The directory in which healers read the list. */
async function healersList(): Promise<Inode> {
  const name = 'glusterfs.xattrop_dirty_gfid'
  const view = gfidFromBytes(good(await volume.getxattr('/', name)).dict.getBytes(name) as Buffer)
  return volume.graph.inodes.obtain(view)
}

it('shows healers no file that is dirty for its lock alone', async () => {
  const shown = async (): Promise<[names: number, count: number]> => {
    const fd = volume.graph.anonymousFd(await healersList(), 0)
    const read = good(await volume.top.readdir(volume.ctx, { fd, size: 4096, offset: 0n }))
    const name = 'glusterfs.xattrop_dirty_count'
    const xdata = new Dict().setInt(WITHOUT_LOCKED, 1)
    const args = { loc: await volume.loc('/'), name, xdata }
    const count = good(await volume.top.getxattr(volume.ctx, args)).dict.getNumber(name)
    return [read.entries.length, count ?? -1]
  }
  good(await lock(LockType.WRLCK, LOCK_CHANGES))
  expect(listed()).toHaveLength(1)
  expect(await shown()).toEqual([0, 0])
  await count(1)
  expect(await shown()).toEqual([1, 1])
  await count(-1)
  expect(await shown()).toEqual([0, 0])
  good(await lock(LockType.UNLCK))
  await dirty()
  expect(await shown()).toEqual([1, 1])
})

it('lets no healer remove a file from the index while it is being changed', async () => {
  good(await lock(LockType.WRLCK, LOCK_CHANGES))
  const { inodes } = volume.graph
  const loc = entryLoc(await healersList(), listed()[0] as string, inodes.create())
  const remove = async () => volume.top.unlink(volume.ctx, { loc, xflags: 0 })
  expect(errnoOf(await remove())).toBe(Errno.EBUSY)
  expect(listed()).toHaveLength(1)
})

/** Locks a name of the root, or gives it back. */
async function lockName(
  command: number,
  owner: string,
  { domain = 'gv0-replicate-0', xdata, pid = 1 }: { domain?: string; xdata?: Dict; pid?: number },
): Promise<void> {
  const ctx: Ctx = { ...writer, lkOwner: owner, pid }
  const loc = await volume.loc('/')
  const args = { loc, domain, name: owner, command, type: EntrylkType.WRLCK, xdata }
  good(await volume.top.entrylk(ctx, args))
}

/** The same to change it. */
const changeName = (command: number, owner: string): Promise<void> =>
  lockName(command, owner, { xdata: new Dict().setInt(LOCK_CHANGES, 1) })

/** How often the root was marked for differing names. */
async function differingNames(): Promise<number> {
  const args = { loc: await volume.loc('/'), xdata: new Dict().setUint(DIRTY, 0) }
  const reply = good(await volume.top.lookup(volume.ctx, args)) as LookupReply
  return decodeCounters(reply.xdata?.getBytes(DIRTY))[2]
}

it('raises the counter of a directory when a client disconnects while changing its entries', async () => {
  await changeName(EntrylkCommand.LOCK, 'one')
  await changeName(EntrylkCommand.UNLOCK, 'one')
  volume.graph.clientGone('writer')
  expect(await differingNames()).toBe(0)
  await changeName(EntrylkCommand.LOCK, 'one')
  await changeName(EntrylkCommand.LOCK, 'two')
  volume.graph.clientGone('writer')
  expect(await differingNames()).toBe(1)
})

it('treats locks of GlusterFS clients as changes, but not those of healers and distribute', async () => {
  await lockName(EntrylkCommand.LOCK, 'one', { pid: -6 })
  await lockName(EntrylkCommand.LOCK, 'two', { domain: 'dht.entry.sync' })
  volume.graph.clientGone('writer')
  expect(await differingNames()).toBe(0)
  await lockName(EntrylkCommand.LOCK, 'three', {})
  volume.graph.clientGone('writer')
  expect(await differingNames()).toBe(1)
})

it('raises the counter when the brick is killed during entry changes, but not when it is stopped', async () => {
  await changeName(EntrylkCommand.LOCK, 'one')
  await changeName(EntrylkCommand.UNLOCK, 'one')
  await volume.stop()
  await start()
  expect(await differingNames()).toBe(0)
  await changeName(EntrylkCommand.LOCK, 'one')
  // A process that was killed has released nothing.
  await volume.stop()
  await start()
  expect(await differingNames()).toBe(1)
})

it('raises the counter of attributes when the brick is killed while they are changed', async () => {
  const loc = await volume.loc('/f')
  const flock = { type: LockType.WRLCK, whence: 0, start: METADATA_START, len: 0n, pid: 1 }
  const args = { loc, domain: 'gv0-replicate-0', command: LockCommand.SETLK }
  good(await volume.top.inodelk(writer, { ...args, flock: { ...flock, lkOwner: 'one' } }))
  // Killed: the list is as it was.
  const list = `${root}/.glusterfs/indices/recently-changed`
  const left = readdirSync(list).find(name => name === gfidText(loc.inode.gfid)) as string
  await volume.stop()
  writeFileSync(`${list}/${left}`, '')
  await start()
  const xdata = new Dict().setUint(DIRTY, 0)
  const reply = good(await volume.top.lookup(volume.ctx, { loc: await volume.loc('/f'), xdata }))
  expect(decodeCounters(reply.xdata?.getBytes(DIRTY))).toEqual([0, 1, 0])
})

it.each([
  ['DEFRAG', 1],
  ['GSYNCD', 1],
  ['SELF_HEALD', 0],
])('sets the counter of attributes that a dead %s has locked to %i', async (daemon, count) => {
  const loc = await volume.loc('/f')
  const flock = { type: LockType.WRLCK, whence: 0, start: METADATA_START, len: 0n, pid: 1 }
  const args = { loc, domain: 'gv0-replicate-0', command: LockCommand.SETLK }
  const ctx = { ...writer, pid: SpecialPid[daemon] }
  good(await volume.top.inodelk(ctx, { ...args, flock: { ...flock, lkOwner: 'one' } }))
  volume.graph.clientGone('writer')
  const xdata = new Dict().setUint(DIRTY, 0)
  const reply = good(await volume.top.lookup(volume.ctx, { loc: await volume.loc('/f'), xdata }))
  expect(decodeCounters(reply.xdata?.getBytes(DIRTY))[1]).toBe(count)
})

/** The brick ends, and finds that its machine has been started since. */
async function reboot(): Promise<void> {
  await volume.stop()
  const list = `${root}/.glusterfs/indices/unsynced-names`
  const [boot] = readdirSync(list).filter(
    name => !name.startsWith('unsynced') && name !== gfidText(ROOT_GFID),
  )
  renameSync(`${list}/${boot}`, `${list}/${randomUUID()}`)
  await start()
}

it('raises the counter when the machine has rebooted since entries were changed', async () => {
  await changeName(EntrylkCommand.LOCK, 'one')
  await changeName(EntrylkCommand.UNLOCK, 'one')
  await reboot()
  expect(await differingNames()).toBe(1)
})

async function isTorn(): Promise<boolean> {
  const args = { loc: await volume.loc('/f'), xdata: new Dict().setUint(DIRTY, 0) }
  return good(await volume.top.lookup(volume.ctx, args)).xdata?.has(COPY_TORN) === true
}

async function restart(): Promise<void> {
  await volume.stop()
  await start()
}

it('reports a power loss during a write until the file is healed', async () => {
  good(await lock(LockType.WRLCK, LOCK_CHANGES))
  await restart()
  expect(await isTorn()).toBe(false)
  await reboot()
  expect(await isTorn()).toBe(true)
  // Neither who writes on nor another start of the brick makes it whole.
  await count(1)
  await count(-1)
  await restart()
  expect(await isTorn()).toBe(true)
  await count(-1)
  await count(1)
  await restart()
  expect(await isTorn()).toBe(false)
})

it('drops the power loss record of a file that a healer has found deleted', async () => {
  const name = randomUUID()
  writeFileSync(`${root}/.glusterfs/indices/dirty/${name}`, '')
  await reboot()
  const torn = (): string[] => readdirSync(`${root}/.glusterfs/indices/torn`)
  expect(torn()).toContain(name)
  const loc = entryLoc(await healersList(), name, volume.graph.inodes.create())
  good(await volume.top.unlink(volume.ctx, { loc, xflags: 0 }))
  expect(torn()).not.toContain(name)
})
