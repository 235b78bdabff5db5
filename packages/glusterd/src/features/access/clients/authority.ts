/**
 * `client authority`: replaces the authority of secure volumes in two steps. After `replace` the
 * servers accept the credentials of both, and present a chain that leads to both. New credentials
 * trust only the new one. `retire` ends the old one.
 */

import { X509Certificate } from 'node:crypto'
import { type ClientAuthority, ManagementError } from '@ashlar/contract'
import {
  CLIENT_ACCESS,
  type ClientAccess,
  isSecure,
} from '../../../model/definition/client-access.ts'
import { authorityId } from '../../../model/definition/tombstones.ts'
import { updateSection } from '../../../pool/sections.ts'
import {
  createBridge,
  createClientAuthority,
  type KeyPair,
} from '../../../pool/transport/certificates.ts'
import type { CommandContext } from '../../shared/command-context.ts'
import { grantedAccess, revoke } from '../../shared/revoke.ts'
import { SHARES } from '../../shares/records.ts'
import { WITHOUT_SERVER_QUORUM } from '../tokens.ts'
import { enforce, nameList } from './bricks.ts'

/** The pool's authority, which its first use creates. */
export async function requireAuthority({ pool }: CommandContext): Promise<KeyPair> {
  const known = CLIENT_ACCESS.read(pool.state.definition).authority
  if (known !== undefined) return known
  const created = await createClientAuthority(pool.env)
  const { authority = created } = await updateSection(pool, CLIENT_ACCESS, access => ({
    ...access,
    authority: access.authority ?? created,
  }))
  return authority
}

export function requireSameAuthority({ authority }: ClientAccess, used: KeyPair): void {
  if (authority?.cert !== used.cert)
    throw new ManagementError('BUSY', 'The authority has been replaced meanwhile. Try again.')
}

export function authorityStatus({ pool }: Pick<CommandContext, 'pool'>): ClientAuthority {
  const { authority, previous, clients } = pool.state.clientAccess
  return {
    current: nameOf(authority),
    previous: nameOf(previous),
    outdatedClients: clients.filter(({ outdated }) => outdated).map(({ name }) => name),
  }
}

export function replaceAuthority(context: CommandContext): Promise<ClientAuthority> {
  const { env, state, store } = context.pool
  return context.change(async () => {
    const { authority: old, previous: unretired } = CLIENT_ACCESS.read(state.definition)
    if (old === undefined) throw invalid('The pool has no authority for secure volumes yet.')
    if (unretired !== undefined)
      throw invalid("The authority is being replaced. Run 'gluster client authority retire' first.")
    const authority = await createClientAuthority(env)
    const previous = { cert: old.cert, bridge: await createBridge(old, authority) }
    await store.update(definition => {
      const access = CLIENT_ACCESS.read(definition)
      requireSameAuthority(access, old)
      const clients = access.clients.map(client => ({ ...client, outdated: true }))
      return CLIENT_ACCESS.write(definition, { ...access, authority, previous, clients })
    })
    return { ...authorityStatus(context), warnings: await enforce(context, []) }
  }, WITHOUT_SERVER_QUORUM)
}

export async function retireAuthority(
  context: CommandContext,
  force: boolean,
): Promise<ClientAuthority> {
  const { previous } = CLIENT_ACCESS.read(await grantedAccess(context))
  if (previous === undefined)
    throw invalid("There is no previous authority. Run 'gluster client authority replace' first.")
  const { outdatedClients } = authorityStatus(context)
  if (outdatedClients.length > 0 && !force) {
    throw invalid(
      `These clients could not connect again: ${nameList(outdatedClients)}. ` +
        "Give each a file from 'gluster client renew', revoke it, or use force.",
    )
  }
  const { definition, clientAccess } = context.pool.state
  const shares = SHARES.read(definition).filter(({ volumeId }) =>
    isSecure(clientAccess, { id: volumeId }),
  )
  if (shares.length > 0 && !force) {
    throw invalid(
      `These shares may have to reconnect to their bricks, which fails their running calls: ${nameList(shares.map(({ name }) => name))}. ` +
        'Use force at a quiet time.',
    )
  }
  const notices = await revoke(context, [authorityId(previous)])
  return { ...authorityStatus(context), warnings: [...notices, ...(await enforce(context, []))] }
}

function nameOf(authority: { readonly cert: string } | undefined): string | null {
  return authority === undefined
    ? null
    : new X509Certificate(authority.cert).subject.replace('CN=', '')
}

function invalid(message: string): ManagementError {
  return new ManagementError('REQUEST_INVALID', message)
}
