/**
 * The OpenAPI document. Every schema that the contract exports is a component, named after its
 * export. Each operation states in `x-access` what a caller on the network needs.
 */

import * as contract from '@ashlar/contract'
import swagger from '@fastify/swagger'
import type { FastifyInstance } from 'fastify'
import {
  createJsonSchemaTransform,
  createJsonSchemaTransformObject,
} from 'fastify-type-provider-zod'
import * as z from 'zod'

const SCHEMA_REFERENCE = /"#\/components\/schemas\/(\w+)"/g

/** Must precede the routes. */
export async function describeRoutes(app: FastifyInstance): Promise<void> {
  const schemaRegistry = z.registry<{ id: string }>()
  for (const [name, value] of Object.entries(contract)) {
    if (!(value instanceof z.ZodType)) continue
    schemaRegistry.add(value, { id: `${name.charAt(0).toUpperCase()}${name.slice(1)}` })
  }
  const transform = createJsonSchemaTransform({ schemaRegistry })
  // A query becomes a list of parameters, which cannot be a reference.
  const transformInline = createJsonSchemaTransform({ schemaRegistry: z.registry() })
  const addComponents = createJsonSchemaTransformObject({ schemaRegistry })
  await app.register(swagger, {
    openapi: {
      info: { title: 'Ashlar glusterd', version: '1', description: 'Management of volumes.' },
      components: { securitySchemes: { token: { type: 'http', scheme: 'bearer' } } },
      security: [{ token: [] }],
    },
    transform: operation => {
      const { schema, url } = transform(operation)
      const querystring = transformInline(operation).schema?.querystring
      const access = operation.route.config?.access ?? 'admin'
      const security = access === 'public' ? { security: [] } : {}
      const quota = operation.route.config?.quotaToken === true && { 'x-quota-token': true }
      return { url, schema: { ...schema, querystring, ...security, ...quota, 'x-access': access } }
    },
    transformObject: document => {
      const whole = addComponents(document) as Document
      return { ...whole, components: { ...whole.components, schemas: usedSchemas(whole) } } as never
    },
  })
}

interface Document {
  readonly paths: unknown
  readonly components: { readonly schemas: Readonly<Record<string, unknown>> }
}

/** Each schema is generated in an input and an output form, and most need only one. */
function usedSchemas({ paths, components: { schemas } }: Document): Record<string, unknown> {
  const used = new Set<string>()
  const follow = (value: unknown): void => {
    for (const [, name = ''] of JSON.stringify(value).matchAll(SCHEMA_REFERENCE)) {
      if (!used.has(name) && used.add(name)) follow(schemas[name])
    }
  }
  follow(paths)
  return Object.fromEntries([...used].sort().map(name => [name, schemas[name]]))
}
