/** Shares: volumes that a server offers through its Samba or NFS-Ganesha. */

import * as z from 'zod'
import { tagged } from './operation.ts'

export const SHARES_MAX = 128
/** Hosts, and users, of one share. */
export const ADMITTED_MAX = 64

export const shareProtocol = z.enum(['smb', 'nfs'])
export type ShareProtocol = z.infer<typeof shareProtocol>

/** Neither gateway's configuration can escape a character. A final `$` hides an SMB share. */
export const shareName = z
  .string()
  .regex(/^\w[\w.-]{0,79}\$?$/, 'must be up to 80 letters, digits, dots, dashes and underscores')

/** The server checks each entry, so that a refusal can quote it. */
const admitted = z.array(z.string().max(256)).max(ADMITTED_MAX).default([])

/** A request that omits one keeps the value of the share that it replaces. */
export const shareSwitches = z.object({
  /** NFS: requests must come from a port below 1024. On for a new share. */
  privilegedPorts: z.boolean().optional(),
  /** SMB: clients must encrypt. On for a new share of a secure volume. */
  encrypt: z.boolean().optional(),
  /** SMB: clients may cache files, and then miss the changes that do not pass through Samba. */
  leases: z.boolean().optional(),
  /** SMB: Samba's module for macOS, which stores resource forks of any size. On for a new share. */
  fruit: z.boolean().optional(),
  /** SMB: the bricks search for another spelling of a name, which limits names to 227 bytes. */
  nameSearch: z.boolean().optional(),
})
export type ShareSwitches = z.infer<typeof shareSwitches>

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
  hosts: admitted,
  users: admitted,
  /** NFS: a client's root acts as an anonymous user. */
  rootSquash: z.boolean().default(true),
  ...shareSwitches.shape,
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
  ...shareSwitches.shape,
  /** NFS: file handles outlast a reboot of the server, and a move to another. */
  lastingHandles: z.boolean(),
  online: z.boolean(),
  /** Why it is not online. */
  reason: z.string().optional(),
  /** Ways in which it is more open than its volume, and a grace period of its gateway. */
  notices: z.array(z.string()).optional(),
})
export type ShareView = z.infer<typeof shareView>

export type ShareAccess = Pick<ShareView, 'protocol' | 'name' | 'hosts' | 'users' | 'encrypt'>

/** True if it keeps the promise of a secure volume: clients authenticate, and the traffic is encrypted. */
export function isProtectedShare({ protocol, encrypt }: ShareAccess): boolean {
  return protocol === 'smb' && encrypt === true
}

/** One sentence on the clients that a share admits, whatever the rules of its volume. */
export function shareAccessText({ protocol, name, hosts, users, encrypt }: ShareAccess): string {
  if (protocol === 'nfs')
    return `The NFS share ${name} admits ${hosts.join(',')} without credentials, in cleartext.`
  const from = hosts.length > 0 ? ` from ${hosts.join(',')}` : ''
  const traffic = encrypt === true ? 'encrypted' : 'and allows cleartext'
  return `The SMB share ${name} admits ${users.join(',') || "Samba's users"}${from} with a password, ${traffic}.`
}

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
