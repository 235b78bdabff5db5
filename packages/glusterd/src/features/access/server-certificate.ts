/** The certificate and key of this server's TLS listener. It never uses the server's pool identity. */

import { X509Certificate } from 'node:crypto'
import { chmodSync, readFileSync, rmSync, statSync } from 'node:fs'
import { isIP } from 'node:net'
import { hostname, networkInterfaces } from 'node:os'
import { join } from 'node:path'
import { createSecureContext } from 'node:tls'
import { decodeEditedText } from '@ashlar/core'
import { unindentedPem } from '@ashlar/transport'
import type { PoolContext } from '../../pool/context.ts'
import { issueCertificate, type KeyPair } from '../../pool/transport/certificates.ts'
import { isHostName } from '../../system/addresses.ts'
import { commitFile, readIfPresent, updateFile } from '../../system/files.ts'
import { type ApiSettings, authorityFile } from './api-settings.ts'

const PEM_BYTES_MAX = 1024 * 1024

/** Rejects with a message for the operator. */
export async function serverCertificate(pool: PoolContext, api: ApiSettings): Promise<KeyPair> {
  if (api.certificate !== undefined) return givenCertificate(api.certificate)
  if (api.authority === undefined) throw new Error('the pool has no API authority')
  const published = authorityFile(pool.settings)
  if (updateFile(published, api.authority.cert)) chmodSync(published, 0o644)
  return issuedCertificate(pool, api.authority)
}

/** Clients that trust the pool's authority would still accept the key of a detached server. */
export function discardIssuedCertificate(pool: PoolContext): void {
  rmSync(issuedFile(pool), { force: true })
}

function issuedFile({ state }: PoolContext): string {
  return join(state.copyFile.directory, 'api-server.pem')
}

function givenCertificate({ certFile, keyFile }: { certFile: string; keyFile: string }): KeyPair {
  const pair = { cert: readPem(certFile), key: readPem(keyFile) }
  try {
    createSecureContext(pair)
    return pair
  } catch (error) {
    const { message } = error as Error
    throw new Error(`${certFile} and ${keyFile} are not a certificate and its key: ${message}`)
  }
}

/** Reading a FIFO or a device would block glusterd. */
function readPem(file: string): string {
  const stats = statSync(file)
  if (stats.isFile() && stats.size > 0 && stats.size <= PEM_BYTES_MAX) {
    return unindentedPem(decodeEditedText(readFileSync(file)))
  }
  throw new Error(`${file} is not a PEM file`)
}

/** It is saved, so that a browser's exception for it survives a restart. */
async function issuedCertificate(pool: PoolContext, authority: KeyPair): Promise<KeyPair> {
  const { env, state } = pool
  const file = issuedFile(pool)
  const hostnames = ownNames(pool)
  let pem = readIfPresent(file)
  if (pem === undefined || !isCurrent(pem, authority, hostnames)) {
    const subject = { serverId: state.serverId, hostnames }
    const { cert, key } = await issueCertificate(env.clock, authority, subject)
    pem = `${cert.trim()}\n${key.trim()}\n`
    commitFile(file, pem)
  }
  return { cert: pem, key: pem }
}

function isCurrent(pem: string, authority: KeyPair, names: readonly string[]): boolean {
  try {
    const certificate = new X509Certificate(pem)
    const covers = (name: string): boolean =>
      (isIP(name) === 0 ? certificate.checkHost(name) : certificate.checkIP(name)) !== undefined
    return certificate.verify(new X509Certificate(authority.cert).publicKey) && names.every(covers)
  } catch {
    return false
  }
}

/** IPv6 interface addresses are left out: temporary ones would replace the certificate daily. */
function ownNames({ settings, state }: PoolContext): string[] {
  const addresses = Object.values(networkInterfaces())
    .flatMap(list => list ?? [])
    .filter(({ family }) => family === 'IPv4')
    .map(({ address }) => address)
  const names = [
    ...(state.definition.peers.get(state.serverId)?.hostnames ?? []),
    ...settings.hostnames,
    ...(settings.apiAddress === undefined ? [] : [settings.apiAddress]),
    hostname(),
    'localhost',
    ...(settings.bindAddress === undefined ? addresses : [settings.bindAddress]),
  ]
  return [...new Set(names.filter(isHostName))]
}
