/** What the route files share: their dependencies, who may call a route, and who has called it. */

import type { Role, ServerView } from '@ashlar/contract'
import type { Env } from '@ashlar/core'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import type { ZodTypeProvider } from 'fastify-type-provider-zod'
import type { AuditLog } from '../access/audit-log.ts'
import type { EventService } from '../events/service.ts'
import type { Inventory } from '../inventory/inventory.ts'
import type { Manager } from '../options/commands.ts'
import type { MetricService } from '../metrics/service.ts'
import type { Provisioner } from '../provisioning/provisioner.ts'

export interface ApiDeps {
  readonly env: Env
  readonly manager: Manager
  readonly events: EventService
  readonly metrics: MetricService
  readonly server: () => ServerView
  readonly inventory: Inventory
  readonly provisioner: Provisioner
  readonly audit: AuditLog
}

/** A server with zod for schemas, as the route files take it. */
export type Api = FastifyInstance<
  FastifyInstance['server'],
  Parameters<FastifyInstance['routing']>[0],
  Parameters<FastifyInstance['routing']>[1],
  FastifyInstance['log'],
  ZodTypeProvider
>

/** The least that a caller on the network needs. */
export type Access = Role | 'public'

export interface ApiCaller {
  readonly name: string
  readonly role: Role
  /** Aborted when the token is revoked or the session ends. */
  readonly ended: AbortSignal
}

declare module 'fastify' {
  interface FastifyContextConfig {
    /** Default: `admin`, so that a new route is closed. */
    access?: Access
    /** Default: true for every method but GET and HEAD. */
    audited?: boolean
  }
  interface FastifyRequest {
    /** Null until the request is authenticated, and on public routes. */
    caller: ApiCaller | null
  }
}

/** The `config` of a route that changes nothing and shows no secret. */
export const readOnly = { access: 'read-only' } as const
/** The `config` of a route that needs no token. */
export const unauthenticated = { access: 'public' } as const

/** For routes that are not public. */
export function callerOf(request: FastifyRequest): ApiCaller {
  if (request.caller === null) throw new Error(`${request.url} was not authenticated`)
  return request.caller
}

export function isSafeMethod({ method }: FastifyRequest): boolean {
  return method === 'GET' || method === 'HEAD'
}
