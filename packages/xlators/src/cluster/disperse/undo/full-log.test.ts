// Real bricks, whose undo logs take more than the 64 MiB that writers share.
import { Errno, failure, type Fd } from '@ashlar/core'
import { BrickSet, good, longOnly, SeededRandom, type SetGraph } from '@ashlar/testkit'
import { afterEach, expect, test } from 'vitest'
import { disperse } from '../index.ts'

const MiB = 1024 * 1024
const OPTIONS = { redundancy: '1', 'eager-lock-timeout': '60' }
const rng = new SeededRandom(1, 'content')
const [OLD, NEW] = [rng.bytes(MiB), rng.bytes(MiB)]
let bricks: BrickSet
let client: SetGraph

const range = (count: number) => [...Array(count).keys()]
const logBytes = () => bricks.brick(0).graph.xlator('posix')!.dump!().undoLogBytes as number
const write = (fd: Fd, data: Buffer, block: number) =>
  client.volume.top.writev(client.volume.ctx, { fd, data, offset: block * MiB, flags: 0 })

async function reopen(files: number): Promise<Fd[]> {
  await bricks.leave()
  client = await bricks.join(disperse, OPTIONS)
  return Promise.all(range(files).map(file => client.volume.open(`/f${file}`)))
}

async function start(files: number, blocks: number): Promise<Fd[]> {
  bricks = await BrickSet.start({ count: 3, posixOptions: () => ({ 'undo-log': 'sync' }) })
  client = await bricks.join(disperse, OPTIONS)
  for (const file of range(files)) {
    const { fd } = await client.volume.create(`/f${file}`)
    for (const block of range(blocks)) good(await write(fd, OLD, block))
  }
  return reopen(files)
}

async function holds(fd: Fd, data: Buffer, block: number): Promise<boolean> {
  const { top, ctx } = client.volume
  const reply = await top.readv(ctx, { fd, size: MiB, offset: block * MiB, flags: 0 })
  return good(reply).data.equals(data)
}

afterEach(() => bricks.stop())

longOnly(test)(
  'the records of a dead client outlast a full log and a restart',
  async () => {
    const [files, blocks] = [10, 16]
    const fds = await start(files, blocks)
    // Each client sends all its writes to one brick only, and dies.
    for (const file of fds.keys()) {
      const fd = (await reopen(files))[file]!
      let dead = false
      for (const index of range(3))
        client.faultInjector(index).interfere(fop => {
          dead ||= fop === 'writev'
          return (fop === 'writev' ? index !== 0 : dead) ? failure(Errno.ENOTCONN) : undefined
        })
      await write(fd, Buffer.concat(range(blocks).map(() => NEW)), 0)
    }
    await bricks.leave()
    await bricks.restart(0)
    expect(logBytes()).toBeGreaterThan(80 * MiB)
    for (const fd of await reopen(files))
      for (const block of range(blocks)) expect(await holds(fd, OLD, block)).toBe(true)
  },
  120_000,
)

test('overwrites of many files wait for room, and all succeed', async () => {
  // No lock is released while its writes wait, and these would store 100 MiB on each brick.
  const [files, blocks] = [50, 4]
  const fds = await start(files, blocks)
  let most = 0
  const overwrite = async (fd: Fd, block: number) => {
    good(await write(fd, NEW, block))
    most = Math.max(most, logBytes())
  }
  await Promise.all(range(blocks).flatMap(block => fds.map(fd => overwrite(fd, block))))
  expect(most).toBeGreaterThan(64 * MiB)
  expect(most).toBeLessThan(74 * MiB)
  for (const fd of fds) expect(await holds(fd, NEW, blocks - 1)).toBe(true)
}, 120_000)
