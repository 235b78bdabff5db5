import { expect, test } from 'vitest'
import type { Volume } from '../volume/volume.ts'
import { emptyDefinition, withJob, withOperation, withVolume } from './definition.ts'
import type { MoveJob } from './job.ts'
import { pendingVolume } from './move.ts'

test('the destination of a move keeps its volfile while reset-brick holds the volume', () => {
  const volume = {
    name: 'gv0',
    version: 1,
    bricks: [{ id: 'a', path: '/old' }],
  } as unknown as Volume
  const parameters = { brick: 'a', destination: { path: '/new' } }
  const job = { id: 'move', kind: 'replace-brick', volume: 'gv0', parameters } as MoveJob
  const definition = withOperation(withJob(withVolume(emptyDefinition(1), volume), job), {
    id: 'reset',
    owner: 'server1',
    phase: 'claiming',
    pending: volume,
    pauseHeal: false,
  })
  expect(pendingVolume(definition, 'gv0')?.bricks[0]?.path).toBe('/new')
})
