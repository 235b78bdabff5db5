import { expect, test } from 'vitest'
import { withReset } from '../../model/volume/brick-versions.ts'
import { directoryOf } from './index.ts'

const OLD = { id: 'v-client-2', peer: 'c', path: '/old', extra: [] }

test.each([
  ['at another path', { ...OLD, path: '/new' }],
  ['on another server', { ...OLD, peer: 'd' }],
  ['after a reset', withReset(OLD, 7)],
])('a brick %s is told from its predecessor', (_, next) => {
  expect(directoryOf(next)).not.toBe(directoryOf(OLD))
})
