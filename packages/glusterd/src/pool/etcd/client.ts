/**
 * EtcdClient: requests to etcd's JSON gateway. In its replies 64-bit numbers are strings, bytes are
 * base64, and false and 0 are omitted.
 */

import { Agent as HttpAgent } from 'node:http'
import { Agent as HttpsAgent, type AgentOptions } from 'node:https'
import type { Clock } from '@ashlar/core'
import * as z from 'zod'
import { postJson } from '../transport/https-json.ts'

const REQUEST_MS_MAX = 3_000
/** Without a leader a request then fails immediately instead of after etcd's 7 s. */
const REQUIRE_LEADER = { 'grpc-metadata-hasleader': 'true' }
/** A linearizable read. Only a voter that reaches a quorum serves it. */
const QUORUM_READ = { key: Buffer.from('/ashlar').toString('base64') }

const NO_SPACE = /database space exceeded/
const TOO_LARGE = /request is too large|too many operations|message larger than max/
const alarmReply = z.object({
  alarms: z.array(z.object({ alarm: z.string().optional() })).default([]),
})
const errorReply = z.object({ message: z.string() })

/** No member served the request. A write may still have been applied. */
export class EtcdError extends Error {
  override name = 'EtcdError'
}

/** A member has refused the request for a cause that a retry does not remove. Nothing was written. */
export class EtcdRefusal extends Error {
  override name = 'EtcdRefusal'
  readonly limit: 'space' | 'request'

  constructor(limit: 'space' | 'request', message: string) {
    super(message)
    this.limit = limit
  }
}

export interface EtcdClientDeps {
  readonly clock: Clock
  /** All URLs at which a member may be listening now. */
  readonly endpoints: () => readonly string[]
  readonly tls: AgentOptions
}

export class EtcdClient {
  readonly #deps: EtcdClientDeps
  readonly #http = new HttpAgent({ keepAlive: true })
  readonly #https: HttpsAgent
  #endpoint: string | undefined

  constructor(deps: EtcdClientDeps) {
    this.#deps = deps
    this.#https = new HttpsAgent({ ...deps.tls, keepAlive: true })
  }

  /** Sends the request to a member that has quorum. Rejects with EtcdError; does not retry. */
  async call<T>(path: string, body: unknown, reply: z.ZodType<T>): Promise<T> {
    const endpoint = this.#endpoint ?? (await this.confirmQuorum())
    try {
      return await this.callAt(endpoint, path, body, reply)
    } catch (error) {
      this.#endpoint = undefined
      throw error
    }
  }

  /** Returns the endpoint of a member that has just applied every committed change. */
  async confirmQuorum(): Promise<string> {
    const read = async (endpoint: string): Promise<string> => {
      await this.callAt(endpoint, 'kv/range', QUORUM_READ, z.unknown())
      return endpoint
    }
    const last = this.#endpoint
    if (last !== undefined && (await read(last).catch(() => undefined)) === last) return last
    this.#endpoint = undefined
    try {
      this.#endpoint = await Promise.any(this.#deps.endpoints().map(read))
      return this.#endpoint
    } catch (error) {
      const reasons = (error as AggregateError).errors.map((each: Error) => each.message)
      throw new EtcdError(reasons.join('; '))
    }
  }

  /** True while etcd is at its quota, and refuses all writes. */
  async isFull(): Promise<boolean> {
    const { alarms } = await this.call('maintenance/alarm', { action: 'GET' }, alarmReply)
    return alarms.some(({ alarm }) => alarm === 'NOSPACE')
  }

  async callAt<T>(endpoint: string, path: string, body: unknown, reply: z.ZodType<T>): Promise<T> {
    try {
      const received = await postJson({
        clock: this.#deps.clock,
        url: `${endpoint}/v3/${path}`,
        agent: endpoint.startsWith('https:') ? this.#https : this.#http,
        body,
        headers: REQUIRE_LEADER,
        timeoutMs: REQUEST_MS_MAX,
      })
      if (received.status === 200) return reply.parse(received.body)
      throw new Error(errorReply.parse(received.body).message)
    } catch (error) {
      const { message, code } = error as NodeJS.ErrnoException
      if (NO_SPACE.test(message)) throw new EtcdRefusal('space', message)
      if (TOO_LARGE.test(message)) throw new EtcdRefusal('request', message)
      throw new EtcdError(`${endpoint}: ${code ?? message}`, { cause: error })
    }
  }

  close(): void {
    this.#http.destroy()
    this.#https.destroy()
  }
}
