import { longOnly, sized } from '../long-run.ts'
import { describe, expect, it } from 'vitest'
import { simulateGeoReplication } from './geo/session.ts'
import { ASKED_SHAPES, type Shape } from './plan.ts'
import { simulate } from './simulate.ts'

/** `npm run simulate` runs any number of seeds. */
const SEEDS = sized(20, 150)
/** Of each kind that no seed has by itself. */
const ASKED_SEEDS = sized(2, 20)
/** Seeds that once failed. They replay only while the code is unchanged; directed tests guard the fixes. */
const PINNED: readonly (readonly [what: string, seeds: readonly number[]])[] = [
  ['reads nothing that a brick back too soon has left', [79016, 923193]],
  ['does not take the last copy for outdated when that loses its power, too', [910, 1377, 5186]],
  ['looks a name up afresh whose inode is stale', [9598]],
  ['heals nothing from what a loss of power may still take away', [970109]],
  ['heals nothing from a brick that has lost its power unblamed', [1204559]],
]
/** A crowd does much more in each. */
const CROWD_SEEDS = sized(1, 9)
/** Seconds on a machine that has nothing else to do. */
const ALL_MS = 180_000

describe('a simulated cluster', () => {
  it('replays a seed, byte for byte', async () => {
    const one = await simulate(7)
    const other = await simulate(7)
    expect(other.lines).toEqual(one.lines)
    expect(other.digest).toBe(one.digest)
    expect(other.digest).not.toBe((await simulate(8)).digest)
  })

  it('keeps every invariant', { timeout: ALL_MS }, async () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const { problems } = await simulate(seed)
      expect(problems, `seed ${seed}`).toEqual([])
    }
  })

  longOnly(it).each(PINNED)('%s', async (_, seeds) => {
    for (const seed of seeds) expect((await simulate(seed)).problems, `seed ${seed}`).toEqual([])
  })

  longOnly(it)(
    'gives all replicas of a linkto file that a lookup has created the same times',
    async () => {
      expect((await simulate(41090, { shape: 'two-sets' })).problems).toEqual([])
    },
  )

  longOnly(it)(
    'leaves no partial rename or removal after all processes have died together',
    async () => {
      for (const seed of [772, 1271, 3233])
        expect((await simulate(seed, { shape: 'blackout' })).problems, `seed ${seed}`).toEqual([])
    },
  )

  longOnly(it)(
    'keeps the data and the mtime of a file that an arbiter and a stale brick have changed',
    async () => {
      for (const seed of [572, 969])
        expect((await simulate(seed, { shape: 'degraded' })).problems, `seed ${seed}`).toEqual([])
    },
  )

  longOnly(it)('keeps the mtime of a write that overlaps a metadata heal', async () => {
    expect((await simulate(986, { shape: 'replica-3' })).problems).toEqual([])
  })

  longOnly(it)(
    'keeps what was written on a server that has lost its power with its clients',
    async () => {
      for (const seed of [71, 89, 125])
        expect((await simulate(seed, { shape: 'server' })).problems, `seed ${seed}`).toEqual([])
    },
  )

  longOnly(it).each([
    ['keeps the mode when replicate repeats the setattr of the stub', 714],
    ['keeps the mode when replicate repeats the setattr of the marks', 955],
    ['creates no second file under an outdated commit hash', 1153],
    ['does not recreate a directory that is removed under an outdated layout', 128],
    ['does not recreate a directory that is renamed under an outdated layout', 1494],
    ['does not heal a directory under an outdated layout', 655],
    ['completes an abandoned migration into a drained subvolume', 1167],
    ['heals a negative dirty counter', 888],
    ['loses no write to a chmod of the stub', 1150],
    ['finds a file that has replaced a cached one', 1321],
  ])('during migrations, %s', async (_, seed) => {
    expect((await simulate(seed, { shape: 'migration' })).problems).toEqual([])
  })

  it('keeps a secondary equal to its primary', { timeout: ALL_MS }, async () => {
    for (let seed = 1; seed <= sized(3, 40); seed++)
      expect((await simulateGeoReplication(seed)).problems, `seed ${seed}`).toEqual([])
  })

  it.each<Shape>(ASKED_SHAPES)('keeps every invariant of %s', { timeout: ALL_MS }, async shape => {
    const seeds = ['crowd', 'dispersed-crash', 'dispersed-power', 'degraded', 'returned'].includes(
      shape,
    )
      ? CROWD_SEEDS
      : ASKED_SEEDS
    for (let seed = 1; seed <= seeds; seed++) {
      const { problems } = await simulate(seed, { shape })
      expect(problems, `seed ${seed}`).toEqual([])
    }
  })
})
