/** How servers tell each other which format of the pool's state they read. */

import { ManagementError } from '@ashlar/contract'
import * as z from 'zod'
import { Format, FORMAT_MAX } from '../model/definition/format.ts'

/** Part of the replies to a probe and a heartbeat. Releases of format 1 send neither member. */
export const formatAnnouncement = z.object({
  format: z.number().int().optional(),
  /** Releases of format 2 send and read only this. */
  readsSections: z.boolean().optional(),
})

export const FORMAT_ANNOUNCEMENT = { format: FORMAT_MAX, readsSections: true } as const

export function announcedFormat(reply: z.infer<typeof formatAnnouncement>): number {
  return reply.format ?? (reply.readsSections === true ? Format.SECTIONS : Format.VOLUMES)
}

/** The error for a change to `format` that the server could not read. */
export function formatRefusal(name: string, connected: boolean, format: number): ManagementError {
  if (connected) {
    return new ManagementError('PEER_REFUSED', `${name} runs an earlier release. Upgrade it first.`)
  }
  const feature = format === Format.SECTIONS ? 'tokens, storage or the API' : 'this feature'
  return new ManagementError(
    'PEER_UNREACHABLE',
    `${name} is down. All servers must be up for the first use of ${feature}.`,
  )
}
