/**
 * glusterd's HTTP server: the API of @ashlar/contract, with its OpenAPI description at
 * /v1/openapi.json. The unix socket and the TLS listener each have an instance, with their own gate.
 */

import { chmodSync, mkdirSync, rmSync } from 'node:fs'
import type { ServerOptions } from 'node:https'
import { dirname } from 'node:path'
import { API_LIMITS, liveness } from '@ashlar/contract'
import fastify, { type FastifyInstance, type FastifyServerOptions } from 'fastify'
import { serializerCompiler, validatorCompiler } from 'fastify-type-provider-zod'
import { auditRequests } from '../../features/access/audit.ts'
import type { Gate } from '../../features/access/gate.ts'
import { accessRoutes } from '../../features/access/routes.ts'
import { consoleRoutes } from './console-routes.ts'
import { diagnosticRoutes } from '../../features/diagnostics/routes.ts'
import { eventRoutes } from '../../features/events/routes.ts'
import { inventoryRoutes } from '../../features/inventory/routes.ts'
import { jobRoutes } from '../../features/jobs/routes.ts'
import { historyRoute, scrapeRoute } from '../../features/metrics/routes.ts'
import { provisioningRoutes } from '../../features/provisioning/routes.ts'
import { replyWithErrors } from './failures.ts'
import { healRoutes } from '../../features/heal/routes.ts'
import { acceptJsonBodies } from './json-body.ts'
import { describeRoutes } from './openapi.ts'
import { optionRoutes } from '../../features/options/routes.ts'
import { peerRoutes } from '../../features/peers/routes.ts'
import {
  type Api,
  type ApiDeps,
  isSafeMethod,
  readOnly,
  unauthenticated,
} from '../../features/shared/route.ts'
import { serverRoutes } from './server-routes.ts'
import { brickRoutes, volumeRoutes } from '../../features/volumes/routes.ts'

const OPTIONS: FastifyServerOptions = {
  bodyLimit: API_LIMITS.bodyBytes,
  requestTimeout: API_LIMITS.requestSeconds * 1000,
  // The longest volume name, percent-encoded.
  routerOptions: { maxParamLength: 1024 },
}

/** All routes, not listening yet. */
export async function buildApi(
  deps: ApiDeps,
  gate: Gate,
  https?: ServerOptions,
): Promise<FastifyInstance> {
  const app = fastify({ ...OPTIONS, https } as FastifyServerOptions)
  app.setValidatorCompiler(validatorCompiler)
  app.setSerializerCompiler(serializerCompiler)
  app.decorateRequest('caller', null)
  // Hooks cover only the routes that are added after them.
  auditRequests(app, deps)
  gate.install(app)
  acceptJsonBodies(app)
  replyWithErrors(app, deps.env.log)
  app.addHook('onSend', async request => {
    const mayHaveChanged = request.caller?.role === 'admin' && !isSafeMethod(request)
    if (mayHaveChanged && request.routeOptions.config.audited !== false) deps.inventory.invalidate()
  })
  await describeRoutes(app)
  if (https !== undefined) consoleRoutes(app, deps.env)
  app.get(
    '/healthz',
    {
      config: unauthenticated,
      schema: {
        operationId: 'checkLiveness',
        tags: ['server'],
        summary: 'Succeeds while this glusterd serves requests.',
        response: { 200: liveness },
      },
    },
    () => ({ status: 'ok' }),
  )
  scrapeRoute(app as unknown as Api, deps.metrics)
  await app.register(
    async routes => {
      const api = routes as unknown as Api
      serverRoutes(api, deps)
      peerRoutes(api, deps.manager.peers)
      volumeRoutes(api, deps.manager)
      brickRoutes(api, deps.manager)
      healRoutes(api, deps.manager)
      optionRoutes(api, deps.manager)
      jobRoutes(api, deps.manager.context)
      eventRoutes(api, deps.manager.context, deps.events)
      historyRoute(api, deps.metrics)
      diagnosticRoutes(api, deps.manager.context)
      accessRoutes(api, deps.manager.context, gate)
      inventoryRoutes(api, deps.inventory)
      provisioningRoutes(api, deps)
      api.get('/openapi.json', { config: readOnly, schema: { hide: true } }, () => app.swagger())
    },
    { prefix: '/v1' },
  )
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
