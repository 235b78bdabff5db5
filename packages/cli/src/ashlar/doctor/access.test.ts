import type { VolumeView } from '@ashlar/contract'
import { expect, test } from 'vitest'
import { checkAccess } from './access.ts'

test.each([
  [{}, false, 'warning'],
  [{}, true, 'ok'],
  [{ 'server.ssl': 'on' }, false, 'ok'],
  [{ 'auth.allow': '10.0.*,*.example.com' }, false, 'ok'],
  [{ 'auth.allow': '10.0.0.1,*' }, false, 'warning'],
  [{ 'auth.allow': '0.0.0.0/0' }, false, 'warning'],
  [{ 'auth.allow': '/home(*)' }, false, 'warning'],
])('the options %j with secure %s give %s', (set, secure, level) => {
  const options = Object.entries(set).map(([key, value]) => ({ key, value }))
  expect(checkAccess({ name: 'gv0', secure, options } as VolumeView).level).toBe(level)
})

test.each([
  [{ protocol: 'nfs' }, 'warning'],
  [{ protocol: 'smb' }, 'warning'],
  [{ protocol: 'smb', encrypt: true }, 'ok'],
] as const)('the share %j of a secure volume is named, and gives %s', (settings, level) => {
  const volume = { name: 'gv0', secure: true, options: [] } as unknown as VolumeView
  expect(
    checkAccess(volume, [{ name: 'media', hosts: ['192.0.2.1'], users: [], ...settings }]),
  ).toMatchObject({ level, message: expect.stringContaining('share media') })
})
