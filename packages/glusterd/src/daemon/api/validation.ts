/** Validates the parts of a request. A refusal names the field, quotes the value, and says what is expected. */

import { printable } from '@ashlar/contract'
import type { FastifySchemaCompiler } from 'fastify'
import type * as z from 'zod'
import { isSecretName } from '../../features/shared/secrets.ts'

const VALUE_LENGTH_MAX = 80
const TYPES: Readonly<Record<string, string>> = {
  int: 'a whole number',
  number: 'a number',
  string: 'a text',
  boolean: 'true or false',
  array: 'a list',
}
const UNITS: Readonly<Record<string, string>> = { string: 'character', array: 'item' }

export const validatorCompiler: FastifySchemaCompiler<z.ZodType> =
  ({ schema }) =>
  (data: unknown) => {
    const result = schema.safeParse(data, { error: expectation })
    if (result.success) return { value: result.data }
    return { error: new Error(result.error.issues.map(issue => sentence(issue, data)).join(' ')) }
  }

/** A message of a schema must continue the value, as these do. */
function expectation(issue: z.core.$ZodRawIssue): string {
  switch (issue.code) {
    case 'invalid_type':
      return `must be ${TYPES[issue.expected] ?? 'a JSON object'}`
    case 'too_big':
      return bound(issue.origin, issue.inclusive === false ? 'less than' : 'at most', issue.maximum)
    case 'too_small':
      return bound(
        issue.origin,
        issue.inclusive === false ? 'more than' : 'at least',
        issue.minimum,
      )
    case 'invalid_value':
      return `must be ${issue.values.length > 1 ? 'one of ' : ''}${issue.values.map(String).join(', ')}`
    case 'invalid_format':
      if (issue.format === 'starts_with') return `must begin with ${String(issue['prefix'])}`
      return issue.format === 'regex'
        ? `must match ${issue.pattern}`
        : `must be a valid ${issue.format}`
    case 'invalid_union':
      return Array.isArray(issue['options'])
        ? `must be one of ${issue['options'].join(', ')}`
        : 'has none of the accepted forms'
    default:
      return 'is not accepted here'
  }
}

function bound(origin: string, relation: string, limit: number | bigint): string {
  const unit = UNITS[origin]
  if (unit === undefined) return `must be ${relation} ${limit}`
  return `must have ${relation} ${limit} ${unit}${limit === 1 ? '' : 's'}`
}

function sentence({ path, message }: z.core.$ZodIssue, data: unknown): string {
  const value = path.reduce((part, key) => (part as Record<PropertyKey, unknown>)?.[key], data)
  const field = shortened(path.findLast(key => typeof key === 'string') ?? 'request')
  if (value === undefined)
    return `The ${field === 'request' ? 'body' : `field ${field}`} is missing.`
  // A URL may hold a credential, and an object any of these.
  const isShown = typeof value !== 'object' && !isSecretName(field) && field !== 'url'
  return `Invalid ${field}: ${isShown ? `'${shortened(String(value as string))}'` : 'it'} ${message}.`
}

function shortened(text: string): string {
  return printable(text.length > VALUE_LENGTH_MAX ? `${text.slice(0, VALUE_LENGTH_MAX)}…` : text)
}
