/** The compliance suite on every volume type, with the brick and client graphs of a new volume. */

import { type AnyXlatorDefinition, type Env, FOP_NAMES, systemRandom } from '@ashlar/core'
import { fopsCompliance, longCases, type TestVolume, VolumeGraphs } from '@ashlar/testkit'
import { controlOf, xlators } from '@ashlar/host'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { withRootLimit } from '../../model/changes/quota.ts'
import { brickVolfile } from '../../model/volgen/brick.ts'
import { clientVolfile } from '../../model/volgen/client.ts'
import { newVolume } from './shape.ts'

const ENV = { random: systemRandom() } as Env

const TYPES = [
  ['distributed', 2, {}],
  ['replicated', 3, { replica: 3 }],
  ['arbiter', 3, { replica: 3, arbiter: 1 }],
  ...longCases(['distributed-replicated', 4, { replica: 2 }] as const),
  ['dispersed', 3, { disperse: 3 }],
  ...longCases(['distributed-dispersed', 6, { disperse: 3 }] as const),
  ['striped', 2, { stripe: 2 }],
  ...longCases(['distributed-striped', 4, { stripe: 2 }] as const),
  ...longCases(['striped-replicated', 4, { stripe: 2, replica: 2 }] as const),
  ...longCases(['distributed-striped-replicated', 8, { stripe: 2, replica: 2 }] as const),
  ['sharded distributed-replicated', 4, { replica: 2 }],
  ...longCases(['sharded dispersed', 3, { disperse: 3 }] as const),
  ...longCases(['sharded striped', 2, { stripe: 2 }] as const),
  ['limited distributed-replicated', 4, { replica: 2 }],
  ['WORM distributed-replicated', 4, { replica: 2 }],
  ...longCases(['WORM dispersed', 3, { disperse: 3 }] as const),
] as const

/** With blocks that are small enough for the files of the suite to have several. */
const SMALL_BLOCKS = {
  ...(xlators.get('features/shard') as AnyXlatorDefinition),
  options: {
    ...xlators.get('features/shard')?.options,
    'shard-block-size': { kind: 'size', default: '64KB', doc: '' },
  },
}

describe.each(TYPES)('a %s volume', (type, count, counts) => {
  let graphs: VolumeGraphs
  let client: TestVolume

  beforeAll(async () => {
    graphs = new VolumeGraphs(count, { definitions: [SMALL_BLOCKS] })
    let created = newVolume({ name: 'gv0', ...counts }, graphs.bricks, ENV)
    if (type.startsWith('limited')) created = withRootLimit(created, 2 ** 40)
    const options = new Map(created.options)
    if (type.startsWith('sharded')) options.set('features.shard', 'on')
    if (type.startsWith('WORM')) options.set('features.worm-file-level', 'on')
    const volume = { ...created, options }
    await graphs.serve(volume.id, index => brickVolfile(volume, index, graphs.place))
    if (volume.quota !== undefined) {
      // As the only set, a brick needs no totals.
      const settings = { version: 1, sets: 1, scale: 1 }
      const { limits } = volume.quota
      const request = { settings, limits, measure: [], waitMs: 0, urgent: false }
      for (const { graph } of graphs.brickGraphs)
        await controlOf(graph, 'features/quota')?.['quota-report'](request)
    }
    client = await graphs.connect(clientVolfile(volume, 'trusted'))
  })
  afterAll(() => graphs.stop())

  for (const { title, run } of fopsCompliance(() => client)) it(title, run)
})

it('the suite has a test for every fop', () => {
  const covered = fopsCompliance(() => expect.unreachable()).flatMap(({ fops }) => fops)
  expect(new Set(covered)).toEqual(new Set([...FOP_NAMES, 'compound']))
})
