/**
 * Fields of a request that its schema lacks. Validation drops them, so `readonly` for `readOnly` would
 * issue read-write credentials. Such a misspelling is refused. Other fields only cause a warning,
 * because released programs may send them.
 */

import { type ApiOperation, ManagementError } from '@ashlar/contract'
import type { FastifyRequest } from 'fastify'
import * as z from 'zod'

const NAMED_FIELDS_MAX = 10
const NAME_CHARACTERS_MAX = 64

/** Returns the warning, which is valid in a header. Throws REQUEST_INVALID for a misspelling. */
export function checkFields(
  operation: ApiOperation,
  { query, body }: FastifyRequest,
): string | undefined {
  const names = [
    ...new Set([...unknownIn(operation.query, query, ''), ...unknownIn(operation.body, body, '')]),
  ]
  if (names.length === 0) return undefined
  const more =
    names.length > NAMED_FIELDS_MAX ? `, and ${names.length - NAMED_FIELDS_MAX} more` : ''
  return `Unknown fields are ignored: ${names.slice(0, NAMED_FIELDS_MAX).join(', ')}${more}`
}

/** Adds the warning to a reply that declares `warnings`. */
export function withWarning({ reply }: ApiOperation, result: unknown, warning: string): unknown {
  if (!(reply instanceof z.ZodObject && 'warnings' in reply.shape)) return result
  const body = result as { warnings?: string[] }
  return { ...body, warnings: [...(body.warnings ?? []), warning] }
}

function unknownIn(schema: unknown, value: unknown, path: string): string[] {
  if (typeof value !== 'object' || value === null) return []
  if (
    schema instanceof z.ZodOptional ||
    schema instanceof z.ZodNullable ||
    schema instanceof z.ZodDefault
  )
    return unknownIn(schema.unwrap(), value, path)
  if (Array.isArray(value))
    return schema instanceof z.ZodArray
      ? value.flatMap(item => unknownIn(schema.element, item, path))
      : []
  const shape = shapeOf(schema)
  if (shape === undefined) return []
  return Object.entries(value).flatMap(([key, member]) => {
    if (Object.hasOwn(shape, key)) return unknownIn(shape[key], member, `${path}${key}.`)
    const name = path + key.slice(0, NAME_CHARACTERS_MAX).replace(/[^ -~]/g, '?')
    const letters = lettersOf(key)
    const meant = Object.keys(shape).find(known => lettersOf(known) === letters)
    if (meant === undefined) return [name]
    throw new ManagementError(
      'REQUEST_INVALID',
      `The field ${name} must be spelled ${path}${meant}`,
    )
  })
}

/** Undefined if the schema has no fixed fields. */
function shapeOf(schema: unknown): Record<string, unknown> | undefined {
  if (schema === undefined) return {}
  if (schema instanceof z.ZodUnion)
    return Object.fromEntries(schema.options.flatMap(each => Object.entries(shapeOf(each) ?? {})))
  return schema instanceof z.ZodObject ? schema.shape : undefined
}

function lettersOf(key: string): string {
  return key.replace(/[-_.\s]/g, '').toLowerCase()
}
