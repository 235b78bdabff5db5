import type { InventoryVolume } from '@ashlar/contract'
import { expect, test } from 'vitest'
import { healObstacle } from './heal-obstacle.ts'

const up = (pendingHeals: number) => ({ state: 'online', pendingHeals })
const MAINTAINED = { state: 'stopped', health: { problems: [{ reason: 'In maintenance.' }] } }
const obstacleOf = (...sets: object[][]) =>
  healObstacle({ sets: sets.map(bricks => ({ bricks })) } as InventoryVolume)

test('a heal is offered unless it could only wait for bricks', () => {
  expect(obstacleOf([up(0), up(0)])).toBeUndefined()
  expect(obstacleOf([up(1), MAINTAINED], [up(1), up(0)])).toBeUndefined()
  expect(obstacleOf([up(1), MAINTAINED], [up(0), up(0)])).toBe('In maintenance.')
  expect(obstacleOf([MAINTAINED, MAINTAINED])).toBe('No brick is online.')
})
