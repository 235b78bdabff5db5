/** The pool's credentials over real sockets, their renewal, and `secure on` across a recovery. */

import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  type Clock,
  type Env,
  offlineNetwork,
  type PeerCertificate,
  silentLog,
  type StreamHandler,
  systemClock,
  systemRandom,
  type TlsSettings,
} from '@ashlar/core'
import { checkCredentials, credentialsTls, tcpNetwork } from '@ashlar/transport'
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { CLIENT_ACCESS, isSecure } from '../../../model/definition/client-access.ts'
import {
  type Definition,
  emptyDefinition,
  withVolume,
} from '../../../model/definition/definition.ts'
import { withTombstones } from '../../../model/definition/tombstones.ts'
import {
  createBridge,
  createClientAuthority,
  DAY_MS,
  issueCredentials,
} from '../../../pool/transport/certificates.ts'
import { LocalState } from '../../../store/local-state.ts'
import { volumeFromLines } from '../../../store/volume-file.ts'
import { CarriedSecureVolumes } from './carried-secure-volumes.ts'
import { ServerCredentials } from './server-credentials.ts'

const env: Env = {
  clock: systemClock,
  random: systemRandom(),
  network: offlineNetwork,
  log: silentLog,
}
const directory = mkdtempSync(join(tmpdir(), 'ashlar-credentials-'))
afterAll(() => rmSync(directory, { recursive: true }))
const [authority, foreign] = await Promise.all([
  createClientAuthority(env),
  createClientAuthority(env),
])

function daysLater(days: number): Clock {
  const wall = () => ({ sec: systemClock.wall().sec + (days * DAY_MS) / 1000, nsec: 0 })
  return Object.create(systemClock, { wall: { value: wall } })
}

async function issue(name: string, isClient: boolean, issuer = authority, clock = systemClock) {
  const file = join(directory, `${name}.pem`)
  writeFileSync(file, await issueCredentials(clock, issuer, { name, isClient, days: 1 }))
  return file
}

describe('a port with the pool’s TLS', () => {
  const quiet: StreamHandler = {
    opened() {},
    target: () => undefined,
    received() {},
    drained() {},
    closed() {},
  }

  let seen: PeerCertificate | undefined

  /** Resolves with the client as the server saw it, or with the client's reason for the close. */
  async function meet(server: string, client: string | undefined, usual?: TlsSettings) {
    const listener = await tcpNetwork().listen(
      { host: '127.0.0.1', port: 0 },
      stream => {
        seen = stream.certificate
        return { ...quiet, received: () => stream.write([Buffer.from('reply')]) }
      },
      { tls: () => usual, poolTls: () => credentialsTls(server) },
    )
    onTestFinished(() => listener.close())
    const network = tcpNetwork(undefined, {}, client)
    return new Promise<string>(resolve => {
      const handler: StreamHandler = {
        ...quiet,
        opened: () => stream.write([Buffer.from('a longer call')]),
        received: () => resolve(seen === undefined ? 'cleartext' : `${seen.poolRole} ${seen.name}`),
        closed: resolve,
      }
      const tls = client === undefined ? undefined : network.secureAccess?.()
      const stream = network.connect(listener.address, handler, { tls })
    })
  }

  test('tells clients, servers and cleartext apart', async () => {
    const server = await issue('server1', false)
    expect(await meet(server, await issue('web1', true))).toBe('client web1')
    expect(await meet(server, server)).toBe('server server1')
    expect(await meet(server, undefined)).toBe('cleartext')
  })

  test('accepts credentials but no cleartext beside secure-access', async () => {
    const server = await issue('server1', false)
    const machine = {
      ...credentialsTls(await issue('machine', false, foreign)),
      poolAuthority: false,
    }
    expect(await meet(server, await issue('web1', true), machine)).toBe('client web1')
    expect(await meet(server, undefined, machine)).toMatch(/closed|ECONNRESET/)
  })

  test('serves the clients of both authorities while one replaces the other', async () => {
    const server = join(directory, 'both.pem')
    const both = (await createBridge(authority, foreign)) + foreign.cert + authority.cert
    const holder = { name: 'both', isClient: false, days: 1 }
    writeFileSync(server, await issueCredentials(systemClock, foreign, holder, both))
    const [old, renewed] = [await issue('web1', true), await issue('web2', true, foreign)]
    expect(await meet(server, old)).toBe('client web1')
    expect(await meet(server, renewed)).toBe('client web2')
    const behind = await issue('server1', false)
    expect(await meet(behind, server)).toBe('server both')
    expect(await meet(await issue('ahead', false, foreign), server)).toBe('server both')
    expect(await meet(behind, renewed)).toContain('is not signed')
  })

  test('ends a client’s connection at its expiry, and a server’s with its authority', async () => {
    const own = await issue('lasting', false, authority, daysLater(9))
    const replaced = credentialsTls(await issue('ahead', false, foreign))
    await meet(own, await issue('web1', true))
    const client = seen
    await meet(own, await issue('server1', false))
    expect(client?.recheck(replaced)).toBeUndefined()
    expect(seen?.recheck(replaced)).toContain('is not signed')
    const later = daysLater(2).wall()
    const wall = vi.spyOn(systemClock, 'wall').mockReturnValue(later)
    onTestFinished(() => wall.mockRestore())
    expect(client?.recheck(credentialsTls(own))).toContain('expired on')
    expect(seen?.recheck(credentialsTls(own))).toBeUndefined()
  })

  test('is not accepted with a client’s certificate, or with another pool’s', async () => {
    const client = await issue('web1', true)
    expect(await meet(await issue('web2', true), client)).toContain('belongs to a client')
    expect(await meet(await issue('other', false, foreign), client)).toContain('is not signed')
  })
})

test('expired credentials are refused with the file and the date', async () => {
  const file = await issue('old', true, authority, daysLater(-2))
  expect(() => tcpNetwork(undefined, {}, file)).toThrow(/old\.pem: .* expired on/)
})

test('a server issues, keeps, renews, repairs and deletes its credentials', async () => {
  const state = new LocalState(join(directory, 'server'), env)
  const file = state.credentialsFile
  const renewed = async (days: number) => {
    const pool = { env: { ...env, clock: daysLater(days) }, state, publicNameOf: () => 'server1' }
    await new ServerCredentials(pool).renew()
    return existsSync(file) ? readFileSync(file, 'utf8') : undefined
  }
  const empty = state.definition
  const definition = CLIENT_ACCESS.write(empty, { authority, secured: [], clients: [] })
  state.commit({ definition, epoch: undefined })
  const first = await renewed(0)
  expect(await renewed(360)).toBe(first)
  expect(await renewed(370)).not.toBe(first)
  writeFileSync(file, authority.cert)
  await renewed(0)
  expect(checkCredentials(file)).toBe('server1')
  state.commit({ definition: empty, epoch: undefined })
  expect(await renewed(0)).toBeUndefined()
})

describe('a secure on that a recovery lacks', () => {
  const info = Object.entries({ type: '0', count: '1', 'volume-id': 'id', 'brick-0': 'b' })
  const volume = volumeFromLines('v', info, () => Object.entries({ hostname: 'h', path: '/b' }))
  const older = withVolume(emptyDefinition(100_000), volume)
  const secured = [{ volume: volume.id, id: 'switch' }]

  /** What the server enforces after it has followed `next` and restarted. */
  function enforced(next: Definition) {
    const own = mkdtempSync(join(directory, 'pool-'))
    const definition = CLIENT_ACCESS.write(older, { authority, secured, clients: [] })
    const state = { copyFile: { directory: own }, definition } as LocalState
    new CarriedSecureVolumes(state).carryInto(next)
    return new CarriedSecureVolumes(state).addTo(CLIENT_ACCESS.read(next), next)
  }

  test('stays in effect, with its authority', () => {
    expect(enforced(older)).toEqual({ authority, secured, clients: [] })
  })

  test('yields to a later secure off', () => {
    expect(isSecure(enforced(withTombstones(older, ['switch'])), volume)).toBe(false)
  })
})
