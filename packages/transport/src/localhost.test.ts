import type { LookupOptions } from 'node:dns'
import { expect, test, vi } from 'vitest'
import { lookupLocalhost } from './localhost.ts'

const lookup = vi.hoisted(() => vi.fn())
vi.mock('node:dns', () => ({ lookup }))

const resolved = (options: LookupOptions) =>
  new Promise(resolve => lookupLocalhost('localhost', options, (...result) => resolve(result)))

test("keeps the resolver's address", async () => {
  lookup.mockImplementation((_host, _options, done) => done(null, '::1', 6))
  expect(await resolved({})).toEqual([null, '::1', 6])
})

test('falls back to 127.0.0.1, in the form that the caller has requested', async () => {
  lookup.mockImplementation((_host, _options, done) => done(new Error('ENOTFOUND')))
  expect(await resolved({})).toEqual([null, '127.0.0.1', 4])
  expect(await resolved({ all: true })).toEqual([null, [{ address: '127.0.0.1', family: 4 }], 4])
})
