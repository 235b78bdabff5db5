/** Health: the started volumes that every host can mount. */

import { admitsAnyHost, type HealthProblem } from '@ashlar/contract'
import { isSecure } from '../../../model/definition/client-access.ts'
import { isOn } from '../../../model/volgen/switches.ts'
import { allowedHosts, EVERY_HOST } from '../../../model/volume/access.ts'
import type { Pool } from '../../../pool/pool.ts'
import { isLoopback } from '../../../system/addresses.ts'

/** A site that has chosen open volumes with `new-volume-allow` is not warned of them. */
export function openVolumeProblems(pool: Pool): HealthProblem[] {
  const { state, settings } = pool
  const isReachable = settings.bindAddress === undefined || !isLoopback(settings.bindAddress)
  if (settings.newVolumeAllow === EVERY_HOST || !isReachable || !pool.leads('pool')) return []
  return state
    .volumes()
    .filter(({ status, options }) => status === 'started' && admitsAnyHost(allowedHosts(options)))
    .filter(volume => !isSecure(state.clientAccess, volume) && !isOn(volume.options, 'server.ssl'))
    .map(({ name }) => ({
      code: 'VOLUME_OPEN',
      severity: 'warning',
      reason: `Volume ${name} admits every host that reaches its ports, as root. Name its clients' addresses or subnets; 'gluster volume status ${name} clients' lists the connected ones.`,
      remedy: `gluster volume set ${name} auth.allow ADDRESSES`,
      alternatives: [
        {
          condition: 'If every client has credentials',
          remedy: `gluster volume secure ${name} on`,
        },
      ],
      volume: name,
    }))
}
