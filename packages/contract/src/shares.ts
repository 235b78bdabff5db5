/** Shares: volumes that a server offers through its Samba or NFS-Ganesha. */

import * as z from 'zod'
import { tagged } from './operation.ts'

export const SHARES_MAX = 128
/** Hosts, and users, of one share. */
const ADMITTED_MAX = 64

export const shareProtocol = z.enum(['smb', 'nfs'])
export type ShareProtocol = z.infer<typeof shareProtocol>

// Neither gateway's configuration can escape a character, so these schemas admit only plain text.

export const shareName = z
  .string()
  .regex(/^\w[\w.-]{0,79}$/, 'must be up to 80 letters, digits, dots, dashes and underscores')
  .refine(name => !/^(globals?|homes|printers)$/i.test(name), 'is reserved by Samba')

const host = z
  .union(
    [z.ipv4(), z.ipv6(), z.cidrv4(), z.cidrv6()],
    'must be an address, or a network such as 192.0.2.0/24',
  )
  // Ganesha would take it for every host.
  .refine(text => !/^[0.:]+(\/128)?$/.test(text), 'is not the address of a host')

const user = z
  .string()
  .max(256)
  .regex(/^@?([\w.-]+\\)?\w([\w. -]*[\w$])?$/, 'must be USER, DOMAIN\\USER or @GROUP')

const directory = z
  .string()
  .max(1024)
  .startsWith('/')
  .refine(
    path => !/\p{Cc}|\/\.\.?(\/|$)/u.test(path),
    "must not contain '.', '..' or a control character",
  )

export const shareRequest = z.strictObject({
  protocol: shareProtocol,
  /** Default: the volume's name. A share with this name and protocol is replaced. */
  name: shareName.optional(),
  /** Default: the share's present server, or else the one that gets the request. */
  server: z.string().min(1).max(255).optional(),
  directory: directory.default('/'),
  readOnly: z.boolean().default(false),
  /** NFS needs hosts. SMB needs hosts or users, and requires a password in either case. */
  hosts: z.array(host).max(ADMITTED_MAX).default([]),
  users: z.array(user).max(ADMITTED_MAX).default([]),
  /** NFS: a client's root acts as an anonymous user. */
  rootSquash: z.boolean().default(true),
})
export type ShareRequest = z.output<typeof shareRequest>

/** Without a name: all of the volume's shares of that protocol. */
export const unshareRequest = shareRequest.pick({ protocol: true, name: true })
export type UnshareRequest = z.output<typeof unshareRequest>

export const shareView = z.object({
  protocol: shareProtocol,
  name: z.string(),
  server: z.string(),
  directory: z.string(),
  readOnly: z.boolean(),
  hosts: z.array(z.string()),
  users: z.array(z.string()),
  rootSquash: z.boolean(),
  /** NFS: file handles outlast a reboot of the server, and a move to another. */
  lastingHandles: z.boolean(),
  online: z.boolean(),
  /** Why it is not online. */
  reason: z.string().optional(),
})
export type ShareView = z.infer<typeof shareView>

export const sharesView = z.object({
  volume: z.string(),
  shares: z.array(shareView),
  warnings: z.array(z.string()).optional(),
})
export type SharesView = z.infer<typeof sharesView>

export const SHARE_OPERATIONS = tagged('shares', {
  listShares: {
    method: 'GET',
    path: '/v1/volumes/:name/shares',
    summary: 'The SMB and NFS shares of a volume, and whether they are online.',
    access: 'read-only',
    query: z.object({ protocol: shareProtocol.optional() }),
    reply: sharesView,
  },
  setShare: {
    method: 'POST',
    path: '/v1/volumes/:name/shares',
    summary: 'Creates or replaces a share.',
    body: shareRequest,
    reply: sharesView,
  },
  removeShare: {
    method: 'POST',
    path: '/v1/volumes/:name/shares/remove',
    summary: 'Removes shares, and disconnects their clients.',
    body: unshareRequest,
    reply: sharesView,
  },
})
