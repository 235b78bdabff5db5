import type { HealthProblem, InventoryPool } from '@ashlar/contract'
import { expect, test } from 'vitest'
import { healthLines } from './health.ts'

test('consequences are listed below their cause, and stopped bricks apart', () => {
  const cause = { code: 'SERVER_DOWN', reason: 'Server b is down.', remedy: 'start b' } as const
  const unavailable = [
    { volume: 'v', all: true },
    { volume: 'w', all: false },
  ]
  const problems: HealthProblem[] = [
    { ...cause, severity: 'critical', unavailable },
    { code: 'SPLIT_BRAIN', severity: 'critical', reason: 'Split.', remedy: 'choose' },
    { code: 'HEAL_PENDING', severity: 'warning', reason: 'Pending.', remedy: 'start b', cause },
  ]
  const lines = healthLines({
    health: { state: 'critical', problems },
    capacity: { totalBytes: 0, usedBytes: 0, freeBytes: 0 },
    counts: { bricks: 9, bricksOnline: 4, bricksStopped: 3, problems: 3 },
  } as InventoryPool)
  expect(lines[3]).toBe('Bricks: 4 of 6 online, and 3 in volumes that are not started')
  expect(lines.slice(6)).toEqual([
    'Critical: Server b is down.',
    'Unavailable: all files of v; some files of w.',
    'Remedy: start b',
    'Consequences:',
    '  - Pending.',
    '',
    'Critical: Split.',
    'Remedy: choose',
  ])
})
