/**
 * Client authentication: `auth.login` (the user and password of trusted volfiles, or the name in a
 * TLS certificate) and `auth.addr` (addresses). A client is admitted if no module rejects it and at
 * least one accepts it (xlators/protocol/auth; xlators/protocol/server/src/authenticate.c).
 */

import {
  type Address,
  errnoText,
  Errno,
  globRegExp,
  type PeerCertificate,
  type RefusedClient,
} from '@ashlar/core'
import { isPrivilegedPort } from '@ashlar/transport'
import { patternsFor, type Scope } from './address-list.ts'
import type { HostMatcher } from './host-matcher.ts'

type Verdict = 'accept' | 'reject' | 'no opinion'

export interface Applicant {
  readonly address: Address
  /** The common name in the verified certificate. It comes from the connection, never from SETVOLUME. */
  readonly tlsName?: string | undefined
  /** Set if the pool has issued the certificate. */
  readonly poolRole?: PeerCertificate['poolRole']
  readonly username: string | undefined
  readonly password: string | undefined
  /** The subdirectory to mount; '' for the whole volume. */
  readonly subdirectory: string
  /** Sent only by self-heal daemons. */
  readonly healGeneration?: number | undefined
}

export interface AuthSettings {
  /** The options of protocol/server as written. */
  readonly texts: ReadonlyMap<string, string>
  readonly allowInsecure: boolean
  /** A certificate of the pool replaces `auth.allow` and the rule on ports. */
  readonly byCredentials?: boolean
  readonly strict: boolean
  readonly hosts: HostMatcher
}

export interface Refusal {
  readonly reason: string
  /** Set unless the operator has excluded this client on purpose, or its password is wrong. */
  readonly lacks?: RefusedClient['lacks']
}

/** Undefined when the applicant is admitted to `brick`, else the reason for the refusal. */
export async function refusal(
  brick: string,
  applicant: Applicant,
  settings: AuthSettings,
): Promise<Refusal | undefined> {
  const hasCredentials = settings.byCredentials === true && applicant.poolRole !== undefined
  const named = hasCredentials ? 'accept' : certificate(brick, applicant, settings)
  if (named === 'reject') {
    const name = JSON.stringify(applicant.tlsName)
    return { reason: `Authentication failed: ${name} is not in auth.ssl-allow` }
  }
  const verdicts = [
    named ?? login(brick, applicant, settings),
    await address(brick, applicant, settings),
  ]
  const reason = `Authentication failed: ${errnoText(Errno.EACCES)}`
  if (verdicts.includes('reject')) return { reason }
  const peer = applicant.address
  if (!hasCredentials && !settings.allowInsecure && 'port' in peer && !isPrivilegedPort(peer.port))
    return { reason, lacks: 'privileged port' }
  return verdicts.includes('accept') ? undefined : { reason, lacks: 'listed address' }
}

/** True if the applicant presented the volume's password, which only members of the pool have. */
export function hasPassword(brick: string, applicant: Applicant, settings: AuthSettings): boolean {
  return login(brick, applicant, settings) === 'accept'
}

/** Undefined unless the client uses TLS and `ssl-allow` is set. The name then replaces the login. */
function certificate(
  brick: string,
  { tlsName }: Applicant,
  settings: AuthSettings,
): Verdict | undefined {
  const allowed = settings.texts.get(`auth.login.${brick}.ssl-allow`)
  if (tlsName === undefined || allowed === undefined) return undefined
  const patterns = allowed.split(/[,\s]+/).filter(pattern => pattern !== '')
  return patterns.some(pattern => globRegExp(pattern).test(tlsName)) ? 'accept' : 'reject'
}

function login(brick: string, applicant: Applicant, settings: AuthSettings): Verdict {
  // A client on a server can read the volume's password. It must not gain an exemption by that.
  if (applicant.poolRole === 'client') return 'no opinion'
  const { username, password } = applicant
  const allowed = settings.texts.get(`auth.login.${brick}.allow`)
  if (username === undefined) return settings.strict ? 'reject' : 'no opinion'
  if (allowed === undefined || !allowed.split(/[,\s]+/).includes(username)) {
    return settings.strict ? 'reject' : 'no opinion'
  }
  const expected = settings.texts.get(`auth.login.${username}.password`)
  return expected !== undefined && expected === password ? 'accept' : 'reject'
}

async function address(
  brick: string,
  applicant: Applicant,
  settings: AuthSettings,
): Promise<Verdict> {
  const peer = applicant.address
  if ('path' in peer) return 'accept' // the mode of the socket file decides
  const listed = (list: string, scope: Scope): Promise<boolean | undefined> => {
    const text = settings.texts.get(`auth.addr.${brick}.${list}`) ?? ''
    return settings.hosts.matches(patternsFor(text, applicant.subdirectory, scope), peer.host)
  }
  // The reject list fails closed: it also applies to a mount above a listed directory, and while its
  // names cannot be resolved. Neither may lock out the self-heal daemon, which has the password.
  const rejected = hasPassword(brick, applicant, settings)
    ? (await listed('reject', 'containing')) === true
    : (await listed('reject', 'overlapping')) !== false
  if (rejected) return 'reject'
  return (await listed('allow', 'same')) === true ? 'accept' : 'no opinion'
}
