/**
 * ApiPool: a pool of real glusterds on loopback addresses, with the API enabled. Unlike a TestPool,
 * it shares the test's network, so that browsers and other clients can reach it. More than one
 * server needs etcd.
 */

import { mkdirSync, readFileSync } from 'node:fs'
import type { IncomingHttpHeaders } from 'node:http'
import { request } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { Cluster } from './cluster.ts'
import { reservePortBlock } from './ports.ts'

export interface ApiRequest {
  /** Default: the admin token. Null: none. */
  readonly token?: string | null
  /** Sent as JSON; a string is sent as it is. */
  readonly body?: unknown
  readonly headers?: Readonly<Record<string, string>>
  /** Index of the server. Default: the first. */
  readonly server?: number
}

export interface ApiReply<T> {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  /** Parsed if it is JSON. */
  readonly body: T
}

export class ApiPool implements AsyncDisposable {
  /** Each has its address as `host`: 127.0.0.11, 127.0.0.12, … */
  readonly servers: Cluster[] = []
  readonly tokens = { admin: '', readOnly: '' }
  readonly apiPort: number

  private constructor(apiPort: number) {
    this.apiPort = apiPort
  }

  static async start(count = 3): Promise<ApiPool> {
    const pool = new ApiPool(await reservePortBlock())
    try {
      await pool.#form(count)
      return pool
    } catch (error) {
      await pool[Symbol.asyncDispose]()
      throw error
    }
  }

  get first(): Cluster {
    return this.servers[0] as Cluster
  }

  /** Of the first server, without a trailing slash. */
  get url(): string {
    return this.urlOf(0)
  }

  urlOf(server: number): string {
    return `https://${this.servers[server]?.host}:${this.apiPort}`
  }

  /** The certificate of the pool's API authority. */
  get caFile(): string {
    return join(this.first.path, 'glusterd/api-ca.pem')
  }

  /** `path` includes `/v1`. Rejects only if there is no reply. */
  request<T>(method: string, path: string, options: ApiRequest = {}): Promise<ApiReply<T>> {
    const { token = this.tokens.admin, body, server = 0 } = options
    const headers = {
      ...(token === null ? {} : { authorization: `Bearer ${token}` }),
      ...(body === undefined ? {} : { 'content-type': 'application/json' }),
      ...options.headers,
    }
    const settings = { method, headers, ca: readFileSync(this.caFile), agent: false }
    return new Promise((resolve, reject) => {
      request(`${this.urlOf(server)}${path}`, settings, incoming => {
        const isJson = incoming.headers['content-type']?.includes('json') === true
        text(incoming).then(reply => {
          const parsed = (isJson && reply !== '' ? JSON.parse(reply) : reply) as T
          resolve({ status: incoming.statusCode ?? 0, headers: incoming.headers, body: parsed })
        }, reject)
      })
        .on('error', reject)
        .end(typeof body === 'string' ? body : JSON.stringify(body))
    })
  }

  /** As an admin. Resolves with the body, and rejects unless the request succeeds. */
  async call<T>(method: string, path: string, body?: unknown): Promise<T> {
    const reply = await this.request<T>(method, path, { body })
    if (reply.status < 300) return reply.body
    throw new Error(`${method} ${path}: ${reply.status} ${JSON.stringify(reply.body)}`)
  }

  /** Registers the directory `name` in each server's own directory as storage. */
  async registerStorage(name = 'storage'): Promise<void> {
    for (const server of this.servers) {
      const path = join(server.path, name)
      mkdirSync(path, { recursive: true })
      await this.call('POST', '/v1/storage', { host: server.host, path, force: true })
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.servers.map(server => server[Symbol.asyncDispose]()))
  }

  async #form(count: number): Promise<void> {
    const port = await reservePortBlock()
    const started = await Promise.allSettled(
      Array.from({ length: count }, (_, n) => {
        const address = `127.0.0.${11 + n}`
        // The servers choose brick ports independently, so each gets a range of its own.
        const env = { ASHLAR_BIND_ADDRESS: address, ASHLAR_BASE_PORT: String(50_000 + n * 1000) }
        return Cluster.start(address, { port, env })
      }),
    )
    for (const each of started) if (each.status === 'fulfilled') this.servers.push(each.value)
    for (const each of started) if (each.status === 'rejected') throw each.reason
    const { first } = this
    for (const { host } of this.servers.slice(1)) await first.command('peer', 'probe', host)
    await first.command('api', 'enable', 'port', String(this.apiPort))
    const created = await first.command('api', 'token', 'create', 'test-admin', 'admin')
    this.tokens.admin = created.trim().split('\n').at(-1) ?? ''
    const reader = { name: 'test-reader', role: 'read-only' }
    this.tokens.readOnly = (await this.call<{ token: string }>('POST', '/v1/tokens', reader)).token
  }
}
