/**
 * Proof of a shared secret on first contact, before the two servers know each other's keys. The
 * HMAC covers both TLS keys, so a relay in between, which must use its own key, cannot reuse it.
 */

import { createHmac, timingSafeEqual } from 'node:crypto'
import { ManagementError } from '@ashlar/contract'
import { decodeEditedText, isMisdecoded } from '@ashlar/core'
import { readIfPresent } from '../../system/files.ts'

/** A shorter token could be guessed offline from one proof. */
const TOKEN_LENGTH_MIN = 16

export interface Exchange {
  /** Key fingerprints of the server that connects and of the server that accepts. */
  readonly caller: string
  readonly callee: string
}

export function prove(secret: string, role: keyof Exchange, exchange: Exchange): string {
  const text = `ashlar ${role} ${exchange.caller} ${exchange.callee}`
  return createHmac('sha256', secret).update(text).digest('hex')
}

/** Without a secret, true only if the other side has sent no proof either. */
export function verify(
  secret: string | undefined,
  role: keyof Exchange,
  exchange: Exchange,
  proof: string | undefined,
): boolean {
  if (secret === undefined || proof === undefined) return secret === proof
  const [expected, given] = [Buffer.from(prove(secret, role, exchange)), Buffer.from(proof)]
  return expected.length === given.length && timingSafeEqual(expected, given)
}

/** Returns undefined when there is no token file. Throws ManagementError for a weak token. */
export function readJoinToken(file: string): string | undefined {
  const token = readIfPresent(file, decodeToken)?.trim()
  if (token === undefined || token.length >= TOKEN_LENGTH_MIN) return token
  throw new ManagementError(
    'PEER_REFUSED',
    `The join token in ${file} is shorter than ${TOKEN_LENGTH_MIN} characters`,
  )
}

/** A token of random bytes is no text, and must stay what earlier releases read. */
function decodeToken(bytes: Buffer): string {
  const text = decodeEditedText(bytes)
  return isMisdecoded(text) ? String(bytes) : text
}
