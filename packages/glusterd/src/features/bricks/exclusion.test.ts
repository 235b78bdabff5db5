import { expect, test } from 'vitest'
import type { CommandContext } from '../shared/command-context.ts'
import { exclusionHandler } from './exclusion.ts'

test.each([
  ['server1', 'down'],
  ['server2', 'failed'],
])(
  'only the command that holds a leaving brick can admit its clients: %s',
  async (owner, state) => {
    const brick = { id: 'gv0-client-0', path: '/b' }
    const operation = { owner: 'server1', phase: 'claiming', pending: { bricks: [] } }
    const definition = { operations: new Map([['gv0', operation]]) }
    const context = {
      pool: { state: { definition, localBricks: () => [brick] } },
      find: () => ({ name: 'gv0' }),
      bricks: { spec: () => ({}) },
      launcher: { running: () => undefined },
    } as unknown as CommandContext
    const request = { owner, volume: 'gv0', path: '/b', ms: 0 }
    const caller = { fingerprint: '', address: '', uuid: owner }
    expect(await exclusionHandler(context).run(request, caller)).toEqual({ state })
  },
)
