/** One POST to a webhook, signed if it is that of an event. Redirects are not followed, and TLS is verified. */

import { createHmac } from 'node:crypto'
import { type IncomingMessage, type OutgoingHttpHeaders, request as httpRequest } from 'node:http'
import { request as httpsRequest } from 'node:https'
import type { PoolEvent } from '@ashlar/contract'
import { type Clock, VERSION } from '@ashlar/core'
import { systemAuthorities } from '@ashlar/host'
import { HttpsProxyAgent } from 'https-proxy-agent'
import { proxyFor } from './proxy.ts'
import { trusting } from './trust.ts'
import type { Webhook } from './webhook.ts'

/** From the start of the request to the reply. */
export const POST_MS_MAX = 10_000
const TOKEN_SECONDS = 60
const RETRY_AFTER_MS_MAX = 3_600_000
/** A longer reply is no explanation for people. */
const REPLY_LENGTH_MAX = 4096

export interface PostFailure {
  readonly reason: string
  /** The receiver has rejected this event; a retry would fail again. */
  readonly permanent: boolean
  /** The pause that the receiver has requested. */
  readonly retryAfterMs?: number
}

export interface Post {
  readonly url: string
  readonly body: string
  readonly headers?: OutgoingHttpHeaders
  /** PEM certificates to trust instead of the system's authorities. */
  readonly authority?: string | undefined
  isPermanent(status: number): boolean
  /** Extracts the receiver's reason from the body of a failure. Empty if there is none. */
  explain?(body: string): string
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
  return postOnce(clock, { url, body, headers, isPermanent }, signal)
}

/** Resolves with undefined after a 2xx status. Never rejects. */
export async function postOnce(
  clock: Clock,
  post: Post,
  signal?: AbortSignal,
): Promise<PostFailure | undefined> {
  const ended = new AbortController()
  const end = (): void => ended.abort()
  const timer = clock.after(POST_MS_MAX, end)
  signal?.addEventListener('abort', end)
  let proxy: URL | undefined
  try {
    signal?.throwIfAborted()
    proxy = proxyFor(new URL(post.url))
    return await failureOf(clock, post, await request(post, proxy, ended.signal))
  } catch (error) {
    const { message, code = 'connection failed' } = error as NodeJS.ErrnoException
    const reason = ended.signal.aborted
      ? `no reply within ${POST_MS_MAX / 1000} s`
      : message.trim() || code
    return {
      reason: proxy ? `${reason} (through the proxy ${proxy.host})` : reason,
      permanent: false,
    }
  } finally {
    timer.cancel()
    signal?.removeEventListener('abort', end)
    end()
  }
}

function request(
  post: Post,
  proxy: URL | undefined,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  const { url, body, authority } = post
  const length = Buffer.byteLength(body)
  const headers = {
    'content-type': 'application/json',
    'content-length': length,
    'user-agent': `Ashlar/${VERSION}`,
    ...post.headers,
  }
  const agent =
    proxy !== undefined && new HttpsProxyAgent(proxy, { signal, ca: systemAuthorities() })
  const options = { method: 'POST', headers, agent, signal }
  const outgoing = url.startsWith('https:')
    ? httpsRequest(url, { ...options, ...trusting(authority) })
    : httpRequest(url, options)
  return new Promise((resolve, reject) => {
    // The proxy's status must not count as the receiver's, which can drop the event.
    outgoing.on('proxyConnect', ({ statusCode }: { statusCode: number }) => {
      if (statusCode !== 200) reject(new Error(`no tunnel: HTTP status ${statusCode}`))
    })
    outgoing.on('error', reject).on('response', resolve).end(body)
  })
}

async function failureOf(
  clock: Clock,
  post: Post,
  reply: IncomingMessage,
): Promise<PostFailure | undefined> {
  const { statusCode: status = 0, headers } = reply
  if (status >= 200 && status < 300) return undefined
  const explanation = post.explain?.(await shortBody(reply))
  const after = headers['retry-after'] ?? ''
  const pauseMs = /^\d+$/.test(after)
    ? Number(after) * 1000
    : Date.parse(after) - clock.wall().sec * 1000
  return {
    reason: `HTTP status ${status}${explanation ? `: ${explanation}` : ''}`,
    permanent: post.isPermanent(status),
    ...(pauseMs > 0 && { retryAfterMs: Math.min(pauseMs, RETRY_AFTER_MS_MAX) }),
  }
}

/** Empty if the body is too long or incomplete. */
function shortBody(reply: IncomingMessage): Promise<string> {
  return new Promise(resolve => {
    let body = ''
    reply.setEncoding('utf8').on('data', (text: string) => {
      body += text
      if (body.length > REPLY_LENGTH_MAX) resolve('')
    })
    reply.on('end', () => resolve(body)).on('close', () => resolve(''))
  })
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
