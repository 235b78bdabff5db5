import { type Env, systemRandom } from '@ashlar/core'
import { expect, test } from 'vitest'
import type { Brick } from '../../model/volume/volume.ts'
import { newVolume } from '../volumes/shape.ts'
import { obstacleToRecovery, obstacleToStop } from './outage.ts'

/** One letter for each brick: ok, down, with pending heals, or with a client missing. Capitals are selected. */
function judged(judge: typeof obstacleToStop, shape: object, letters: string) {
  const bricks = letters.split('').map((_, n) => ({ hostname: 's', path: `/${n}` }) as Brick)
  const volume = newVolume({ name: 'v', bricks: [], ...shape }, bricks, {
    random: systemRandom(),
  } as Env)
  const conditions = volume.bricks.map((brick, n) => {
    const letter = letters.charAt(n).toLowerCase()
    return {
      brick,
      up: letter !== 'd' && letter !== 'u',
      unknown: letter === 'u',
      pending: letter === 'p' ? 2 : 0,
      splitBrain: false,
      clients: letter === 'c' ? 0 : 1,
    }
  })
  const obstacle = judge(volume, conditions, brick =>
    /[A-Z]/.test(letters.charAt(volume.bricks.indexOf(brick))),
  )
  return obstacle && `${obstacle.temporary ? 'wait' : 'refuse'}: ${obstacle.reason}`
}

const [REPLICA_3, DISPERSE] = [{ replica: 3 }, { disperse: 6, redundancy: 2 }]

test.each([
  [REPLICA_3, 'Ooo', undefined],
  [REPLICA_3, 'Opp', undefined],
  [REPLICA_3, 'Ddo', undefined],
  [REPLICA_3, 'Uoo', undefined],
  [
    REPLICA_3,
    'Uod',
    'refuse: Volume v: the set of s:/0 would lose its quorum, with 1 of 3 bricks.',
  ],
  [DISPERSE, 'OOoooo', undefined],
  [{}, 'oO', 'refuse: Volume v: no other brick has the files of s:/1.'],
  [
    REPLICA_3,
    'Ood',
    'refuse: Volume v: the set of s:/0 would lose its quorum, with 1 of 3 bricks.',
  ],
  [
    DISPERSE,
    'OOdooo',
    'refuse: Volume v: the set of s:/0 would lose its quorum, with 3 of 6 bricks.',
  ],
  [
    { replica: 2 },
    'Po',
    'wait: Volume v: s:/0 may have the only good copy of 2 entries that are not healed yet.',
  ],
  [DISPERSE, 'Pppppd', expect.stringMatching(/^refuse: .* and s:\/5 is down/)],
  [REPLICA_3, 'Oco', 'wait: Volume v: only 0 of 1 clients are connected to s:/1.'],
  [REPLICA_3, 'PooOod', expect.stringMatching(/^refuse: .*s:\/3 would lose its quorum/)],
])('stopping bricks of %o in the state %s', (shape, letters, expected) => {
  expect(judged(obstacleToStop, shape, letters)).toEqual(expected)
})

test.each([
  ['Oooppd', undefined],
  ['Doo', 'refuse: Volume v: s:/0 is not running.'],
  ['Opp', 'wait: Volume v: 2 entries are not healed yet.'],
  ['Coo', 'wait: Volume v: only 0 of 1 clients are connected to s:/0.'],
])('the recovery of a replica in the state %s', (letters, expected) => {
  expect(judged(obstacleToRecovery, REPLICA_3, letters)).toEqual(expected)
})
