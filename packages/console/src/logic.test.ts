import { describe, expect, test } from 'vitest'
import { formatDuration } from './format.ts'
import { pendingFiles, resolveTarget } from './pages/healing/pending-files.ts'
import { describeRefill, percentDone } from './pages/jobs/job-progress.ts'
import { byTopic } from './pages/options/topics.ts'
import { serverProblems } from './pages/servers/server-problems.ts'
import { connectedClients } from './pages/volume/connected-clients.ts'
import { parsePlace, parsePlaces } from './places.ts'

test('durations have their largest units', () => {
  expect([-1, 59.6, 3660, 200_000].map(formatDuration)).toEqual([
    '0 s',
    '1 min',
    '1 h 1 min',
    '2 days',
  ])
})

describe('places', () => {
  test('may have IPv6 hosts and colons in their paths', () => {
    expect(parsePlaces(' fd00::1:/a:/b \n\nhost:/c\n')).toEqual([
      { host: 'fd00::1', path: '/a:/b' },
      { host: 'host', path: '/c' },
    ])
  })

  test('may share a line, and may have blanks in their paths', () => {
    const paths = parsePlaces('a:/1 b:/2, c:/my disk,\nd:/4').map(({ path }) => path)
    expect(paths).toEqual(['/1', '/2', '/my disk', '/4'])
  })

  test.each(['/data', ':/data', 'host:data'])('%s is rejected by name', text => {
    expect(() => parsePlace(text)).toThrow(text)
  })
})

test('progress reaches 100 only when the job has completed', () => {
  const job = { state: 'running', files: 3, filesLeft: 1, bytes: 0, bytesLeft: 0 }
  const done = (change: object) => percentDone({ ...job, ...change } as never)
  expect(done({})).toBe(75)
  expect(done({ bytes: 10, bytesLeft: 90 })).toBe(10)
  expect(done({ bytes: 10, bytesLeft: -5 })).toBe(99)
  expect(done({ filesLeft: null })).toBeUndefined()
  expect(done({ state: 'completed', filesLeft: null })).toBe(100)
})

test('a file that several bricks list appears once, with its most urgent state', () => {
  const entry = (path: string | null, state: string) => ({ gfid: 'g', path, state })
  const bricks = [
    { host: 'a', path: '/1', entries: [entry(null, 'pending'), entry('/f', 'pending')] },
    { host: 'b', path: '/2', entries: [entry('/f', 'split-brain')] },
  ]
  expect(pendingFiles({ bricks } as never)).toMatchObject([
    { name: '/f', state: 'split-brain', bricks: ['b:/2', 'a:/1'] },
    { name: 'gfid:g', state: 'pending', bricks: ['a:/1'] },
  ])
})

test('a split-brain is resolved by gfid unless the path was edited', () => {
  const file = { gfid: 'g', name: '/caf\uFFFD' }
  expect(resolveTarget(file, file.name)).toBe('gfid:g')
  expect(resolveTarget(file, '/directory/entry')).toBe('/directory/entry')
})

test('a mount is one client, whatever the number of bricks, and a daemon is none', () => {
  const mount = (port: number) => ({ hostname: `10.0.0.1:${port}`, name: 'fuse' })
  const daemon = { hostname: '10.0.0.2:9', name: 'glustershd' }
  const bricks = [{ clients: [mount(1), mount(2), daemon] }, { clients: [mount(3)] }, {}]
  expect(connectedClients({ bricks } as never)).toEqual([
    { address: '10.0.0.1', process: 'fuse', count: 2 },
  ])
})

test('a mount that reaches its own server by loopback is one client', () => {
  const brick = (...hosts: string[]) => ({
    clients: hosts.map(host => ({ hostname: `${host}:1`, name: 'fuse' })),
  })
  const addresses = (...bricks: object[]) =>
    connectedClients({ bricks } as never).map(({ address }) => address)
  const own = brick('127.0.0.1', '10.0.0.9')
  expect(addresses(own, brick('10.0.0.1', '10.0.0.9'))).toEqual(['10.0.0.9', '10.0.0.1'])
  expect(addresses(own, {})).toEqual(['127.0.0.1', '10.0.0.9'])
})

test('options that are set come first, and those without effect last', () => {
  const option = (key: string, translator: string, more = {}) => ({
    key,
    translator,
    isSet: false,
    ...more,
  })
  const topics = byTopic([
    option('server.event-threads', 'protocol/server', { effective: false }),
    option('server.keepalive-time', 'protocol/server'),
    option('auth.allow', 'protocol/server'),
    option('cluster.eager-lock', 'cluster/replicate', { isSet: true }),
  ])
  expect(topics.map(({ title, options }) => `${title}: ${options[0]?.key}`)).toEqual([
    'Set on this volume: cluster.eager-lock',
    'Access and encryption: auth.allow',
    'Network: server.keepalive-time',
    'Without effect in Ashlar: server.event-threads',
  ])
})

test('the page of servers shows a lost quorum and unavailable files', () => {
  const down = { code: 'SERVERS_DOWN', severity: 'warning', reason: 'down', remedy: '' } as const
  const quorum = { ...down, reason: 'no quorum' }
  const files = { ...down, reason: 'unavailable', volume: 'gv0', cause: down }
  const quota = { ...down, reason: 'full', volume: 'gv0' }
  expect(serverProblems([down], [down, quorum, files, quota])).toEqual([down, quorum, files])
  expect(serverProblems([down], [])).toEqual([down])
})

test('a refill that has stalled says so', () => {
  const done = { state: 'running', files: 2, bytes: 0, seconds: 90, secondsLeft: null } as const
  const refill = { ...done, filesLeft: 3, bytesLeft: 0 }
  expect(describeRefill(refill)).not.toContain('nothing')
  expect(describeRefill({ ...refill, stalled: true })).toContain('nothing copied for a minute')
})
