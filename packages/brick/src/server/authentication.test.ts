import { describe, expect, test } from 'vitest'
import { offlineNetwork, silentLog, systemClock, systemRandom } from '@ashlar/core'
import { addressMatches, patternsFor } from './address-list.ts'
import { type Applicant, refusal } from './authentication.ts'
import { HostMatcher } from './host-matcher.ts'

const env = { clock: systemClock, random: systemRandom(), log: silentLog, network: offlineNetwork }
const failWith = (code: string) => Promise.reject(Object.assign(new Error(code), { code }))
const hosts = new HostMatcher(env, {
  addressesOf: name =>
    name.startsWith('client1')
      ? Promise.resolve(['fd00::7', '192.168.1.7'])
      : failWith(name === 'unreachable' ? 'EAI_AGAIN' : 'ENOTFOUND'),
  // Every address claims this name.
  nameOf: () => Promise.resolve('client1.example.test'),
})
const listHas = (list: string, host: string, subdirectory: string) =>
  patternsFor(list, subdirectory).some(pattern => addressMatches(pattern, host))

const brick = '/b'
const applicant: Applicant = {
  address: { host: '192.168.1.7', port: 49_000 },
  username: undefined,
  password: undefined,
  subdirectory: '',
}

async function admitted(options: Record<string, string>, who: Partial<Applicant> = {}) {
  const texts = new Map(Object.entries(options))
  const settings = { texts, allowInsecure: true, strict: false, hosts }
  return (await refusal(brick, { ...applicant, ...who }, settings)) === undefined
}

describe('addresses', () => {
  test.each([
    ['*', true],
    ['192.168.1.7', true],
    ['192.168.1.*', true],
    ['192.168.1.[0-9]', true],
    ['192.168.0.0/16', true],
    ['192.168.1.0/29', true],
    ['192.168.1.8/29', false],
    ['::ffff:192.168.1.0/120', true],
    ['::ffff:192.168.2.0/120', false],
    ['10.*', false],
    ['192.168.1.[', false],
    ['192x168.1.7', false],
    ['localhost', false],
  ])('%s', (pattern, expected) => {
    expect(addressMatches(pattern, '192.168.1.7')).toBe(expected)
  })

  test('lists with directories', () => {
    const list = '10.0.0.1,/dir(192.168.1.*|10.0.0.2),/open'
    expect(listHas(list, '10.0.0.1', '')).toBe(true)
    expect(listHas(list, '192.168.1.7', '')).toBe(false)
    expect(listHas(list, '192.168.1.7', '/dir')).toBe(true)
    expect(listHas(list, '192.168.1.7', 'dir/')).toBe(true)
    expect(listHas(list, '192.168.1.7', '/other')).toBe(false)
    expect(listHas(list, '192.168.1.7', '/open')).toBe(true)
  })
})

describe('modules', () => {
  const login = { 'auth.login./b.allow': 'u,v', 'auth.login.u.password': 'p' }

  test('a client that no module accepts is rejected', async () => {
    expect(await admitted({})).toBe(false)
    expect(await admitted({ 'auth.addr./b.allow': '10.0.0.1' })).toBe(false)
    expect(await admitted({ 'auth.addr./other.allow': '*' })).toBe(false)
  })

  test('a listed address is admitted unless it is also rejected', async () => {
    expect(await admitted({ 'auth.addr./b.allow': '*' })).toBe(true)
    expect(
      await admitted({ 'auth.addr./b.allow': '*', 'auth.addr./b.reject': '192.168.1.7' }),
    ).toBe(false)
  })

  test('the right password admits, and a wrong one rejects', async () => {
    expect(await admitted(login, { username: 'u', password: 'p' })).toBe(true)
    const all = { ...login, 'auth.addr./b.allow': '*' }
    expect(await admitted(all, { username: 'u', password: 'x' })).toBe(false)
    expect(await admitted(all, { username: 'v', password: undefined })).toBe(false)
    expect(await admitted(all, { username: 'stranger', password: 'x' })).toBe(true)
    expect(await admitted(all)).toBe(true)
  })

  test('insecure ports and missing names, when forbidden', async () => {
    const texts = new Map([['auth.addr./b.allow', '*']])
    expect(
      await refusal(brick, applicant, { texts, hosts, allowInsecure: false, strict: false }),
    ).toBeDefined()
    expect(
      await refusal(brick, applicant, { texts, hosts, allowInsecure: true, strict: true }),
    ).toBeDefined()
  })
})

describe('IPv6', () => {
  test.each([
    ['FD00:0:0::0007', true],
    ['[fd00::7]', true],
    ['fd00::/64', true],
    ['fd00::*', true],
    ['fd00::8/126', false],
    ['fd00::/129', false],
    ['0.0.0.0/0', false],
  ])('%s', (pattern, expected) => {
    expect(addressMatches(pattern, 'fd00::7')).toBe(expected)
  })
})

describe('host names', () => {
  test.each(['client1', 'unknown,client1', '10.0.0.1 client1', '*.EXAMPLE.test', '/(client1)'])(
    '%s admits and rejects the host, and no other',
    async list => {
      const other = { address: { host: '192.168.1.8', port: 49_000 } }
      const allow = { 'auth.addr./b.allow': list }
      const reject = { 'auth.addr./b.allow': '*', 'auth.addr./b.reject': list }
      expect(await admitted(allow)).toBe(true)
      expect(await admitted(allow, { address: { host: 'fd00::7', port: 1 } })).toBe(true)
      expect(await admitted(allow, other)).toBe(false)
      expect(await admitted(reject)).toBe(false)
      expect(await admitted(reject, other)).toBe(true)
    },
  )

  test('the last addresses of a name apply while the resolver is down', async () => {
    let now = 0
    const matcher = new HostMatcher(
      { ...env, clock: { ...systemClock, monotonic: () => now } },
      {
        addressesOf: () => (now === 0 ? Promise.resolve(['10.0.0.1']) : failWith('EAI_AGAIN')),
        nameOf: () => failWith('EAI_AGAIN'),
      },
    )
    expect(await matcher.matches(['client1'], '10.0.0.1')).toBe(true)
    now = 3_600_000
    expect(await matcher.matches(['client1'], '10.0.0.1')).toBe(true)
  })

  test('another spelling of a subdirectory does not escape its rule', () => {
    expect(patternsFor('/a/b(client1)', '//a/./b/')).toEqual(['client1'])
  })
})

describe('rules fail closed', () => {
  const rejecting = (list: string) => ({
    'auth.addr./b.allow': '*',
    'auth.addr./b.reject': list,
    'auth.login./b.allow': 'u',
    'auth.login.u.password': 'p',
  })
  const member = { username: 'u', password: 'p' }

  test.each([
    ['/(client1)', '/a', false],
    ['/a(client1)', '/a/b', false],
    ['/a/b(client1)', '/a', false],
    ['/a(client1)', '', false],
    ['/a', '/a/b', false],
    ['/a(10.0.0.1,client1)', '/a', false],
    ['/b(10.0.0.1) /a(client1)', '/a', false],
    ['10.0.0.0/8 /a(client1)', '/a', false],
    ['/b(10.0.0.1) client1', '/a', false],
    ['/a(client1)', '/ab', true],
    ['/a/b(client1)', '/a/c', true],
    ['/(10.0.0.1)', '/a', true],
  ])('rejecting %s, a mount of "%s" is admitted: %s', async (list, subdirectory, expected) => {
    expect(await admitted(rejecting(list), { subdirectory })).toBe(expected)
  })

  test('a host that is allowed for one directory gets no other', async () => {
    const allow = { 'auth.addr./b.allow': '/a(10.0.0.1,client1,10.0.0.2)' }
    expect(await admitted(allow, { subdirectory: '/a' })).toBe(true)
    expect(await admitted(allow)).toBe(false)
  })

  test('a name for which the resolver fails rejects every client, and admits none', async () => {
    expect(await admitted(rejecting('unreachable'))).toBe(false)
    expect(await admitted({ 'auth.addr./b.allow': 'unreachable' })).toBe(false)
  })

  test('the daemons of the pool are rejected only by a rule that names them for the volume', async () => {
    expect(await admitted(rejecting('unreachable,/a(client1)'), member)).toBe(true)
    expect(await admitted(rejecting('/(client1)'), member)).toBe(false)
  })
})

describe('credentials', () => {
  const holder = { ...applicant, tlsName: 'app', poolRole: 'client' } as const
  const closed = { 'auth.addr./b.allow': '127.0.0.1' }
  const verdict = (options: Record<string, string>, byCredentials: boolean) => {
    const texts = new Map(Object.entries(options))
    const rules = { allowInsecure: false, strict: false, byCredentials }
    return refusal(brick, holder, { texts, hosts, ...rules })
  }

  test('replace the rules on addresses and ports only with auth.credentials', async () => {
    expect(await verdict(closed, true)).toBeUndefined()
    expect(await verdict(closed, false)).toMatchObject({ lacks: 'privileged port' })
  })

  test('do not overrule auth.reject, whose refusal comes without advice', async () => {
    expect(await verdict({ ...closed, 'auth.addr./b.reject': '192.168.*' }, true)).toEqual({
      reason: 'Authentication failed: Permission denied',
    })
  })
})
