/** The refusals that follow from the format which a server announces in probes and heartbeats. */

import { ManagementError } from '@ashlar/contract'
import { FORMAT_MIN } from '../model/definition/format.ts'

/**
 * Returns why the server cannot be a peer, or undefined if it can. The first releases announce no
 * format.
 */
export function releaseRefusal(name: string, announced: number | undefined): string | undefined {
  if (announced !== undefined && announced >= FORMAT_MIN) return undefined
  return `${name} is refused, because it runs Ashlar 0.4.0 or earlier. Upgrade it to 0.5.0 or later`
}

/** The error for a change to a format that the server could not read. */
export function formatRefusal(name: string, connected: boolean): ManagementError {
  if (connected) {
    return new ManagementError('PEER_REFUSED', `${name} runs an earlier release. Upgrade it first.`)
  }
  return new ManagementError(
    'PEER_UNREACHABLE',
    `${name} is down. All servers must be up for the first use of this feature.`,
  )
}
