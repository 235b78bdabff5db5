/** What a power failure keeps. The behaviour of the running kernel is tested through posix's tests. */

import { Errno } from '@ashlar/core'
import { SeededRandom, Timeline } from '@ashlar/testkit'
import { describe, expect, it } from 'vitest'
import * as sys from './index.ts'

/** The different results of `inspect` after `change` and a power failure, in 100 trials. */
async function outcomes(type, change, inspect) {
  const seen = new Set<string>()
  for (let seed = 0; seed < 100; seed++) {
    const timeline = new Timeline()
    const clock = timeline.clock(() => true)
    const machine = new sys.Machine({ name: 'm', type, clock, dice: new SeededRandom(seed, 'm') })
    for (const path of ['/m/p', '/m/q']) sys.mkdirSync(path)
    sys.writeFileSync('/m/old', 'o'.repeat(1024))
    machine.files.syncAll()
    await change(machine, timeline)
    machine.losePower()
    machine.startProcess()
    seen.add(inspect())
  }
  return [...seen].sort()
}

const existing = (...paths) => paths.filter(sys.existsSync).join(' ')
const sectors = () => [0, 512].map(at => sys.readFileSync('/m/old', 'latin1')[at]).join('')
const overwrite = (flush = false) =>
  sys.writeFileSync('/m/old', 'n'.repeat(1024), { flag: 'r+', flush })

it.each([
  ['ext4', true, 'old'],
  ['xfs', true, 'old'],
  ['btrfs', true, 'new'],
  ['ext4', false, 'new'],
])(
  'on %s, with only its data synced: %s, an overwrite has the %s times',
  async (type, dataOnly, times) => {
    const change = async ({ files }, timeline) => {
      await timeline.run(2000)
      overwrite()
      files.sync(files.root.child('old'), files.serial, dataOnly)
    }
    const inspect = () => {
      const { mtime, ctime, btime } = sys.Machine.named('m').files.root.child('old')
      return [
        sectors(),
        ...[mtime, ctime].map(({ sec }) => (sec === btime.sec ? 'old' : 'new')),
      ].join()
    }
    expect(await outcomes(type, change, inspect)).toEqual([`nn,${times},${times}`])
  },
)

it('reports a failed writeback once to each descriptor that was open', () => {
  const clock = new Timeline().clock(() => true)
  const { troubles } = new sys.Machine({
    name: 'm',
    type: 'xfs',
    clock,
    dice: new SeededRandom(1, 'm'),
  })
  sys.writeFileSync('/m/f', 'data')
  const open = () => sys.openat(sys.AT_FDCWD, '/m/f', sys.O.RDONLY)
  const [one, other] = [open(), open()]
  troubles.errors = { accesses: ['sync'], errno: Errno.EIO, chance: 1 }
  expect(sys.fsync(one)).toBe(-Errno.EIO)
  troubles.errors = undefined
  expect([one, open(), other, other].map(sys.fsync)).toEqual([0, 0, -Errno.EIO, 0])
})

it.each([
  [30_000, 'oo'],
  [40_000, 'nn'],
])('after a sync fails %i ms after an overwrite, keeps the sectors %s', async (ms, kept) => {
  const change = async ({ files, troubles }, timeline) => {
    overwrite()
    await timeline.run(timeline.now + ms)
    files.writeBackOld()
    troubles.errors = { accesses: ['sync'], errno: Errno.EIO, chance: 1 }
    expect(sys.fsync(sys.openat(sys.AT_FDCWD, '/m/old', sys.O.RDONLY))).toBe(-Errno.EIO)
    troubles.errors = undefined
  }
  expect(await outcomes('xfs', change, sectors)).toEqual([kept])
})

describe.each(sys.FILE_SYSTEMS)('%s', type => {
  it('keeps a prefix of the unsynced entries', async () => {
    const change = () => ['/m/p/a', '/m/q/b'].map(path => sys.mkdirSync(path))
    expect(await outcomes(type, change, () => existing('/m/p/a', '/m/q/b'))).toEqual([
      '',
      '/m/p/a',
      '/m/p/a /m/q/b',
    ])
  })

  it('keeps a synced file, and the directory that leads to it', async () => {
    const change = () => {
      sys.mkdirSync('/m/q/other')
      sys.mkdirSync('/m/p/d')
      sys.writeFileSync('/m/p/d/f', 'data', { flush: true })
    }
    const inspect = () => `${String(sys.readFileSync('/m/p/d/f'))} ${existing('/m/q/other')}`
    expect(await outcomes(type, change, inspect)).toEqual([
      ...(type === 'btrfs' ? ['data '] : []),
      'data /m/q/other',
    ])
  })

  it('tears an unsynced write between sectors', async () => {
    expect(await outcomes(type, () => overwrite(), sectors)).toEqual(['nn', 'no', 'on', 'oo'])
  })

  it('keeps everything after 35 s', async () => {
    const change = (_, timeline) => (overwrite(), timeline.run(35_001))
    expect(await outcomes(type, change, sectors)).toEqual(['nn'])
  })

  it('loses the writes of a failed sync, even if the next succeeds', async () => {
    const change = machine => {
      machine.troubles.errors = { accesses: ['sync'], errno: Errno.ENODATA, chance: 1 }
      expect(() => overwrite(true)).toThrow('ENODATA')
      machine.troubles.errors = undefined
      machine.files.syncAll()
      expect(sectors()).toBe('nn')
    }
    expect(await outcomes(type, change, sectors)).toEqual(['oo'])
  })

  it('lets no call of a killed process take effect', async () => {
    const change = machine => {
      machine.trap(1, () => machine.killProcess())
      sys.mkdirSync('/m/p/a')
      expect(() => sys.mkdirSync('/m/q/b')).toThrow('EIO')
      machine.files.syncAll()
    }
    expect(await outcomes(type, change, () => existing('/m/p/a', '/m/q/b'))).toEqual(['/m/p/a'])
  })
})
