/** Health: the certificates of clients and of this server that expire within 30 days. */

import type { HealthProblem } from '@ashlar/contract'
import { certificateEnd, TlsError, tlsFiles } from '@ashlar/transport'
import type { TlsSettings } from '@ashlar/core'
import { isSecure } from '../../../model/definition/client-access.ts'
import { usesTls } from '../../../model/volgen/tls.ts'
import type { Pool } from '../../../pool/pool.ts'
import { expiryAt } from '../expiry.ts'
import type { ServerCredentials } from './server-credentials.ts'

const code = 'CERTIFICATE_EXPIRING'

export function certificateProblems(pool: Pool, { failure }: ServerCredentials): HealthProblem[] {
  const { state } = pool
  const { serverId } = state
  const problems = [...machineProblems(pool), ...clientProblems(pool)]
  if (failure === undefined) return problems
  const reason = `${pool.publicNameOf(serverId)} cannot renew its certificate: ${failure}`
  return [
    { code, severity: 'critical', reason, remedy: `ls -l ${state.credentialsFile}`, serverId },
    ...problems,
  ]
}

/** Every server knows the clients. Only the leader reports them. */
function clientProblems(pool: Pool): HealthProblem[] {
  const { env, state } = pool
  if (!pool.leads('pool')) return []
  return state.clientAccess.clients.flatMap(({ name, expires }): HealthProblem[] => {
    const notice = expiryAt(env.clock, `The certificate of client ${name}`, new Date(expires))
    if (notice === undefined) return []
    const reason = `${notice.text} Create another client, replace its file, and revoke this one.`
    return [{ code, severity: 'warning', reason, remedy: 'gluster client create NAME VOLUME' }]
  })
}

/** The files of GlusterFS's TLS, which the pool cannot renew. */
function machineProblems(pool: Pool): HealthProblem[] {
  const { env, state } = pool
  const { serverId, clientAccess } = state
  const settings: (TlsSettings | undefined)[] = state
    .volumes()
    .filter(volume => usesTls(volume.options) && !isSecure(clientAccess, volume))
    .map(({ options }) => ({ certificateFile: options.get('ssl.own-cert'), depth: 0 }))
  const files = [env.network.secureAccess?.(), ...settings].flatMap(each =>
    each === undefined ? [] : [tlsFiles(each).certificate],
  )
  return [...new Set(files)].flatMap((file): HealthProblem[] => {
    const end = endOf(file)
    const notice = end && expiryAt(env.clock, `The certificate ${file}`, end)
    if (notice === undefined) return []
    const reason = `On ${pool.publicNameOf(serverId)}: ${notice.text} Replace the file; new connections use it.`
    const severity = notice.expired ? 'critical' : 'warning'
    return [
      { code, severity, reason, remedy: `openssl x509 -noout -enddate -in ${file}`, serverId },
    ]
  })
}

/** A brick reports an unusable file when it starts. */
function endOf(file: string): Date | undefined {
  try {
    return certificateEnd(file)
  } catch (error) {
    if (error instanceof TlsError) return undefined
    throw error
  }
}
