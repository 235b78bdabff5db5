import { expect, test } from 'vitest'
import { emptyDefinition, type Peer, PeerState, withPeer } from '../model/definition/definition.ts'
import { MAINTENANCE } from '../model/definition/maintenance.ts'
import type { PoolContext } from './context.ts'
import { leads, type Scope } from './leader.ts'

const SERVERS = ['b', 'c', 'a']
const BRICKS = [{ peer: 'c' }, { peer: 'b' }, { peer: 'c' }]

/** The servers that consider themselves the leader. A hung one is connected, and decides nothing. */
function leaders(
  scope: Scope,
  { hung = '', resting = '', leaving = '', frozen = false } = {},
): string[] {
  const peers = SERVERS.map(
    uuid => ({ uuid, state: uuid === leaving ? PeerState.LEAVING : PeerState.MEMBER }) as Peer,
  )
  const definition = MAINTENANCE.write(peers.reduce(withPeer, emptyDefinition(1)), [resting])
  return SERVERS.filter(serverId => {
    const members = () =>
      peers
        .filter(({ uuid }) => uuid !== serverId && uuid !== leaving)
        .map(peer => ({ peer, connected: true, responsive: peer.uuid !== hung }))
    const state = { definition, serverId, frozen, epoch: frozen ? undefined : {} }
    return (
      serverId !== hung && leads({ state, links: { members } } as unknown as PoolContext, scope)
    )
  })
}

test.each([
  [{}, ['a'], ['c']],
  [{ hung: 'a' }, ['b'], ['c']],
  [{ hung: 'c' }, ['a'], ['b']],
  [{ leaving: 'a' }, ['b'], ['c']],
  [{ resting: 'a' }, ['a'], ['c']],
  [{ resting: 'c' }, ['a'], ['b']],
  [{ resting: 'c', hung: 'b' }, ['a'], []],
  [{ frozen: true }, [], ['c']],
])('with %j, %j leads the pool and %j the bricks', (situation, ofPool, ofBricks) => {
  expect(leaders('pool', situation)).toEqual(ofPool)
  expect(leaders(BRICKS, situation)).toEqual(ofBricks)
})

test('a server without a pool leads', () => {
  const state = { definition: emptyDefinition(1), serverId: 'c', frozen: false }
  const alone = { state, links: { members: () => [] } } as unknown as PoolContext
  expect([leads(alone, 'pool'), leads(alone, BRICKS), leads(alone, [])]).toEqual([
    true,
    true,
    false,
  ])
})
