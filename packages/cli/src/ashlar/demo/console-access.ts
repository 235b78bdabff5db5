/** The demo's web console: the API on loopback, a new admin token, and storage for the wizard. */

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { API_PORT, type ApiStatus } from '@ashlar/contract'
import { type ApiClient, apiClient, RefusedError } from '../../api-client.ts'
import type { ServerPaths } from './home.ts'
import { listeningPort } from './network.ts'

const TOKEN_NAME = 'demo'
const PORT_ATTEMPTS_MAX = 3

export interface ConsoleServer extends ServerPaths {
  /** Its name in the pool. */
  readonly address: string
}

/** Returns the lines to print. After a failure they name it, since the volume is usable anyway. */
export async function openConsole(
  servers: readonly [ConsoleServer, ...ConsoleServer[]],
): Promise<string> {
  const api = apiClient(servers[0].apiSocket)
  try {
    const status = await enableApi(api)
    await registerStorage(api, servers)
    return `Console: ${status.servers[0]?.url}   (accept its self-signed certificate)
Token:   ${await renewToken(api)}`
  } catch (error) {
    return `The console is not available: ${(error as Error).message}`
  }
}

/** Keeps the port of an earlier start, unless another process has taken it. */
async function enableApi(api: ApiClient): Promise<ApiStatus> {
  const status = await api.call('getApiStatus')
  if (status.enabled && status.servers.every(server => server.listening)) return status
  for (let attempt = 1; ; attempt++) {
    try {
      return await api.call('enableApi', { body: { port: await listeningPort(API_PORT) } })
    } catch (error) {
      if (!isRefusal(error, 'LISTENER_FAILED') || attempt === PORT_ATTEMPTS_MAX) throw error
    }
  }
}

async function registerStorage(api: ApiClient, servers: readonly ConsoleServer[]): Promise<void> {
  if ((await api.call('listStorage')).length > 0) return
  for (const { address, path: directory } of servers) {
    const path = join(directory, 'storage')
    mkdirSync(path, { recursive: true })
    await api.call('registerStorage', { body: { host: address, path, force: true } })
  }
}

/** The pool stores only hashes, so the token of an earlier start cannot be printed again. */
async function renewToken(api: ApiClient): Promise<string> {
  await api.call('revokeToken', { name: TOKEN_NAME }).catch((error: unknown) => {
    if (!isRefusal(error, 'TOKEN_NOT_FOUND')) throw error
  })
  return (await api.call('createToken', { body: { name: TOKEN_NAME, role: 'admin' } })).token
}

function isRefusal(error: unknown, code: RefusedError['body']['code']): boolean {
  return error instanceof RefusedError && error.body.code === code
}
