/** Requests to glusterd, authenticated by the session cookie. */

import type {
  ApiOperation,
  CSRF_HEADER,
  ErrorBody,
  OperationArguments,
  OperationId,
  OperationReply,
} from '@ashlar/contract'
import { requestUrl } from '@ashlar/contract/paths'
import { reworded } from './wording.ts'

/** Only types are imported from the contract's index, which keeps zod out of the bundle. */
const CSRF: typeof CSRF_HEADER = 'x-ashlar-request'
const READ_MS_MAX = 30_000
const CHANGE_MS_MAX = 600_000
/** A reverse proxy replies with these when glusterd does not. */
const GATEWAY_STATUSES = new Set([502, 503, 504])

export class ApiError extends Error {
  /** 0 if there was no reply. */
  readonly status: number
  /** As glusterd has worded it. A form rewords it with the labels of its controls. */
  readonly original: string

  constructor(status: number, message: string) {
    super(reworded(message))
    this.status = status
    this.original = message
  }
}

/** The method and path of each operation. The build takes them from the contract. */
declare const OPERATION_ROUTES: Record<OperationId, Pick<ApiOperation, 'method' | 'path'>>

/** Rejects with ApiError. */
export function call<Id extends OperationId>(
  id: Id,
  ...[input]: OperationArguments<Id>
): Promise<OperationReply<Id>> {
  const { method, path } = OPERATION_ROUTES[id]
  return send(method, requestUrl(path, input), (input as { body?: unknown } | undefined)?.body)
}

/** For a request that glusterd has spelled out, such as a remedy. `path` starts with `/v1/`. */
export async function send<T>(
  method: ApiOperation['method'],
  path: string,
  body?: unknown,
): Promise<T> {
  const response = await fetch(`.${path}`, {
    method,
    headers: { [CSRF]: '1', ...(body !== undefined && { 'content-type': 'application/json' }) },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(method === 'GET' ? READ_MS_MAX : CHANGE_MS_MAX),
  }).catch(() => {
    throw unreachable(method)
  })
  if (response.ok) return (response.status === 204 ? undefined : await response.json()) as T
  const refusal = (await response.json().catch(() => undefined)) as ErrorBody | undefined
  if (refusal?.message === undefined && GATEWAY_STATUSES.has(response.status))
    throw unreachable(method)
  throw new ApiError(response.status, refusal?.message ?? `HTTP status ${response.status}`)
}

function unreachable(method: ApiOperation['method']): ApiError {
  const doubt = method === 'GET' ? '' : ' It may still have carried out the request.'
  return new ApiError(0, `glusterd does not reply.${doubt}`)
}
