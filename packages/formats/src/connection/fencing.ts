/** The calls that a brick still runs for a client whose replicate or disperse locks it has revoked. */

import { OpenFlag } from '@ashlar/core'
import { isSetDomain } from '../lock-domains.ts'

const EXEMPT: ReadonlySet<string> = new Set([
  'LK',
  'FLUSH',
  'OPENDIR',
  'RELEASE',
  'RELEASEDIR',
  'IPC',
])

/** They manage the fds and locks that the client keeps. A rejected unlock would leak its lock. */
export function passesFence(procedure: string, args: unknown): boolean {
  const { domain, flags = 0 } = (args ?? {}) as { domain?: string; flags?: number }
  if (procedure === 'OPEN') return (flags & OpenFlag.TRUNC) === 0
  return domain === undefined ? EXEMPT.has(procedure) : !isSetDomain(domain)
}
