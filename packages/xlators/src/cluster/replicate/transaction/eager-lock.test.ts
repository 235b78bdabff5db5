import { Errno, failure, LockCommand, LockType, SetAttr } from '@ashlar/core'
import { decodeCounters, METADATA_START } from '@ashlar/formats'
import { BrickSet, errnoOf, good, type SetGraph, until } from '@ashlar/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { replicate } from '../index.ts'

const LEFT_MS = 8000
const DOMAIN = 'gv0-replicate-0'
const NOT_CONNECTED = failure(Errno.ENOTCONN)

let bricks: BrickSet
let client: SetGraph
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3 })
  client = await bricks.join(replicate, { 'quorum-type': 'auto' })
  await bricks.write('/file', 'content')
})
afterEach(() => bricks.stop())

/** The counter of data on a brick. */
function dataCounter(index: number, accused: number | 'dirty'): number {
  const key = accused === 'dirty' ? accused : bricks.childName(accused)
  return decodeCounters(bricks.xattr(index, '/file', `trusted.afr.${key}`))[0]
}

async function write(text: string): Promise<void> {
  const fd = await client.volume.open('/file')
  good(await client.volume.writeFd(fd, text))
  fd.unref()
}

/** Another client takes or gives back the file's lock on one brick; `start`: that of its data, or of its attributes. */
async function othersLock(type: number, index = 1, start = 0n): Promise<void> {
  const { top, ctx } = bricks.brick(index)
  const loc = await bricks.brick(index).loc('/file')
  const flock = { type, whence: 0, start, len: 0n, pid: 1, lkOwner: 'other' }
  const command = LockCommand.SETLK
  good(await top.inodelk({ ...ctx, lkOwner: 'other' }, { loc, domain: DOMAIN, command, flock }))
}

// Found by simulation: some had done it before everybody's lock was there, and were called clean.
it('leaves bricks dirty that ran a contended write whose retry failed', async () => {
  await othersLock(LockType.WRLCK)
  const fd = await client.volume.open('/file')
  const writing = client.volume.writeFd(fd, 'changed')
  await until('it is done there', LEFT_MS, async () => {
    return (await bricks.brick(2).read('/file')) === 'changed'
  })
  await client.cut(0)
  await client.cut(1)
  expect(errnoOf(await writing)).toBe(Errno.ENOTCONN)
  fd.unref()
  await until('the lock is left', LEFT_MS, () => othersLock(LockType.WRLCK, 2).then(() => true))
  expect(dataCounter(2, 'dirty')).toBe(1)
})

// Found by simulation: the brick had lost what it had not synced, synced the rest, and was clean.
it('blames a brick that disconnected under the eager lock, though it is back', async () => {
  await write('changed')
  await client.cut(2)
  await client.reconnect(2)
  await until('the lock is left', LEFT_MS, () => dataCounter(0, 'dirty') === 0)
  expect([dataCounter(0, 2), dataCounter(1, 2)]).toEqual([1, 1])
  // Without its lock nobody but a healer may say that it is clean.
  expect(dataCounter(2, 'dirty')).toBe(1)
})

// Found by simulation: both took back what one had raised, and −1 was never healed.
it('does not lower a dirty counter that self-heal cleared during the wait for the lock', async () => {
  await othersLock(LockType.WRLCK)
  const writing = write('changed')
  await until('dirty is raised', LEFT_MS, () => dataCounter(2, 'dirty') === 1)
  await bricks.blame(2, '/file', 'dirty', [-1, 0, 0])
  await othersLock(LockType.UNLCK)
  await writing
  await until('the lock is left', LEFT_MS, () => dataCounter(0, 'dirty') === 0)
  await until('there, too', LEFT_MS, () => dataCounter(2, 'dirty') === 0)
})

// Found by simulation: copies that are outdated did what the only good one could not, and blamed it.
it('acknowledges no change that reached no good replica', async () => {
  for (const accused of [0, 1]) {
    await bricks.blame(2, '/file', accused, [1, 1, 0])
    await bricks.blame(2, '/', accused, [0, 0, 1])
  }
  const changing = new Set(['writev', 'setattr', 'mkdir'])
  client.faultInjector(2).interfere(fop => (changing.has(fop) ? failure(Errno.ENOSPC) : undefined))
  const fd = await client.volume.open('/file')
  expect(errnoOf(await client.volume.writeFd(fd, 'changed'))).toBe(Errno.ENOSPC)
  fd.unref()
  expect(errnoOf(await client.volume.setattr('/file', SetAttr.MODE, { mode: 0o600 }))).toBe(
    Errno.ENOSPC,
  )
  expect(errnoOf(await client.volume.mkdir('/directory'))).toBe(Errno.ENOSPC)
  for (const path of ['/file', '/']) {
    const key = `trusted.afr.${bricks.childName(2)}`
    expect(decodeCounters(bricks.xattr(0, path, key)), path).toEqual([0, 0, 0])
  }
})

it('leaves a brick dirty that ran a contended metadata change whose retry failed', async () => {
  await othersLock(LockType.WRLCK, 1, METADATA_START)
  const changing = client.volume.setattr('/file', SetAttr.MODE, { mode: 0o600 })
  await until('it is done there', LEFT_MS, async () => {
    return ((await bricks.brick(2).stat('/file')).mode & 0o777) === 0o600
  })
  await client.cut(0)
  await client.cut(1)
  expect(errnoOf(await changing)).toBe(Errno.ENOTCONN)
  expect(decodeCounters(bricks.xattr(2, '/file', 'trusted.afr.dirty'))).toEqual([0, 1, 0])
})

// Found by simulation: one brick had the change and the others not, and nothing said so.
it('leaves bricks dirty after a metadata change that missed quorum', async () => {
  for (const index of [0, 1])
    client
      .faultInjector(index)
      .interfere(fop => (fop === 'setattr' ? failure(Errno.EIO) : undefined))
  expect(errnoOf(await client.volume.setattr('/file', SetAttr.MODE, { mode: 0o600 }))).toBe(
    Errno.EIO,
  )
  expect(decodeCounters(bricks.xattr(2, '/file', 'trusted.afr.dirty'))).toEqual([0, 1, 0])
})

// Found by simulation: in a volume with an arbiter nobody had the data any more.
it('does not blame the only good replica for a failed fsync', async () => {
  for (const accused of [0, 1]) await bricks.blame(2, '/file', accused, [1, 0, 0])
  client.faultInjector(2).interfere(fop => (fop === 'fsync' ? failure(Errno.EIO) : undefined))
  await write('changed')
  const flock = { type: LockType.WRLCK, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner: 'other' }
  const { top, ctx } = bricks.brick(0)
  const loc = await bricks.brick(0).loc('/file')
  const command = LockCommand.SETLKW
  await top.inodelk({ ...ctx, lkOwner: 'other' }, { loc, domain: DOMAIN, command, flock })
  expect([dataCounter(0, 2), dataCounter(1, 2)]).toEqual([0, 0])
  // The brick has written its counter when the lock is given back, which nobody waits for on the third.
  for (const index of [0, 2])
    await until('it is dirty', LEFT_MS, () => dataCounter(index, 'dirty') === 1)
})

it('continues without a disconnected brick, and waits for no fsync', async () => {
  const fd = await client.volume.open('/file')
  good(await client.volume.writeFd(fd, 'before'))
  for (const index of [0, 2]) {
    client
      .faultInjector(index)
      .interfere(fop => (fop === 'fsync' ? new Promise(() => {}) : undefined))
  }
  await client.cut(1)
  good(await client.volume.writeFd(fd, 'behind'))
  expect([dataCounter(0, 1), dataCounter(2, 1)]).toEqual([1, 1])
  for (const index of [0, 2]) client.faultInjector(index).interfere(undefined)
  fd.unref()
})

// Found by simulation: nobody said who had lost it, and a heal chose that copy.
it('blames a brick that may have lost unsynced writes, though only one replica is left', async () => {
  await client.cut(0)
  await write('changed')
  await client.cut(2)
  await until('it is blamed', LEFT_MS, () => dataCounter(1, 2) === 1)
})

// Otherwise its own power loss would leave a blame of the only brick that has the data.
it('syncs the last replica before it blames a disconnected brick', async () => {
  await client.cut(0)
  const fd = await client.volume.open('/file')
  good(await client.volume.writeFd(fd, 'changed'))
  const blameAtSync: number[] = []
  client.faultInjector(1).interfere(fop => {
    if (fop === 'fsync') blameAtSync.push(dataCounter(1, 2))
  })
  await client.cut(2)
  await until('it is blamed', LEFT_MS, () => dataCounter(1, 2) === 1)
  expect(blameAtSync[0]).toBe(0)
  fd.unref()
})

// Found by simulation: a write was under way, and failed; nobody said who had lost the one before it.
it('blames a brick that may have lost unsynced writes, though its disconnect fails a write', async () => {
  await client.cut(0)
  const fd = await client.volume.open('/file')
  good(await client.volume.writeFd(fd, 'changed'))
  client
    .faultInjector(2)
    .interfere(fop => (fop === 'writev' ? client.cut(2).then(() => NOT_CONNECTED) : undefined))
  expect(errnoOf(await client.volume.writeFd(fd, 'further'))).toBe(Errno.ENOTCONN)
  expect([dataCounter(1, 0), dataCounter(1, 2)]).toEqual([1, 1])
  fd.unref()
})

// An fallocate had failed with two of three bricks up: a heal had had the lock when the first came back.
it('includes a brick that came up during the wait for the lock', async () => {
  const fd = await client.volume.open('/file')
  await client.cut(0)
  await othersLock(LockType.WRLCK)
  const writing = client.volume.writeFd(fd, 'changed')
  await until('dirty is raised', LEFT_MS, () => dataCounter(2, 'dirty') === 1)
  await client.reconnect(0)
  await othersLock(LockType.UNLCK)
  good(await writing)
  let lost = false
  const losing = client.cut(2).then(() => (lost = true))
  while (!lost) good(await client.volume.writeFd(fd, 'again'))
  await losing
  fd.unref()
})

// Found by simulation: a brick had lost what it had not synced, and was read by who had not heard.
it('does not read from a brick that was blamed during the wait for the lock', async () => {
  const { volume } = await bricks.join(replicate, { 'quorum-type': 'auto', 'read-hash-mode': '0' })
  await bricks.overwrite(0, '/file', 'erased!')
  const fd = await volume.open('/file')
  await othersLock(LockType.WRLCK)
  const writing = volume.writeFd(fd, '!', 7)
  await until('dirty is raised', LEFT_MS, () => dataCounter(2, 'dirty') === 1)
  for (const index of [1, 2]) await bricks.blame(index, '/file', 0, [1, 0, 0])
  await othersLock(LockType.UNLCK)
  good(await writing)
  const read = good(await volume.top.readv(volume.ctx, { fd, size: 99, offset: 0, flags: 0 }))
  expect(read.data.toString()).toBe('content!')
  fd.unref()
})

// Found by simulation: two outdated copies were written, and all three blamed each other.
it('does not write when the only good replica disconnects during the wait for the lock', async () => {
  for (const index of [0, 2]) await bricks.blame(index, '/file', 1, [1, 0, 0])
  for (const index of [1, 2]) await bricks.blame(index, '/file', 0, [1, 0, 0])
  const fd = await client.volume.open('/file')
  await othersLock(LockType.WRLCK)
  const writing = client.volume.writeFd(fd, 'changed')
  await until('dirty is raised', LEFT_MS, () => dataCounter(2, 'dirty') === 1)
  await client.cut(2)
  await othersLock(LockType.UNLCK)
  expect(errnoOf(await writing)).toBe(Errno.EIO)
  expect([dataCounter(0, 2), dataCounter(1, 2)]).toEqual([0, 0])
  fd.unref()
})

// One that has the file is left: too few to change it, but nobody is to believe that it is gone.
it('does not report a file as deleted that a reconnected brick has only missed', async () => {
  const { volume } = client
  await client.cut(2)
  await volume.write('/new', 'content')
  const loc = await volume.loc('/new')
  await client.reconnect(2)
  await client.cut(0)
  expect(errnoOf(await volume.top.truncate(volume.ctx, { loc, offset: 1 }))).toBe(Errno.ENOTCONN)
})

it('syncs the acknowledged writes when a later write under the same lock gets no quorum', async () => {
  const fd = await client.volume.open('/file')
  client.faultInjector(0).interfere(fop => (fop === 'writev' ? failure(Errno.ENOSPC) : undefined))
  good(await client.volume.writeFd(fd, 'acknowledged'))
  client.faultInjector(1).interfere(fop => (fop === 'writev' ? failure(Errno.EIO) : undefined))
  const fops: string[] = []
  client.faultInjector(2).interfere(fop => void fops.push(fop))
  expect(errnoOf(await client.volume.writeFd(fd, 'failed', 100))).toBe(Errno.EIO)
  await until('the lock is released', LEFT_MS, () => fops.includes('inodelk'))
  expect(fops).toContain('fsync')
  await until('the unlock has left a dirty mark', LEFT_MS, () => dataCounter(2, 'dirty') === 1)
  fd.unref()
})
