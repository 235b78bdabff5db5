/** TLS over real sockets: which peers are accepted, and the reason that each side gets. */

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect as connectWithNode } from 'node:tls'
import {
  type PeerCertificate,
  type StreamHandler,
  systemClock,
  type TcpAddress,
  type TlsSettings,
} from '@ashlar/core'
import { programObstacle, skipReason, TestCertificates, until } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { tcpNetwork } from '../tcp-network.ts'
import { checkServerTls } from './context.ts'
import { HANDSHAKE_MS_MAX, HANDSHAKES_MAX } from './handshake.ts'

const WAIT_MS = 20_000
const network = tcpNetwork()
const quiet: StreamHandler = {
  opened() {},
  target: () => undefined,
  received() {},
  drained() {},
  closed() {},
}
let files: TestCertificates

function settingsOf(name: string, more: Partial<TlsSettings> = {}): TlsSettings {
  const paths = { certificateFile: files.pem(name), keyFile: files.key(name) }
  return { ...paths, authoritiesFile: files.pem('root'), depth: 1, ...more }
}

/** A server that echoes. */
async function serve(tls: TlsSettings | undefined) {
  const names: (string | undefined)[] = []
  const refusals: string[] = []
  const peers: (PeerCertificate | undefined)[] = []
  const listener = await network.listen(
    { host: '127.0.0.1', port: 0 },
    stream => {
      peers.push(stream.certificate)
      names.push(stream.certificate?.name)
      const received = (buffer: Buffer, length: number) =>
        stream.write([Buffer.from(buffer.subarray(0, length))])
      return { ...quiet, received }
    },
    { tls: () => tls, refused: (_remote, reason) => refusals.push(reason) },
  )
  onTestFinished(() => listener.close())
  const refusal = () => until('a refusal', WAIT_MS, () => refusals[0])
  return { address: listener.address as TcpAddress, names, peers, refusals, refusal }
}

/** Resolves with 'echoed', or with the reason for the close. */
function echo(address: TcpAddress, tls: TlsSettings | undefined, data = randomBytes(64)) {
  return new Promise<string>(resolve => {
    let at = 0
    const handler: StreamHandler = {
      ...quiet,
      opened: () => stream.write([data.subarray(0, 8), data.subarray(8)]),
      received(buffer, length) {
        if (!buffer.subarray(0, length).equals(data.subarray(at, at + length))) resolve('damaged')
        at += length
        if (at < data.length) return
        resolve('echoed')
        stream.close()
      },
      closed: resolve,
    }
    const stream = network.connect(address, handler, { tls })
  })
}

describe.skipIf(skipReason('TLS', programObstacle('openssl')) !== undefined)('TLS', () => {
  beforeAll(async () => {
    files = new TestCertificates(mkdtempSync(join(tmpdir(), 'ashlar-tls-')))
    const serverOnly = 'extendedKeyUsage=serverAuth'
    files.issue('root')
    files.issue('stranger', { extension: serverOnly })
    files.issue('server', { issuer: 'root' })
    files.issue('client', { issuer: 'root', extension: serverOnly })
    files.issue('expired', { issuer: 'root', days: 0 })
    const expiredBy = Date.now() + 1000
    files.issue('first', { issuer: 'root', authority: true })
    files.issue('second', { issuer: 'first', authority: true })
    files.issue('near', { issuer: 'first' })
    files.issue('far', { issuer: 'second' })
    files.issue('unentitled', { issuer: 'server', extension: serverOnly })
    await until('the certificate has expired', WAIT_MS, () => Date.now() > expiredBy)
  })
  afterAll(() => rmSync(files.directory, { recursive: true }))

  test.each(['client', 'near'])('carries the data of %s, and reports its name', async name => {
    const server = await serve(settingsOf('server'))
    expect(await echo(server.address, settingsOf(name), randomBytes(3_000_000))).toBe('echoed')
    expect(server.names).toEqual([name])
  })

  test.each([
    ['stranger', '"stranger" is not signed by an authority in'],
    ['unentitled', '"unentitled" is not signed by an authority in'],
    ['far', 'more intermediate authorities than the depth of 1'],
  ])('refuses %s on both sides', async (name, reason) => {
    const server = await serve(settingsOf('server'))
    expect(await echo(server.address, settingsOf(name))).toContain(files.pem(name))
    expect(await server.refusal()).toContain(reason)
    expect(server.names).toEqual([])
    const untrusted = await serve(settingsOf(name))
    expect(await echo(untrusted.address, settingsOf('client'))).toContain(reason)
  })

  test('accepts a longer chain when the depth is raised', async () => {
    const server = await serve(settingsOf('server', { depth: 2 }))
    expect(await echo(server.address, settingsOf('far'))).toBe('echoed')
  })

  test.each([
    [undefined, 'no certificate'],
    ['expired', '"expired" expired on'],
  ])('refuses another program whose certificate is %s', async (name, reason) => {
    const server = await serve(settingsOf('server'))
    const own = name && { cert: readFileSync(files.pem(name)), key: readFileSync(files.key(name)) }
    connectWithNode({ ...server.address, ...own, rejectUnauthorized: false })
      .on('error', () => {})
      .resume()
    expect(await server.refusal()).toContain(reason)
    expect(server.names).toEqual([])
  })

  test('refuses a revoked certificate', async () => {
    const revocationDirectory = files.revoke('client', 'root')
    const server = await serve(settingsOf('server', { revocationDirectory }))
    expect(await echo(server.address, settingsOf('server'))).toBe('echoed')
    expect(await echo(server.address, settingsOf('client'))).toContain('did not accept')
    expect(await server.refusal()).toContain('CERT_REVOKED')
  })

  test('judges an open connection by the present lists, authorities and time', async () => {
    const server = await serve(settingsOf('server'))
    for (const name of ['client', 'near']) await echo(server.address, settingsOf(name))
    const verdicts = (more = {}) =>
      server.peers.map(peer => peer?.recheck(settingsOf('server', more)) ?? 'stays').join()
    expect(verdicts()).toBe('stays,stays')
    expect(verdicts({ keyFile: files.key('client') })).toBe('stays,stays')
    expect(verdicts({ revocationDirectory: files.revoke('client', 'root') })).toMatch(
      /"client" is revoked,stays$/,
    )
    expect(verdicts({ revocationDirectory: files.revoke('first', 'root') })).toMatch(
      /^stays,.*"first" is revoked$/,
    )
    expect(verdicts({ authoritiesFile: files.pem('stranger') })).toMatch(/not signed.*not signed/)
    const later = { sec: systemClock.wall().sec + 3 * 86_400, nsec: 0 }
    const wall = vi.spyOn(systemClock, 'wall').mockReturnValue(later)
    onTestFinished(() => wall.mockRestore())
    expect(verdicts()).toMatch(/expired on.*expired on/)
  })

  test('never falls back to cleartext', async () => {
    const secure = await serve(settingsOf('server'))
    expect(await echo(secure.address, undefined, Buffer.alloc(64, 1))).not.toBe('echoed')
    expect(await secure.refusal()).toContain('does not use TLS')
    const plain = await serve(undefined)
    expect(await echo(plain.address, settingsOf('client'))).toMatch(/^TLS: /)
    expect(await echo(plain.address, settingsOf('absent'))).toContain('absent.pem cannot be read')
  })

  test('uses renewed files, with a BOM, CRLF and text, in any order', async () => {
    const server = await serve(settingsOf('server'))
    for (const name of ['client', 'near']) {
      const blocks = readFileSync(files.pem(name), 'utf8').split(/(?=-----BEGIN)/)
      const text = `\ufeff${blocks.reverse().join('a note\n')}`
      writeFileSync(files.pem('renewed'), text.replaceAll('\n', '\r\n'))
      copyFileSync(files.key(name), files.key('renewed'))
      expect(await echo(server.address, settingsOf('renewed'))).toBe('echoed')
    }
    expect(server.names).toEqual(['client', 'near'])
  })

  test('names the file that a server cannot use', () => {
    const check = (name: string, more?: Partial<TlsSettings>) => () =>
      checkServerTls(settingsOf(name, more))
    expect(check('server')).not.toThrow()
    expect(check('expired')).toThrow(/expired\.pem: .* expired on/)
    expect(check('stranger')).toThrow(/stranger\.pem: .* not signed/)
    expect(check('server', { keyFile: files.key('client') })).toThrow('is not the key of')
    expect(check('server', { keyFile: files.pem('server') })).toThrow('no PRIVATE KEY block')
    expect(check('server', { revocationDirectory: files.directory })).toThrow('no hashed')
    expect(check('server', { curve: 'none' })).toThrow('OpenSSL rejects')
    expect(check('server', { ciphers: 'NONE' })).toThrow('OpenSSL rejects')
  })

  test('bounds unfinished handshakes in number and time', async () => {
    const server = await serve(settingsOf('server'))
    const sockets: Socket[] = []
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => {
      vi.useRealTimers()
      for (const socket of sockets) socket.destroy()
    })
    while (sockets.length < HANDSHAKES_MAX) {
      const socket = connect(server.address).resume()
      sockets.push(socket)
      await once(socket, 'connect')
    }
    expect(await echo(server.address, settingsOf('client'))).toBe('echoed')
    expect(server.refusals).toEqual(['too many unfinished handshakes'])
    vi.advanceTimersByTime(HANDSHAKE_MS_MAX)
    expect(server.refusals).toHaveLength(HANDSHAKES_MAX)
    await once(sockets.at(-1) as Socket, 'close')
  })
})
