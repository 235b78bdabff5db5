/** The authorities that vouch for a webhook, a chat or a mail server. */

import { createSecureContext, type SecureContext } from 'node:tls'
import { systemAuthorities } from '@ashlar/host'

/** Parsing the system's bundle blocks glusterd for tens of milliseconds. */
let system: { readonly ca: string | undefined; readonly secureContext: SecureContext } | undefined

/** TLS options that trust the PEM certificates of `authority`, or else the system's. */
export function trusting(authority: string | undefined): { secureContext: SecureContext } {
  if (authority !== undefined) return { secureContext: createSecureContext({ ca: authority }) }
  const ca = systemAuthorities().join('\n')
  if (system === undefined || system.ca !== ca)
    system = { ca, secureContext: createSecureContext({ ca }) }
  return { secureContext: system.secureContext }
}
