/** The types that the route files share. */

import type { ServerView } from '@ashlar/contract'
import type { Env } from '@ashlar/core'
import type { FastifyInstance } from 'fastify'
import type { ZodTypeProvider } from 'fastify-type-provider-zod'
import type { Manager } from '../manager.ts'

export interface ApiDeps {
  readonly env: Env
  readonly manager: Manager
  readonly server: () => ServerView
}

/** A server with zod for schemas, as the route files take it. */
export type Api = FastifyInstance<
  FastifyInstance['server'],
  Parameters<FastifyInstance['routing']>[0],
  Parameters<FastifyInstance['routing']>[1],
  FastifyInstance['log'],
  ZodTypeProvider
>
