import { API_LIMITS } from '@ashlar/contract'
import { type Env, systemRandom } from '@ashlar/core'
import { expect, test } from 'vitest'
import { shapeOf } from '../../daemon/api/json-body.ts'
import { emptyDefinition } from '../../model/definition/definition.ts'
import { deserialize, serialize } from '../../store/records.ts'
import { OmittedEntries } from './audit.ts'
import { Credentials } from './credentials.ts'
import { RateLimit } from './rate-limit.ts'
import { maskRequestUrl, maskSecrets, maskTypedUrls } from '../shared/secrets.ts'
import { hashOf, TOKENS } from './tokens.ts'

function setUp() {
  const time = { now: 0, timers: new Map<() => void, number>() }
  const clock = {
    monotonic: () => time.now,
    after: (ms: number, action: () => void) => {
      time.timers.set(action, ms)
      return { cancel: () => time.timers.delete(action) }
    },
  }
  const env = { clock, random: systemRandom() } as unknown as Env
  const credentials = new Credentials(env)
  credentials.follow(withTokens('one', 'two'))
  return { time, env, credentials }
}

function withTokens(...names: string[]) {
  const created = '2026-01-01T00:00:00.000Z'
  const tokens = names.map(name => ({ name, role: 'admin' as const, created, hash: hashOf(name) }))
  return deserialize(serialize(TOKENS.write(emptyDefinition(100_000), tokens)))
}

test('revocation ends the token and its sessions, and no other', () => {
  const { credentials } = setUp()
  const tokens = ['one', 'two'].map(token => credentials.ofToken(token)!)
  const ids = tokens.map(token => credentials.openSession(token))
  const sessions = ids.map(id => credentials.ofSession(id)!)
  credentials.follow(withTokens('two'))
  expect([...tokens, ...sessions].map(each => each.ended.aborted)).toEqual([
    true,
    false,
    true,
    false,
  ])
  expect(ids.map(id => credentials.ofSession(id)?.name)).toEqual([undefined, 'two'])
  expect(credentials.ofToken('one')).toBeUndefined()
  expect(credentials.ofToken(hashOf('two'))).toBeUndefined()
})

test('sessions are limited in number and in time', () => {
  const { credentials, time } = setUp()
  const ids = Array.from({ length: API_LIMITS.sessionsPerToken + 2 }, () =>
    credentials.openSession(credentials.ofToken('one')!),
  )
  const open = () => ids.filter(id => credentials.ofSession(id) !== undefined)
  expect(open()).toEqual(ids.slice(2))
  expect(new Set(time.timers.values())).toEqual(new Set([12 * 3_600_000]))
  for (const expire of time.timers.keys()) expire()
  expect(open()).toEqual([])
})

test('a rate limit holds for each key until the minute ends', () => {
  const { env, time } = setUp()
  const limit = new RateLimit(env.clock, 2)
  expect(['a', 'a', 'a', 'b'].map(key => limit.take(key))).toEqual([true, true, false, true])
  time.now = 59_000
  expect([limit.isExhausted('a'), limit.secondsLeft]).toEqual([true, 1])
  time.now = 60_000
  expect(limit.take('a')).toBe(true)
})

test('omitted audit entries are logged as one count for each minute', () => {
  const { env, time } = setUp()
  const logged: unknown[] = []
  const log = { warning: (_message: string, fields: unknown) => logged.push(fields) }
  const omitted = new OmittedEntries({ ...env, log } as unknown as Env)
  for (const count of [3, 0, 1]) {
    for (let n = 0; n < count; n++) omitted.add()
    for (const expire of time.timers.keys()) expire()
  }
  omitted.flush()
  expect(logged).toEqual([{ count: 3 }, { count: 1 }])
})

test('masks secrets in properties, options and URLs', () => {
  const options = [
    { key: 'user.db-password', value: 'hidden' },
    { key: 'auth.allow', value: '10.*' },
  ]
  const text = JSON.stringify(
    maskSecrets({ options, secret: 'hidden', url: 'https://u:hidden@host/hidden?k=hidden' }),
  )
  expect(text).not.toContain('hidden')
  expect(text).toMatch(/10\.\*.*https:\/\/host\//)
  for (const url of ['host/hidden', 'htps://host/hidden', ' https://host/hidden'])
    expect(JSON.stringify(maskSecrets({ url }))).not.toContain('hidden')
})

test.each([
  'https://u:hidden@chat/hidden?k=hidden',
  'http://[::1]:9?hidden',
  'chat.example.com/a/hidden',
  'htps://chat:8443/hidden',
])('masks %s in any field, and in place of an id', url => {
  expect(JSON.parse(maskTypedUrls(JSON.stringify({ to: [url] }))).to[0]).not.toContain('hidden')
  expect(maskRequestUrl(`/v1/webhooks/${encodeURIComponent(url)}/test`)).toBe(
    '/v1/webhooks/********/test',
  )
})

test('bricks, paths and subnets are no URLs', () => {
  const text = JSON.stringify([
    'a.example.com:/data/b',
    '/www/example.com/a',
    '192.0.2.0/24',
    '2001:db8::1/64',
  ])
  expect(maskTypedUrls(text)).toBe(text)
})

test('brackets in strings are not nesting, and commas no values', () => {
  expect(shapeOf(JSON.stringify({ a: [{ b: '\\"[[[{{{,,' }], c: [1, 2] }))).toEqual({
    nesting: 3,
    values: 3,
  })
})
