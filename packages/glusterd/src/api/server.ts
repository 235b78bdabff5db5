/**
 * glusterd's HTTP server: the API of @ashlar/contract on a unix socket, with its OpenAPI
 * description at /v1/openapi.json. The socket's file mode is the only access control.
 */

import { chmodSync, mkdirSync, rmSync } from 'node:fs'
import { dirname } from 'node:path'
import swagger from '@fastify/swagger'
import { ManagementError } from '@ashlar/contract'
import fastify, { type FastifyError, type FastifyInstance } from 'fastify'
import {
  jsonSchemaTransform,
  serializerCompiler,
  validatorCompiler,
  type ZodTypeProvider,
} from 'fastify-type-provider-zod'
import { diagnosticRoutes } from '../diagnostics/routes.ts'
import { jobRoutes } from '../jobs/routes.ts'
import { healRoutes } from './heal-routes.ts'
import { optionRoutes } from './option-routes.ts'
import { peerRoutes } from './peer-routes.ts'
import type { Api, ApiDeps } from './routes.ts'
import { serverRoutes } from './server-routes.ts'
import { brickRoutes, volumeRoutes } from './volume-routes.ts'

/** Largest request that is read. */
const BODY_BYTES_MAX = 1024 * 1024

/** All routes, not listening yet. */
export async function buildApi(deps: ApiDeps): Promise<FastifyInstance> {
  const app = fastify({ bodyLimit: BODY_BYTES_MAX })
  app.setValidatorCompiler(validatorCompiler)
  app.setSerializerCompiler(serializerCompiler)
  await app.register(swagger, {
    openapi: {
      info: { title: 'Ashlar glusterd', version: '1', description: 'Management of volumes.' },
    },
    transform: jsonSchemaTransform,
  })
  app.setErrorHandler<FastifyError | ManagementError>((error, _request, reply) => {
    if (error instanceof ManagementError) return reply.code(error.httpStatus).send(error.body)
    if (error.statusCode !== undefined && error.statusCode < 500) {
      const refused = new ManagementError('REQUEST_INVALID', error.message)
      return reply.code(error.statusCode).send(refused.body)
    }
    deps.env.log.error('a request failed', { reason: error.stack ?? error.message })
    const broken = new ManagementError('INTERNAL', error.message)
    return reply.code(broken.httpStatus).send(broken.body)
  })
  app.setNotFoundHandler((request, reply) => {
    const refused = new ManagementError('REQUEST_INVALID', `There is no ${request.url}`)
    return reply.code(404).send(refused.body)
  })
  await app.register(
    async routes => {
      const api = routes.withTypeProvider<ZodTypeProvider>() as unknown as Api
      serverRoutes(api, deps)
      peerRoutes(api, deps.manager.peers)
      volumeRoutes(api, deps.manager)
      brickRoutes(api, deps.manager)
      healRoutes(api, deps.manager)
      optionRoutes(api, deps.manager)
      jobRoutes(api, deps.manager.context)
      diagnosticRoutes(api, deps.manager.context)
      api.get('/openapi.json', { schema: { hide: true } }, () => app.swagger())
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
