/**
 * ApiClient: the CLI's calls to glusterd's HTTP API over its unix socket.
 */

import { request } from 'node:http'
import {
  type ErrorBody,
  type OperationArguments,
  type OperationId,
  type OperationReply,
  OPERATIONS,
  requestUrl,
} from '@ashlar/contract'

/** glusterd cannot be reached. */
export class ConnectionError extends Error {
  override name = 'ConnectionError'
}

/** glusterd did not answer in time. */
export class TimeoutError extends Error {
  override name = 'TimeoutError'
}

/** glusterd rejected the request. */
export class RefusedError extends Error {
  override name = 'RefusedError'
  readonly body: ErrorBody
  readonly httpStatus: number | undefined

  constructor(body: ErrorBody, httpStatus?: number) {
    super(body.message)
    this.body = body
    this.httpStatus = httpStatus
  }
}

export interface ApiClient {
  call<Id extends OperationId>(
    id: Id,
    ...request: OperationArguments<Id>
  ): Promise<OperationReply<Id>>
}

/** GlusterFS's CLI waits two minutes. */
export const TIMEOUT_MS = 120_000

/**
 * Calls reject with ConnectionError, TimeoutError or RefusedError. `warn` receives each of the
 * `warnings` of a successful reply.
 */
export function apiClient(
  socketPath: string,
  timeoutMs = TIMEOUT_MS,
  warn: (warning: string) => void = () => undefined,
): ApiClient {
  const call: ApiClient['call'] = (id, input?: object) =>
    new Promise((resolve, reject) => {
      const { method, path } = OPERATIONS[id]
      const { body } = (input ?? {}) as { body?: unknown }
      const text = body === undefined ? undefined : JSON.stringify(body)
      const headers =
        text === undefined
          ? {}
          : { 'content-type': 'application/json', 'content-length': Buffer.byteLength(text) }
      const outgoing = request({
        socketPath,
        path: requestUrl(path, input),
        method,
        headers,
        signal: AbortSignal.timeout(timeoutMs),
      })
      outgoing.on('error', error => {
        const late = error.name === 'AbortError' || error.name === 'TimeoutError'
        reject(late ? new TimeoutError(error.message) : new ConnectionError(error.message))
      })
      outgoing.on('response', incoming => {
        const chunks: Buffer[] = []
        incoming.on('data', (chunk: Buffer) => chunks.push(chunk))
        incoming.on('error', error => reject(new ConnectionError(error.message)))
        incoming.on('end', () => {
          const answer: unknown = JSON.parse(Buffer.concat(chunks).toString() || 'null')
          if ((incoming.statusCode ?? 500) >= 400) {
            return reject(new RefusedError(answer as ErrorBody, incoming.statusCode))
          }
          for (const warning of (answer as { warnings?: string[] } | null)?.warnings ?? []) {
            warn(warning)
          }
          resolve(answer as never)
        })
      })
      outgoing.end(text)
    })
  return { call }
}
