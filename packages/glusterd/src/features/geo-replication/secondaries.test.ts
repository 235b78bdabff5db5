import { expect, test } from 'vitest'
import { emptyDefinition } from '../../model/definition/definition.ts'
import { GEO_SECONDARIES } from '../../model/definition/geo-replication.ts'
import { type Snapshot, snapshotsOf, withSnapshot } from '../../model/definition/snapshot.ts'
import { hashOf } from '../access/tokens.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { Secondaries, type TakeSnapshot } from './secondaries.ts'

const COUNTS = { subCount: 1, replicaCount: 1, arbiterCount: 0, disperseCount: 0 }

test("a repeated request takes no second snapshot, but a primary's reused name does", async () => {
  const volume = { id: 'secondary', name: 'gv1', status: 'started' }
  const primary = { name: 'gv0', id: 'primary' }
  const state = {
    volumes: () => [volume],
    definition: GEO_SECONDARIES.write(emptyDefinition(100_000), [
      { volumeId: volume.id, hash: hashOf('token'), state: 'receiving', primary },
    ]),
  }
  const take = async (_volume: string, order: Pick<Snapshot, 'name' | 'description'>) => {
    state.definition = withSnapshot(state.definition, {
      ...order,
      ...{
        id: crypto.randomUUID(),
        volume: volume.id,
        serial: snapshotsOf(state.definition).length,
      },
      ...{ created: '', state: 'ready', active: false, owner: '', methods: {} },
      layout: { kind: 'distribute', ...COUNTS, redundancyCount: 0, options: [], bricks: [] },
    })
  }
  const context = {
    pool: { state, revocations: { enforced: state.definition } },
  } as unknown as CommandContext
  const secondaries = new Secondaries(context, () => {}, take as unknown as TakeSnapshot)
  const [first, second] = [crypto.randomUUID(), crypto.randomUUID()]
  for (const id of [first, first, second, second])
    await secondaries.snapshot('Bearer token', 'nightly', id)
  expect(snapshotsOf(state.definition).map(({ name }) => name)).toEqual([
    'gv1-nightly',
    `gv1-nightly-${second.slice(0, 8)}`,
  ])
})
