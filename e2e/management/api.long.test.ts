// The API over TLS in a pool of three: a volume's life with curl alone, and what each caller may not do.
import { once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { get } from 'node:https'
import { join } from 'node:path'
import { API_LIMITS, type AuditPage, CSRF_HEADER, type PoolJob } from '@ashlar/contract'
import {
  ApiPool,
  BEFORE_FALLBACK_MS,
  programObstacle,
  rootSkipReason,
  skipReason,
  succeed,
  until,
  WAIT_MS,
  within,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

type Body = { content?: Record<string, { schema: { $ref?: string; items?: { $ref?: string } } }> }
interface Operation {
  operationId: string
  'x-access': string
  requestBody?: Body
  responses: Record<string, Body>
}
type OpenApi = { paths: Record<string, Record<string, Operation>> }

const UUID = '11111111-1111-4111-8111-111111111111'
/** These routes take the token of an invitation, and check it once the body is valid. */
const INVITED_BODIES = {
  '/v1/geo-replication/attach': { primary: { name: 'v', id: UUID }, force: true, failback: false },
  '/v1/geo-replication/snapshot': { name: 's', id: UUID },
}

const MIB = 1024 ** 2
const skipped = rootSkipReason('the API') ?? skipReason('the API', programObstacle('etcd', 'curl'))

describe.skipIf(skipped !== undefined)('the API over TLS', () => {
  let pool: ApiPool
  let operations: { method: string; path: string; id: string; access: string; spec: Operation }[]

  /** Verifies the server's certificate against the pool's authority. */
  async function curl(server: number, method: string, path: string, body?: unknown) {
    const words = ['--silent', '--show-error', '--fail-with-body', '--noproxy', '*']
    words.push('--cacert', pool.caFile, '--oauth2-bearer', pool.tokens.admin, '-X', method)
    if (body !== undefined) words.push('--json', JSON.stringify(body))
    return JSON.parse(await succeed('curl', [...words, `${pool.urlOf(server)}/v1${path}`]))
  }

  async function login(token: string, server = 0) {
    const reply = await pool.request('POST', '/v1/login', { token: null, body: { token }, server })
    const [setCookie = ''] = reply.headers['set-cookie'] ?? []
    const headers = { cookie: setCookie.split(';')[0] as string }
    return { setCookie, session: { token: null, server, headers } }
  }

  const statusOf = async (...words: Parameters<ApiPool['request']>) =>
    (await pool.request(...words)).status

  beforeAll(async () => {
    pool = await ApiPool.start(3)
    const { paths } = await pool.call<OpenApi>('GET', '/v1/openapi.json')
    operations = Object.entries(paths).flatMap(([path, methods]) =>
      Object.entries(methods).map(([method, spec]) => ({
        method: method.toUpperCase(),
        path: path.replace(/\{[^}]*\}/g, 'x'),
        id: spec.operationId,
        access: spec['x-access'],
        spec,
      })),
    )
  }, 120_000)
  afterAll(() => pool?.[Symbol.asyncDispose](), 60_000)

  test('curl inventories the pool, and provisions, grows and deletes a volume', async () => {
    const servers = await curl(0, 'GET', '/inventory/servers')
    expect(servers.items.map(each => [each.hostname, each.connected])).toEqual(
      pool.servers.map(({ host }) => [host, true]),
    )
    const { id: poolId } = await curl(1, 'GET', '/inventory/pool')
    expect(poolId).toMatch(/^[0-9a-f-]{36}$/)
    expect((await curl(2, 'GET', '/inventory/pool')).id).toBe(poolId)

    for (const { host, path: home } of pool.servers) {
      for (const path of [join(home, 'disk1'), join(home, 'disk2')]) {
        mkdirSync(path)
        await succeed('mount', ['-t', 'tmpfs', '-o', 'size=100m', 'disk', path])
        await curl(0, 'POST', '/storage', { host, path })
      }
    }
    const request = { name: 'data', type: 'replicate', sizeBytes: 80 * MIB }
    const { volume, job } = await curl(1, 'POST', '/volumes/provision', request)
    expect(new Set(volume.bricks.map(brick => brick.peer)).size).toBe(3)
    const created = await curl(1, 'GET', `/inventory/volumes/${job.created.volumeId}`)
    expect(created).toMatchObject({ ...request, replicaCount: 3, health: { state: 'ok' } })
    expect(created.capacity.totalBytes).toBe(100 * MIB)
    expect(created.sets[0].bricks.map(brick => brick.id)).toEqual(job.created.brickIds)
    expect(await curl(2, 'GET', `/jobs/${job.id}`)).toMatchObject({ state: 'completed' })

    const mount = await pool.first.mount('data')
    const names = Array.from({ length: 20 }, (_, n) => `file${n}`)
    for (const name of names) writeFileSync(join(mount.path, name), name)

    const growth = await curl(2, 'POST', '/volumes/data/grow', { bySizeBytes: 60 * MIB })
    expect(growth.job.created.brickIds).toHaveLength(3)
    const ended = await until('the rebalance ends', WAIT_MS, async () => {
      const progress = await pool.call<PoolJob>('GET', `/v1/jobs/${growth.job.id}`)
      return progress.state !== 'running' && progress
    })
    expect(ended).toMatchObject({ kind: 'grow', state: 'completed', failures: 0 })
    const grown = await curl(0, 'GET', '/inventory/volumes/data')
    expect(grown).toMatchObject({ type: 'distributed-replicate', sizeBytes: 140 * MIB })
    expect(grown.capacity.totalBytes).toBe(200 * MIB)
    expect(grown.sets[0].bricks.map(brick => brick.id)).toEqual(job.created.brickIds)
    expect(names.map(name => readFileSync(join(mount.path, name), 'utf8'))).toEqual(names)

    await mount.unmount()
    await curl(0, 'POST', '/volumes/data/stop')
    await curl(0, 'DELETE', '/volumes/data')
    expect((await curl(1, 'GET', '/inventory/volumes')).total).toBe(0)
    const storage = await curl(2, 'GET', '/storage')
    expect(storage.map(each => each.allocatedBytes)).toEqual([0, 0, 0, 0, 0, 0])
  }, 180_000)

  test('every operation has a unique id, and named schemas', () => {
    expect(operations.length).toBeGreaterThan(75)
    expect(operations.filter(({ id }) => id === undefined)).toEqual([])
    expect(new Set(operations.map(({ id }) => id)).size).toBe(operations.length)
    const unnamed = operations.filter(({ spec }) =>
      [spec.requestBody, ...Object.values(spec.responses)].some(body => {
        const schema = body?.content?.['application/json']?.schema
        return schema !== undefined && (schema.items ?? schema).$ref === undefined
      }),
    )
    expect(unnamed.map(({ id }) => id)).toEqual([])
  })

  test('without a token, only login and the health check reply', async () => {
    const unlisted = ['/v1/openapi.json', '/metrics', '/v1/none', '/v1/%76olumes', '//v1/volumes']
    const open = []
    for (const { method, path } of [
      ...operations,
      ...unlisted.map(path => ({ method: 'GET', path })),
    ]) {
      const body = INVITED_BODIES[path]
      if ((await statusOf(method, path, { token: null, body })) !== 401)
        open.push(`${method} ${path}`)
    }
    expect(open.sort()).toEqual(['GET /healthz', 'POST /v1/login'])
    expect(await statusOf('HEAD', '/v1/volumes', { token: null })).toBe(401)
  }, 60_000)

  test('a read-only token is refused on every changing route', async () => {
    const token = pool.tokens.readOnly
    const allowed = []
    for (const { method, path, id, access } of operations) {
      if (method === 'GET' && access !== 'admin') continue
      const body = INVITED_BODIES[path]
      const refusal = body === undefined ? 403 : 401
      if ((await statusOf(method, path, { token, body })) !== refusal) allowed.push(id)
    }
    expect(allowed.sort()).toEqual(['login', 'logout'])
  }, 60_000)

  test('a quota token opens only the limits of its own volume', async () => {
    const { first } = pool
    await first.volume('x', 1)
    await first.command('volume', 'quota', 'x', 'enable')
    for (const [status, body] of [
      [400, { role: 'quota' }],
      [400, { role: 'admin', volume: 'x' }],
      [404, { role: 'quota', volume: 'none' }],
      [409, { role: 'quota', volume: 'x', name: 'test-admin' }],
    ] as const)
      expect(await statusOf('POST', '/v1/tokens', { body: { name: 'k', ...body } })).toBe(status)
    const created = await first.command('api', 'token', 'create', 'k', 'quota', 'x', '--json')
    const { token } = JSON.parse(created).token
    const list = (...flags: string[]) => first.command('api', 'token', 'list', ...flags)
    expect(await list('--xml')).toContain('<volume>x</volume>')

    const open: string[] = []
    for (const { method, path, id, access } of operations)
      if (access !== 'public' && (await statusOf(method, path, { token })) !== 403) open.push(id)
    expect(open).toEqual(['getQuota', 'setQuotaLimit', 'removeQuotaLimit'])
    expect(await statusOf('GET', '/v1/unknown', { token })).toBe(403)
    expect((await login(token)).setCookie).toBe('')
    const limit = (volume: string) =>
      statusOf('POST', `/v1/volumes/${volume}/quota/limits`, {
        token,
        server: 1,
        body: { path: '/', hard: MIB },
      })
    expect(await limit('x')).toBe(200)

    await first.command('volume', 'stop', 'x')
    await first.command('volume', 'rename', 'x', 'y')
    await first.command(
      'volume',
      'create',
      'x',
      `${first.host}:${first.brickPath('x', 2)}`,
      'force',
    )
    expect([await limit('x'), await limit('y')]).toEqual([403, 409])
    expect(await list()).toContain('quota:y')
    for (const name of ['x', 'y']) await first.command('volume', 'delete', name)
    expect(await list()).toContain('quota:(deleted)')
    await first.command('api', 'token', 'revoke', 'k')
    expect(await limit('y')).toBe(401)
  })

  test('a read-only token sees no password', async () => {
    await pool.call('POST', '/v1/volumes/provision', {
      name: 'x',
      type: 'distribute',
      sizeBytes: MIB,
    })
    const option = { key: 'user.backup-password', value: 'correct-horse' }
    await pool.call('PATCH', '/v1/volumes/x/options', { options: [option] })
    const info = readFileSync(join(pool.first.path, 'glusterd/vols/x/info'), 'utf8')
    const password = /^password=(.+)$/m.exec(info)?.[1] as string
    expect(JSON.stringify(await pool.call('GET', '/v1/volfiles/x'))).toContain(password)

    const paths = operations.filter(each => each.method === 'GET').map(each => each.path)
    let replies = ''
    for (const path of [...paths, `/v1/volumes/x/options/${option.key}`]) {
      if (path.endsWith('/stream')) continue
      replies += JSON.stringify(await pool.request('GET', path, { token: pool.tokens.readOnly }))
    }
    expect(replies).toContain(option.key)
    for (const secret of [password, option.value, 'PRIVATE KEY']) {
      expect(replies.includes(secret), secret).toBe(false)
    }
  }, 60_000)

  test('a session needs the CSRF header for changes, and ends at logout', async () => {
    const { setCookie, session } = await login(pool.tokens.admin)
    expect(setCookie).toMatch(/Secure; HttpOnly; SameSite=Strict$/)
    const { body } = await pool.request('GET', '/v1/session', session)
    expect(body).toEqual({ name: 'test-admin', role: 'admin' })
    expect(await statusOf('POST', '/v1/volumes/x/stop', session)).toBe(403)
    const headers = { ...session.headers, [CSRF_HEADER]: '1' }
    expect(await statusOf('POST', '/v1/logout', { ...session, headers })).toBe(200)
    expect(await statusOf('GET', '/v1/session', session)).toBe(401)
  })

  test('revocation ends the token, its sessions and its streams on other servers', async () => {
    const request = { name: 'leaked', role: 'read-only' }
    const { token } = await pool.call<{ token: string }>('POST', '/v1/tokens', request)
    const { session } = await login(token, 1)
    const options = { ca: readFileSync(pool.caFile), headers: session.headers }
    const [stream] = await once(get(`${pool.urlOf(1)}/v1/events/stream`, options), 'response')
    expect(stream.statusCode).toBe(200)
    const closed = new Promise(resolve => stream.on('error', resolve).on('close', resolve).resume())

    await pool.first.command('api', 'token', 'revoke', 'leaked')
    await within('the stream closes', BEFORE_FALLBACK_MS, closed)
    expect(await statusOf('GET', '/v1/session', session)).toBe(401)
    expect(await statusOf('GET', '/v1/session', { token, server: 1 })).toBe(401)
  }, 30_000)

  test('requests over a limit are refused', async () => {
    const refusal = async (...words: Parameters<ApiPool['request']>) => {
      const { status, body } = await pool.request<{ message: string }>(...words)
      return `${status} ${body.message}`
    }
    const length = { 'content-length': String(API_LIMITS.bodyBytes + 1) }
    expect(await refusal('POST', '/v1/volumes', { body: '{', headers: length })).toMatch(/^413/)
    const nested = '['.repeat(API_LIMITS.nesting + 1)
    expect(await refusal('POST', '/v1/volumes', { body: nested })).toMatch(/^400 .*nested/)
    expect(await refusal('GET', '/v1/inventory/volumes?limit=1001')).toMatch(/^400 .*limit/)
    const form = { body: '{}', headers: { 'content-type': 'text/plain' } }
    expect(await refusal('POST', '/v1/volumes/x/stop', form)).toMatch(/^415/)

    const attempt = (token: string) => ({ token: null, body: { token }, server: 2 })
    for (let n = 0; n < API_LIMITS.failedLoginsPerMinute; n++) {
      expect(await statusOf('POST', '/v1/login', attempt(`wrong${n}`))).toBe(401)
    }
    const blocked = await pool.request('POST', '/v1/login', attempt(pool.tokens.admin))
    expect([blocked.status, Number(blocked.headers['retry-after']) > 0]).toEqual([429, true])
    expect(await statusOf('GET', '/v1/session', { server: 2 })).toBe(200)
  }, 30_000)

  test('a body with many wrong values gets a short refusal', async () => {
    for (const length of [10_000, 500_000]) {
      const reply = await pool.request('POST', '/v1/volumes', {
        body: { name: 'a', bricks: Array(length).fill(0) },
      })
      expect([reply.status, JSON.stringify(reply).length < 10_000]).toEqual([400, true])
    }
  })

  test('the audit log has the changes of all servers, and no file holds a token', async () => {
    const { entries } = await pool.call<AuditPage>('GET', '/v1/audit?limit=1000')
    const has = (entry: object) => expect(entries).toContainEqual(expect.objectContaining(entry))
    has({ operation: 'provisionVolume', caller: 'test-admin', status: 201, address: '127.0.0.1' })
    has({ operation: 'growVolume', caller: 'test-admin', status: 200 })
    has({ operation: 'revokeToken', caller: '(socket)', address: null })
    has({ operation: 'createVolume', caller: 'test-reader', status: 403 })
    has({ operation: 'login', caller: null, status: 401 })
    expect(JSON.stringify(entries)).not.toContain('correct-horse')

    const files = ['glusterd', 'log'].flatMap(name =>
      readdirSync(join(pool.first.path, name), { recursive: true, withFileTypes: true })
        .filter(entry => entry.isFile() && !/\.(wal|tmp)$/.test(entry.name))
        .map(entry => join(entry.parentPath, entry.name)),
    )
    expect(files.some(file => file.endsWith('state.json'))).toBe(true)
    expect(files.filter(file => readFileSync(file).includes(pool.tokens.admin))).toEqual([])
  }, 30_000)
})
