import { expect, onTestFinished, test, vi } from 'vitest'
import { systemAuthorities } from './authorities.ts'

const files = vi.hoisted(() => new Map<string, string>())
vi.mock('node:fs', () => ({
  existsSync: (path: string) => files.has(path),
  readFileSync: (path: string) => files.get(path),
}))
vi.mock('node:tls', () => ({ getCACertificates: (kind: string) => [kind] }))

test.each([
  ['Debian', '/etc/ssl/certs/ca-certificates.crt', ['bundle']],
  ['Fedora 44', '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem', ['bundle']],
  ['an unknown system', '/elsewhere', ['default', 'system']],
])("%s trusts the machine's authorities", (_, path, expected) => {
  vi.stubEnv('SSL_CERT_FILE', undefined)
  vi.stubEnv('NODE_EXTRA_CA_CERTS', undefined)
  files.set(path, 'bundle')
  onTestFinished(() => {
    files.clear()
    vi.unstubAllEnvs()
  })
  expect(systemAuthorities()).toEqual(expected)
})
