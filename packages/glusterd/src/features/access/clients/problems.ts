/** Health: the certificates that expire within 30 days, and an unfinished replacement of the authority. */

import { type HealthProblem, quoted } from '@ashlar/contract'
import { authorityEnds, certificateEnd, TlsError, tlsFiles } from '@ashlar/transport'
import type { TlsSettings } from '@ashlar/core'
import { isSecure } from '../../../model/definition/client-access.ts'
import { usesTls } from '../../../model/volgen/tls.ts'
import type { Pool } from '../../../pool/pool.ts'
import { expiryAt } from '../expiry.ts'
import { onServer } from '../../inventory/problems.ts'
import { authorityStatus } from './authority.ts'
import { nameList } from './bricks.ts'
import type { ServerCredentials } from './server-credentials.ts'

const code = 'CERTIFICATE_EXPIRING'

export function certificateProblems(pool: Pool, { failure }: ServerCredentials): HealthProblem[] {
  const { state } = pool
  const { serverId } = state
  const problems = [...machineProblems(pool), ...clientProblems(pool), ...authorityProblems(pool)]
  if (failure === undefined) return problems
  const reason = `${pool.publicNameOf(serverId)} cannot renew its certificate: ${failure}`
  return [
    {
      code,
      severity: 'critical',
      reason,
      remedy: onServer(pool.publicNameOf(serverId), `ls -l ${quoted(state.credentialsFile)}`),
      serverId,
    },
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
    const reason = `${notice.text} Renew it, and replace its file.`
    return [
      { code, severity: 'warning', reason, remedy: `gluster client renew ${name}`, subject: name },
    ]
  })
}

function authorityProblems(pool: Pool): HealthProblem[] {
  const { previous, outdatedClients } = authorityStatus({ pool })
  const [client] = outdatedClients
  if (!pool.leads('pool') || (previous === null && client === undefined)) return []
  const problem = { code: 'AUTHORITY_OUTDATED', severity: 'warning' } as const
  if (client === undefined) {
    const reason =
      'Secure volumes still trust the previous authority. Retire it when each client has its new file.'
    return [{ ...problem, reason, remedy: 'gluster client authority retire' }]
  }
  const state =
    previous === null ? 'a retired authority, and cannot connect' : 'the previous authority'
  const reason = `These clients have credentials of ${state}: ${nameList(outdatedClients)}.`
  return [{ ...problem, reason, remedy: `gluster client renew ${client}` }]
}

/** The files of GlusterFS's TLS, which the pool cannot renew. */
function machineProblems(pool: Pool): HealthProblem[] {
  const { env, state } = pool
  const { serverId, clientAccess } = state
  const settings: (TlsSettings | undefined)[] = state
    .volumes()
    .filter(volume => usesTls(volume.options) && !isSecure(clientAccess, volume))
    .map(({ options }) => ({
      certificateFile: options.get('ssl.own-cert'),
      authoritiesFile: options.get('ssl.ca-list'),
      depth: 0,
    }))
  const ends = [env.network.secureAccess?.(), ...settings].flatMap(each =>
    each === undefined ? [] : endsOf(each),
  )
  const distinct = new Map(ends.map(each => [each.subject, each]))
  return [...distinct.values()].flatMap(({ subject, file, end }): HealthProblem[] => {
    const notice = expiryAt(env.clock, subject, end)
    if (notice === undefined) return []
    const reason = `On ${pool.publicNameOf(serverId)}: ${notice.text} Replace the file; new connections use it.`
    const severity = notice.expired ? 'critical' : 'warning'
    return [
      {
        code,
        severity,
        reason,
        remedy: onServer(
          pool.publicNameOf(serverId),
          `openssl x509 -noout -enddate -in ${quoted(file)}`,
        ),
        serverId,
        subject: `${serverId} ${subject}`,
      },
    ]
  })
}

/** A brick reports an unusable file when it starts. */
function endsOf(settings: TlsSettings): { subject: string; file: string; end: Date }[] {
  const files = tlsFiles(settings)
  const { certificate, authorities } = files
  try {
    return [
      {
        subject: `The certificate ${certificate}`,
        file: certificate,
        end: certificateEnd(certificate),
      },
      ...authorityEnds(files).map(({ name, end }) => ({
        subject: `The authority ${JSON.stringify(name)} in ${authorities}`,
        file: authorities,
        end,
      })),
    ]
  } catch (error) {
    if (error instanceof TlsError) return []
    throw error
  }
}
