/** `gluster volume share`. */

import {
  ManagementError,
  type ShareProtocol,
  type ShareRequest,
  type SharesView,
  type ShareView,
  type UnshareRequest,
} from '@ashlar/contract'
import { isSecure } from '../../model/definition/client-access.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { updateSection } from '../../pool/sections.ts'
import type { ReplyOf } from '../../pool/transport/procedure.ts'
import { type Occurrence, occurrence } from '../events/catalog.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { exposuresOf, setupNotices } from './notices.ts'
import { SHARE_CHECK, SHARE_STATE } from './procedures.ts'
import {
  eventValues,
  SHARES,
  type Share,
  shareKey,
  sharesOf,
  withoutShare,
  withShare,
} from './records.ts'
import { settingsFor } from './settings.ts'

/** Longer than a server waits for the probe of a mount. */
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

  /** The share's server first tries the new settings, so that a refusal disturbs no client. */
  set(volumeName: string, request: ShareRequest): Promise<SharesView> {
    const context = this.#context
    const { pool } = context
    const { protocol, name = volumeName } = request
    const key = shareKey({ protocol, name })
    const hasKey = (each: Share): boolean => shareKey(each) === key
    return context.change(async () => {
      const volume = context.find(volumeName)
      const previous = this.#sharesOf(volume, protocol).find(hasKey)
      const secureVolume = isSecure(pool.state.clientAccess, volume)
      const resolve = (host: string): Promise<string[]> => pool.hosts.resolve(host)
      const requested = await settingsFor(request, name, { previous, secureVolume, resolve })
      if (volume.status !== 'started')
        throw new ManagementError('VOLUME_NOT_STARTED', `Volume ${volumeName} is not started`)
      const serverId = await this.#serverId(request.server, previous)
      const plan = (all: readonly Share[]): Share[] =>
        withShare(all, { ...requested.settings, serverId, volumeId: volume.id })
      const checked = await this.#check(
        plan(SHARES.read(pool.state.definition)).find(hasKey) as Share,
      )
      const share = (await updateSection(pool, SHARES, plan)).find(hasKey) as Share
      const applied = await context.apply()
      await this.#confirm(share, previous)
      this.#record([occurrence('SHARE_ON', volumeName, eventValues(share, volumeName))])
      const warnings = [
        ...applied.warnings,
        ...requested.notices,
        ...(checked.notices ?? []),
        ...exposuresOf(share, volume, secureVolume),
        ...setupNotices(share, volume, checked.restart),
      ]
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

  #sharesOf(volume: Volume, protocol: ShareProtocol | undefined): Share[] {
    return sharesOf(this.#context.pool.state.definition, volume).filter(
      each => each.protocol === (protocol ?? each.protocol),
    )
  }

  async #serverId(host: string | undefined, previous: Share | undefined): Promise<string> {
    const { hosts, state } = this.#context.pool
    if (host === undefined) return previous?.serverId ?? state.serverId
    const id = await hosts.serverOf(host)
    if (id === undefined) throw new ManagementError('HOST_UNKNOWN', `${host} is not in the pool`)
    return id
  }

  async #check(share: Share): Promise<ReplyOf<typeof SHARE_CHECK>> {
    const context = this.#context
    const { serverId, protocol, name } = share
    const request = { protocol, name, share }
    const [outcome] = await context.callAll([serverId], SHARE_CHECK, () => request, START_MS_MAX)
    if (outcome?.reply !== undefined) return outcome.reply
    const code = outcome?.error instanceof ManagementError ? outcome.error.code : 'PEER_UNREACHABLE'
    throw new ManagementError(code, `${context.pool.nameOf(serverId)}: ${outcome?.error.message}`)
  }

  /** Restores `previous` if the mount fails in spite of the check, as when its directory has just been deleted. */
  async #confirm(share: Share, previous: Share | undefined): Promise<void> {
    const { mountFailure } = await this.#state(share, true)
    if (mountFailure === undefined) return
    await updateSection(this.#context.pool, SHARES, all =>
      withoutShare(all, shareKey(share)).concat(previous ?? []),
    )
    await this.#context.apply()
    throw new ManagementError('SHARE_REFUSED', `The share cannot be mounted: ${mountFailure}`)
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
    const { reason, notices = [] }: ReplyOf<typeof SHARE_STATE> =
      volume.status === 'started'
        ? await this.#state(share, false)
        : { reason: 'The volume is not started.' }
    const { pool } = this.#context
    // Clients need a name other than `localhost`.
    const server =
      volume.bricks.find(({ peer }) => peer === serverId)?.hostname ??
      pool.state.definition.peers.get(serverId)?.hostnames[0] ??
      pool.nameOf(serverId)
    const exposures = exposuresOf(share, volume, isSecure(pool.state.clientAccess, volume))
    const online = reason === undefined
    return { ...settings, server, online, reason, notices: [...exposures, ...notices] }
  }
}
