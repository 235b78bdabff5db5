/**
 * glusterd's HTTP server: the API of @ashlar/contract, with its OpenAPI description at
 * /v1/openapi.json. The unix socket and the TLS listener each have an instance, with their own gate.
 */

import { chmodSync, mkdirSync, rmSync } from 'node:fs'
import type { ServerOptions } from 'node:https'
import { dirname } from 'node:path'
import { API_LIMITS } from '@ashlar/contract'
import type { Env } from '@ashlar/core'
import { serializerCompiler } from 'fastify-type-provider-zod'
import type { Feature } from '../../features/shared/feature.ts'
import type { Gate } from '../../features/shared/http.ts'
import { consoleRoutes } from './console-routes.ts'
import { replyWithErrors } from './failures.ts'
import { acceptJsonBodies } from './json-body.ts'
import { describeRoutes } from './openapi.ts'
import { addRoutes } from './routes.ts'
import { validatorCompiler } from './validation.ts'
import fastify, { type FastifyInstance, type FastifyServerOptions } from 'fastify'

const OPTIONS: FastifyServerOptions = {
  bodyLimit: API_LIMITS.bodyBytes,
  requestTimeout: API_LIMITS.requestSeconds * 1000,
  // The longest volume name, percent-encoded.
  routerOptions: { maxParamLength: 1024 },
}

/** All routes, not listening yet. */
export async function buildApi(
  env: Env,
  features: readonly Feature[],
  gate: Gate,
  https?: ServerOptions,
): Promise<FastifyInstance> {
  const app = fastify({ ...OPTIONS, https } as FastifyServerOptions)
  app.setValidatorCompiler(validatorCompiler)
  app.setSerializerCompiler(serializerCompiler)
  app.decorateRequest('caller', null)
  // Hooks cover only the routes that are added after them.
  for (const feature of features) feature.hooks?.(app)
  gate.install(app)
  acceptJsonBodies(app)
  replyWithErrors(app, env.log)
  await describeRoutes(app)
  if (https !== undefined) consoleRoutes(app, env)
  addRoutes(app, features, gate)
  const description = { config: { access: 'read-only' }, schema: { hide: true } } as const
  app.get('/v1/openapi.json', description, () => app.swagger())
  await app.ready()
  return app
}

/** Listens on a unix socket that only its owner may open. Rejects when that fails. */
export async function listenApi(app: FastifyInstance, socket: string): Promise<void> {
  mkdirSync(dirname(socket), { recursive: true })
  rmSync(socket, { force: true })
  await app.listen({ path: socket })
  chmodSync(socket, 0o600)
}
