import { expect, test } from 'vitest'
import { tokenlessProbeRefusal } from './probe-rule.ts'

const SETTINGS = { newVolumeAllow: undefined, joinTokenFile: '/token' }
const caller = (address: string, port = 700) => ({
  address,
  port,
  fingerprint: '',
  uuid: undefined,
})

test.each(['10.1.2.3', '172.31.0.1', '192.168.0.9', '100.64.0.1', '127.0.0.2', 'fd00::1', '::1'])(
  'root may probe from %s',
  address => expect(tokenlessProbeRefusal(caller(address), SETTINGS, true)).toBeUndefined(),
)

test.each(['192.0.2.1', '172.32.0.1', '2001:db8::1', ''])('no host may probe from "%s"', address =>
  expect(tokenlessProbeRefusal(caller(address), SETTINGS, true)).toContain('public address'),
)

test('an unprivileged port may probe only a glusterd without root', () => {
  const user = caller('10.0.0.1', 1024)
  expect(tokenlessProbeRefusal(user, SETTINGS, true)).toContain('port below 1024')
  expect(tokenlessProbeRefusal(user, SETTINGS, false)).toBeUndefined()
})

test('the rule applies neither to members nor to a site with open volumes', () => {
  const stranger = caller('192.0.2.1', 40_000)
  expect(tokenlessProbeRefusal({ ...stranger, uuid: 'member' }, SETTINGS, true)).toBeUndefined()
  const open = { ...SETTINGS, newVolumeAllow: '*' }
  expect(tokenlessProbeRefusal(stranger, open, true)).toBeUndefined()
})
