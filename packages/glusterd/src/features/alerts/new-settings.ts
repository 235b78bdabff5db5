/**
 * Checks and completes the settings of a new destination; throws REQUEST_INVALID. These rules are not
 * in the schema, which must go on reading the destinations that earlier releases have stored.
 */

import { X509Certificate } from 'node:crypto'
import {
  type ChatSettings,
  type MailSettings,
  mailSettings,
  ManagementError,
} from '@ashlar/contract'
import { unindentedPem } from '@ashlar/transport'
import { normalizedUrl } from '../events/webhooks/commands.ts'

const EMPTY_LABEL = /^\.|\.[.@]|\.$/

export function checkedMail(given: MailSettings): MailSettings {
  const { user, password, security, to } = given
  if ((user === undefined) !== (password === undefined))
    throw invalid('A login needs both a user and a password.')
  if (password !== undefined && security === 'none')
    throw invalid('A password is never sent in cleartext. Choose the security starttls or tls.')
  // Large providers let a login send only as itself.
  const from = given.from ?? mailSettings.shape.from.safeParse(user).data
  const malformed = [...to, from ?? ''].find(address => EMPTY_LABEL.test(address))
  if (malformed !== undefined) throw invalid(`The address ${malformed} has a misplaced dot.`)
  return { ...given, ...(from !== undefined && { from }), ...checkedAuthority(given.authority) }
}

export function checkedChat(given: ChatSettings): ChatSettings {
  const url = normalizedUrl(given.url, "For ntfy, use the URL's parameter auth.")
  if (given.authority !== undefined && !url.startsWith('https:'))
    throw invalid('An authority needs a URL that begins with https://.')
  if (given.kind === 'ntfy' && new URL(url).pathname.endsWith('/'))
    throw invalid('The URL must end with the topic, as in https://ntfy.sh/TOPIC.')
  return { ...given, url, ...checkedAuthority(given.authority) }
}

function checkedAuthority(pem: string | undefined): { authority?: string } {
  if (pem === undefined) return {}
  const authority = unindentedPem(pem)
  if (isCertificate(authority)) return { authority }
  throw invalid('The authority must be a certificate in PEM form, without a private key.')
}

function isCertificate(pem: string): boolean {
  try {
    return new X509Certificate(pem).raw.length > 0 && !pem.includes('PRIVATE KEY')
  } catch {
    return false
  }
}

function invalid(message: string): ManagementError {
  return new ManagementError('REQUEST_INVALID', message)
}
