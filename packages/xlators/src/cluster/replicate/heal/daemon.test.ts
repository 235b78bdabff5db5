/** When the self-heal daemon sweeps: also for what no return of a brick tells it of. */

import { writeFileSync } from 'node:fs'
import {
  type Clock,
  defineXlator,
  Errno,
  failure,
  LockCommand,
  LockType,
  systemClock,
} from '@ashlar/core'
import { BrickSet, good, longOnly, until } from '@ashlar/testkit'
import { afterEach, expect, it } from 'vitest'
import { type Healer, healerOf, type HealingXlator } from '../../shared/heal/healer.ts'
import { replicate } from '../index.ts'

/** The indices are looked at every five seconds; heal-timeout is ten minutes. */
const WATCH_MS = 5000
const HEAL_MS = 20_000
const ROOM_MS = 14_000
const OPTIONS = { 'granular-entry-heal': 'on', 'quorum-type': 'auto' }
const DAEMON = {
  ...OPTIONS,
  'iam-self-heal-daemon': 'on',
  'data-self-heal': 'on',
  'metadata-self-heal': 'on',
  'entry-self-heal': 'on',
}

let bricks: BrickSet
afterEach(() => bricks.stop())

it('heals changes that a client missed on a brick which stayed connected to the daemon', async () => {
  bricks = await BrickSet.start({ count: 3 })
  const daemon = await bricks.join(replicate, DAEMON)
  const healer = healerOf(daemon.top as HealingXlator)
  const client = await bricks.join(replicate, OPTIONS)
  await client.cut(1)
  await client.volume.write('/f', 'written without brick 1')
  await client.reconnect(1)
  await until('all is healed', HEAL_MS, async () => {
    const counts = (await healer?.counts()) ?? []
    return (await bricks.brick(1).read('/f')) !== undefined && counts.every(count => count === 0)
  })
  expect(await bricks.brick(1).read('/f')).toBe('written without brick 1')
}, 40_000)

longOnly(it)(
  'heals a full brick soon after it has free space again',
  async () => {
    let full = true
    const tank = defineXlator({
      type: 'testing/tank',
      options: {},
      create: ({ child }) => ({
        writev: (ctx, args) =>
          full ? Promise.resolve(failure(Errno.ENOSPC)) : child.writev(ctx, args),
        async statfs(ctx, args) {
          const reply = await child.statfs(ctx, args)
          return reply.ok && full ? { ...reply, statfs: { ...reply.statfs, bavail: 0 } } : reply
        },
      }),
    })
    bricks = await BrickSet.start({ count: 3, layers: index => (index === 1 ? [tank] : []) })
    const daemon = await bricks.join(replicate, DAEMON)
    const healer = healerOf(daemon.top as HealingXlator) as Healer
    const client = await bricks.join(replicate, OPTIONS)
    await client.volume.write('/f', 'written without brick 1')
    const given = (): boolean => {
      const crawls = healer.statistics()
      return crawls.some(each => each.failed > 0) && crawls.every(each => each.ended !== undefined)
    }
    await until('a sweep has given up', HEAL_MS, given)
    full = false
    // The next sweep would come fifteen seconds later, the one after it thirty.
    await until('all is healed', ROOM_MS, async () =>
      (await healer.counts()).every(count => count === 0),
    )
    expect(await bricks.brick(1).read('/f')).toBe('written without brick 1')
  },
  60_000,
)

// Found with two of three bricks full: refused writes had left copies that differ, and nobody looked.
longOnly(it)(
  'heals files for which no brick is blamed',
  async () => {
    bricks = await BrickSet.start({ count: 3 })
    await bricks.write('/f', 'short')
    const daemon = await bricks.join(replicate, DAEMON)
    const healer = healerOf(daemon.top as HealingXlator) as Healer
    const swept = (): boolean => {
      const crawls = healer.statistics()
      return crawls.length > 0 && crawls.every(each => each.ended !== undefined)
    }
    await until('the first sweep has ended', HEAL_MS, swept)
    await bricks.overwrite(1, '/f', 'longer by far')
    for (const index of [0, 1, 2]) await bricks.blame(index, '/f', 'dirty', [1, 0, 0])
    await until('all copies are equal', HEAL_MS, async () => {
      const contents = await bricks.contents('/f')
      return contents.every(each => each === contents[0])
    })
  },
  60_000,
)

// It stayed in `heal info` until the heal-timeout.
it('heals a file that was being written during a sweep, and has stayed dirty', async () => {
  bricks = await BrickSet.start({ count: 3 })
  await bricks.write('/f', 'data')
  const { top, ctx } = bricks.brick(0)
  const loc = await bricks.brick(0).loc('/f')
  const lock = async (type: number): Promise<void> => {
    const flock = { type, whence: 0, start: 0n, len: 0n, pid: 1, lkOwner: 'writer' }
    const args = { loc, domain: 'gv0-replicate-0', command: LockCommand.SETLK, flock }
    good(await top.inodelk({ ...ctx, client: 'writer', lkOwner: 'writer' }, args))
  }
  await lock(LockType.WRLCK)
  await bricks.blame(0, '/f', 'dirty', [1, 0, 0])
  const clock: Clock = {
    ...systemClock,
    after: (ms, action) => systemClock.after(ms === WATCH_MS ? ms / 20 : ms, action),
  }
  const daemon = await bricks.join(replicate, DAEMON, { clock })
  const healer = healerOf(daemon.top as HealingXlator) as Healer
  const sweeps = (): number =>
    healer
      .statistics()
      .filter(each => each.brick === bricks.childName(2) && each.ended !== undefined).length
  await until('the first sweep has ended', HEAL_MS, () => sweeps() > 0)
  const before = sweeps()
  await until('a sweep has come for the dirty file', HEAL_MS, () => sweeps() > before)
  await lock(LockType.UNLCK)
  await until('it is clean', HEAL_MS, () => bricks.indices(0).dirty.length === 0)
}, 60_000)

longOnly(it)(
  'does not sweep repeatedly for files that cannot be healed',
  async () => {
    bricks = await BrickSet.start({ count: 3 })
    await bricks.write('/torn', 'whole', [0, 1, 2])
    for (const [index, root] of bricks.roots.entries()) {
      writeFileSync(`${root}/torn`, `by ${index}`)
      for (const other of [0, 1, 2])
        if (other !== index) await bricks.blame(index, '/torn', other, [1, 0, 0])
    }
    const daemon = await bricks.join(replicate, DAEMON)
    const healer = healerOf(daemon.top as HealingXlator)
    const crawls = (): number =>
      healer?.statistics().filter(each => each.splitBrain > 0).length ?? 0
    // Of each brick's index.
    const ended = (): boolean =>
      healer?.statistics().every(each => each.ended !== undefined) === true && crawls() >= 3
    await until('the first sweep has ended', HEAL_MS, ended)
    const requests = (): number => daemon.faultInjector(0).requests
    let [before, quiet] = [crawls(), requests()]
    // The daemon starts with two bricks, and the arrival of the third can cause one more sweep.
    await until('the indices were looked at without a sweep', HEAL_MS, () => {
      if (!ended() || crawls() !== before) [before, quiet] = [crawls(), requests()]
      return requests() >= quiet + 2
    })
    expect(crawls()).toBeLessThanOrEqual(6)
  },
  60_000,
)

longOnly(it)(
  'does not sweep for files that are only being written',
  async () => {
    bricks = await BrickSet.start({ count: 3 })
    const daemon = await bricks.join(replicate, DAEMON)
    const healer = healerOf(daemon.top as HealingXlator) as Healer
    const client = await bricks.join(replicate, OPTIONS)
    const ended = (): boolean => healer.statistics().every(each => each.ended !== undefined)
    const crawls = (): number => healer.statistics().length
    await until('the first sweep has ended', HEAL_MS, () => crawls() >= 3 && ended())
    const before = crawls()
    const requests = (): number => daemon.faultInjector(0).requests
    const quiet = requests()
    let written = 0
    // Each look at the indices asks two questions; the second look at dirty files would have brought a sweep.
    await until('the indices were looked at three times', HEAL_MS, async () => {
      await client.volume.write(`/f${written++}`, 'data')
      return requests() >= quiet + 6
    })
    expect(written).toBeGreaterThan(10)
    expect(crawls()).toBe(before)
  },
  60_000,
)
