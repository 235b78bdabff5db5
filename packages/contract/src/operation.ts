/** ApiOperation: the declaration of one request of the HTTP API. */

import type { z } from 'zod'

/** The least that a caller on the network needs. */
export type Access = 'admin' | 'read-only' | 'public'

export interface ApiOperation {
  readonly method: 'GET' | 'POST' | 'PATCH' | 'DELETE'
  /** `:name` is a parameter of one segment. A final `*` takes the rest of the path. */
  readonly path: string
  readonly summary: string
  /** Default: `admin`, so that a new operation is closed. */
  readonly access?: Access
  /** A token with the role `quota` may call it too, if `:name` is its volume. */
  readonly quotaToken?: true
  /** Default: true for every method but GET. */
  readonly audited?: boolean
  readonly query?: z.ZodType
  readonly body?: z.ZodType
  /** Default: `API_LIMITS.bodyBytes`. */
  readonly bodyBytesMax?: number
  /** Of a successful reply. Default: 200. */
  readonly status?: 201 | 202
  /** Absent if the reply is not JSON. */
  readonly reply?: z.ZodType
  /** The reply is a stream that does not end, so the operation has no HEAD route. */
  readonly endless?: true
}

/** Puts operations, keyed by their ids, into one section of the OpenAPI document. */
export function tagged<const T extends Record<string, ApiOperation>>(
  tag: string,
  operations: T,
): { readonly [Id in keyof T]: T[Id] & { readonly tag: string } } {
  const entries = Object.entries(operations).map(([id, operation]) => [id, { ...operation, tag }])
  return Object.fromEntries(entries) as never
}
