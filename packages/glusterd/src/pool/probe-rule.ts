/** Which hosts may probe a server that has no join token. A successful probe gives them its root. */

import { isPrivilegedPort } from '@ashlar/transport'
import { EVERY_HOST } from '../model/volume/access.ts'
import { isPrivateAddress } from '../system/addresses.ts'
import type { Settings } from '../system/settings.ts'
import type { Caller } from './transport/procedure.ts'

/**
 * Undefined if the caller may probe. A glusterd without root requires no privileged port, because
 * its peers cannot bind one.
 */
export function tokenlessProbeRefusal(
  { address, port = Infinity, uuid }: Caller,
  { newVolumeAllow, joinTokenFile }: Pick<Settings, 'newVolumeAllow' | 'joinTokenFile'>,
  isRoot: boolean,
): string | undefined {
  if (uuid !== undefined || newVolumeAllow === EVERY_HOST) return undefined
  const remedy = `Put the same join token into ${joinTokenFile} on both servers`
  if (!isPrivateAddress(address))
    return `The probed server accepts no probe from the public address ${address} without a join token. ${remedy}`
  if (isRoot && !isPrivilegedPort(port))
    return `The probed server accepts a probe without a join token only from a port below 1024, which needs root and a release later than 0.5.0. ${remedy}`
  return undefined
}
