/** The round trips that ordinary commands wait for at a kernel mount of a replica 3 volume. */

import { Cluster, COUNTED_COMMANDS, type CountedCommand, countCommands } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

/** With their two parents, six directories. */
const TREE = { files: 40, leaves: 4 }

/** Lower a bound when a change saves round trips: `npm run bench:round-trips` prints the counts. */
const ROUND_TRIPS_MAX: Readonly<Record<CountedCommand, number>> = {
  untar: 142,
  'cold ls -lR': 12,
  'cold grep -r': 27,
  'reading files again': 0,
  'rm -rf': 78,
}

/**
 * Locks and caches expire in real time, so a busy machine adds round trips to some runs. A
 * regression adds them to every run, so each command has to meet its bound only once.
 */
const ATTEMPTS_MAX = 4

test.skipIf(obstacle !== undefined)(
  'untar, ls -lR, grep -r, cat and rm -rf stay within their round trips',
  { timeout: 300_000 },
  async () => {
    await using cluster = await Cluster.start()
    await cluster.volume('gv0', 3, {}, ['replica', '3'])
    const exceeding = new Map<CountedCommand, string[]>(COUNTED_COMMANDS.map(name => [name, []]))
    for (let attempt = 0; attempt < ATTEMPTS_MAX && exceeding.size > 0; attempt++) {
      const counts = await countCommands({ cluster, name: 'gv0', bricks: 3 }, TREE)
      // Each create waits for the bricks. A lower count means that the mount bypasses the relay.
      expect(counts.untar.roundTrips).toBeGreaterThanOrEqual(TREE.files)
      for (const [command, reports] of exceeding) {
        const { roundTrips, messages } = counts[command]
        const sent = [...messages].map(([name, count]) => `${count} ${name}`).join(', ')
        if (roundTrips <= ROUND_TRIPS_MAX[command]) exceeding.delete(command)
        else reports.push(`${roundTrips} round trips, not ${ROUND_TRIPS_MAX[command]}: ${sent}`)
      }
    }
    expect(Object.fromEntries(exceeding)).toEqual({})
  },
)
