/**
 * Credentials: turns a token or a session id into a caller, and ends the callers of a revoked token.
 * Sessions exist only in the memory of the server that opened them. Secrets are looked up by their
 * hash, so the time of a comparison reveals nothing about them.
 */

import { setMaxListeners } from 'node:events'
import { API_LIMITS } from '@ashlar/contract'
import type { Env, Timer } from '@ashlar/core'
import type { ApiCaller } from '../shared/http.ts'
import type { Definition } from '../../model/definition/definition.ts'
import { hashOf, tokensOf } from './tokens.ts'

const SESSION_ID_BYTES = 32
const SESSION_MS = API_LIMITS.sessionHours * 3_600_000

interface Grant {
  readonly caller: ApiCaller
  readonly end: () => void
}

interface Session extends Grant {
  readonly token: ApiCaller
  readonly expiry: Timer
}

export class Credentials {
  readonly #env: Env
  /** By the hash of the token. */
  readonly #tokens = new Map<string, Grant>()
  /** By the hash of the session id, oldest first. */
  readonly #sessions = new Map<string, Session>()

  constructor(env: Env) {
    this.#env = env
  }

  /** Accepts exactly the tokens of this definition from now on. */
  follow(definition: Definition): void {
    const records = new Map(tokensOf(definition).map(record => [record.hash, record]))
    for (const [hash, { caller, end }] of this.#tokens) {
      if (records.has(hash)) continue
      this.#tokens.delete(hash)
      for (const session of this.#sessionsOf(caller)) this.#close(session)
      end()
    }
    for (const [hash, record] of records) {
      if (!this.#tokens.has(hash)) this.#tokens.set(hash, grant(record))
    }
  }

  ofToken(token: string): ApiCaller | undefined {
    return this.#tokens.get(hashOf(token))?.caller
  }

  ofSession(id: string): ApiCaller | undefined {
    return this.#sessions.get(hashOf(id))?.caller
  }

  /** Returns the id of a new session. At the limit, the token's oldest session ends. */
  openSession(token: ApiCaller): string {
    const surplus = this.#sessionsOf(token).slice(0, 1 - API_LIMITS.sessionsPerToken)
    for (const session of surplus) this.#close(session)
    const id = this.#env.random.bytes(SESSION_ID_BYTES).toString('hex')
    const hash = hashOf(id)
    const expiry = this.#env.clock.after(SESSION_MS, () => this.#close(hash))
    this.#sessions.set(hash, { ...grant(token), token, expiry })
    return id
  }

  closeSession(id: string): void {
    this.#close(hashOf(id))
  }

  #sessionsOf(token: ApiCaller): string[] {
    return [...this.#sessions].filter(([, each]) => each.token === token).map(([hash]) => hash)
  }

  #close(hash: string): void {
    const session = this.#sessions.get(hash)
    this.#sessions.delete(hash)
    session?.expiry.cancel()
    session?.end()
  }
}

function grant({ name, role, volumeId }: Omit<ApiCaller, 'ended'>): Grant {
  const controller = new AbortController()
  // Every open request of the caller listens to it.
  setMaxListeners(0, controller.signal)
  return {
    caller: { name, role, volumeId, ended: controller.signal },
    end: () => controller.abort(),
  }
}
