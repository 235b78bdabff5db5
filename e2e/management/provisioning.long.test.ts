// Provisioning of all nine types, health with its remedies, and the life cycle of the TLS listener.
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { volumeType } from '@ashlar/contract'
import {
  ApiPool,
  programObstacle,
  rootSkipReason,
  signal,
  skipReason,
  succeed,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

const MIB = 1024 ** 2
const PAGE_BYTES = 4096
const subject = 'provisioning'
const skipped = rootSkipReason(subject) ?? skipReason(subject, programObstacle('etcd', 'openssl'))

describe.skipIf(skipped !== undefined)('a pool of three', { timeout: 180_000 }, () => {
  let pool: ApiPool
  const call = (method: string, path: string, body?: unknown) =>
    pool.call(method, `/v1${path}`, body)
  const gluster = (line: string) => pool.first.command(...line.split(' '))
  const failure = async (line: string) => (await pool.first.gluster(...line.split(' '))).err
  const healthBecomes = (path: string, codes: string[]) =>
    until(`${path} has ${codes.join()}`, WAIT_MS, async () => {
      const entry = await call('GET', path)
      const found = entry.health.problems.map(problem => problem.code)
      if (found.join() === codes.join()) return entry
      throw new Error(JSON.stringify(entry.health))
    })

  beforeAll(async () => {
    pool = await ApiPool.start(3)
  }, 120_000)
  afterAll(() => pool?.[Symbol.asyncDispose](), 60_000)

  test('registers only directories that can hold bricks', async () => {
    expect(await failure('volume provision v replicate 1MB')).toContain('No storage is online')
    for (const { host, path } of pool.servers) {
      for (const disk of [join(path, 'disk1'), join(path, 'disk2')]) {
        mkdirSync(disk)
        await succeed('mount', ['-t', 'tmpfs', '-o', 'size=100m', 'disk', disk])
        await gluster(`storage add ${host}:${disk}`)
      }
    }
    const { host, path } = pool.servers[1]!
    expect(await failure(`storage add ${host}:${path}/none`)).toContain('does not exist')
    expect(await failure(`storage add ${host}:${path}/disk1/`)).toContain('registered already')
    expect(await failure(`storage add ${host}:${path}/glusterd force`)).toContain('working dir')
    expect(await failure(`storage add 127.0.0.99:${path}`)).toContain('Peer in Cluster')
    expect((await gluster('storage list')).match(/ yes +100\.0 MiB/g)).toHaveLength(6)
  })

  test('storage is offline while its disk is not mounted, also below another disk', async () => {
    const { host, path } = pool.servers[1]!
    const [parent, disk] = [join(path, 'parent'), join(path, 'parent/disk')]
    for (const directory of [parent, disk]) {
      mkdirSync(directory)
      await succeed('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'disk', directory])
    }
    const { id, online } = await call('POST', '/storage', { host, path: disk })
    expect(online).toBe(true)
    await succeed('umount', [disk])
    await until('the storage is offline', WAIT_MS, async () =>
      (await call('GET', '/storage')).some(each => each.id === id && !each.online),
    )
    await call('DELETE', `/storage/${id}`)
    await succeed('umount', [parent])
  })

  test.each(volumeType.options)('previews and creates a volume of type %s', async type => {
    const request = { name: type, type, sizeBytes: 4 * MIB }
    const plan = await call('POST', '/volumes/plan', request)
    const redundant = /replicate|disperse/.test(type) ? 1 : 0
    expect(plan).toMatchObject({ type, tolerates: { bricks: redundant, servers: redundant } })
    const given = await call('POST', '/volumes/plan', { name: type, type, bricks: plan.bricks })
    expect(given.usableBytes).toBe(plan.usableBytes)

    await call('POST', '/volumes/provision', { ...request, start: false })
    const volume = await call('GET', `/inventory/volumes/${type}`)
    const bricks = volume.sets.flatMap(set => set.bricks)
    expect(volume.type).toBe(type)
    expect(bricks.map(each => each.path)).toEqual(plan.bricks.map(each => each.path))
    // Each new brick takes a page for its place, and one for its access rules.
    const dataOfThree = { replicate: 1, disperse: 2 }[type.split('-').at(-1)] ?? 3
    const dataBricks = (bricks.length * dataOfThree) / 3
    expect(volume.capacity.freeBytes).toBe(plan.usableBytes - dataBricks * 2 * PAGE_BYTES)
    await call('DELETE', `/volumes/${type}`)
    for (const { path } of bricks) rmSync(path, { recursive: true, force: true })
  })

  test('does not promise the same space twice', async () => {
    expect(await failure('volume provision big replicate 150MB')).toContain('3 bricks of 150 MiB')
    expect(await gluster('volume provision big disperse 150MB dry-run')).toContain('200.0 MiB')
    const request = { type: 'replicate', sizeBytes: 60 * MIB, start: false }
    const replies = await Promise.all(
      ['a', 'b', 'c'].map(name =>
        pool.request('POST', '/v1/volumes/provision', { body: { name, ...request } }),
      ),
    )
    expect(replies.map(({ status }) => status).sort()).toEqual([201, 201, 409])
    for (const { name } of await call('GET', '/volumes')) await call('DELETE', `/volumes/${name}`)
  })

  test('grows in place while the bricks have room', async () => {
    await gluster('volume provision gv replicate 10MB')
    expect(await gluster('volume grow gv 20MB dry-run')).toContain('so no data moves')
    expect(await failure('volume grow gv 1TB dry-run')).toContain('lacks room')
    expect(await gluster('volume grow gv 20MB')).toContain('30.0 MiB, 0 new bricks')
    expect(await failure('volume grow gv 1TB')).toContain('lacks room')
    expect((await call('GET', '/inventory/volumes/gv')).sizeBytes).toBe(30 * MIB)
  })

  test('a killed brick has a remedy that works', async () => {
    const mount = await pool.first.mount('gv')
    const [brick] = (await healthBecomes('/inventory/volumes/gv', [])).sets[0].bricks.slice(-1)
    signal(brick.pid, 'SIGKILL')
    const degraded = await healthBecomes('/inventory/volumes/gv', ['BRICK_DOWN'])
    expect(degraded.health.state).toBe('warning')
    expect(degraded.sets[0].bricks[2]).toMatchObject({
      id: brick.id,
      health: { state: 'critical' },
    })
    expect(await gluster('pool health')).toContain('Remedy: gluster volume start gv force')

    writeFileSync(join(mount.path, 'missed'), 'data')
    await healthBecomes('/inventory/volumes/gv', ['BRICK_DOWN', 'HEAL_PENDING'])
    const { method, path, body } = degraded.health.problems[0].action
    await pool.call(method, path, body)
    await healthBecomes('/inventory/volumes/gv', [])
    expect(readFileSync(join(brick.path, 'missed'), 'utf8')).toBe('data')

    writeFileSync(join(brick.path, '../ballast'), Buffer.alloc(92 * MIB))
    await healthBecomes('/inventory/volumes/gv', ['BRICK_FILLING'])
    writeFileSync(join(brick.path, '../ballast'), '')
    await mount.unmount()
  })

  test('an empty directory in place of a brick is not offered for a restart', async () => {
    const [brick] = (await healthBecomes('/inventory/volumes/gv', [])).sets[0].bricks.slice(-1)
    signal(brick.pid, 'SIGKILL')
    await healthBecomes('/inventory/volumes/gv', ['BRICK_DOWN'])
    // As after an unmount, the path leads to an empty directory of another file system.
    await succeed('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'parent', brick.path])
    try {
      const missing = await until('the brick is missing', WAIT_MS, async () => {
        const entry = (await call('GET', '/inventory/volumes/gv')).sets[0].bricks[2]
        return entry.health.problems[0].reason.includes('Mount its disk') && entry
      })
      expect(missing.health.problems[0].action).toBeUndefined()
      expect(missing.capacity.totalBytes).toBe(brick.capacity.totalBytes)
    } finally {
      await succeed('umount', ['--lazy', brick.path])
    }
    await call('POST', '/volumes/gv/start', { force: true })
  })

  test('a server that is down keeps its capacity, and serves the API when it returns', async () => {
    const third = pool.servers[2]!
    const before = await healthBecomes('/inventory/pool', [])
    await third.stopGlusterd('SIGKILL')
    const during = await healthBecomes('/inventory/pool', ['SERVER_DOWN'])
    expect(during.capacity.totalBytes).toBe(before.capacity.totalBytes)
    await healthBecomes('/inventory/volumes/gv', ['BRICK_UNREACHABLE'])
    const { warnings } = await call('DELETE', '/tokens/test-reader')
    expect(warnings.join()).toContain(third.host)

    await third.startGlusterd()
    await healthBecomes('/inventory/pool', [])
    const session = (token: string) => pool.request('GET', '/v1/session', { token, server: 2 })
    await until(
      'the listener is back',
      WAIT_MS,
      async () => (await session(pool.tokens.admin)).status,
    )
    expect((await session(pool.tokens.admin)).status).toBe(200)
    expect((await session(pool.tokens.readOnly)).status).toBe(401)
  })

  test('a port or certificate that one server cannot use changes nothing', async () => {
    const port = pool.apiPort + 1
    await using squatter = createServer().listen(port, pool.servers[1]!.host)
    await once(squatter, 'listening')
    expect(await failure(`api enable port ${port}`)).toMatch(/127\.0\.0\.12.*EADDRINUSE/)
    const bad = `cert ${pool.caFile} key ${pool.caFile}`
    expect(await failure(`api enable port ${pool.apiPort} ${bad}`)).toContain('not a certificate')
    const { port: current, servers } = await call('GET', '/api')
    expect([current, ...servers.map(each => each.listening)]).toEqual([
      pool.apiPort,
      true,
      true,
      true,
    ])
  })

  test('serves a given certificate, a new authority, and nothing once disabled', async () => {
    const served = async () => {
      const socket = connect(pool.apiPort, pool.servers[1]!.host, { rejectUnauthorized: false })
      await once(socket, 'secureConnect')
      const certificate = socket.getPeerX509Certificate() as X509Certificate
      socket.destroy()
      return certificate
    }
    const [cert, key] = ['cert.pem', 'key.pem'].map(name => join(pool.first.path, name))
    const words = `req -x509 -nodes -newkey rsa:2048 -subj /CN=given -out ${cert} -keyout ${key}`
    await succeed('openssl', words.split(' '))
    await gluster(`api enable port ${pool.apiPort} cert ${cert} key ${key}`)
    expect((await served()).subject).toBe('CN=given')

    const old = new X509Certificate(readFileSync(pool.caFile))
    await gluster(`api enable port ${pool.apiPort} new-authority`)
    expect((await served()).verify(old.publicKey)).toBe(false)
    expect(await call('POST', '/api/disable')).toMatchObject({ enabled: false })
    await expect(served()).rejects.toThrow('ECONNREFUSED')
  })

  test('a detached server deletes the key of its listener', async () => {
    const { host, path } = pool.servers[2]!
    const key = join(path, 'glusterd/pool/api-server.pem')
    for (const line of ['stop', 'delete']) await gluster(`--mode=script volume ${line} gv`)
    expect(existsSync(key)).toBe(true)
    await gluster(`--mode=script peer detach ${host}`)
    await until('the key is deleted', WAIT_MS, () => !existsSync(key))
  })

  test('with --wait, grow returns when its rebalance has ended', async () => {
    await gluster('volume provision waited distribute 1MB')
    const { result } = JSON.parse(
      await gluster('--wait --json volume grow waited 1MB distribute 1'),
    )
    expect(result.job).toMatchObject({ kind: 'grow', state: 'completed' })
    expect(result.expectedMove.share).toBeCloseTo(0.5)
  })

  test('grow says first what it expects to move, and a dry run changes nothing', async () => {
    const grow = 'volume grow waited 1MB distribute 2'
    const estimate = String.raw`A rebalance is expected to move .+ \(50\.0% of the data\).*\n`
    expect(await gluster(`${grow} dry-run`)).toMatch(RegExp(`(New brick: .+\n){2}${estimate}$`))
    expect(await gluster(`--xml ${grow} dry-run`)).toMatch(/<expectedMove>\s*<share>0\.5</)
    expect(await gluster('volume info waited')).toContain('Number of Bricks: 2\n')
    expect(await gluster(`--wait ${grow}`)).toMatch(
      RegExp(`^${estimate}volume grow: waited: success`),
    )
  })
})
