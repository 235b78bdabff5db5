/** The pool's authority for clients, the secure volumes, and the clients that have credentials. */

import * as z from 'zod'
import { Format } from './format.ts'
import { Section } from './section.ts'

const clientRecord = z.object({
  name: z.string(),
  /** SHA-256 of its certificate. A name can be used again after a revocation; this cannot. */
  fingerprint: z.string(),
  /** Ids, which survive a rename and do not pass to a new volume of the same name. */
  volumes: z.array(z.string()),
  readOnly: z.boolean(),
  created: z.string(),
  expires: z.string(),
})
export type ClientRecord = z.infer<typeof clientRecord>

export const clientAccess = z.object({
  /** Signs the certificates for port 24007 and the bricks. No other port trusts it. */
  authority: z.object({ cert: z.string(), key: z.string() }).optional(),
  /** A volume's id, and the id of its `secure on`, which `secure off` records as a tombstone. */
  secured: z.array(z.object({ volume: z.string(), id: z.string() })),
  clients: z.array(clientRecord),
})
export type ClientAccess = z.infer<typeof clientAccess>

export const CLIENT_ACCESS = new Section(
  'clients',
  clientAccess,
  { secured: [], clients: [] },
  Format.FEATURES,
)

export function isSecure({ secured }: ClientAccess, volume: { readonly id: string }): boolean {
  return secured.some(each => each.volume === volume.id)
}

export function clientsOf(
  { clients }: ClientAccess,
  volume: { readonly id: string },
): ClientRecord[] {
  return clients.filter(client => client.volumes.includes(volume.id))
}
