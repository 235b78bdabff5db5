/** Access over the network: the TLS listener, tokens, sessions and the audit log. */

import { handle } from '../../pool/transport/procedure.ts'
import { Periodic } from '../../system/periodic.ts'
import { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { callerOf } from '../shared/http.ts'
import { withoutApi } from './api-settings.ts'
import { AuditLog } from './audit-log.ts'
import { auditRequests, poolAudit } from './audit.ts'
import { apiStatus, disableApi, enableApi } from './commands.ts'
import { ApiListener, type AppBuilder } from './listener.ts'
import { API_LISTENER, AUDIT } from './procedures.ts'
import { createToken, listTokens, revokeToken, withoutTokens } from './tokens.ts'

const REVOCATION_RETRY_MS = 2_000

export function accessFeature(context: CommandContext, build: AppBuilder): Feature {
  const { pool } = context
  const { env, settings, state, revocations } = pool
  const audit = new AuditLog(settings.logDirectory, env.log)
  const listener = new ApiListener(pool, build)
  const revoker = new Periodic(env, 'committing revocations', REVOCATION_RETRY_MS, async () => {
    // A server that was restored from a backup must catch up before it commits anything.
    await pool.links.settled()
    await revocations.commit(pool.store)
  })
  revocations.revokers.push(withoutTokens, withoutApi)
  return {
    routes: {
      getApiStatus: () => apiStatus(context),
      enableApi: ({ body }) => enableApi(context, body),
      disableApi: () => disableApi(context),
      listTokens: () => listTokens(context),
      createToken: ({ body }) => createToken(context, body),
      revokeToken: ({ name }) => revokeToken(context, name),
      login: ({ body }, { request, reply, gate }) => {
        gate.login(request, reply, body.token)
        return callerOf(request)
      },
      logout: (_input, { request, reply, gate }) => {
        gate.logout(request, reply)
        return {}
      },
      getSession: (_input, { request }) => callerOf(request),
      listAuditEntries: ({ query }) => poolAudit(context, query.limit),
    },
    procedures: [
      handle(API_LISTENER, () => listener.reconcile()),
      handle(AUDIT, async ({ limit }) => ({ entries: await audit.latest(limit) })),
    ],
    problems: () => {
      const { expiry } = listener
      if (expiry === undefined) return []
      const reason = `On ${pool.publicNameOf(state.serverId)}: ${expiry.text} Replace the file; the API picks it up by itself.`
      const severity = expiry.expired ? 'critical' : 'warning'
      return [
        {
          code: 'CERTIFICATE_EXPIRING',
          severity,
          reason,
          remedy: 'gluster api status',
          serverId: state.serverId,
        },
      ]
    },
    hooks: app => auditRequests(app, pool, audit),
    start: () => {
      listener.start()
      revoker.wake()
    },
    stop: async () => {
      await Promise.all([listener.stop(), revoker.stop()])
    },
  }
}
