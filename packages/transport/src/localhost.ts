/** Resolves `localhost` even if /etc/hosts lacks it. Daemons reach their glusterd by that name. */

import { lookup } from 'node:dns'
import type { LookupFunction } from 'node:net'

const LOOPBACK = { address: '127.0.0.1', family: 4 }

export const lookupLocalhost: LookupFunction = (host, options, done) =>
  lookup(host, options, (error, address, family) => {
    if (error === null) done(null, address, family)
    else done(null, options.all === true ? [LOOPBACK] : LOOPBACK.address, LOOPBACK.family)
  })
