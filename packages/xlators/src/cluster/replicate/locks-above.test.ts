import { Errno, type Fd, type Flock, LockCommand, LockType } from '@ashlar/core'
import { BrickSet, good, type SetGraph, until } from '@ashlar/testkit'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { replicate } from './index.ts'

const ASKED_MS = 5000

let bricks: BrickSet
let holder: SetGraph
let other: SetGraph
beforeEach(async () => {
  bricks = await BrickSet.start({ count: 3 })
  holder = await bricks.join(replicate)
  other = await bricks.join(replicate)
  await bricks.write('/file', '')
})
afterEach(() => bricks.stop())

function lock({ volume }: SetGraph, fd: Fd, command: number, type: number = LockType.WRLCK) {
  const flock: Flock = { type, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner: '01' }
  return volume.top.lk({ ...volume.ctx, lkOwner: '01' }, { fd, command, flock })
}

describe('a file lock', () => {
  // Found with programs that count up a number under a lock while brick after brick is killed.
  it('is granted to a waiter while one brick returned and another went down', async () => {
    const held = await holder.volume.open('/file')
    const wanted = await other.volume.open('/file')
    await other.cut(2)
    good(await lock(holder, held, LockCommand.SETLK))
    let asked = 0
    other.faultInjector(0).interfere(fop => {
      if (fop === 'lk') asked++
      return undefined
    })
    const waiting = lock(other, wanted, LockCommand.SETLKW)
    await until('it waits', ASKED_MS, () => asked === 2)
    await other.reconnect(2)
    await other.cut(1)
    good(await lock(holder, held, LockCommand.SETLK, LockType.UNLCK))
    good(await waiting)
    expect(await lock(holder, held, LockCommand.SETLK)).toMatchObject({ errno: Errno.EAGAIN })
    for (const fd of [held, wanted]) fd.unref()
  })

  // Found the same way: who wanted the lock next waited until the file was closed.
  it('is not reacquired on a brick that was down when it was released', async () => {
    const [held, wanted] = [await holder.volume.open('/file'), await other.volume.open('/file')]
    good(await lock(holder, held, LockCommand.SETLK))
    await holder.cut(1)
    good(await lock(holder, held, LockCommand.SETLK, LockType.UNLCK))
    await holder.reconnect(1)
    good(await lock(other, wanted, LockCommand.SETLK))
    for (const fd of [held, wanted]) fd.unref()
  })

  it('is not reacquired when its file was closed meanwhile', async () => {
    const [held, wanted] = [await holder.volume.open('/file'), await other.volume.open('/file')]
    const closed = await holder.volume.open('/file')
    good(await lock(holder, held, LockCommand.SETLK))
    await holder.cut(1)
    good(await holder.volume.top.flush({ ...holder.volume.ctx, lkOwner: '01' }, { fd: closed }))
    await holder.reconnect(1)
    good(await lock(other, wanted, LockCommand.SETLK))
    for (const fd of [held, wanted, closed]) fd.unref()
  })

  // Found with two copies: both mounts had it when the brick that had granted it was lost.
  it('is also acquired on a brick that was down when it was taken', async () => {
    await holder.cut(2)
    const held = await holder.volume.open('/file')
    good(await lock(holder, held, LockCommand.SETLK))
    await holder.reconnect(2)
    const { top, ctx } = bricks.brick(2)
    const wanted = await bricks.brick(2).open('/file')
    const flock = { type: LockType.WRLCK, whence: 0, start: 0n, len: 0n, pid: 2, lkOwner: '02' }
    const ask = () =>
      top.lk({ ...ctx, lkOwner: '02' }, { fd: wanted, command: LockCommand.SETLK, flock })
    await until('the brick has it', ASKED_MS, async () => {
      const query = { fd: wanted, command: LockCommand.GETLK, flock }
      return good(await top.lk({ ...ctx, lkOwner: '02' }, query)).flock.type === LockType.WRLCK
    })
    expect(await ask()).toMatchObject({ errno: Errno.EAGAIN })
    good(await lock(holder, held, LockCommand.SETLK, LockType.UNLCK))
    good(await ask())
    for (const fd of [held, wanted]) fd.unref()
  })

  it('is reported although the first brick was down when it was taken', async () => {
    const held = await holder.volume.open('/file')
    const wanted = await other.volume.open('/file')
    await holder.cut(0)
    good(await lock(holder, held, LockCommand.SETLK))
    await holder.reconnect(0)
    const told = good(await lock(other, wanted, LockCommand.GETLK))
    expect(told.flock.type).toBe(LockType.WRLCK)
    for (const fd of [held, wanted]) fd.unref()
  })

  // Found with a number that is counted up under a lock by two clients, each of which had lost another brick.
  it.each([
    ['all copies were good', false],
    ['a copy was outdated', true],
  ])('shows its new owner the writes of the previous one, where %s', async (_when, outdated) => {
    const reader = await bricks.join(replicate, { 'read-subvolume-index': '0' })
    const { volume } = reader
    if (outdated) for (const index of [0, 1]) await bricks.blame(index, '/file', 2, [1, 0, 0])
    const [written, read] = [await holder.volume.open('/file'), await volume.open('/file')]
    await holder.cut(0)
    const look = async () =>
      good(await volume.top.readv(volume.ctx, { fd: read, size: 99, offset: 0, flags: 0 }))
    expect((await look()).data.toString()).toBe('')
    good(await lock(holder, written, LockCommand.SETLK))
    good(await holder.volume.writeFd(written, 'counted'))
    good(await lock(holder, written, LockCommand.SETLK, LockType.UNLCK))
    good(await lock(reader, read, LockCommand.SETLK))
    expect((await look()).data.toString()).toBe('counted')
    for (const fd of [written, read]) fd.unref()
  })
})
