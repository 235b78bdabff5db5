/**
 * JSON over HTTP(S) with limits on time and size, shared by the pool API and the etcd client.
 */

import { type Agent, type IncomingMessage, request as httpRequest } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { isIP } from 'node:net'
import type { Clock } from '@ashlar/core'

/** A definition with 1,000 bricks takes about 400 KiB. */
export const BODY_BYTES_MAX = 64 * 1024 * 1024

export interface JsonPost {
  readonly clock: Clock
  readonly url: string
  readonly agent: Agent
  readonly body: unknown
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  readonly headers?: Readonly<Record<string, string>>
}

export interface JsonReply {
  readonly status: number
  readonly body: unknown
}

/** `https://HOST:PORT`, with brackets around an IPv6 address. */
export function httpsUrl(host: string, port: number): string {
  return `https://${isIP(host) === 6 ? `[${host}]` : host}:${port}`
}

/** Rejects when no reply arrives. Retries if the other side had closed an idle connection. */
export function postJson(post: JsonPost): Promise<JsonReply> {
  const { clock, url, agent, signal } = post
  return new Promise<JsonReply>((resolve, reject) => {
    const headers = { 'content-type': 'application/json', ...post.headers }
    const send = url.startsWith('https:') ? httpsRequest : httpRequest
    const outgoing = send(url, { method: 'POST', agent, headers })
    let retriable = true
    const finish = (): void => {
      retriable = false
      timer.cancel()
      signal?.removeEventListener('abort', abort)
    }
    const fail = (error: Error): void => {
      finish()
      reject(error)
      outgoing.destroy()
    }
    const abort = (): void => fail(new Error('the connection was lost'))
    const timer = clock.after(post.timeoutMs, () =>
      fail(new Error(`no reply within ${post.timeoutMs} ms`)),
    )
    outgoing.on('error', (error: NodeJS.ErrnoException) => {
      const stale = outgoing.reusedSocket && /^(ECONNRESET|EPIPE)$/.test(error.code ?? '')
      // Each retry uses up one idle connection, which bounds their number.
      if (!stale || !retriable) return fail(error)
      finish()
      resolve(postJson(post))
    })
    outgoing.on('response', incoming => {
      retriable = false
      readJson(incoming, BODY_BYTES_MAX).then(body => {
        finish()
        resolve({ status: incoming.statusCode ?? 0, body })
      }, fail)
    })
    if (signal?.aborted === true) return abort()
    signal?.addEventListener('abort', abort)
    outgoing.end(JSON.stringify(post.body))
  })
}

/** Rejects when the body is larger than `bytesMax` or is not JSON. */
export async function readJson(incoming: IncomingMessage, bytesMax: number): Promise<unknown> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of incoming as AsyncIterable<Buffer>) {
    bytes += chunk.length
    if (bytes > bytesMax) throw new Error(`the message is larger than ${bytesMax} bytes`)
    chunks.push(chunk)
  }
  const text = Buffer.concat(chunks).toString()
  try {
    return JSON.parse(text)
  } catch {
    throw new Error(`the message is not JSON: ${JSON.stringify(text.slice(0, 100))}`)
  }
}
