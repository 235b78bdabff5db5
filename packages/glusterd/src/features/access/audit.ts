/** Which requests enter the audit log, and the log of the whole pool. */

import type { AuditPage } from '@ashlar/contract'
import type { Env, Timer } from '@ashlar/core'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import type { Definition } from '../../model/definition/definition.ts'
import { originOf, snapshotNamed } from '../../model/definition/snapshot.ts'
import { PROMPT_MS_MAX } from '../../pool/peer-link.ts'
import { Pool } from '../../pool/pool.ts'
import { plainAddress } from '../../system/addresses.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { isSafeMethod } from '../shared/http.ts'
import { maskRequestUrl, maskSecrets, maskTypedUrls } from '../shared/secrets.ts'
import { AuditLog } from './audit-log.ts'
import { isoTime } from './iso-time.ts'
import { AUDIT } from './procedures.ts'
import { RateLimit } from './rate-limit.ts'

const URL_CHARACTERS_MAX = 512
const BODY_CHARACTERS_MAX = 2048
/** For each read-only token, and for all unknown callers together: they must not flush the log. */
const UNPRIVILEGED_ENTRIES_PER_MINUTE = 60
const OMITTED_REPORT_MS = 60_000

/** Counts the entries beyond the rate limit, and logs the count at most once a minute. */
export class OmittedEntries {
  readonly #env: Env
  #count = 0
  #timer: Timer | undefined

  constructor(env: Env) {
    this.#env = env
  }

  add(): void {
    this.#count += 1
    this.#timer ??= this.#env.clock.after(OMITTED_REPORT_MS, () => this.flush())
  }

  flush(): void {
    if (this.#timer === undefined) return
    this.#env.log.warning('audit entries over the rate limit were omitted', { count: this.#count })
    this.#timer.cancel()
    this.#timer = undefined
    this.#count = 0
  }
}

/** Uses `onSend`, which also runs when the client has disconnected before the reply. */
export function auditRequests(app: FastifyInstance, { env, state }: Pool, audit: AuditLog): void {
  const unprivileged = new RateLimit(env.clock, UNPRIVILEGED_ENTRIES_PER_MINUTE)
  const omitted = new OmittedEntries(env)
  /** The definition before the request, which may delete the snapshot that it names. */
  const definitions = new WeakMap<FastifyRequest, Definition>()
  app.addHook('onClose', async () => omitted.flush())
  app.addHook('onSend', async (request, { statusCode: status }) => {
    const { caller, method, body, socket } = request
    if (!isAudited(request, status)) return
    if (caller?.role !== 'admin' && !unprivileged.take(caller?.name ?? '(unknown)')) {
      omitted.add()
      return
    }
    // The body of a failed login may be a token in the wrong place.
    const text = caller === null ? undefined : JSON.stringify(maskSecrets(body))
    audit.append({
      time: isoTime(env.clock),
      server: state.serverId,
      caller: caller?.name ?? null,
      address: socket.remoteAddress === undefined ? null : plainAddress(socket.remoteAddress),
      operation: request.routeOptions.schema?.operationId ?? '',
      volume: volumeOf(request, definitions.get(request) ?? state.definition),
      method,
      url: maskRequestUrl(request.url).slice(0, URL_CHARACTERS_MAX),
      body: text && maskTypedUrls(text).slice(0, BODY_CHARACTERS_MAX),
      status,
    })
  })
  app.addHook('onRequest', async request => {
    definitions.set(request, state.definition)
    // A socket forgets its peer's address when it closes, unless the address was read before.
    void request.socket.remoteAddress
  })
}

/** The request may be invalid, so none of its parts has a known type. */
function volumeOf(request: FastifyRequest, definition: Definition): string | undefined {
  const { params, query, routeOptions, caller } = request
  const body = caller === null ? undefined : request.body
  const text = (part: unknown, key: string): string | undefined => {
    const value = (part as Record<string, unknown> | null | undefined)?.[key]
    return typeof value === 'string' ? maskTypedUrls(value).slice(0, URL_CHARACTERS_MAX) : undefined
  }
  if (routeOptions.url?.startsWith('/v1/volumes')) return text(params, 'name') ?? text(body, 'name')
  const name = text(params, 'snapshot')
  if (name === undefined) return text(query, 'volume') ?? text(body, 'volume')
  const snapshot = snapshotNamed(definition, name)
  return snapshot && originOf(definition, snapshot)?.name
}

function isAudited(request: FastifyRequest, status: number): boolean {
  if (status === 401 && request.headers.authorization !== undefined) return true
  if (request.is404 || (status === 429 && request.caller === null)) return false
  return request.routeOptions.config.audited ?? !isSafeMethod(request)
}

export async function poolAudit(context: CommandContext, limit: number): Promise<AuditPage> {
  const { pool } = context
  const outcomes = await context.callAll(context.servers(), AUDIT, () => ({ limit }), PROMPT_MS_MAX)
  const entries = outcomes
    .flatMap(({ reply }) => reply?.entries ?? [])
    .sort((a, b) => b.time.localeCompare(a.time))
  const warnings = outcomes
    .filter(({ reply }) => reply === undefined)
    .map(({ server }) => `${pool.nameOf(server)} is unreachable. Its entries are not included.`)
  return { entries: entries.slice(0, limit), warnings }
}
