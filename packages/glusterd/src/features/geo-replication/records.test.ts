import { expect, test } from 'vitest'
import type { Session } from '../../model/definition/geo-replication.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { noticesFor, settingOf, withSetting } from './config.ts'
import { foreignSessions, withoutForeign } from './foreign.ts'
import { invitationText, parseInvitation, parseSecondary } from './pairing.ts'

test('an invitation survives its text form, and damaged text is refused', () => {
  const volumeId = crypto.randomUUID()
  const pairing = { volume: 'gv1', volumeId, port: 1, hosts: ['a'], authority: null, token: 'abc' }
  const text = invitationText(pairing)
  expect(parseInvitation(`${text}\n`)).toEqual(pairing)
  for (const damaged of [
    '',
    text.slice(0, -9),
    text.slice(1),
    invitationText({ ...pairing, token: 'a\r\nb' }),
  ])
    expect(() => parseInvitation(damaged)).toThrow(/no invitation/)
  expect(parseSecondary('fd00::1::gv1')).toEqual({ host: 'fd00::1', volume: 'gv1' })
  expect(() => parseSecondary('::gv1')).toThrow(/HOST::VOLUME/)
})

test("settings are checked, and GlusterFS's are accepted with a notice", () => {
  const session = { config: {} } as Session
  const limited = withSetting(session, 'bandwidth-limit', '10MB')
  expect(settingOf(limited, 'bandwidth-limit')).toBe(10 * 2 ** 20)
  expect(settingOf(withSetting(limited, 'bandwidth-limit', null), 'bandwidth-limit')).toBe(0)
  for (const [key, value] of [
    ['sync-jobs', '0'],
    ['bandwidth-limit', '5'],
    ['compression', 'x'],
    ['timeout', '1'],
    ['constructor', '1'],
  ] as const)
    expect(() => withSetting(session, key, value)).toThrow(/Invalid/)
  expect(withSetting(session, 'rsync-options', '-z').config).toEqual({ 'rsync-options': '-z' })
  expect([noticesFor('rsync-options').length, noticesFor('sync-jobs').length]).toEqual([1, 0])
})

test("GlusterFS's sessions are read from the volume, and its options go with the last", () => {
  const extra = [
    ['secondary1', 'node:ssh://server2::gv1:id1'],
    ['slave2', 'node:ssh://geo@server3::gv2:id2'],
  ]
  const volume = { extra, options: new Map([['geo-replication.indexing', 'on']]) } as Volume
  expect(foreignSessions(volume)).toEqual([
    { secondary: 'server2::gv1', secondaryId: 'id1', user: 'root' },
    { secondary: 'server3::gv2', secondaryId: 'id2', user: 'geo' },
  ])
  const rest = withoutForeign(volume, ({ secondaryId }) => secondaryId === 'id1')
  expect([rest.extra, rest.options.size]).toEqual([[['slave1', extra[1]?.[1]]], 1])
  expect(withoutForeign(rest, () => true).options.size).toBe(0)
})
