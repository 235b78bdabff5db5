/** Callers: how far glusterd trusts a connection to its management port. */

import { isPrivilegedPort, type ServerConnection } from '@ashlar/transport'
import type { PeerLinks } from '../../pool/peer-links.ts'
import { isLocalAddress } from '../../system/addresses.ts'
import { socketOwner } from '../../system/socket-owner.ts'

export function isPoolClient({ certificate }: ServerConnection): boolean {
  return certificate?.poolRole === 'client'
}

export class Callers {
  readonly #links: Pick<PeerLinks, 'isMemberAddress'>
  readonly #owners = new WeakMap<ServerConnection, number | undefined>()

  constructor(links: Pick<PeerLinks, 'isMemberAddress'>) {
    this.#links = links
  }

  /** True for a process of any user on a server of the pool. */
  isOnServer(connection: ServerConnection): boolean {
    const { remote } = connection
    if (isPoolClient(connection)) return false
    return isLocal(connection) || ('host' in remote && this.#links.isMemberAddress(remote.host))
  }

  /** True for a process of root on any server, or of glusterd's own user on this one. */
  isOperator(connection: ServerConnection): boolean {
    if (!this.isOnServer(connection)) return false
    const { remote, local, certificate } = connection
    // The modes of the socket file and of the server's credentials admit no other user.
    if ('path' in remote || certificate?.poolRole === 'server') return true
    if (isPrivilegedPort(remote.port)) return true
    if ('path' in local || !isLocalAddress(remote.host)) return false
    const owner = this.#owners.getOrInsertComputed(connection, () => socketOwner(remote, local))
    return owner !== undefined && (owner === 0 || owner === process.getuid?.())
  }

  /** True if the caller may speak for a brick of this server. */
  isLocalOperator(connection: ServerConnection): boolean {
    return isLocal(connection) && this.isOperator(connection)
  }
}

function isLocal({ remote }: ServerConnection): boolean {
  return 'path' in remote || isLocalAddress(remote.host)
}
