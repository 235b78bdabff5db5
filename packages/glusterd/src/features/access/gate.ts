/**
 * The gate in front of every route. On the unix socket the file mode is the access control. On the
 * network a request is authenticated, authorized and counted before its body is read.
 */

import { setMaxListeners } from 'node:events'
import { API_LIMITS, CSRF_HEADER, ManagementError } from '@ashlar/contract'
import type { Clock } from '@ashlar/core'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { type ApiCaller, type Gate, isSafeMethod } from '../shared/http.ts'
import { maskSecrets } from '../shared/secrets.ts'
import type { Credentials } from './credentials.ts'
import { RateLimit } from './rate-limit.ts'

/** With this prefix, browsers accept the cookie only over TLS and only for this host. */
const COOKIE_NAME = '__Host-ashlar-session'
const COOKIE_ATTRIBUTES = 'Path=/; Secure; HttpOnly; SameSite=Strict'
const COOKIE = new RegExp(`(?:^|; *)${COOKIE_NAME}=([0-9a-f]+)`)

/** A route may replace them. */
const RESPONSE_HEADERS = {
  'cache-control': 'no-store',
  'referrer-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
}

/** The replies of routes with these tags hold option values. */
const TAGS_WITH_OPTIONS: ReadonlySet<string> = new Set(['volumes', 'options'])

export function socketGate(): Gate {
  const caller: ApiCaller = { name: '(socket)', role: 'admin', ended: new AbortController().signal }
  setMaxListeners(0, caller.ended)
  const noSessions = (): never => {
    throw new ManagementError('REQUEST_INVALID', 'The unix socket has no sessions')
  }
  return {
    install: app =>
      void app.addHook('onRequest', async request => {
        request.caller = caller
      }),
    login: noSessions,
    logout: noSessions,
  }
}

export class NetworkGate implements Gate {
  readonly #credentials: Credentials
  readonly #volumeId: (name: string) => string | undefined
  /** By client address. */
  readonly #failures: RateLimit
  /** By token name. */
  readonly #requests: RateLimit

  constructor(
    clock: Clock,
    credentials: Credentials,
    volumeId: (name: string) => string | undefined,
  ) {
    this.#volumeId = volumeId
    this.#credentials = credentials
    this.#failures = new RateLimit(clock, API_LIMITS.failedLoginsPerMinute)
    this.#requests = new RateLimit(clock, API_LIMITS.requestsPerMinute)
  }

  install(app: FastifyInstance): void {
    app.addHook('onRequest', async (request, reply) => this.#admit(request, reply))
    // While the body arrived, the token may have been revoked, or its volume renamed.
    app.addHook('preHandler', async request => {
      const { caller } = request
      if (caller?.ended.aborted === true) throw unauthenticated('The token was revoked')
      this.#confine(request)
    })
    app.addHook('preSerialization', async ({ caller, routeOptions }, _reply, payload) => {
      const hasOptions = routeOptions.schema?.tags?.some(tag => TAGS_WITH_OPTIONS.has(tag))
      return hasOptions === true && caller?.role !== 'admin' ? maskSecrets(payload) : payload
    })
  }

  login(request: FastifyRequest, reply: FastifyReply, token: string): void {
    if (this.#failures.isExhausted(request.ip)) throw this.#tooManyFailures(reply)
    request.caller = this.#checkToken(request, reply, token)
    this.#count(request.caller, reply)
    this.#confine(request)
    this.#credentials.closeSession(sessionId(request) ?? '')
    const id = this.#credentials.openSession(request.caller)
    reply.header('set-cookie', `${COOKIE_NAME}=${id}; ${COOKIE_ATTRIBUTES}`)
  }

  logout(request: FastifyRequest, reply: FastifyReply): void {
    this.#credentials.closeSession(sessionId(request) ?? '')
    reply.header('set-cookie', `${COOKIE_NAME}=; Max-Age=0; ${COOKIE_ATTRIBUTES}`)
  }

  #admit(request: FastifyRequest, reply: FastifyReply): void {
    reply.headers(RESPONSE_HEADERS)
    const access = request.is404 ? 'read-only' : (request.routeOptions.config.access ?? 'admin')
    if (access === 'public') return
    const caller = this.#authenticate(request, reply)
    request.caller = caller
    this.#count(caller, reply)
    if (caller.role === 'quota') this.#confine(request)
    else if (access === 'admin' && caller.role !== 'admin') {
      throw new ManagementError('FORBIDDEN', `Token ${caller.name} is read-only`)
    }
    cutStreamWhenEnded(caller, reply)
  }

  /** Refuses a quota token everything but the limits of its volume. */
  #confine({ caller, routeOptions, params }: FastifyRequest): void {
    if (caller?.role !== 'quota') return
    const isOpen = routeOptions.config.quotaToken === true
    const id = isOpen ? this.#volumeId((params as { name: string }).name) : undefined
    if (id !== undefined && id === caller.volumeId) return
    throw new ManagementError(
      'FORBIDDEN',
      `Token ${caller.name} is only for the quota limits of its own volume`,
    )
  }

  #authenticate(request: FastifyRequest, reply: FastifyReply): ApiCaller {
    const { authorization } = request.headers
    if (authorization !== undefined) {
      return this.#checkToken(request, reply, /^Bearer +(\S+)$/i.exec(authorization)?.[1] ?? '')
    }
    const id = sessionId(request)
    if (id === undefined) throw unauthenticated('Send a token: Authorization: Bearer TOKEN')
    const caller = this.#credentials.ofSession(id)
    if (caller === undefined) throw unauthenticated('The session has ended')
    // SameSite does not distinguish the ports of a host, or the hosts of a domain.
    if (isSafeMethod(request) || request.headers[CSRF_HEADER] !== undefined) return caller
    throw new ManagementError('FORBIDDEN', `With a session cookie, send the header ${CSRF_HEADER}`)
  }

  /** A valid token always passes: one misconfigured client must not lock out its whole address. */
  #checkToken(request: FastifyRequest, reply: FastifyReply, token: string): ApiCaller {
    const caller = this.#credentials.ofToken(token)
    if (caller !== undefined) return caller
    if (this.#failures.take(request.ip)) throw unauthenticated('The token is wrong or revoked')
    throw this.#tooManyFailures(reply)
  }

  #count({ name }: ApiCaller, reply: FastifyReply): void {
    if (this.#requests.take(name)) return
    const limit = `${API_LIMITS.requestsPerMinute} requests a minute with token ${name}`
    throw tooMany(this.#requests, reply, limit)
  }

  #tooManyFailures(reply: FastifyReply): ManagementError {
    const limit = `${API_LIMITS.failedLoginsPerMinute} wrong tokens a minute from this address`
    return tooMany(this.#failures, reply, limit)
  }
}

/** A reply that has not begun is still sent, so that a caller can revoke its own token. */
function cutStreamWhenEnded({ ended }: ApiCaller, { raw }: FastifyReply): void {
  const cut = (): void => {
    if (raw.headersSent && !raw.writableEnded) raw.destroy()
  }
  ended.addEventListener('abort', cut)
  raw.once('close', () => ended.removeEventListener('abort', cut))
}

function sessionId(request: FastifyRequest): string | undefined {
  return COOKIE.exec(request.headers.cookie ?? '')?.[1]
}

function unauthenticated(message: string): ManagementError {
  return new ManagementError('UNAUTHENTICATED', message)
}

function tooMany({ secondsLeft }: RateLimit, reply: FastifyReply, limit: string): ManagementError {
  reply.header('retry-after', secondsLeft)
  return new ManagementError('LIMIT_EXCEEDED', `The limit is ${limit}. Retry in ${secondsLeft} s.`)
}
