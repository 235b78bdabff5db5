/** `gluster volume share`. */

import { posix } from 'node:path'
import {
  ManagementError,
  type ShareProtocol,
  type ShareRequest,
  type SharesView,
  type ShareView,
  shareName,
  type UnshareRequest,
} from '@ashlar/contract'
import { isOn } from '../../model/volgen/switches.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { updateSection } from '../../pool/sections.ts'
import type { ReplyOf } from '../../pool/transport/procedure.ts'
import { type Occurrence, occurrence } from '../events/catalog.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { SHARE_CHECK, SHARE_STATE } from './procedures.ts'
import { eventValues, SHARES, type Share, shareKey, withoutShare, withShare } from './records.ts'

/** Longer than a server waits for the status of a mount. */
const REPLY_MS_MAX = 15_000
/** Longer than a mount waits for its bricks. */
const START_MS_MAX = 90_000

export class ShareCommands {
  readonly #context: CommandContext
  readonly #record: (occurrences: readonly Occurrence[]) => void

  constructor(context: CommandContext, record: (occurrences: readonly Occurrence[]) => void) {
    this.#context = context
    this.#record = record
  }

  async list(name: string, protocol: ShareProtocol | undefined): Promise<SharesView> {
    const volume = this.#context.find(name)
    const shares = this.#sharesOf(volume, protocol).map(share => this.#view(volume, share))
    return { volume: name, shares: await Promise.all(shares) }
  }

  /** Rolls the change back if the share cannot be mounted, as when its directory does not exist. */
  set(volumeName: string, request: ShareRequest): Promise<SharesView> {
    const context = this.#context
    const { pool } = context
    const { server, name = volumeName, ...settings } = request
    const { protocol } = request
    const key = shareKey({ protocol, name })
    return context.change(async () => {
      const volume = context.find(volumeName)
      const fault = requestFault(request, name)
      if (fault !== undefined) throw new ManagementError('REQUEST_INVALID', fault)
      if (volume.status !== 'started')
        throw new ManagementError('VOLUME_NOT_STARTED', `Volume ${volumeName} is not started`)
      const previous = this.#sharesOf(volume, protocol).filter(each => shareKey(each) === key)
      const serverId = await this.#serverId(server, previous[0])
      const restart = await this.#check(serverId, protocol, name)
      const directory = posix.resolve(request.directory)
      const shares = await updateSection(pool, SHARES, all =>
        withShare(all, { ...settings, name, directory, serverId, volumeId: volume.id }),
      )
      const share = shares.find(each => shareKey(each) === key) as Share
      const applied = await context.apply()
      const { mountFailure } = await this.#state(share, true)
      if (mountFailure !== undefined) {
        await updateSection(pool, SHARES, all => [...withoutShare(all, key), ...previous])
        await context.apply()
        throw new ManagementError('SHARE_REFUSED', `The share cannot be mounted: ${mountFailure}`)
      }
      this.#record([occurrence('SHARE_ON', volumeName, eventValues(share, volumeName))])
      const warnings = [...applied.warnings, ...noticesFor(volume, share, restart)]
      return { ...(await this.list(volumeName, protocol)), warnings }
    })
  }

  remove(volumeName: string, { protocol, name }: UnshareRequest): Promise<SharesView> {
    const context = this.#context
    return context.change(async () => {
      const removed = this.#sharesOf(context.find(volumeName), protocol).filter(
        each => name === undefined || shareKey(each) === shareKey({ protocol, name }),
      )
      if (removed.length === 0)
        throw new ManagementError('SHARE_NOT_FOUND', `Volume ${volumeName} has no such share`)
      const keys = new Set(removed.map(shareKey))
      await updateSection(context.pool, SHARES, all =>
        all.filter(each => !keys.has(shareKey(each))),
      )
      const { warnings } = await context.apply()
      this.#record(
        removed.map(each => occurrence('SHARE_OFF', volumeName, eventValues(each, volumeName))),
      )
      return { ...(await this.list(volumeName, protocol)), warnings: [...warnings] }
    })
  }

  #sharesOf({ id }: Volume, protocol: ShareProtocol | undefined): Share[] {
    return SHARES.read(this.#context.pool.state.definition).filter(
      each => each.volumeId === id && each.protocol === (protocol ?? each.protocol),
    )
  }

  async #serverId(host: string | undefined, previous: Share | undefined): Promise<string> {
    const { hosts, state } = this.#context.pool
    if (host === undefined) return previous?.serverId ?? state.serverId
    const id = await hosts.serverOf(host)
    if (id === undefined) throw new ManagementError('HOST_UNKNOWN', `${host} is not in the pool`)
    return id
  }

  async #check(serverId: string, protocol: ShareProtocol, name: string): Promise<boolean> {
    const context = this.#context
    const [outcome] = await context.callAll(
      [serverId],
      SHARE_CHECK,
      () => ({ protocol, name }),
      REPLY_MS_MAX,
    )
    if (outcome?.reply !== undefined) return outcome.reply.restart
    const code = outcome?.error instanceof ManagementError ? outcome.error.code : 'PEER_UNREACHABLE'
    throw new ManagementError(code, `${context.pool.nameOf(serverId)}: ${outcome?.error.message}`)
  }

  async #state(share: Share, settle: boolean): Promise<ReplyOf<typeof SHARE_STATE>> {
    const request = { key: shareKey(share), settle }
    const ms = settle ? START_MS_MAX : REPLY_MS_MAX
    const [outcome] = await this.#context.callAll([share.serverId], SHARE_STATE, () => request, ms)
    return outcome?.reply ?? { reason: 'Its server does not reply.' }
  }

  async #view(volume: Volume, share: Share): Promise<ShareView> {
    const {
      volumeId: _volume,
      exportId: _export,
      withdrawals: _count,
      serverId,
      ...settings
    } = share
    const { reason } =
      volume.status === 'started'
        ? await this.#state(share, false)
        : { reason: 'The volume is not started.' }
    const { pool } = this.#context
    // Clients need a name other than `localhost`.
    const server =
      volume.bricks.find(({ peer }) => peer === serverId)?.hostname ??
      pool.state.definition.peers.get(serverId)?.hostnames[0] ??
      pool.nameOf(serverId)
    return { ...settings, server, online: reason === undefined, reason }
  }
}

function requestFault(
  { protocol, hosts, users, rootSquash }: ShareRequest,
  name: string,
): string | undefined {
  if (!shareName.safeParse(name).success) return `A share cannot be named ${name}: give it a name`
  if (protocol === 'nfs') {
    if (users.length > 0) return 'NFS admits hosts, not users'
    const narrow = hosts.find(each => /\/(?!128)\d{3}$/.test(each))
    if (narrow !== undefined)
      return `NFS-Ganesha cannot read the prefix of ${narrow}: name its addresses`
    return hosts.length === 0 ? 'Name the hosts that may use the share' : undefined
  }
  if (!rootSquash) return 'Only NFS squashes root'
  return hosts.length + users.length === 0
    ? 'Name the users or hosts that may use the share'
    : undefined
}

function noticesFor(volume: Volume, share: Share, restart: boolean): string[] {
  const notices: string[] = []
  const nfs = share.protocol === 'nfs'
  if (!nfs && !isOn(volume.options, 'features.uss'))
    notices.push(`For Previous Versions: gluster volume set ${volume.name} features.uss on`)
  if (nfs && isOn(volume.options, 'server.root-squash'))
    notices.push(
      'NFS-Ganesha opens files as root, so server.root-squash can deny clients their own files',
    )
  if (nfs && restart)
    notices.push(
      "NFS-Ganesha reads its global settings at its start: run 'systemctl restart nfs-ganesha' once on the share's server",
    )
  if (nfs && !share.lastingHandles)
    notices.push(
      "Only a server's first NFS share has lasting handles. The clients of this one must mount again when its server or its volume has restarted",
    )
  return notices
}
