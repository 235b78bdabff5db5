/** The real Env of a process, and what its graphs may know of the process. */

import { hostname } from 'node:os'
import {
  type Env,
  gfidText,
  type Log,
  type ProcessInfo,
  systemClock,
  systemRandom,
  type TlsPaths,
} from '@ashlar/core'
import { socketCalls } from '@ashlar/sys'
import { tcpNetwork } from '@ashlar/transport'

export interface SecuritySettings {
  readonly tls?: TlsPaths | undefined
  readonly credentials?: string | undefined
  readonly requireTls?: boolean | undefined
  /**
   * Overrides the file `secure-access`. With credentials, connections to glusterd always use TLS.
   */
  readonly secureManagement?: boolean | undefined
}

/** Throws TlsError if the file of `credentials` is unusable. */
export function processEnv(log: Log, security: SecuritySettings = {}): Env {
  const { tls, credentials, requireTls = false, secureManagement } = security
  const tcp = tcpNetwork(socketCalls, tls, credentials, secureManagement)
  const network = { requiresTls: requireTls, ...tcp }
  return { clock: systemClock, random: systemRandom(), network, log }
}

/** A new identity for this process. */
export function processInfo(
  env: Env,
  options: Pick<ProcessInfo, 'name' | 'volfileId'> & Partial<ProcessInfo>,
): ProcessInfo {
  return { uuid: gfidText(env.random.uuid()), hostname: hostname(), pid: process.pid, ...options }
}

/** Any interval works; the timer does nothing. */
const KEEP_ALIVE_MS = 3_600_000

/**
 * Keeps the process alive until the result is disposed. The timers of Env do not, so Node would exit
 * with status 13 during a wait or a reconnect in which no socket is open.
 */
export function keepProcessAlive(): Disposable {
  const timer = setInterval(() => undefined, KEEP_ALIVE_MS)
  return { [Symbol.dispose]: () => clearInterval(timer) }
}

/** glusterd's working directory, unless ASHLAR_WORKDIR names another. */
export const WORK_DIRECTORY = '/var/lib/glusterd'
