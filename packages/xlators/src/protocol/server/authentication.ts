/**
 * Client authentication: `auth.login` (the user and password of trusted volfiles) and `auth.addr`
 * (addresses). A client is admitted if no module rejects it and at least one accepts it
 * (xlators/protocol/auth; xlators/protocol/server/src/authenticate.c).
 */

import { type Address, errnoText, Errno } from '@ashlar/core'
import { patternsFor, type Scope } from './address-list.ts'
import type { HostMatcher } from './host-matcher.ts'

type Verdict = 'accept' | 'reject' | 'no opinion'

export interface Applicant {
  readonly address: Address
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
  readonly strict: boolean
  readonly hosts: HostMatcher
}

const PRIVILEGED_PORTS = 1024

/** Undefined when the applicant is admitted to `brick`, else the reason for the refusal. */
export async function refusal(
  brick: string,
  applicant: Applicant,
  settings: AuthSettings,
): Promise<string | undefined> {
  const verdicts = [login(brick, applicant, settings), await address(brick, applicant, settings)]
  if (!verdicts.includes('reject') && verdicts.includes('accept')) return undefined
  return `Authentication failed: ${errnoText(Errno.EACCES)}`
}

/** True if the applicant presented the volume's password, which only members of the pool have. */
export function hasPassword(brick: string, applicant: Applicant, settings: AuthSettings): boolean {
  return login(brick, applicant, settings) === 'accept'
}

function login(brick: string, applicant: Applicant, settings: AuthSettings): Verdict {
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
  if (!settings.allowInsecure && peer.port >= PRIVILEGED_PORTS) return 'reject'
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
