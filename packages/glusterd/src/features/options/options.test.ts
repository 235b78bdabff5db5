import { expect, test } from 'vitest'
import type { CommandContext } from '../shared/command-context.ts'
import { optionsFeature } from './index.ts'

test('resets and changes of the pool name the servers that are down', async () => {
  const warnings = ['server2 is unreachable.']
  const done = () => Promise.resolve()
  const { routes } = optionsFeature({
    pool: {
      state: { definition: { options: new Map(), opVersion: 100_000 } },
      store: { update: done },
    },
    find: () => ({ name: 'gv0', bricks: [], options: new Map([['user.a', 'b']]) }),
    change: (work: () => unknown) => work(),
    newVolumeAccess: () => new Map(),
    checkOptions: done,
    prepare: done,
    updateVolume: done,
    apply: () => Promise.resolve({ warnings }),
  } as unknown as CommandContext)
  const handlers = routes as Record<string, (request: object) => Promise<unknown>>
  for (const id of ['resetVolumeOption', 'resetVolumeOptions', 'resetPoolOptions'])
    expect(await handlers[id]?.({ name: 'gv0', key: 'user.a', query: {} })).toMatchObject({
      warnings,
    })
  const key = 'cluster.server-quorum-ratio'
  const rows = await handlers['setPoolOption']?.({ body: { options: [{ key, value: '60' }] } })
  expect((rows as object[]).filter(row => 'notice' in row)).toMatchObject([
    { key, notice: warnings[0] },
  ])
})
