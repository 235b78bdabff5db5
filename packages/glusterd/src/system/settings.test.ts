import { expect, test } from 'vitest'
import { ownHost, resolveSettings } from './settings.ts'

test('daemons reach their glusterd without resolving a name', () => {
  const settings = resolveSettings({}, {}, '/nonexistent')
  expect(ownHost(settings)).toBe('127.0.0.1')
  expect(ownHost({ ...settings, addressFamily: 'inet6' })).toBe('::1')
  expect(ownHost({ ...settings, bindAddress: '192.0.2.1' })).toBe('192.0.2.1')
})
