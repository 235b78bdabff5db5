import { parseOptions, type PeerCertificate } from '@ashlar/core'
import { FakeClock } from '@ashlar/testkit'
import { describe, expect, test, vi } from 'vitest'
import { serverOptions } from './options.ts'
import { certificateRefusal, EXPIRY_CHECK_MS, watchCertificate } from './secure-volume.ts'

const TLS = { 'transport.socket.ssl-enabled': 'on' }
const SECURE = { ...TLS, 'transport.socket.ssl-pool-authority': 'on', 'read-only-clients': 'AA' }
const listed: PeerCertificate = {
  name: 'web1',
  fingerprint: 'AA',
  recheck: () => undefined,
  poolRole: 'client',
}
const revoked: PeerCertificate = { ...listed, fingerprint: 'BB' }
const machine: PeerCertificate = { ...listed, fingerprint: 'CC', poolRole: undefined }

test.each([
  ['a secure volume admits a listed client', SECURE, listed, true],
  ['a secure volume rejects a revoked client', SECURE, revoked, false],
  ['a secure volume rejects a certificate of GlusterFS’s TLS', SECURE, machine, false],
  ['a volume with GlusterFS’s TLS admits its own certificates', TLS, machine, true],
  ['a volume with GlusterFS’s TLS rejects credentials after secure off', TLS, listed, false],
  ['a volume without TLS keeps a connection after secure off', {}, listed, true],
])('%s', (_title, texts, certificate, admitted) => {
  const options = parseOptions(serverOptions, new Map(Object.entries(texts)))
  expect(certificateRefusal(certificate, options) === undefined).toBe(admitted)
})

describe('a connection whose certificate expires', () => {
  const LIFETIME_MS = 3 * EXPIRY_CHECK_MS

  function watched() {
    const clock = new FakeClock()
    const close = vi.fn<(reason: string) => void>()
    const end = clock.monotonic() + LIFETIME_MS
    const recheck = () => (clock.monotonic() > end ? 'its credentials have expired' : undefined)
    const connection = { certificate: { ...listed, recheck }, close }
    return { clock, close, timer: watchCertificate(connection, clock, () => ({ depth: 1 })) }
  }

  test('is closed', () => {
    const { clock, close } = watched()
    clock.advance(LIFETIME_MS)
    expect(close).not.toHaveBeenCalled()
    clock.advance(EXPIRY_CHECK_MS)
    expect(close.mock.calls).toEqual([['its credentials have expired']])
  })

  test('is not watched after it has closed', () => {
    const { clock, close, timer } = watched()
    clock.advance(LIFETIME_MS)
    timer?.cancel()
    clock.advance(EXPIRY_CHECK_MS)
    expect(close).not.toHaveBeenCalled()
  })
})
