import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { configure, type Flags, healWaitMs } from './glusterd-flags.ts'

const directory = mkdtempSync(join(tmpdir(), 'ashlar-flags-'))
afterAll(() => rmSync(directory, { recursive: true }))

function configured(options: string[], flags: Flags = {}, environment = {}) {
  const volfile = join(directory, 'glusterd.vol')
  const lines = [
    '\uFEFFvolume management',
    'type mgmt/glusterd',
    ...options.map(each => `option ${each}`),
  ]
  writeFileSync(volfile, `${lines.join('\r\n')}\r\nend-volume\r\n`)
  return configure({ volfile, ...flags }, environment)
}

it('prefers flags, then --xlator-option, then the environment, then the file', () => {
  const { settings, unknown } = configured(
    [
      'transport.socket.listen-port 1',
      'base-port 1',
      'max-port 60001',
      'working-directory /file',
      'ping-timeout 0',
      'typo 1',
    ],
    {
      port: '4',
      'xlator-option': ['management.transport.socket.listen-port=3', 'management.base-port=3'],
    },
    { ASHLAR_PORT: '2', ASHLAR_BASE_PORT: '2', ASHLAR_WORKDIR: '/environment' },
  )
  expect(settings).toMatchObject({
    port: 4,
    basePort: 3,
    workDirectory: '/environment',
    maxPort: 60_001,
  })
  expect(unknown).toEqual(['typo'])
})

it.each([
  ['transport.socket.ssl-enabled on', 'cannot enforce'],
  ['rpc-auth-allow-insecure off', 'cannot enforce'],
  ['base-port many', "base-port: 'many' is not a port"],
  ['max-port 100', 'base-port 49152 is above max-port 100'],
  ['transport.address-family ipx', 'neither inet nor inet6'],
  ['etcd-endpoints server1:2379', 'is not an http:// or https:// URL'],
  ['join-token-file /missing', '/missing does not exist'],
])('refuses %s', (option, message) => {
  expect(() => configured([option])).toThrow(message)
})

it('refuses a named file that is missing, and an option of another translator', () => {
  expect(() => configure({ volfile: '/missing.vol' }, {})).toThrow('/missing.vol')
  expect(() => configured([], { 'xlator-option': ['posix.a=b'] })).toThrow('management.KEY=VALUE')
})

it('refuses a wait for heals that leaves the bricks less than 30 s of the time that systemd allows', () => {
  const unit = readFileSync(
    new URL('../../../packaging/glusterfsd.service', import.meta.url),
    'utf8',
  )
  const seconds = Number(/TimeoutStopSec=(\d+)/.exec(unit)?.[1]) - 30
  for (const stops of [false, true]) {
    const reports: string[] = []
    const environment = stops ? { SERVICE_RESULT: 'success' } : {}
    for (const wait of [seconds, seconds + 1]) {
      const flags = { 'heal-wait': `${wait}`, 'stop-processes': stops }
      expect(healWaitMs(flags, environment, line => reports.push(line))).toBe(seconds * 1000)
    }
    expect(reports).toEqual([expect.stringMatching(`'${seconds + 1}' is not .*systemd`)])
  }
})

it('waits longer for heals outside systemd', () => {
  const wait = (text: string) =>
    healWaitMs({ 'heal-wait': text, 'stop-processes': true }, {}, expect.unreachable)
  expect(wait('3600')).toBe(3_600_000)
  expect(() => wait('1h')).toThrow('not 0 to 99999 seconds')
})
