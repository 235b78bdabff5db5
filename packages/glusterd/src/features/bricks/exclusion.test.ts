import { expect, test } from 'vitest'
import type { CommandContext } from '../shared/command-context.ts'
import { exclusionHandler } from './exclusion.ts'

// The brick has no process, so `down` means that the request was accepted.
test.each([
  ['is checked by the caller', 'down', { owner: 'server1', phase: 'claiming' }, false],
  ['stays', 'down', undefined, false],
  ['is checked by another server', 'failed', { owner: 'server2', phase: 'claiming' }, false],
  ['is being replaced', 'failed', { owner: 'server2', phase: 'marking' }, false],
  ['is being reset', 'failed', undefined, true],
])('admitting the clients of a brick that %s: %s', async (_, state, operation, offline) => {
  const bricks = [{ id: 'gv0-client-0', path: '/b', offline }]
  const operations = new Map([['gv0', operation && { ...operation, pending: { bricks: [] } }]])
  const context = {
    pool: { state: { definition: { operations }, localBricks: () => bricks } },
    find: () => ({ name: 'gv0', status: 'started', bricks }),
    bricks: { spec: () => ({}) },
    launcher: { running: () => undefined },
  } as unknown as CommandContext
  const request = { owner: 'server1', volume: 'gv0', path: '/b', ms: 0 }
  const caller = { fingerprint: '', address: '', uuid: 'server1' }
  expect(await exclusionHandler(context).run(request, caller)).toEqual({ state })
})
