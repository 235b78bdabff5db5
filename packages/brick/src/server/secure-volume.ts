/** Which credentials a volume accepts: those of the pool's servers, and of its listed clients. */

import {
  type Clock,
  type OptionValues,
  type PeerCertificate,
  type Timer,
  type TlsSettings,
} from '@ashlar/core'
import { credentialsTls, type ServerConnection } from '@ashlar/transport'
import type { ServerOptions } from './options.ts'

type Options = OptionValues<ServerOptions>

/** Certificates are polled, because the wall clock can be stepped and files can be replaced. */
export const EXPIRY_CHECK_MS = 10_000

/** The TLS that a volume which is not secure accepts beside its usual connections. */
export function acceptedTls({ 'credentials-file': file }: Options): TlsSettings | undefined {
  return file === undefined ? undefined : credentialsTls(file)
}

/** True if credentials that pass `certificateRefusal` admit their holder from any address and port. */
export function admitsByCredentials(options: Options): boolean {
  const isChecked =
    options['transport.socket.ssl-pool-authority'] || options['credentials-file'] !== undefined
  return isChecked && options['admit-by-credentials']
}

/** Undefined if the certificate gives no reason to refuse the connection. */
export function certificateRefusal(
  certificate: PeerCertificate | undefined,
  options: Options,
): string | undefined {
  const isAccepted =
    options['credentials-file'] !== undefined && certificate?.poolRole !== undefined
  if (!options['transport.socket.ssl-pool-authority'] && !isAccepted) {
    // The connection predates `secure off`, so the volume's own authorities have not verified it.
    const stale = options['transport.socket.ssl-enabled'] && certificate?.poolRole !== undefined
    return stale ? 'the volume no longer accepts the credentials of the pool' : undefined
  }
  if (certificate?.poolRole === undefined) return 'the volume admits only clients with credentials'
  if (certificate.poolRole === 'server' || isListed(certificate, options['read-only-clients']))
    return undefined
  if (isListed(certificate, options['read-write-clients'])) return undefined
  return `client ${JSON.stringify(certificate.name)} is revoked, or was not created for this volume`
}

/** Closes a connection whose certificate has expired, is revoked or has lost its authority. */
export function watchCertificate(
  connection: Pick<ServerConnection, 'certificate' | 'close'>,
  clock: Clock,
  tls: () => TlsSettings | undefined,
): Timer | undefined {
  const { certificate } = connection
  if (certificate === undefined) return undefined
  const check = (): void => {
    const settings = tls()
    const problem = settings && certificate.recheck(settings)
    if (problem !== undefined) connection.close(problem)
    else timer = clock.after(EXPIRY_CHECK_MS, check)
  }
  let timer = clock.after(EXPIRY_CHECK_MS, check)
  return { cancel: () => timer.cancel() }
}

export function isReadOnly(certificate: PeerCertificate | undefined, options: Options): boolean {
  if (options['read-only']) return true
  return certificate !== undefined && isListed(certificate, options['read-only-clients'])
}

function isListed({ fingerprint }: PeerCertificate, list: string | undefined): boolean {
  return list?.split(',').includes(fingerprint) === true
}
