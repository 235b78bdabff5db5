import { silentLog, systemClock } from '@ashlar/core'
import { expect, onTestFinished, test } from 'vitest'
import { emptyDefinition, withPeer } from '../../model/definition/definition.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { Inventory } from './inventory.ts'

test('during a takeover, a running peer that GlusterFS has rejected counts as connected', async () => {
  const rejected = { uuid: 'b', hostnames: ['b'], state: 6, joined: 0 }
  const definition = withPeer(emptyDefinition(100_000), rejected)
  const none = () => []
  const inventory = new Inventory({
    servers: () => ['a'],
    callAll: none,
    pool: {
      env: { clock: systemClock, log: silentLog },
      state: {
        frozen: true,
        serverId: 'a',
        definition,
        position: {},
        on: none,
        volumes: none,
        copyFile: { diverged: none },
      },
      links: {
        settled: none,
        all: none,
        members: none,
        get: () => undefined,
        isConnected: () => true,
      },
      store: {},
      takeover: { obstacles: [] },
      publicNameOf: (id: string) => id,
    },
  } as unknown as CommandContext)
  onTestFinished(() => inventory.stop())
  const { pool } = await inventory.snapshot({ keepFresh: false })
  expect(pool.counts).toMatchObject({ servers: 2, serversConnected: 2 })
})
