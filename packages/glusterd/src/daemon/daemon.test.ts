/**
 * The daemon as a whole: state of a real GlusterFS adopted, and what clients and bricks see of it.
 */

import { once } from 'node:events'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { request } from 'node:http'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { type Address, Dict, Errno, silentLog, systemClock, systemRandom } from '@ashlar/core'
import { REFUSAL_KEY } from '@ashlar/host'
import { isFailure, RpcClient, tcpNetwork } from '@ashlar/transport'
import { callbackProgram, handshakeProgram, portmapProgram } from '@ashlar/wire'
import { afterEach, describe, expect, it } from 'vitest'
import type { Launcher } from '../system/launcher.ts'
import type { BrickSpec } from '../services/bricks/spec.ts'
import { Glusterd } from './daemon.ts'
import { ManagementServer } from './rpc/management-server.ts'
import { resolveSettings, type Settings } from '../system/settings.ts'
import { LocalState } from '../store/local-state.ts'

const STATE = JSON.parse(
  gunzipSync(
    readFileSync(new URL('../../fixtures/glusterd-state.json.gz', import.meta.url)),
  ).toString(),
) as Record<string, string>

const env = {
  clock: systemClock,
  random: systemRandom(),
  network: tcpNetwork(),
  log: silentLog,
}

/** Bricks that are a table entry: alive from launch to signal. */
class Table implements Launcher {
  readonly alive = new Map<string, number>()
  readonly launched: BrickSpec[] = []
  launchedNow: (spec: BrickSpec) => void = () => {}
  launch(spec: BrickSpec): Promise<void> {
    this.alive.set(spec.path, 4242)
    this.launched.push(spec)
    try {
      this.launchedNow(spec)
    } catch (error) {
      return Promise.reject(error as Error)
    }
    return Promise.resolve()
  }
  running(spec: BrickSpec): number | undefined {
    return this.alive.get(spec.path)
  }
  commandLine(): undefined {
    return undefined
  }
  signal(): boolean {
    this.alive.clear()
    return true
  }
}

class House {
  readonly scratch = mkdtempSync(join(tmpdir(), 'ashlar-glusterd-'))
  readonly launcher = new Table()
  readonly clients: RpcClient[] = []
  daemon: Glusterd | undefined

  get settings(): Settings {
    return resolveSettings(
      {
        workDirectory: join(this.scratch, 'lib'),
        runDirectory: join(this.scratch, 'run'),
        logDirectory: join(this.scratch, 'log'),
        port: 0,
        bindAddress: '127.0.0.1',
        apiSocket: join(this.scratch, 'api.sock'),
        hostnames: ['server1'],
        rootPath: '/proc',
      },
      {},
      '/nonexistent',
    )
  }

  async start(): Promise<Glusterd> {
    this.daemon = await Glusterd.start({
      settings: this.settings,
      env,
      launcher: this.launcher,
    })
    return this.daemon
  }

  client(callback: (procedure: number) => void = () => {}, address?: Address): Promise<RpcClient> {
    return new Promise(resolve => {
      const client = new RpcClient({
        env,
        name: 'test',
        address: () => address ?? (this.daemon?.address as Address),
        connected: () => resolve(client),
        callback: (program, procedure) => {
          if (program === callbackProgram.number) callback(procedure)
        },
      })
      this.clients.push(client)
      client.start()
    })
  }

  get(path: string): Promise<{ status: number; body: unknown }> {
    return new Promise((resolve, reject) => {
      const socketPath = this.settings.apiSocket
      request({ socketPath, path }, incoming => {
        let text = ''
        incoming.on('data', chunk => (text += String(chunk)))
        incoming.on('end', () =>
          resolve({ status: incoming.statusCode ?? 0, body: JSON.parse(text) }),
        )
      })
        .on('error', reject)
        .end()
    })
  }

  async end(): Promise<void> {
    for (const client of this.clients) client.stop()
    await this.daemon?.stop()
    rmSync(this.scratch, { recursive: true, force: true })
  }
}

let house: House
afterEach(() => house.end())

async function houseWithVolume(): Promise<Glusterd> {
  house = new House()
  const daemon = await house.start()
  house.launcher.launchedNow = spec => {
    const port = Number(spec.words[spec.words.indexOf('--brick-port') + 1])
    daemon.portmap.signIn(spec.path, port, 4242, undefined)
  }
  const bricks = ['b1', 'b2'].map(name => ({ host: 'server1', path: join(house.scratch, name) }))
  await daemon.call('createVolume', { body: { name: 'gv0', bricks, force: true } })
  return daemon
}

const VERSIONS = Dict.from({ 'min-op-version': 1, 'max-op-version': 100_000 })

describe('glusterd', () => {
  it('adopts the state of a real server and leaves it as it was', async () => {
    house = new House()
    const prefix = 'server1/'
    for (const [path, text] of Object.entries(STATE)) {
      if (!path.startsWith(prefix)) continue
      const file = join(house.settings.workDirectory, path.slice(prefix.length))
      mkdirSync(dirname(file), { recursive: true })
      writeFileSync(file, text)
    }
    house.launcher.launchedNow = () => {
      throw new Error('these bricks are elsewhere')
    }
    const daemon = await house.start()
    await daemon.adopted
    const names = (await daemon.call('listVolumes')).map(volume => volume.name)
    expect(names).toEqual(['arb', 'dist3', 'dr', 'ec21', 'idle', 'rep3', 'v1', 'v2'])
    expect(
      (await daemon.call('getVolume', { name: 'dist3' })).options.map(option => option.key),
    ).toEqual([
      'auth.allow',
      'cluster.quorum-type',
      'storage.fips-mode-rchecksum',
      'transport.address-family',
      'nfs.disable',
      'cluster.server-quorum-ratio',
    ])
    for (const [path, text] of Object.entries(STATE)) {
      const generated = /\/bricks\/|\.vol$/.test(path)
      if (!path.startsWith(prefix) || generated) continue
      const file = join(house.settings.workDirectory, path.slice(prefix.length))
      expect(`${path}: ${readFileSync(file, 'utf8')}`).toBe(`${path}: ${text}`)
    }
  })

  it('neither serves nor starts a volume that was taken over with a thin arbiter', async () => {
    house = new House()
    const file = (path: string) => join(house.settings.workDirectory, path)
    for (const [path, text] of Object.entries(STATE)) {
      const own = /^server1\/((?!vols\/).*|vols\/rep3\/.*)$/.exec(path)?.[1]
      if (own === undefined) continue
      mkdirSync(dirname(file(own)), { recursive: true })
      writeFileSync(file(own), text)
    }
    const info = readFileSync(file('vols/rep3/info'), 'utf8').replace(/^status=\d$/m, 'status=1')
    writeFileSync(file('vols/rep3/info'), `${info}thin_arbiter_count=1\n`)
    writeFileSync(file('vols/rep3/rep3.tcp-fuse.vol'), 'with the thin arbiter')
    house.launcher.launchedNow = () => {
      throw new Error('these bricks are elsewhere')
    }
    const daemon = await house.start()
    await daemon.adopted
    const client = await house.client()
    const reason = /rep3 has a thin arbiter.*split-brain/
    for (const key of ['rep3', 'rep3/sub', 'shd/rep3', 'gfproxyd/rep3', '+uncached/rep3']) {
      const args = { flags: 0, key, xdata: VERSIONS }
      const reply = await client.call(handshakeProgram, handshakeProgram.procedures.GETSPEC, args)
      expect(reply).toMatchObject({ ret: -1, spec: '' })
      expect(reply.xdata?.getString(REFUSAL_KEY)).toMatch(reason)
      await expect(daemon.call('getVolfile', { '*': key })).rejects.toThrow(reason)
    }
    const { health } = await daemon.call('getInventoryPool')
    expect(health.problems.find(({ code }) => code === 'VOLUME_UNSUPPORTED')).toMatchObject({
      severity: 'critical',
      reason: expect.stringMatching(reason),
    })
    const start = daemon.call('startVolume', { name: 'rep3', body: { force: true } })
    await expect(start).rejects.toThrow(reason)
    expect(readFileSync(file('vols/rep3/rep3.tcp-fuse.vol'), 'utf8')).toBe('with the thin arbiter')
  })

  it('shows retention in the inventory, and refuses WORM with sharding', async () => {
    const daemon = await houseWithVolume()
    const set = (key: string, value = 'on') =>
      daemon.call('setVolumeOptions', { name: 'gv0', body: { options: [{ key, value }] } })
    await set('features.worm-file-level')
    await set('features.default-retention-period', '3600')
    const { items } = await daemon.call('listInventoryVolumes')
    expect(items[0]?.retention).toEqual({
      volume: false,
      files: { mode: 'relax', periodSeconds: 3600, autoCommitSeconds: 180, deletable: true },
    })
    await expect(set('features.shard')).rejects.toThrow(/WORM cannot be combined/)
    await set('features.worm')
    await expect(set('features.read-only')).rejects.toThrow('Error, Validation Failed')
  })

  it('serves graphs without caches or the snapshot daemon to services', async () => {
    const daemon = await houseWithVolume()
    const keys = [
      'features.uss',
      'features.shard',
      'performance.readdir-ahead',
      'performance.parallel-readdir',
    ]
    for (const key of keys)
      await daemon.call('setVolumeOptions', {
        name: 'gv0',
        body: { options: [{ key, value: 'on' }] },
      })
    const client = await house.client()
    const typesOf = async (key: string) => {
      const args = { flags: 0, key, xdata: VERSIONS }
      const { spec } = await client.call(
        handshakeProgram,
        handshakeProgram.procedures.GETSPEC,
        args,
      )
      expect(spec).not.toContain('snapd')
      return [...new Set(spec.match(/(?<= type \w+\/).*/g))]
    }
    expect(await typesOf('+uncached/gv0')).toEqual(['client', 'distribute', 'shard', 'utime'])
    expect(await typesOf('+check/gv0')).toEqual(['client', 'check'])
    for (const key of ['+uncached/none', '+check/+check/gv0', '+uncached//snaps/none/gv0'])
      expect(await typesOf(key)).toEqual([])
  })

  it('serves volfiles, with credentials for this server only, and ports of bricks', async () => {
    const daemon = await houseWithVolume()
    const client = await house.client()
    const { GETSPEC } = handshakeProgram.procedures
    const askWith = (key: string, xdata: Dict | undefined) =>
      client.call(handshakeProgram, GETSPEC, { flags: 0, key, xdata })
    const ask = (key: string) => askWith(key, VERSIONS)
    const early = await ask('gv0')
    expect(early).toMatchObject({ ret: -1, errno: Errno.ENOENT, spec: '' })
    await daemon.call('startVolume', { name: 'gv0', body: {} })
    const reply = await ask('/gv0')
    if (isFailure(reply)) throw new Error('no answer')
    expect(reply.ret).toBe(Buffer.byteLength(reply.spec))
    expect(reply.spec).toContain('option username')
    // The test's glusterd is not at GlusterFS's port: ports stand in the volfile.
    expect(reply.spec).toContain('option remote-port')
    const path = house.scratch.slice(1).replaceAll('/', '-')
    expect(await ask(`gv0.server1.${path}-b1`)).toMatchObject({ errno: 0 })
    expect(await askWith('gv0', undefined)).toMatchObject({ ret: -1, errno: Errno.EOPNOTSUPP })
    expect(await askWith('gv0', Dict.from({ a: 1 }))).toMatchObject({
      ret: -1,
      errno: Errno.EINVAL,
    })
    expect(await ask('x'.repeat(300))).toMatchObject({ ret: -1, errno: Errno.EINVAL })
    expect(await ask('../../etc')).toMatchObject({ ret: -1, errno: Errno.ENOENT })
  })

  it('knows the ports of bricks as long as their connections live', async () => {
    await houseWithVolume()
    const asker = await house.client()
    const brick = await house.client()
    const { PORTBYBRICK, SIGNIN } = portmapProgram.procedures
    const port = () => asker.call(portmapProgram, PORTBYBRICK, { brick: '/b' })
    expect(await port()).toMatchObject({ ret: -1, port: 0 })
    await brick.call(portmapProgram, SIGNIN, { brick: '/b', port: 49_200, pid: 7 })
    expect(await port()).toMatchObject({ ret: 0, port: 49_200 })
    brick.stop()
    await expect.poll(port, { timeout: 5_000 }).toMatchObject({ ret: -1 })
  })

  it('notifies every connection when a volfile has changed', async () => {
    const daemon = await houseWithVolume()
    let calls = 0
    await house.client(procedure => {
      if (procedure === callbackProgram.procedures.FETCHSPEC.num) calls += 1
    })
    await daemon.call('setVolumeOptions', {
      name: 'gv0',
      body: { options: [{ key: 'cluster.min-free-disk', value: '5%' }] },
    })
    await expect.poll(() => calls, { timeout: 5_000 }).toBe(1)
    await daemon.call('setVolumeOptions', {
      name: 'gv0',
      body: { options: [{ key: 'user.note', value: 'nothing in a volfile' }] },
    })
    await daemon.call('setVolumeOptions', {
      name: 'gv0',
      body: { options: [{ key: 'performance.io-cache', value: 'on' }] },
    })
    await expect.poll(() => calls, { timeout: 5_000 }).toBe(2)
  })

  it('notifies a client only of changes of the volumes that it has fetched', async () => {
    const daemon = await houseWithVolume()
    const bricks = [{ host: 'server1', path: join(house.scratch, 'b3') }]
    await daemon.call('createVolume', { body: { name: 'other', bricks, force: true } })
    for (const name of ['gv0', 'other']) await daemon.call('startVolume', { name, body: {} })
    const notified = []
    const fetches = []
    for (const keys of ['gv0', 'other', '/other/sub', 'other gv0', 'rebalance/gv0', 'none']) {
      const client = await house.client(() => notified.push(keys))
      for (const key of keys.split(' ')) {
        const args = { flags: 0, key, xdata: VERSIONS }
        fetches.push(() => client.call(handshakeProgram, handshakeProgram.procedures.GETSPEC, args))
      }
    }
    for (const fetch of fetches) await fetch()
    await daemon.call('setVolumeOptions', {
      name: 'other',
      body: { options: [{ key: 'performance.io-cache', value: 'on' }] },
    })
    // A reply arrives after the connection's notifications.
    for (const fetch of fetches) await fetch()
    expect(notified.toSorted((a, b) => a.localeCompare(b))).toEqual([
      '/other/sub',
      'none',
      'other',
      'other gv0',
      'rebalance/gv0',
    ])
  })

  // Found with a brick and glusterd killed, and `volume start force` at once: locks were held twice.
  it('starts one process for a brick that it is just starting', async () => {
    const daemon = await houseWithVolume()
    await daemon.call('startVolume', { name: 'gv0', body: {} })
    await daemon.stop()
    const { launcher } = house
    launcher.alive.clear()
    launcher.launched.length = 0
    launcher.launchedNow = spec => house.daemon?.portmap.signIn(spec.path, 49_300, 4242, undefined)
    const launch = launcher.launch.bind(launcher)
    let goOn: () => void = () => {}
    const asked = new Promise<void>(resolve => {
      goOn = resolve
    })
    // The processes come up only when the volume has been asked for again.
    launcher.launch = async spec => {
      await asked
      await launch(spec)
    }
    const again = await house.start()
    const started = again.call('startVolume', { name: 'gv0', body: { force: true } })
    goOn()
    await started
    expect(launcher.launched.map(spec => spec.path)).toHaveLength(2)
    await again.call('stopVolume', { name: 'gv0', body: {} })
    expect([...launcher.alive]).toEqual([])
  })

  it('starts a brick on another port when its own is taken at that moment', async () => {
    const daemon = await houseWithVolume()
    const { launcher } = house
    const launch = launcher.launch.bind(launcher)
    const thief = createServer()
    const ports: number[] = []
    launcher.launch = async spec => {
      const port = Number(spec.words[spec.words.indexOf('--brick-port') + 1])
      const first = spec.path.endsWith('b1')
      if (first) ports.push(port)
      if (first && ports.length === 1) {
        thief.listen(port, '0.0.0.0')
        await once(thief, 'listening')
        throw new Error('the port is taken')
      }
      await launch(spec)
    }
    try {
      await daemon.call('startVolume', { name: 'gv0', body: {} })
    } finally {
      thief.close()
    }
    expect(new Set(ports).size).toBe(2)
    expect(launcher.launched).toHaveLength(2)
  })

  it('finds running bricks again and starts those that are missing', async () => {
    const daemon = await houseWithVolume()
    await daemon.call('startVolume', { name: 'gv0', body: {} })
    const ports = new Map(
      house.launcher.launched.map(spec => [spec.path, daemon.portmap.port(spec.path)]),
    )
    await daemon.stop()
    house.launcher.alive.delete(join(house.scratch, 'b2'))
    house.launcher.launched.length = 0
    house.launcher.launchedNow = spec => {
      const port = Number(spec.words[spec.words.indexOf('--brick-port') + 1])
      void house.client().then(client =>
        client.call(portmapProgram, portmapProgram.procedures.SIGNIN, {
          brick: spec.path,
          port,
          pid: 4242,
        }),
      )
    }
    const again = await house.start()
    await again.adopted
    expect(house.launcher.launched.map(spec => spec.path)).toEqual([join(house.scratch, 'b2')])
    const processes = await again.call('getVolumeStatus', { name: 'gv0' })
    expect(processes.bricks.map(brick => brick.online)).toEqual([true, true])
    expect(processes.bricks.map(brick => brick.port)).toEqual(
      processes.bricks.map(brick => ports.get(brick.path)),
    )
  })

  it('is not exhausted by clients that request a volfile and then stay silent', async () => {
    const daemon = await houseWithVolume()
    await daemon.call('startVolume', { name: 'gv0', body: {} })
    const server = new ManagementServer({
      env,
      state: new LocalState(house.settings.workDirectory, env),
      links: { members: () => [], isMemberAddress: () => false },
      portmap: daemon.portmap,
      connectionsMax: 2,
    })
    const address = await server.listen({ host: '127.0.0.1', port: 0 })
    const { GETSPEC } = handshakeProgram.procedures
    try {
      for (let i = 0; i < 5; i++) {
        const client = await house.client(undefined, address)
        const args = { flags: 0, key: 'gv0', xdata: VERSIONS }
        expect(isFailure(await client.call(handshakeProgram, GETSPEC, args))).toBe(false)
      }
    } finally {
      for (const client of house.clients) client.stop()
      await server.close()
    }
  })

  it('keeps the socket of a brick that an earlier glusterd has just started', async () => {
    const daemon = await houseWithVolume()
    await daemon.call('startVolume', { name: 'gv0', body: {} })
    const [spec] = house.launcher.launched
    await daemon.stop()
    // It has not written its pid yet.
    house.launcher.alive.clear()
    house.launcher.launch = () => Promise.reject(new Error('it is served by another process'))
    const { socket } = spec as BrickSpec
    const brick = createServer()
    await new Promise<void>(resolve => brick.listen(socket, resolve))
    await (await house.start()).adopted
    expect(existsSync(socket)).toBe(true)
    await new Promise(resolve => brick.close(resolve))
  })

  it('rolls back a failed create', async () => {
    const daemon = await houseWithVolume()
    const fresh = join(house.scratch, 'fresh')
    const bricks = [fresh, join(house.scratch, 'no/parent')].map(path => ({
      host: 'server1',
      path,
    }))
    await expect(
      daemon.call('createVolume', { body: { name: 'gv1', bricks, force: true } }),
    ).rejects.toMatchObject({ code: 'BRICK_INVALID' })
    expect(readdirSync(house.scratch)).not.toContain('fresh')
  })

  it.each([
    ['one directory by two names of its host', '127.0.0.1', 'fresh'],
    ['a brick inside another', 'server1', 'fresh/inside'],
  ])('refuses a volume of %s', async (_, host, second) => {
    const daemon = await houseWithVolume()
    const bricks = [
      { host: 'server1', path: join(house.scratch, 'fresh') },
      { host, path: join(house.scratch, second) },
    ]
    await expect(
      daemon.call('createVolume', { body: { name: 'gv1', bricks } }),
    ).rejects.toMatchObject({
      code: 'BRICK_IN_USE',
    })
    expect(readdirSync(house.scratch)).not.toContain('fresh')
  })

  it('describes its API and returns errors by code', async () => {
    await houseWithVolume()
    const description = await house.get('/v1/openapi.json')
    expect(description.status).toBe(200)
    const { paths, components } = description.body as Record<string, Record<string, unknown>>
    expect(Object.keys(paths)).toEqual(
      expect.arrayContaining([
        '/v1/volumes/{name}/start',
        '/v1/volumes/{name}/bricks/replace',
        '/v1/volumes/{name}/heal',
        '/v1/volumes/{name}/heal/split-brain',
      ]),
    )
    const status = JSON.stringify(paths['/v1/volumes/{name}/status'])
    for (const detail of ['filesystem', 'clients', 'memory', 'inodes', 'fds', 'calls']) {
      expect(status).toContain(`"${detail}"`)
    }
    expect(status).toContain('#/components/schemas/VolumeProcesses')
    for (const field of ['heapUsed', 'keepcost', 'lruLimit', 'firstFree', 'unique']) {
      expect(JSON.stringify(components)).toContain(`"${field}":{"type"`)
    }
    expect(await house.get('/v1/volumes/none')).toEqual({
      status: 404,
      body: {
        code: 'VOLUME_NOT_FOUND',
        message: 'Volume none does not exist',
        exitStatus: 1,
      },
    })
  })

  it('runs hook scripts with the volume and its options', async () => {
    const daemon = await houseWithVolume()
    const directory = join(house.settings.workDirectory, 'hooks/1/set/pre')
    const seen = join(house.scratch, 'seen')
    writeFileSync(join(directory, 'S10note.sh'), `#!/bin/sh\necho "$@" >> ${seen}\n`, {
      mode: 0o755,
    })
    writeFileSync(join(directory, 'K10other.sh'), `#!/bin/sh\necho wrong >> ${seen}\n`, {
      mode: 0o755,
    })
    await daemon.call('setVolumeOptions', {
      name: 'gv0',
      body: { options: [{ key: 'io-cache', value: 'on' }] },
    })
    expect(readFileSync(seen, 'utf8')).toBe(
      `--volname=gv0 -o performance.io-cache=on --gd-workdir=${house.settings.workDirectory}\n`,
    )
  })
})
