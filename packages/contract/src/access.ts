/** Access to the API over the network: its settings, tokens, sessions and the audit log. */

import * as z from 'zod'
import { emptyResult } from './diagnostics.ts'
import { tagged } from './operation.ts'

export const API_PORT = 24_080

/**
 * A caller that authenticates with the session cookie must send this header, with any value, on
 * every request other than GET and HEAD. A page of another origin cannot add it.
 */
export const CSRF_HEADER = 'x-ashlar-request'

/** What glusterd accepts from a caller. */
export const API_LIMITS = {
  bodyBytes: 1024 * 1024,
  /** Of a request without a token. */
  publicBodyBytes: 1024,
  /** Levels of arrays and objects in a body. */
  nesting: 16,
  /** In a body. Validation keeps an error for each wrong one. */
  values: 20_000,
  pageSize: 1000,
  /** To receive a whole request. */
  requestSeconds: 30,
  connections: 512,
  connectionsPerAddress: 128,
  /** For each client address. */
  failedLoginsPerMinute: 10,
  /** For each token, on each server. */
  requestsPerMinute: 6000,
  tokens: 256,
  sessionsPerToken: 32,
  sessionHours: 12,
} as const

/**
 * `read-only` may use only the routes that change nothing and show no secret. `quota` may only read, set
 * and remove the limits of one volume.
 */
export const role = z.enum(['admin', 'read-only', 'quota'])
export type Role = z.infer<typeof role>

export const createTokenRequest = z.object({
  name: z.string().regex(/^\w[\w.@-]{0,63}$/, 'must be 1 to 64 letters, digits or . _ @ -'),
  role,
  /** For the role `quota`, and only for it. */
  volume: z.string().optional(),
})
export type CreateTokenRequest = z.infer<typeof createTokenRequest>

export const tokenView = z.object({
  name: z.string(),
  role,
  created: z.iso.datetime(),
  /** The present name of a `quota` token's volume; null if that has been deleted. */
  volume: z.string().nullable().optional(),
})
export type TokenView = z.infer<typeof tokenView>

/** The only reply that holds the token: the pool stores its hash. */
export const createdToken = tokenView.extend({
  token: z.string(),
  warnings: z.array(z.string()).optional(),
})
export type CreatedToken = z.infer<typeof createdToken>

/** The warnings name the servers that accept the token until they learn of its revocation. */
export const revokedToken = tokenView.extend({ warnings: z.array(z.string()).optional() })
export type RevokedToken = z.infer<typeof revokedToken>

export const loginRequest = z.object({ token: z.string().max(256) })

/** The caller: the name and role of its token. On the unix socket, `(socket)` and `admin`. */
export const sessionView = z.object({ name: z.string(), role })
export type SessionView = z.infer<typeof sessionView>

export const liveness = z.object({ status: z.literal('ok') })

const absolutePath = z.string().startsWith('/').max(4095)

export const enableApiRequest = z.object({
  port: z.number().int().min(1).max(65_535).default(API_PORT),
  /** PEM files at the same paths on every server. Default: the pool issues the certificates. */
  certificate: z.object({ certFile: absolutePath, keyFile: absolutePath }).optional(),
  /** Replaces the pool's API authority, whose key every former member of the pool has had. */
  newAuthority: z.boolean().default(false),
})
export type EnableApiRequest = z.input<typeof enableApiRequest>

export const apiStatus = z.object({
  enabled: z.boolean(),
  port: z.number().int(),
  /** The given certificate file; null if the pool issues the certificates. */
  certFile: z.string().nullable(),
  /** The pool's API authority in PEM form, for clients to trust; null with a given certificate. */
  authority: z.string().nullable(),
  /** The same, as a file on this server. */
  authorityFile: z.string().nullable(),
  /** This server comes first. */
  servers: z.array(
    z.object({
      id: z.string(),
      hostname: z.string(),
      url: z.string(),
      listening: z.boolean(),
      /** Why it does not listen although the API is enabled. */
      reason: z.string().optional(),
    }),
  ),
  warnings: z.array(z.string()).optional(),
})
export type ApiStatus = z.infer<typeof apiStatus>

/** A request that changed something or tried to, or a login. */
export const auditEntry = z.object({
  time: z.iso.datetime(),
  /** UUID of the server that received the request. */
  server: z.string(),
  /** The token's name, `(socket)`, or null if the token was missing or wrong. */
  caller: z.string().nullable(),
  /** The client's address; null on the unix socket. */
  address: z.string().nullable(),
  /** The operationId. */
  operation: z.string(),
  /** The volume that the request names, directly or by one of its snapshots. */
  volume: z.string().optional(),
  method: z.string(),
  url: z.string(),
  /** The body as JSON text, without secrets, and truncated. */
  body: z.string().optional(),
  status: z.number().int(),
})
export type AuditEntry = z.infer<typeof auditEntry>

export const auditQuery = z.object({
  limit: z.coerce.number().int().min(1).max(API_LIMITS.pageSize).default(100),
})

/** The latest entries of all reachable servers, newest first. */
export const auditPage = z.object({
  entries: z.array(auditEntry),
  warnings: z.array(z.string()).optional(),
})
export type AuditPage = z.infer<typeof auditPage>

export const ACCESS_OPERATIONS = tagged('access', {
  listAuditEntries: {
    method: 'GET',
    path: '/v1/audit',
    summary: 'The latest changes and logins on all servers.',
    query: auditQuery,
    reply: auditPage,
  },
  getApiStatus: {
    method: 'GET',
    path: '/v1/api',
    summary: 'The TLS listeners.',
    access: 'read-only',
    reply: apiStatus,
  },
  enableApi: {
    method: 'POST',
    path: '/v1/api/enable',
    summary: 'Serves the API over TLS on every server, or changes its port or certificate.',
    body: enableApiRequest,
    reply: apiStatus,
  },
  disableApi: {
    method: 'POST',
    path: '/v1/api/disable',
    summary: 'Closes the TLS listeners.',
    reply: apiStatus,
  },
  listTokens: {
    method: 'GET',
    path: '/v1/tokens',
    summary: 'The names and roles of all tokens.',
    reply: z.array(tokenView),
  },
  createToken: {
    method: 'POST',
    path: '/v1/tokens',
    summary: 'Creates a token. Only this reply shows it.',
    body: createTokenRequest,
    status: 201,
    reply: createdToken,
  },
  revokeToken: {
    method: 'DELETE',
    path: '/v1/tokens/:name',
    summary: 'Revokes a token, and ends its sessions and streams.',
    reply: revokedToken,
  },
  login: {
    method: 'POST',
    path: '/v1/login',
    summary: 'Exchanges a token for a session cookie of this server.',
    access: 'public',
    body: loginRequest,
    bodyBytesMax: API_LIMITS.publicBodyBytes,
    reply: sessionView,
  },
  logout: {
    method: 'POST',
    path: '/v1/logout',
    summary: 'Ends the session.',
    access: 'read-only',
    reply: emptyResult,
  },
  getSession: {
    method: 'GET',
    path: '/v1/session',
    summary: 'The caller’s name and role.',
    access: 'read-only',
    reply: sessionView,
  },
})
