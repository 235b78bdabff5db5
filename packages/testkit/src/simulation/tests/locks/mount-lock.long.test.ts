/** Only one mount at a time holds locks on a file whose name ends in `-shm`. */

import { LockCommand, LockType, OpenFlag } from '@ashlar/core'
import { describe, expect, it } from 'vitest'
import { Task } from '../../../kernel/task.ts'
import { good } from '../../../test-volume.ts'
import { withOptions } from '../../definition.ts'
import { DirectedVolume } from '../../directed.ts'
import { setLinks } from '../../lost-locks.ts'
import { MIGRATE_DATA } from '../../oracle/claims.ts'
import { makePlan, type Plan } from '../../plan.ts'
import { holdsData, rootOf } from '../../stored.ts'

/** The lock that each of SQLite's connections holds. */
const CONNECTED = { type: LockType.RDLCK, start: 128n, len: 1n }
/** A range up to this length ends at the kernel's last offset. */
const WHOLE = { type: LockType.WRLCK, start: 0n, len: 2n ** 63n }

async function start(changes: Partial<Plan> = {}, name = '/db-shm') {
  const plan = { ...makePlan(1, { shape: 'replica-3' }), options: {}, volumeOptions: {} }
  const rig = await DirectedVolume.start({ ...plan, clients: 1, ...changes })
  await rig.finish(rig.client(0).volume.write(name, 'index'))
  // With a timeout, the mounts get no notifications.
  const [first, second] = [
    await rig.mount({ attributeTimeout: 1 }),
    await rig.mount({ attributeTimeout: 1 }),
  ]
  /** A program that has opened the file. */
  const program = async ({ mount }: typeof first) => {
    const task = new Task(mount.kernel)
    const fd = await rig.finish(task.open(name, OpenFlag.RDWR))
    const send = (command: number, range = CONNECTED) =>
      task.fcntl(fd, command, range).then(
        () => 'granted',
        error => error.code as string,
      )
    return {
      task,
      lock: (range = CONNECTED) => rig.finish(send(LockCommand.SETLK, range)),
      unlock: () => rig.finish(send(LockCommand.SETLK, { ...WHOLE, type: LockType.UNLCK })),
      wait: () => send(LockCommand.SETLKW),
      query: () =>
        rig.finish(task.fcntl(fd, LockCommand.GETLK, { ...CONNECTED, type: LockType.WRLCK })),
      close: () => rig.finish(task.close(fd)).then(() => rig.pass(100)),
    }
  }
  return { rig, first, second, program }
}

describe.each<[string, Partial<Plan>]>([
  ['a single brick', { setSize: 1 }],
  ['replica 3', {}],
  ['disperse 2+1', { shape: 'dispersed', disperse: { redundancy: 1, undoLog: 'sync' } }],
])('on %s', (_, plan) => {
  it('the programs of one mount share the file, until the last of them has left', async () => {
    const { first, second, program } = await start(plan)
    const [one, two, rival] = [await program(first), await program(first), await program(second)]
    expect(await one.query()).toBe(LockType.UNLCK)
    expect(await one.lock()).toBe('granted')
    expect(await two.query()).toBe(LockType.RDLCK)
    expect(await two.lock()).toBe('granted')
    expect(await rival.query()).toBe(LockType.WRLCK)
    expect(await rival.lock()).toBe('EAGAIN')
    await one.close()
    expect(await rival.lock()).toBe('EAGAIN')
    await two.unlock()
    expect(await rival.lock()).toBe('granted')
    expect(await two.lock()).toBe('EAGAIN')
    await rival.close()
    expect(await two.lock()).toBe('granted')
  })

  it('a waiting mount gets its turn when the holder dies', async () => {
    const { rig, first, second, program } = await start(plan)
    expect(await (await program(first)).lock()).toBe('granted')
    const waiting = (await program(second)).wait()
    expect(await rig.endsWithin(5000, waiting)).toBe(false)
    rig.cluster.stopClient(first, false)
    expect(await rig.finish(waiting)).toBe('granted')
  })

  it.each(['a graph switch', 'a handover', 'restarts of the bricks', 'a blackout'])(
    'holder and waiter keep their places through %s',
    async event => {
      const { rig, first, second, program } = await start(plan)
      const { cluster } = rig
      const [holder, late] = [await program(first), await program(first)]
      const [waiter, rival] = [await program(second), await program(second)]
      expect(await holder.lock()).toBe('granted')
      const waiting = waiter.wait()
      await rig.pass(1000)
      if (event === 'a graph switch') {
        cluster.publish(withOptions(cluster.definition, { 'performance.open-behind': 'off' }))
        for (const client of [first, second]) await rig.finish(cluster.update(client))
      } else if (event === 'a handover')
        for (const { mount } of [first, second])
          expect(await rig.finish(mount.handOver())).toBeUndefined()
      else await (event === 'a blackout' ? rig.blackout() : rig.restartInTurn())
      expect(await late.lock()).toBe('granted')
      await holder.close()
      expect(await rival.lock()).toBe('EAGAIN')
      expect(await rig.endsWithin(5000, waiting)).toBe(false)
      await late.unlock()
      expect(await rig.finish(waiting)).toBe('granted')
      expect(await late.lock()).toBe('EAGAIN')
    },
  )
})

it('the lock follows the file to another set', async () => {
  const { rig, first, second, program } = await start({ setSize: 1, sets: 2 })
  const [holder, rival] = [await program(first), await program(second)]
  expect(await holder.lock()).toBe('granted')
  const { volume } = rig.client(0)
  let name = 'db-shm'
  const place = () =>
    rig.cluster.bricks.findIndex(
      brick => rootOf(brick).entries.has(name) && holdsData(rootOf(brick).child(name)),
    )
  for (let count = 0, before = place(); place() === before; count++) {
    expect(count).toBeLessThan(20)
    good(await rig.finish(volume.rename(`/${name}`, `/${(name = `${count}-shm`)}`)))
    await rig.finish(volume.setxattr(`/${name}`, { [MIGRATE_DATA]: Buffer.from('force') }))
  }
  expect(await rival.lock()).toBe('EAGAIN')
  await holder.close()
  expect(await rival.lock()).toBe('granted')
})

it('a mount that was cut off gets no lock while its successor has one', async () => {
  const { rig, first, second, program } = await start()
  const [holder, rival] = [await program(first), await program(second)]
  expect(await holder.lock()).toBe('granted')
  setLinks(rig, first, 'silent')
  await rig.pass()
  expect(await rival.lock()).toBe('granted')
  setLinks(rig, first, 'good')
  await rig.pass()
  expect(await holder.lock({ ...CONNECTED, start: 120n })).toBe('EIO')
  const next = await program(first)
  expect(await next.lock()).toBe('EAGAIN')
  await rival.close()
  expect(await next.lock()).toBe('granted')
})

it('a signal ends the wait for another mount', async () => {
  const { rig, first, second, program } = await start()
  const [holder, waiter] = [await program(first), await program(second)]
  await holder.lock()
  const waiting = waiter.wait()
  await rig.pass(1000)
  waiter.task.process.signal('handled')
  expect(await rig.finish(waiting)).toBe('EINTR')
  await holder.unlock()
  await rig.pass(1000)
  expect(await holder.lock()).toBe('granted')
})

it("a lock on the whole file does not conflict with its mount's lock", async () => {
  const { first, program } = await start()
  const [one, two] = [await program(first), await program(first)]
  expect(await one.lock(WHOLE)).toBe('granted')
  expect(await two.lock()).toBe('EAGAIN')
  await one.unlock()
  expect(await two.lock(WHOLE)).toBe('granted')
  expect(await two.lock({ ...WHOLE, start: 2n ** 63n - 1n, len: 1n })).toBe('EINVAL')
})

it('the next mount reads all that the previous one has written to the log', async () => {
  const { rig, first, second, program } = await start()
  await rig.finish(rig.client(0).volume.write('/db-wal', 'old'))
  const [writer, reader] = [await program(first), await program(second)]
  const [written, read] = await rig.finish(
    Promise.all([writer, reader].map(({ task }) => task.open('/db-wal', OpenFlag.RDWR))),
  )
  const log = async () => String(await rig.finish(reader.task.read(read, 100, 0)))
  await writer.lock()
  expect(await log()).toBe('old')
  for (const [offset, text] of ['n', 'e', 'w', 'er'].entries())
    await rig.finish(writer.task.write(written, Buffer.from(text), offset))
  await writer.unlock()
  expect(await reader.lock()).toBe('granted')
  expect(await log()).toBe('newer')
})

it("only another mount is refused SQLite's first lock on the database", async () => {
  const { rig, first, second, program } = await start()
  await rig.finish(rig.client(0).volume.write('/db', ''))
  const connect = async ({ mount }: typeof first) => {
    const task = new Task(mount.kernel)
    const fd = await rig.finish(task.open('/db', OpenFlag.RDWR))
    return () => rig.finish(task.fcntl(fd, LockCommand.SETLK, { ...CONNECTED, start: 2n ** 30n }))
  }
  const holder = await program(first)
  await holder.lock()
  const [local, remote] = [await connect(first), await connect(second)]
  expect(await local()).toBe(LockType.RDLCK)
  await expect(remote()).rejects.toMatchObject({ code: 'EAGAIN' })
  await holder.close()
  expect(await remote()).toBe(LockType.RDLCK)
})

it('mounts share the locks of a file with another name', async () => {
  const { first, second, program } = await start({}, '/db-shm.old')
  for (const client of [first, second]) expect(await (await program(client)).lock()).toBe('granted')
})
