/** This release has no TLS. A volfile that enables it is rejected, never served in plain text. */

import { defineOptions, OptionError } from '@ashlar/core'

const ENABLED = 'transport.socket.ssl-enabled'

export const tlsOptions = defineOptions({
  [ENABLED]: {
    kind: 'bool',
    default: 'off',
    doc: 'Use TLS. Not supported: a volfile that enables it is rejected.',
  },
})

/** Throws OptionError when the volfile wants TLS. */
export function refuseTls(name: string, options: { readonly [ENABLED]: boolean }): void {
  if (!options[ENABLED]) return
  throw new OptionError(
    `${name} requires TLS, which this release does not support. Disable it on the servers with ` +
      '`volume reset VOLUME server.ssl` and `volume reset VOLUME client.ssl`',
  )
}
