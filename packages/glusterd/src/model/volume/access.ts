/** The options that decide which clients a volume admits, and their values on a new volume. */

import { parseBoolean } from '@ashlar/core'

type Options = ReadonlyMap<string, string>

export const ALLOW = 'auth.allow'
export const CREDENTIALS = 'auth.credentials'
export const ALLOW_INSECURE = 'server.allow-insecure'
export const BIND_INSECURE = 'client.bind-insecure'

/** The options that `newVolumeAccess` can set. */
export const ACCESS_KEYS: readonly string[] = [ALLOW, CREDENTIALS, ALLOW_INSECURE, BIND_INSECURE]

/** With this value of `new-volume-allow`, a new volume is open as in GlusterFS. */
export const EVERY_HOST = '*'
/** An empty `auth.allow` is invalid, so a volume without named hosts lists its own server. */
const NO_OTHER_HOST = '127.0.0.1'

/**
 * `hosts` is the setting `new-volume-allow`. The daemons of a glusterd without root cannot bind
 * privileged ports, so its volumes cannot require them.
 */
export function newVolumeAccess(hosts: string | undefined, isRoot: boolean): Map<string, string> {
  if (hosts === EVERY_HOST) return new Map()
  const options = new Map([
    [ALLOW, hosts ?? NO_OTHER_HOST],
    [CREDENTIALS, 'on'],
  ])
  return isRoot ? options.set(ALLOW_INSECURE, 'off').set(BIND_INSECURE, 'off') : options
}

export function allowedHosts(options: Options): string {
  return options.get(ALLOW) ?? EVERY_HOST
}

/** True if the bricks admit a client without credentials only from a port below 1024. */
export function requiresPrivilegedPort(options: Options): boolean {
  return parseBoolean(options.get(ALLOW_INSECURE) ?? 'on') === false
}

/** True if a client's credentials admit it from any address and port. */
export function admitsByCredentials(options: Options): boolean {
  return parseBoolean(options.get(CREDENTIALS) ?? 'off') === true
}
