/** One POST to a webhook, signed if it is that of an event. Redirects are not followed, and TLS is verified. */

import { createHmac } from 'node:crypto'
import { type OutgoingHttpHeaders, request as httpRequest } from 'node:http'
import { request as httpsRequest } from 'node:https'
import type { PoolEvent } from '@ashlar/contract'
import type { Clock } from '@ashlar/core'
import type { Webhook } from './webhook.ts'

/** From the start of the request to the status line of the reply. */
export const POST_MS_MAX = 10_000
const TOKEN_SECONDS = 60

export interface PostFailure {
  readonly reason: string
  /** The receiver has rejected this event; a retry would fail again. */
  readonly permanent: boolean
}

interface Post {
  readonly url: string
  readonly body: string
  readonly headers?: OutgoingHttpHeaders
  isPermanent(status: number): boolean
}

export function postEvent(
  clock: Clock,
  { url, secret }: Webhook,
  event: PoolEvent,
  signal?: AbortSignal,
): Promise<PostFailure | undefined> {
  const body = JSON.stringify(event)
  const now = clock.wall().sec
  const headers = {
    authorization: `Bearer ${glusterToken(secret, event, now)}`,
    'x-ashlar-signature': `t=${now},v1=${hmac(secret, `${now}.${body}`).toString('hex')}`,
  }
  const isPermanent = (status: number): boolean => status < 500 && status !== 408 && status !== 429
  return postJson(clock, { url, body, headers, isPermanent }, signal)
}

/** Resolves with undefined after a 2xx status. Never rejects. */
export function postJson(
  clock: Clock,
  post: Post,
  signal?: AbortSignal,
): Promise<PostFailure | undefined> {
  const { url, body } = post
  const length = Buffer.byteLength(body)
  const headers = { 'content-type': 'application/json', 'content-length': length, ...post.headers }
  const target = new URL(url)
  const send = target.protocol === 'https:' ? httpsRequest : httpRequest
  return new Promise(resolve => {
    const outgoing = send(target, { method: 'POST', headers, agent: false, signal })
    const finish = (failure: PostFailure | undefined): void => {
      timer.cancel()
      outgoing.destroy()
      resolve(failure)
    }
    const timer = clock.after(POST_MS_MAX, () =>
      finish({ reason: `no reply within ${POST_MS_MAX / 1000} s`, permanent: false }),
    )
    outgoing.on('error', ({ message, code }: NodeJS.ErrnoException) =>
      finish({ reason: message || (code ?? 'connection failed'), permanent: false }),
    )
    outgoing.on('response', ({ statusCode = 0 }) => finish(failureOf(post, statusCode)))
    outgoing.end(body)
  })
}

function failureOf(post: Post, status: number): PostFailure | undefined {
  if (status >= 200 && status < 300) return undefined
  return { reason: `HTTP status ${status}`, permanent: post.isPermanent(status) }
}

/** The JWT that receivers written for glustereventsd verify. It does not cover the body. */
function glusterToken(secret: string, { event, ts }: PoolEvent, now: number): string {
  const header = { alg: 'HS256', typ: 'JWT' }
  const claims = { exp: now + TOKEN_SECONDS, iat: ts, iss: 'gluster', sub: event }
  const signed = [header, claims]
    .map(part => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.')
  return `${signed}.${hmac(secret, signed).toString('base64url')}`
}

function hmac(secret: string, text: string): Buffer {
  return createHmac('sha256', secret).update(text).digest()
}
