/** Creates a route for each operation of the contract, with the handler that a feature has for it. */

import {
  API_LIMITS,
  type ApiOperation,
  errorBody,
  type OperationId,
  OPERATIONS,
  pathParameters,
} from '@ashlar/contract'
import { assert } from '@ashlar/core'
import type { FastifyInstance } from 'fastify'
import * as z from 'zod'
import type { Feature } from '../../features/shared/feature.ts'
import type { Exchange, Gate } from '../../features/shared/http.ts'
import { checkFields, withWarning } from './unknown-fields.ts'

const WARNING_HEADER = 'x-ashlar-warning'

type AnyHandler = (input: object, exchange: Exchange) => unknown

export function addRoutes(app: FastifyInstance, features: readonly Feature[], gate: Gate): void {
  for (const [id, operation] of Object.entries<ApiOperation & { tag: string }>(OPERATIONS)) {
    const [handler, ...others] = features.flatMap(({ routes }) => routes[id as OperationId] ?? [])
    assert(handler !== undefined && others.length === 0, `${id} needs exactly one handler`)
    const { method, path, access = 'admin', audited, status = 200, reply: replySchema } = operation
    const names = pathParameters(path)
    app.route({
      method,
      url: path,
      config: {
        access,
        quotaToken: operation.quotaToken === true,
        ...(audited !== undefined && { audited }),
      },
      bodyLimit: operation.bodyBytesMax ?? API_LIMITS.bodyBytes,
      exposeHeadRoute: operation.endless !== true,
      schema: {
        operationId: id,
        tags: [operation.tag],
        summary: operation.summary,
        ...(names.length > 0 && {
          params: z.object(Object.fromEntries(names.map(name => [name, z.string()]))),
        }),
        ...(operation.query && { querystring: operation.query }),
        ...(operation.body && { body: operation.body }),
        ...(replySchema && {
          response: { [status]: replySchema, '4xx': errorBody, '5xx': errorBody },
        }),
      },
      preValidation: async (request, reply) => {
        const warning = checkFields(operation, request)
        if (warning !== undefined) reply.header(WARNING_HEADER, warning)
      },
      handler: async (request, reply) => {
        const input = { ...(request.params as object), query: request.query, body: request.body }
        const warning = reply.getHeader(WARNING_HEADER)
        const result = (handler as AnyHandler)(input, { request, reply: reply.code(status), gate })
        return typeof warning === 'string' ? withWarning(operation, await result, warning) : result
      },
    })
  }
}
