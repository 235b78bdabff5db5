/** HTTP routes of the TLS listener's settings, tokens, sessions and the audit log. */

import {
  API_LIMITS,
  apiStatus as apiStatusView,
  auditPage,
  auditQuery,
  createdToken,
  createTokenRequest,
  emptyResult,
  enableApiRequest,
  loginRequest,
  revokedToken,
  sessionView,
  tokenView,
} from '@ashlar/contract'
import { z } from 'zod'
import { failures } from '../../daemon/api/failures.ts'
import { type Api, callerOf, readOnly, unauthenticated } from '../shared/route.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { poolAudit } from './audit.ts'
import { apiStatus, disableApi, enableApi } from './commands.ts'
import type { Gate } from './gate.ts'
import { createToken, listTokens, revokeToken } from './tokens.ts'

const tags = ['access']

export function accessRoutes(api: Api, context: CommandContext, gate: Gate): void {
  listenerRoutes(api, context)
  tokenRoutes(api, context)
  sessionRoutes(api, gate)
  api.get(
    '/audit',
    {
      schema: {
        operationId: 'listAuditEntries',
        tags,
        summary: 'The latest changes and logins on all servers.',
        querystring: auditQuery,
        response: { 200: auditPage, ...failures },
      },
    },
    ({ query }) => poolAudit(context, query.limit),
  )
}

function listenerRoutes(api: Api, context: CommandContext): void {
  const response = { 200: apiStatusView, ...failures }
  api.get(
    '/api',
    {
      config: readOnly,
      schema: { operationId: 'getApiStatus', tags, summary: 'The TLS listeners.', response },
    },
    () => apiStatus(context),
  )
  api.post(
    '/api/enable',
    {
      schema: {
        operationId: 'enableApi',
        tags,
        summary: 'Serves the API over TLS on every server, or changes its port or certificate.',
        body: enableApiRequest,
        response,
      },
    },
    ({ body }) => enableApi(context, body),
  )
  api.post(
    '/api/disable',
    { schema: { operationId: 'disableApi', tags, summary: 'Closes the TLS listeners.', response } },
    () => disableApi(context),
  )
}

function tokenRoutes(api: Api, context: CommandContext): void {
  api.get(
    '/tokens',
    {
      schema: {
        operationId: 'listTokens',
        tags,
        summary: 'The names and roles of all tokens.',
        response: { 200: z.array(tokenView), ...failures },
      },
    },
    () => listTokens(context),
  )
  api.post(
    '/tokens',
    {
      schema: {
        operationId: 'createToken',
        tags,
        summary: 'Creates a token. Only this reply shows it.',
        body: createTokenRequest,
        response: { 201: createdToken, ...failures },
      },
    },
    async ({ body }, reply) => reply.code(201).send(await createToken(context, body)),
  )
  api.delete(
    '/tokens/:name',
    {
      schema: {
        operationId: 'revokeToken',
        tags,
        summary: 'Revokes a token, and ends its sessions and streams.',
        params: z.object({ name: z.string() }),
        response: { 200: revokedToken, ...failures },
      },
    },
    ({ params }) => revokeToken(context, params.name),
  )
}

function sessionRoutes(api: Api, gate: Gate): void {
  const response = { 200: sessionView, ...failures }
  api.post(
    '/login',
    {
      config: unauthenticated,
      bodyLimit: API_LIMITS.publicBodyBytes,
      schema: {
        operationId: 'login',
        tags,
        summary: 'Exchanges a token for a session cookie of this server.',
        body: loginRequest,
        response,
      },
    },
    (request, reply) => {
      gate.login(request, reply, request.body.token)
      return callerOf(request)
    },
  )
  api.post(
    '/logout',
    {
      config: readOnly,
      schema: {
        operationId: 'logout',
        tags,
        summary: 'Ends the session.',
        response: { 200: emptyResult, ...failures },
      },
    },
    (request, reply) => {
      gate.logout(request, reply)
      return {}
    },
  )
  api.get(
    '/session',
    {
      config: readOnly,
      schema: { operationId: 'getSession', tags, summary: 'The caller’s name and role.', response },
    },
    request => callerOf(request),
  )
}
