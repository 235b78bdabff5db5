/** Requests to glusterd, authenticated by the session cookie. */

import type { CSRF_HEADER, ErrorBody } from '@ashlar/contract'

/** Only types are imported from the contract, which keeps zod out of the bundle. */
const CSRF: typeof CSRF_HEADER = 'x-ashlar-request'
const READ_MS_MAX = 30_000
const CHANGE_MS_MAX = 600_000

export class ApiError extends Error {
  /** 0 if there was no reply. */
  readonly status: number

  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

type Method = 'GET' | 'POST' | 'PATCH' | 'DELETE'

/** `path` starts with `/v1/`. Rejects with ApiError. */
export async function send<T>(method: Method, path: string, body?: unknown): Promise<T> {
  const response = await fetch(`.${path}`, {
    method,
    headers: { [CSRF]: '1', ...(body !== undefined && { 'content-type': 'application/json' }) },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(method === 'GET' ? READ_MS_MAX : CHANGE_MS_MAX),
  }).catch(() => {
    const doubt = method === 'GET' ? '' : ' It may still have carried out the request.'
    throw new ApiError(0, `glusterd does not reply.${doubt}`)
  })
  if (response.ok) return (response.status === 204 ? undefined : await response.json()) as T
  const refusal = (await response.json().catch(() => undefined)) as ErrorBody | undefined
  throw new ApiError(response.status, refusal?.message ?? `HTTP status ${response.status}`)
}

/** A template tag that URL-encodes each value, so that a name stays one path segment. */
export function url(parts: TemplateStringsArray, ...values: readonly (string | boolean)[]): string {
  return String.raw(parts, ...values.map(encodeURIComponent))
}

/** Appends the parameters that are neither undefined nor empty. */
export function withQuery(
  path: string,
  query: Readonly<Record<string, string | number | undefined>>,
): string {
  const pairs = Object.entries(query).flatMap(([key, value]) =>
    value === undefined || value === '' ? [] : [[key, String(value)]],
  )
  return `${path}?${new URLSearchParams(pairs)}`
}
