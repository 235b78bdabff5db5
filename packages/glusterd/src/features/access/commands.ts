/** `gluster api enable`, `disable` and `status`. */

import { isIPv6 } from 'node:net'
import { API_PORT, type ApiStatus, type EnableApiRequest, ManagementError } from '@ashlar/contract'
import { gfidText } from '@ashlar/core'
import { authorityId } from '../../model/definition/tombstones.ts'
import { updateSection } from '../../pool/sections.ts'
import { createApiAuthority, hasKeyIdentifier } from '../../pool/transport/certificates.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { grantedAccess, revoke } from '../shared/revoke.ts'
import { API_SETTINGS, type ApiSettings, authorityFile, enablingId } from './api-settings.ts'
import { API_LISTENER } from './procedures.ts'

/** Covers issuing a certificate on a busy server. */
const LISTENER_MS_MAX = 30_000
const OLD_AUTHORITY =
  "The API's authority has no key identifier, so strict clients such as Python 3.13 reject it. " +
  "'gluster api enable new-authority' replaces it; the clients then need the new api-ca.pem."

/** If a reachable server cannot use the port or the certificate, the previous settings return. */
export function enableApi(context: CommandContext, request: EnableApiRequest): Promise<ApiStatus> {
  const { pool } = context
  const { port = API_PORT, certificate, newAuthority = false } = request
  return context.change(async () => {
    await pool.revocations.commit(pool.store)
    const before = API_SETTINGS.read(pool.state.definition)
    const needed = newAuthority || (before.authority === undefined && certificate === undefined)
    const created = needed ? await createApiAuthority(pool.env) : undefined
    const { status, failures } = await commit(context, ({ enabled, id, authority }) => ({
      enabled: true,
      id: enabled ? id : gfidText(pool.env.random.uuid()),
      port,
      certificate,
      authority: newAuthority ? created : (authority ?? created),
    }))
    if (failures.length === 0) {
      if (newAuthority && before.authority !== undefined)
        await revoke(context, [authorityId(before.authority)])
      return status
    }
    await commit(context, () => before)
    throw new ManagementError('LISTENER_FAILED', `Nothing was changed. ${failures.join('; ')}`)
  })
}

/** Tokens and the authority stay. */
export async function disableApi(context: CommandContext): Promise<ApiStatus> {
  const settings = API_SETTINGS.read(await grantedAccess(context))
  if (!settings.enabled) return apiStatus(context)
  return (await applied(context, await revoke(context, [enablingId(settings)]))).status
}

export async function apiStatus(context: CommandContext): Promise<ApiStatus> {
  await context.pool.links.settled()
  return (await queryListeners(context)).status
}

interface Listeners {
  readonly status: ApiStatus
  /** Of the servers that have replied. */
  readonly failures: readonly string[]
}

async function commit(
  context: CommandContext,
  plan: (settings: ApiSettings) => ApiSettings,
): Promise<Listeners> {
  await updateSection(context.pool, API_SETTINGS, plan)
  return applied(context, [])
}

async function applied(context: CommandContext, notices: readonly string[]): Promise<Listeners> {
  const { warnings } = await context.apply()
  const { status, failures } = await queryListeners(context)
  return {
    status: { ...status, warnings: [...notices, ...warnings, ...(status.warnings ?? [])] },
    failures,
  }
}

async function queryListeners(context: CommandContext): Promise<Listeners> {
  const { pool } = context
  const { enabled, port, certificate, authority } = API_SETTINGS.read(pool.revocations.enforced)
  const all = await context.callAll(context.servers(), API_LISTENER, () => ({}), LISTENER_MS_MAX)
  const servers = all.map(({ server: id, reply, error }) => {
    const hostname = pool.publicNameOf(id)
    const host = reply?.address ?? hostname
    const url = `https://${isIPv6(host) ? `[${host}]` : host}:${port}`
    const reason = reply?.failure ?? error?.message
    return { id, hostname, url, listening: reply?.listening ?? false, reason }
  })
  const issuer = certificate === undefined ? authority : undefined
  const on = (server: string, text: string | undefined): string[] =>
    text === undefined ? [] : [`On ${pool.publicNameOf(server)}: ${text}`]
  const warnings = all.flatMap(({ server, reply }) => on(server, reply?.expiry?.text))
  if (issuer !== undefined && !hasKeyIdentifier(issuer.cert)) warnings.push(OLD_AUTHORITY)
  return {
    status: {
      enabled,
      port,
      certFile: certificate?.certFile ?? null,
      authority: issuer?.cert ?? null,
      authorityFile: issuer === undefined ? null : authorityFile(pool.settings),
      servers,
      ...(warnings.length > 0 && { warnings }),
    },
    failures: all.flatMap(({ server, reply }) =>
      on(
        server,
        reply?.failure ?? (reply?.expiry?.expired === true ? reply.expiry.text : undefined),
      ),
    ),
  }
}
