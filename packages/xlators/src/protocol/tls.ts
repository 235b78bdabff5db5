/** This release has no TLS. A volfile that enables it is rejected, never served in plain text. */

import { defineOptions, OptionError } from '@ashlar/core'

const ENABLED = 'transport.socket.ssl-enabled'

export const tlsOptions = defineOptions({
  [ENABLED]: { kind: 'bool', default: 'off', doc: 'Talk TLS. This release cannot: it refuses.' },
})

/** Throws OptionError when the volfile wants TLS. */
export function refuseTls(name: string, options: { readonly [ENABLED]: boolean }): void {
  if (!options[ENABLED]) return
  throw new OptionError(
    `${name} is to talk TLS, which this release cannot. Its servers switch it off by ` +
      '`volume reset VOLUME server.ssl` and `volume reset VOLUME client.ssl`',
  )
}
