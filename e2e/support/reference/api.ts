/** The HTTP API reference, from the OpenAPI document of a running glusterd and the error registry. */

import { get } from 'node:http'
import { json } from 'node:stream/consumers'
import { MANAGEMENT_ERRORS } from '@ashlar/contract'
import { code, fenced, page, table } from './markdown.ts'

interface Schema {
  readonly $ref?: string
  readonly allOf?: readonly Schema[]
  readonly nullable?: boolean
  readonly type?: string
  readonly enum?: readonly unknown[]
  readonly items?: Schema
  readonly anyOf?: readonly Schema[]
  readonly oneOf?: readonly Schema[]
  readonly properties?: Readonly<Record<string, Schema>>
  readonly required?: readonly string[]
}

interface Body {
  readonly content?: Readonly<Record<string, { readonly schema?: Schema }>>
}

interface Operation {
  readonly operationId?: string
  readonly 'x-access'?: string
  readonly 'x-quota-token'?: true
  readonly summary?: string
  readonly parameters?: readonly { name: string; in: string; required?: boolean; schema?: Schema }[]
  readonly requestBody?: Body
  readonly responses: Readonly<Record<string, Body>>
}

interface OpenApi {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> }
}

function fetchOpenApi(socketPath: string): Promise<OpenApi> {
  return new Promise((resolve, reject) => {
    get({ socketPath, path: '/v1/openapi.json' }, response =>
      resolve(json(response) as Promise<OpenApi>),
    ).on('error', reject)
  })
}

/** The schema in TypeScript's notation, with objects expanded `depth` levels deep. */
function typeOf(schema: Schema | undefined, depth: number): string {
  if (schema === undefined) return 'any'
  if (schema.nullable === true) return `${typeOf({ ...schema, nullable: false }, depth)} | null`
  if (schema.$ref !== undefined) return schema.$ref.replace(/.*\//, '')
  if (schema.enum !== undefined) return schema.enum.map(each => JSON.stringify(each)).join(' | ')
  const alternatives = schema.anyOf ?? schema.oneOf ?? schema.allOf
  if (alternatives !== undefined) return alternatives.map(each => typeOf(each, depth)).join(' | ')
  if (schema.type === 'array') return `Array<${typeOf(schema.items, depth)}>`
  if (schema.properties === undefined || depth === 0) return schema.type ?? 'any'
  const fields = Object.entries(schema.properties).map(
    ([name, field]) =>
      `${name}${schema.required?.includes(name) === true ? '' : '?'}: ${typeOf(field, depth - 1)}`,
  )
  return `{ ${fields.join(', ')} }`
}

function bodyType(body: Body, depth: number): string | undefined {
  const schema = Object.values(body.content ?? {})[0]?.schema
  return schema === undefined ? undefined : code(typeOf(schema, depth))
}

function section(method: string, path: string, operation: Operation): string {
  const { summary = '', parameters = [], requestBody, responses } = operation
  const access = `${operation['x-access']}${operation['x-quota-token'] ? ', or the volume’s quota token' : ''}`
  const details = [
    `- Operation: ${code(operation.operationId ?? '')}${access === 'admin' ? '' : `; access: ${access}`}`,
    ...parameters
      .filter(parameter => parameter.in === 'query')
      .map(({ name, schema }) => `- Query ${code(name)}: ${code(typeOf(schema, 1))}`),
    ...(requestBody === undefined ? [] : [`- Body: ${bodyType(requestBody, 2)}`]),
    ...Object.entries(responses)
      .filter(([status]) => status.startsWith('2'))
      .map(([status, body]) => `- Reply ${status}: ${bodyType(body, 1) ?? 'no JSON body'}`),
  ]
  const heading = `### ${code(`${method.toUpperCase()} ${path}`)}`
  return [heading, summary, details.join('\n')].filter(Boolean).join('\n\n')
}

export async function apiReference(socketPath: string): Promise<string> {
  const { paths, components } = await fetchOpenApi(socketPath)
  return page(
    'HTTP API',
    'glusterd serves JSON over HTTP on a Unix socket of mode 0600. Any process that can open the socket has full\n' +
      'control. The same routes can be [served over TLS](management.md), where each needs an admin token unless stated\n' +
      'otherwise. `GET /v1/openapi.json` returns the OpenAPI document, with the schemas of the replies. Operation ids and schema names are stable.',
    fenced('curl --unix-socket /var/run/gluster/glusterd-api.sock http://localhost/v1/volumes'),
    '## Routes',
    ...Object.entries(paths).flatMap(([path, methods]) =>
      Object.entries(methods).map(([method, operation]) => section(method, path, operation)),
    ),
    '## Request bodies',
    table(
      ['Name', 'Type'],
      Object.entries(components.schemas)
        .filter(([name]) => name.endsWith('Input'))
        .map(([name, schema]) => [code(name), code(typeOf(schema, 2))]),
    ),
    '## Errors',
    'Every error reply is `{ code, message, exitStatus }`. Test the code; the message is for people.',
    table(
      ['Code', 'HTTP status', 'Meaning'],
      Object.entries(MANAGEMENT_ERRORS).map(([name, { httpStatus, meaning }]) => [
        code(name),
        String(httpStatus),
        meaning,
      ]),
    ),
  )
}
