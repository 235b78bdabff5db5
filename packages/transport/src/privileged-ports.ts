/** Source ports below 1024. Only root can bind them, so a server takes one as proof of root. */

import type { Env } from '@ashlar/core'

/** The range that the kernel's NFS client uses, clear of common services. */
const PORT_MIN = 665
const PORT_END = 1024

/** Privileged ports that one connection attempt tries. */
export const PRIVILEGED_PORT_ATTEMPTS = 32

export function isPrivilegedPort(port: number): boolean {
  return port < PORT_END
}

export function randomPrivilegedPort(random: Env['random']): number {
  return PORT_MIN + random.integer(PORT_END - PORT_MIN)
}

/** True if a connection has failed only because its source port was in use. */
export function isPortTaken(reason: string): boolean {
  return /EADDRINUSE|EADDRNOTAVAIL/.test(reason)
}
