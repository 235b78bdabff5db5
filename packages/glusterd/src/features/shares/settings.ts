/** Turns a request into the settings of a share. */

import { posix } from 'node:path'
import {
  ManagementError,
  type ShareProtocol,
  type ShareRequest,
  type ShareSwitches,
  shareName,
} from '@ashlar/contract'
import { parseHosts, parseUsers } from './admitted.ts'
import type { Share, ShareSettings } from './records.ts'

const SAMBA_NAMES = /^(globals?|homes|printers|ipc\$|admin\$)$/i

export interface Surroundings {
  /** The share that the request replaces. */
  readonly previous: Share | undefined
  readonly secureVolume: boolean
  readonly resolve: (host: string) => Promise<string[]>
}

export interface Requested {
  readonly settings: Omit<ShareSettings, 'serverId' | 'volumeId'>
  readonly notices: string[]
}

/** Throws REQUEST_INVALID. */
export async function settingsFor(
  request: ShareRequest,
  name: string,
  surroundings: Surroundings,
): Promise<Requested> {
  const { protocol, readOnly, rootSquash } = request
  const users = parseUsers(request.users)
  const { hosts, notices } = await parseHosts(request.hosts, surroundings.resolve)
  const fault =
    nameFault(protocol, name) ??
    protocolFault({ ...request, hosts, users }) ??
    blankFault('hosts', request.hosts, hosts) ??
    blankFault('users', request.users, users)
  if (fault !== undefined) throw new ManagementError('REQUEST_INVALID', fault)
  const directory = posix.resolve(request.directory)
  const switches = switchesFor(request, surroundings)
  return {
    settings: { protocol, name, directory, readOnly, hosts, users, rootSquash, ...switches },
    notices,
  }
}

/** An omitted switch keeps its value, so that a repeated command locks no client out. */
function switchesFor(
  request: ShareRequest,
  { previous, secureVolume }: Surroundings,
): ShareSwitches {
  const value = (key: keyof ShareSwitches, initial: boolean): boolean =>
    request[key] ?? (previous === undefined ? initial : previous[key] === true)
  if (request.protocol === 'nfs') return { privilegedPorts: value('privilegedPorts', true) }
  return {
    encrypt: value('encrypt', secureVolume),
    leases: value('leases', false),
    fruit: value('fruit', true),
    nameSearch: value('nameSearch', false),
  }
}

function nameFault(protocol: ShareProtocol, name: string): string | undefined {
  if (!shareName.safeParse(name).success) return `A share cannot be named ${name}: give it a name`
  if (protocol === 'nfs')
    return name.endsWith('$') ? `Only an SMB share can be hidden, as ${name} would be` : undefined
  return SAMBA_NAMES.test(name) ? `The name ${name} is reserved by Samba` : undefined
}

/** An unset variable in a script must not open the share: without a list, SMB admits all. */
function blankFault(
  list: string,
  given: readonly string[],
  parsed: readonly string[],
): string | undefined {
  const isBlank = given.length > 0 && parsed.length === 0
  return isBlank ? `The list of ${list} is empty. To admit all ${list}, leave it out` : undefined
}

function protocolFault(request: ShareRequest): string | undefined {
  const { protocol, hosts, users, encrypt, leases, fruit, nameSearch } = request
  if (protocol === 'nfs') {
    if (users.length > 0) return 'NFS admits hosts, not users'
    if ([encrypt, leases, fruit, nameSearch].includes(true))
      return 'Only SMB has encryption, leases, fruit and the name search'
    const narrow = hosts.find(each => /\/(?!128)\d{3}$/.test(each))
    if (narrow !== undefined)
      return `NFS-Ganesha cannot read the prefix of ${narrow}: name its addresses`
    return hosts.length === 0 ? 'Name the hosts that may use the share' : undefined
  }
  if (!request.rootSquash) return 'Only NFS squashes root'
  if (request.privilegedPorts === true) return 'Only NFS requires privileged ports'
  return hosts.length + users.length === 0
    ? 'Name the users or hosts that may use the share'
    : undefined
}
