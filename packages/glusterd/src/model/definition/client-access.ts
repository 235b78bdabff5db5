/** The pool's authority for clients, the secure volumes, and the clients that have credentials. */

import * as z from 'zod'
import type { Definition } from './definition.ts'
import { Section } from './section.ts'
import { authorityId } from './tombstones.ts'

const clientRecord = z.object({
  name: z.string(),
  /** SHA-256 of its certificate. A name can be used again after a revocation; this cannot. */
  fingerprint: z.string(),
  /** Those before `client renew`, oldest first. Its open connections may still use them. */
  earlier: z.array(z.string()).optional(),
  /** Its first fingerprint. A revocation names it, and so reaches any older copy of the record. */
  first: z.string().optional(),
  /** Its newest credentials are not of the current authority. */
  outdated: z.boolean().optional(),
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
  /** The authority that is being replaced. `bridge` is the current one's certificate, signed by it. */
  previous: z.object({ cert: z.string(), bridge: z.string() }).optional(),
  /** A volume's id, and the id of its `secure on`, which `secure off` records as a tombstone. */
  secured: z.array(z.object({ volume: z.string(), id: z.string() })),
  clients: z.array(clientRecord),
})
export type ClientAccess = z.infer<typeof clientAccess>

export const CLIENT_ACCESS = new Section('clients', clientAccess, { secured: [], clients: [] })

export function isSecure({ secured }: ClientAccess, volume: { readonly id: string }): boolean {
  return secured.some(each => each.volume === volume.id)
}

export function clientsOf(
  { clients }: ClientAccess,
  volume: { readonly id: string },
): ClientRecord[] {
  return clients.filter(client => client.volumes.includes(volume.id))
}

export function fingerprintsOf({ fingerprint, earlier = [] }: ClientRecord): string[] {
  return [...earlier, fingerprint]
}

/** Removes the clients and the authorities that have any of the ids. */
export function withoutClients(definition: Definition, ids: readonly string[]): Definition {
  const before = CLIENT_ACCESS.read(definition)
  const { authority, previous } = before
  const clients = before.clients.filter(each => !revocationIdsOf(each).some(id => ids.includes(id)))
  let access = clients.length === before.clients.length ? before : { ...before, clients }
  if (previous !== undefined && ids.includes(authorityId(previous)))
    access = { ...access, previous: undefined }
  // A recovery has brought a retired authority back.
  if (authority !== undefined && ids.includes(authorityId(authority)))
    access = {
      secured: access.secured,
      clients: clients.map(each => ({ ...each, outdated: true })),
    }
  return access === before ? definition : CLIENT_ACCESS.write(definition, access)
}

export function revocationIdsOf(record: ClientRecord): string[] {
  return [...new Set([record.first ?? record.fingerprint, ...fingerprintsOf(record)])]
}
