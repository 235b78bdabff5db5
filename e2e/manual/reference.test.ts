// The generated pages of the manual match the source. `npm run docs` rewrites them.
import { Cluster } from '@ashlar/testkit'
import { expect, test } from 'vitest'
import { apiReference } from '../support/reference/api.ts'
import { commandReference } from '../support/reference/commands.ts'
import { optionReference } from '../support/reference/options.ts'

test('docs/commands.md is current (otherwise: npm run docs)', async () => {
  const page = await commandReference()
  expect(page).toContain('`volume create ')
  await expect(page).toMatchFileSnapshot('../../docs/commands.md')
})

test('docs/options.md is current (otherwise: npm run docs)', async () => {
  const page = optionReference()
  expect(page).toContain('| `network.ping-timeout` |')
  await expect(page).toMatchFileSnapshot('../../docs/options.md')
})

test('docs/api.md is current (otherwise: npm run docs)', async () => {
  await using cluster = await Cluster.start('localhost')
  const page = await apiReference(cluster.env['ASHLAR_API_SOCKET'] as string)
  expect(page).toContain('`POST /v1/volumes`')
  await expect(page).toMatchFileSnapshot('../../docs/api.md')
})
