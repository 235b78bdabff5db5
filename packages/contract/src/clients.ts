/** Secure volumes, and the clients that the pool's authority has issued credentials to. */

import * as z from 'zod'
import { tagged } from './operation.ts'

export const CLIENT_LIMITS = {
  clients: 1024,
  volumesPerClient: 256,
  /** The default and maximum lifetime of credentials. */
  days: 3650,
} as const

const warnings = z.array(z.string()).optional()

export const createClientRequest = z.object({
  name: z.string().regex(/^\w[\w.@-]{0,63}$/, 'must be 1 to 64 letters, digits or . _ @ -'),
  volumes: z.array(z.string()).min(1).max(CLIENT_LIMITS.volumesPerClient),
  readOnly: z.boolean().default(false),
  days: z.number().int().min(1).max(CLIENT_LIMITS.days).default(CLIENT_LIMITS.days),
})
export type CreateClientRequest = z.infer<typeof createClientRequest>

export const clientView = z.object({
  name: z.string(),
  volumes: z.array(z.string()),
  readOnly: z.boolean(),
  created: z.iso.datetime(),
  expires: z.iso.datetime(),
})
export type ClientView = z.infer<typeof clientView>

export const createdClient = clientView.extend({
  /** The key, the certificate and the authority in PEM form. The pool does not store the key. */
  credentials: z.string(),
  warnings,
})
export type CreatedClient = z.infer<typeof createdClient>

/** The warnings name the servers and bricks that may still serve the client. */
export const revokedClient = clientView.extend({ warnings })
export type RevokedClient = z.infer<typeof revokedClient>

export const secureVolumeRequest = z.object({
  secure: z.boolean(),
  /** Cut off the connected clients that have no credentials for the volume. */
  force: z.boolean().default(false),
})
export type SecureVolumeRequest = z.infer<typeof secureVolumeRequest>

export const volumeSecurity = z.object({ name: z.string(), secure: z.boolean(), warnings })
export type VolumeSecurity = z.infer<typeof volumeSecurity>

export const renewClientRequest = createClientRequest.pick({ days: true })

export const clientAuthority = z.object({
  /** The name of the authority that issues credentials; null before its first use. */
  current: z.string().nullable(),
  /** The name of the authority that is still trusted until it is retired. */
  previous: z.string().nullable(),
  /** The clients that have no credentials of the current authority. */
  outdatedClients: z.array(z.string()),
  warnings,
})
export type ClientAuthority = z.infer<typeof clientAuthority>

export const clientAuthorityRequest = z.object({
  /** Retire the authority although some clients could not reconnect. A replacement ignores it. */
  force: z.boolean().default(false),
})

export const CLIENT_OPERATIONS = tagged('clients', {
  secureVolume: {
    method: 'POST',
    path: '/v1/volumes/:name/secure',
    summary: 'Encrypts a volume’s traffic and admits only its clients, or undoes that.',
    body: secureVolumeRequest,
    reply: volumeSecurity,
  },
  listClients: {
    method: 'GET',
    path: '/v1/clients',
    summary: 'The clients that have credentials.',
    access: 'read-only',
    reply: z.array(clientView),
  },
  createClient: {
    method: 'POST',
    path: '/v1/clients',
    summary: 'Issues credentials. Only this reply has the private key.',
    body: createClientRequest,
    status: 201,
    reply: createdClient,
  },
  renewClient: {
    method: 'POST',
    path: '/v1/clients/:name/renew',
    summary: 'Issues new credentials for a client. Its connections stay open.',
    body: renewClientRequest,
    reply: createdClient,
  },
  getClientAuthority: {
    method: 'GET',
    path: '/v1/client-authority',
    summary: 'The authorities of secure volumes, and the clients that need new credentials.',
    access: 'read-only',
    reply: clientAuthority,
  },
  replaceClientAuthority: {
    method: 'POST',
    path: '/v1/client-authority/replace',
    summary: 'Creates a new authority. The previous one stays trusted until it is retired.',
    body: clientAuthorityRequest,
    reply: clientAuthority,
  },
  retireClientAuthority: {
    method: 'POST',
    path: '/v1/client-authority/retire',
    summary: 'Ends the trust in the previous authority.',
    body: clientAuthorityRequest,
    reply: clientAuthority,
  },
  revokeClient: {
    method: 'DELETE',
    path: '/v1/clients/:name',
    summary: 'Revokes credentials, and disconnects their clients.',
    reply: revokedClient,
  },
})
