// Outages one after the other, on volumes of two sets of three copies, without waiting for heals: bricks
// die, or clients lose the way to them; each set has a quorum at any time.
import {
  Branch,
  branchObstacle,
  Cluster,
  SeededRandom,
  isAlive,
  signal,
  until,
} from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { obstacle } from './mounted.ts'
import { audit, compareCopies, isHealed, SECONDS, type Trouble, Users } from './users.ts'

const BRICKS = 6
const COPIES = 3
const PING_SECONDS = '4'
const HEALED_MS_MAX = 120_000
const TEST_MS = 300_000 + SECONDS * 1000

/** A brick of each set dies, and comes back. */
function killing(cluster: Cluster, rng: SeededRandom): Trouble {
  return {
    async begin() {
      for (const index of oneOfEachSet(rng)) {
        const pid = cluster.brickPid('gv0', index) as number
        signal(pid, 'SIGKILL')
        await until('the brick is dead', 5000, () => !isAlive(pid))
      }
    },
    async end() {
      await cluster.command('volume', 'start', 'gv0', 'force')
    },
  }
}

/** Each client loses its way to a brick of each set, which need not be the one that others lose. */
function cutting(cluster: Cluster, rng: SeededRandom, branches: readonly Branch[]): Trouble {
  return {
    async begin() {
      for (const branch of branches) {
        const ports = oneOfEachSet(rng).map(index => cluster.brickPort('gv0', index))
        await branch.cut(await Promise.all(ports))
      }
    },
    async end() {
      for (const branch of branches) await branch.cut([])
    },
  }
}

function oneOfEachSet(rng: SeededRandom): number[] {
  return [1, 1 + COPIES].map(first => first + rng.integer(COPIES))
}

const uncuttable = branchObstacle()
if (uncuttable !== undefined) process.stderr.write(`no outages in this test: ${uncuttable}\n`)

describe.skipIf((obstacle ?? uncuttable) !== undefined)('consecutive outages', () => {
  test.each([
    { title: 'three copies', shape: ['replica', '3'], full: 3 },
    { title: 'two copies and an arbiter', shape: ['replica', '3', 'arbiter', '1'], full: 2 },
  ])(
    'lose no acknowledged change, and restore no deleted file: $title',
    async ({ shape, full }) => {
      const seed = Number(process.env['ASHLAR_SEED'] ?? 34)
      const rng = new SeededRandom(seed, 'outages')
      await using first = await Branch.start()
      await using second = await Branch.start()
      const branches = [first, second]
      await using cluster = await Cluster.start(Branch.HOST)
      await cluster.volume('gv0', BRICKS, { 'network.ping-timeout': PING_SECONDS }, shape)
      const mounts = await Promise.all(branches.map(branch => cluster.mount('gv0', { branch })))
      const [one, other] = mounts.map(({ path }) => path) as [string, string]
      const users = new Users([one, other, one], seed)
      const troubles = [killing(cluster, rng), cutting(cluster, rng, branches)]
      const told = await users.endure(troubles, rng)
      await until('all is healed', HEALED_MS_MAX, async () => {
        const summary = await cluster.command('volume', 'heal', 'gv0', 'info', 'summary')
        return isHealed(summary, BRICKS)
      })
      const { path } = await cluster.mount('gv0')
      const wrong = await audit(path, told)
      expect(wrong, `ASHLAR_SEED=${seed}`).toEqual([])
      expect(told.every(({ operations }) => operations > 100)).toBe(true)
      for (let index = 1; index <= BRICKS; index++) {
        const place = (index - 1) % COPIES
        // What an arbiter has of files is their names.
        if (place >= full) continue
        const first = cluster.brickPath('gv0', index - place)
        await compareCopies(first, cluster.brickPath('gv0', index))
      }
    },
    TEST_MS,
  )
})
