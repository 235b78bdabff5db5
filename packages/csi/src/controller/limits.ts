/** The byte limits of claims, through the HTTP API of the first server that replies. */

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { json } from 'node:stream/consumers'
import { type ErrorBody, type OperationRequest, OPERATIONS, type QuotaView } from '@ashlar/contract'
import { requestUrl } from '@ashlar/contract/paths'
import { decodeEditedText, systemClock } from '@ashlar/core'
import { CsiError, type StatusName } from '../grpc/status.ts'
import type { Claim, Store } from '../stores.ts'

const CONNECT_MS_MAX = 3000
const REPLY_MS_MAX = 60_000

/** Every server is tried first: one that is cut off from the pool may lack the directory or the token. */
const REFUSALS: Partial<Record<ErrorBody['code'], StatusName>> = {
  UNAUTHENTICATED: 'UNAUTHENTICATED',
  FORBIDDEN: 'PERMISSION_DENIED',
  LIMIT_EXCEEDED: 'RESOURCE_EXHAUSTED',
  DIRECTORY_NOT_FOUND: 'NOT_FOUND',
  QUOTA_REFUSED: 'FAILED_PRECONDITION',
  VOLUME_NOT_FOUND: 'FAILED_PRECONDITION',
  VOLUME_NOT_STARTED: 'FAILED_PRECONDITION',
}

/** Undefined if the claim has none. */
export async function limitOf(claim: Claim): Promise<number | undefined> {
  const { store, dataPath: path } = claim
  return enforcedLimit(
    claim,
    await call(store, 'getQuota', { name: store.volume, query: { path } }),
  )
}

/** Resolves when the bricks enforce it. */
export async function setLimit(claim: Claim, hard: number): Promise<void> {
  const { store, dataPath: path } = claim
  const view = await call(store, 'setQuotaLimit', {
    name: store.volume,
    body: { path, hard, brief: true },
  })
  if (enforcedLimit(claim, view) !== hard)
    throw new CsiError('UNAVAILABLE', `no brick has applied the limit of ${path} yet`)
}

export async function removeLimit({ store, dataPath: path }: Claim): Promise<void> {
  try {
    await call(store, 'removeQuotaLimit', { name: store.volume, body: { path, brief: true } })
  } catch (error) {
    const { status, message } = error as CsiError
    if (status !== 'NOT_FOUND' && !/has no limit|Quota is disabled/.test(message)) throw error
  }
}

function enforcedLimit(
  { dataPath }: Claim,
  { volume, sharded, directories: [directory] }: QuotaView,
): number | undefined {
  if (sharded === true)
    throw new CsiError(
      'FAILED_PRECONDITION',
      `volume ${volume} is sharded, so the size of a claim would not hold`,
    )
  if (directory === undefined)
    throw new CsiError('UNAVAILABLE', `no brick has reported the limit of ${dataPath}`)
  return directory.limits.bytes?.hard
}

async function call<Id extends 'getQuota' | 'setQuotaLimit' | 'removeQuotaLimit'>(
  store: Store,
  id: Id,
  input: OperationRequest<Id>,
): Promise<QuotaView> {
  const { method, path } = OPERATIONS[id]
  const { body } = input as { body?: object }
  const options = {
    method,
    path: requestUrl(path, input),
    port: store.apiPort,
    agent: false,
    ca: store.authorityFile === undefined ? undefined : readSecret(store, store.authorityFile),
    headers: {
      authorization: `Bearer ${readSecret(store, store.tokenFile)}`,
      'content-type': 'application/json',
    },
  }
  const problems: string[] = []
  let refusal: CsiError | undefined
  for (const host of store.servers) {
    const outgoing = request({ ...options, host, signal: AbortSignal.timeout(REPLY_MS_MAX) })
    const timer = systemClock.after(CONNECT_MS_MAX, () =>
      outgoing.destroy(new Error('the connection has timed out')),
    )
    outgoing.on('socket', socket => socket.once('secureConnect', () => timer.cancel()))
    // An error during the reply also ends the reply's stream.
    outgoing.on('error', () => timer.cancel())
    try {
      const [incoming] = (await once(outgoing.end(JSON.stringify(body)), 'response')) as [
        IncomingMessage,
      ]
      const reply = await json(incoming)
      if (incoming.statusCode === 200) return reply as QuotaView
      const { code, message } = reply as ErrorBody
      const status = REFUSALS[code]
      throw status === undefined
        ? new Error(message)
        : new CsiError(status, `volume ${store.volume} on ${host}: ${message}`)
    } catch (error) {
      if (error instanceof CsiError) refusal ??= error
      problems.push(`${host}: ${(error as Error).message}`)
    }
  }
  if (refusal !== undefined) throw refusal
  throw new CsiError(
    'UNAVAILABLE',
    `the API on port ${store.apiPort} has failed: ${problems.join('; ')}`,
  )
}

function readSecret({ name }: Store, file: string): string {
  try {
    return decodeEditedText(readFileSync(file)).trim()
  } catch (error) {
    throw new CsiError(
      'FAILED_PRECONDITION',
      `the Secret of store ${name} is incomplete: ${(error as Error).message}`,
    )
  }
}
