/** What the features know of HTTP: the handlers of operations, and who has called one. */

import type { Access, OperationId, OperationInput, OperationReply, Role } from '@ashlar/contract'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'

/** Authenticates and authorizes the requests of one HTTP server. */
export interface Gate {
  install(app: FastifyInstance): void
  /** Authenticates the request with `token`, and sets the session cookie. */
  login(request: FastifyRequest, reply: FastifyReply, token: string): void
  logout(request: FastifyRequest, reply: FastifyReply): void
}

/** For the few handlers that need more than their input. */
export interface Exchange {
  readonly request: FastifyRequest
  readonly reply: FastifyReply
  readonly gate: Gate
}

export type Routes = {
  readonly [Id in OperationId]?: (
    input: OperationInput<Id>,
    exchange: Exchange,
  ) => OperationReply<Id> | Promise<OperationReply<Id>>
}

export interface ApiCaller {
  readonly name: string
  readonly role: Role
  /** Of a token with the role `quota`. */
  readonly volumeId?: string | undefined
  /** Aborted when the token is revoked or the session ends. */
  readonly ended: AbortSignal
}

declare module 'fastify' {
  interface FastifyContextConfig {
    /** Default: `admin`, so that a new route is closed. */
    access?: Access
    quotaToken?: boolean
    /** Default: true for every method but GET and HEAD. */
    audited?: boolean
  }
  interface FastifyRequest {
    /** Null until the request is authenticated, and on public routes. */
    caller: ApiCaller | null
  }
}

/** For routes that are not public. */
export function callerOf(request: FastifyRequest): ApiCaller {
  if (request.caller === null) throw new Error(`${request.url} was not authenticated`)
  return request.caller
}

export function isSafeMethod({ method }: FastifyRequest): boolean {
  return method === 'GET' || method === 'HEAD'
}
