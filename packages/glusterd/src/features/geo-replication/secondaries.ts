/** Secondaries: the commands on a secondary's own pool, and the request by which a primary attaches. */

import { opendir } from 'node:fs/promises'
import {
  type GeoAttachment,
  type GeoAttachRequest,
  type GeoInvitation,
  type GeoSecondary,
  ManagementError,
  SNAPSHOT_NAME_LENGTH_MAX,
} from '@ashlar/contract'
import { ROOT_GFID } from '@ashlar/core'
import { isReplicatedName } from '@ashlar/services'
import type { Definition } from '../../model/definition/definition.ts'
import {
  GEO_SECONDARIES,
  type Secondary,
  secondaryOf,
  sessionsOf,
} from '../../model/definition/geo-replication.ts'
import { snapshotNamed, snapshotsOf } from '../../model/definition/snapshot.ts'
import { withTombstones } from '../../model/definition/tombstones.ts'
import { serversOf, type Volume } from '../../model/volume/volume.ts'
import { PROMPT_MS_MAX } from '../../pool/peer-link.ts'
import { apiStatus } from '../access/commands.ts'
import { hashOf } from '../access/tokens.ts'
import { type Occurrence, occurrence } from '../events/catalog.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { grantedAccess, revoke } from '../shared/revoke.ts'
import type { SnapshotsFeature } from '../snapshots/index.ts'
import { obstacleOf, spaceWarnings } from './failback-check.ts'
import { withHold, withReadOnly } from './failback-plans.ts'
import type { Failbacks } from './failbacks.ts'
import { invitationText } from './pairing.ts'
import { GEO_FIRST_ENTRY } from './procedures.ts'
import type { Rollback } from './rollback.ts'

const TOKEN_BYTES = 32
const EPOCH_BYTES = 8
const HOSTS_MAX = 16
/** The part of a snapshot's id that makes a reused name unique. */
const ID_PREFIX_LENGTH = 8

/** Leaves room for the prefix and the timestamp. */
const NAME_LENGTH_MAX = 200

export type TakeSnapshot = SnapshotsFeature['commands']['create']

export class Secondaries {
  readonly #context: CommandContext
  readonly #record: (occurrences: readonly Occurrence[]) => void
  readonly #takeSnapshot: TakeSnapshot
  readonly #failbacks: Failbacks
  readonly #rollback: Rollback

  constructor(
    context: CommandContext,
    record: (occurrences: readonly Occurrence[]) => void,
    takeSnapshot: TakeSnapshot,
    failbacks: Failbacks,
    rollback: Rollback,
  ) {
    this.#rollback = rollback
    this.#failbacks = failbacks
    this.#context = context
    this.#record = record
    this.#takeSnapshot = takeSnapshot
  }

  list(): GeoSecondary[] {
    const { state } = this.#context.pool
    return state.volumes().flatMap(volume => {
      const secondary = secondaryOf(state.definition, volume)
      return secondary === undefined ? [] : [viewOf(volume, secondary)]
    })
  }

  /** The volume that the token in an `Authorization` header is for. Throws if there is none. */
  authenticate(authorization: string | undefined): { volume: Volume; secondary: Secondary } {
    const { state, revocations } = this.#context.pool
    const hash = hashOf(/^Bearer +(\S+)$/i.exec(authorization ?? '')?.[1] ?? '')
    const secondary = GEO_SECONDARIES.read(revocations.enforced).find(each => each.hash === hash)
    const volume = state.volumes().find(({ id }) => id === secondary?.volumeId)
    if (secondary === undefined || volume === undefined)
      throw new ManagementError(
        'UNAUTHENTICATED',
        "The invitation has been replaced or revoked. Run 'invite' and 'accept' again",
      )
    if (secondary.state === 'promoted')
      throw new ManagementError(
        'GEO_REPLICATION_PROMOTED',
        `Volume ${volume.name} has been promoted`,
      )
    if (volume.status !== 'started')
      throw new ManagementError('VOLUME_NOT_STARTED', `Volume ${volume.name} is not started`)
    return { volume, secondary }
  }

  async invite(name: string): Promise<GeoInvitation> {
    const context = this.#context
    const volume = context.find(name)
    const api = await apiStatus(context)
    if (!api.enabled)
      throw refused("A primary sends to the API's port. Run 'gluster api enable' first.")
    const token = context.pool.env.random.bytes(TOKEN_BYTES).toString('hex')
    await this.#change(name, earlier => ({
      volumeId: volume.id,
      hash: hashOf(token),
      state: earlier?.state === 'receiving' ? 'receiving' : 'invited',
      primary: earlier?.state === 'receiving' ? earlier.primary : null,
      epoch: earlier?.state === 'receiving' ? earlier.epoch : this.#newEpoch(),
    }))
    const own = serversOf(volume.bricks)
    const hosts = api.servers
      .filter(({ id }) => own.includes(id))
      .map(({ url }) => new URL(url).hostname.replace(/^\[|\]$/g, ''))
      .filter(host => host !== 'localhost')
    const { port, authority } = api
    const pairing = { volume: name, volumeId: volume.id, port, authority, token }
    return { token: invitationText({ ...pairing, hosts: hosts.slice(0, HOSTS_MAX) }) }
  }

  async revoke(name: string): Promise<GeoSecondary> {
    const context = this.#context
    const definition = await grantedAccess(context)
    const volume = context.find(name)
    const secondary = required(name, secondaryOf(definition, volume))
    const notices = secondary.hash === null ? [] : await revoke(context, [secondary.hash])
    const { warnings } = await context.apply()
    return { ...viewOf(volume, secondary), warnings: [...notices, ...warnings] }
  }

  /** The receivers have exited, and their transfers are rolled back, before any client can write. */
  async promote(name: string, force: boolean): Promise<GeoSecondary> {
    await this.#change(name, earlier => {
      if (required(name, earlier).state === 'invited') throw notSecondary(name)
      const unfinished = earlier?.state === 'receiving' || earlier?.unfinished
      return { ...required(name, earlier), state: 'promoted', unfinished }
    })
    const notices = await this.#rollback.run(this.#context.find(name), force)
    const view = await this.#change(
      name,
      earlier => {
        if (required(name, earlier).state !== 'promoted')
          throw refused(`Volume ${name} has invited a primary meanwhile.`)
        return { ...required(name, earlier), epoch: this.#newEpoch(), unfinished: undefined }
      },
      next => this.#withReadOnly(next, name, undefined),
    )
    this.#record([occurrence('GEOREP_PROMOTE', name, { volume: name })])
    return { ...view, warnings: [...notices, ...(view.warnings ?? [])] }
  }

  async attach(
    authorization: string | undefined,
    request: GeoAttachRequest,
  ): Promise<GeoAttachment> {
    const { volume, secondary } = this.authenticate(authorization)
    const { primary, force, failback } = request
    const { name } = volume
    const reverse = sessionsOf(this.#context.pool.state.definition, volume).some(
      ({ pairing }) => pairing.volumeId === primary.id,
    )
    if (primary.id === volume.id) throw refused('A volume cannot be its own secondary.')
    if (reverse && !failback)
      throw refused(
        `Volume ${name} is the primary of ${primary.name}. Use failback to reverse the session.`,
      )
    if (failback && !reverse && !force)
      throw refused(
        `Volume ${name} has no session to ${primary.name}. Use force to overwrite it anyway.`,
      )
    if (secondary.primary !== null && secondary.primary.id !== primary.id && !force)
      throw refused(
        `Volume ${name} is the secondary of ${secondary.primary.name}. Use force to replace that primary.`,
      )
    if (!failback && !force) await this.#requireEmpty(volume)
    const { env, state } = this.#context.pool
    let displaced: string | undefined
    let token: string | undefined
    const receive = (earlier: Secondary | undefined): Secondary => {
      // The volume may have been promoted, or invited again, during the snapshot.
      this.authenticate(authorization)
      const before = required(name, earlier)
      displaced = before.primary?.id === primary.id ? undefined : before.primary?.name
      // The displaced primary may hold the same invitation, and would overwrite this one's files.
      const renews = displaced !== undefined && request.acceptsToken === true
      token = renews ? env.random.bytes(TOKEN_BYTES).toString('hex') : undefined
      return {
        ...before,
        hash: token === undefined ? before.hash : hashOf(token),
        state: 'receiving',
        primary,
      }
    }
    const view = failback
      ? await this.#failBack(volume, request, receive)
      : await this.#change(name, receive, next => this.#withReadOnly(next, name, 'on'))
    if (displaced !== undefined)
      view.warnings?.push(
        token === undefined
          ? `If ${displaced} has the same invitation, it can still write to ${name}. Run 'invite' and 'accept' again.`
          : `The previous primary, ${displaced}, is shut out. The invitation cannot be used again.`,
      )
    return { ...view, token, secure: state.securityOf(volume) !== undefined }
  }

  /** A repeated request finds its snapshot by the primary's `id`, because the primary can reuse a name. */
  async snapshot(
    authorization: string | undefined,
    name: string,
    id: string,
  ): Promise<GeoSecondary> {
    const { volume, secondary } = this.authenticate(authorization)
    if (secondary.state !== 'receiving') throw notSecondary(volume.name)
    const { definition } = this.#context.pool.state
    const earlier = snapshotsOf(definition, volume).find(each =>
      each.description.endsWith(`(${id})`),
    )
    if (earlier?.state === 'ready') return viewOf(volume, secondary)
    const plain = `${volume.name}-${name.replaceAll('.', '-')}`.slice(0, SNAPSHOT_NAME_LENGTH_MAX)
    const suffix = `-${id.slice(0, ID_PREFIX_LENGTH)}`
    const unique = plain.slice(0, SNAPSHOT_NAME_LENGTH_MAX - suffix.length) + suffix
    await this.#takeSnapshot(volume.name, {
      name: earlier?.name ?? (snapshotNamed(definition, plain) === undefined ? plain : unique),
      description: `The snapshot ${name} of ${secondary.primary?.name} (${id})`,
    })
    return viewOf(volume, secondary)
  }

  async firstEntry(name: string): Promise<string | null> {
    for (const { path } of this.#context.pool.state.localBricks(this.#context.find(name)))
      for await (const entry of await opendir(path))
        if (isReplicatedName(ROOT_GFID, entry.name) && entry.name !== '.trashcan') return entry.name
    return null
  }

  /** Stops the old direction, shuts out the clients, and takes a snapshot of what is about to be overwritten. */
  async #failBack(
    volume: Volume,
    request: GeoAttachRequest,
    receive: (earlier: Secondary | undefined) => Secondary,
  ): Promise<GeoSecondary> {
    const failbacks = this.#failbacks
    const { name } = volume
    const entry = await failbacks.survey(volume)
    const obstacle = request.force ? undefined : await obstacleOf(this.#context, volume, entry)
    if (obstacle !== undefined) throw noSnapshot(name, obstacle)
    return await failbacks.run(
      name,
      (definition, latest, failback) => withHold(definition, latest, request.primary.id, failback),
      async id => {
        const notices = await this.#preserve(volume, request)
        const view = await this.#change(name, receive, next =>
          this.#withReadOnly(failbacks.withCompleted(next, id), name, 'on'),
        )
        const warnings = [
          ...notices,
          ...spaceWarnings(entry, request.usedBytes),
          ...(view.warnings ?? []),
        ]
        return { ...view, warnings }
      },
    )
  }

  async #preserve({ name }: Volume, { primary, force }: GeoAttachRequest): Promise<string[]> {
    try {
      const description = `Before the failback from ${primary.name}`
      const order = {
        name: `${name.slice(0, NAME_LENGTH_MAX)}-before-failback`,
        timestamp: true,
        description,
      }
      const snapshot = await this.#failbacks.withinDeadline(signal =>
        this.#takeSnapshot(name, { ...order, signal }),
      )
      return [
        `The snapshot ${snapshot.name} holds the previous state of ${name}.`,
        ...(snapshot.warnings ?? []),
      ]
    } catch (error) {
      if (!(error instanceof ManagementError)) throw error
      if (force) return [`No snapshot holds the previous state of ${name}: ${error.message}`]
      throw noSnapshot(name, error.message)
    }
  }

  async #requireEmpty(volume: Volume): Promise<void> {
    const context = this.#context
    const request = () => ({ volume: volume.name })
    for (const { server, reply } of await context.callAll(
      serversOf(volume.bricks),
      GEO_FIRST_ENTRY,
      request,
      PROMPT_MS_MAX,
    )) {
      if (reply === undefined)
        throw refused(
          `${context.pool.publicNameOf(server)} is unreachable, so ${volume.name} may not be empty. Use force to overwrite it.`,
        )
      if (reply.name !== null)
        throw refused(
          `Volume ${volume.name} is not empty. With force, whatever the primary lacks is deleted from it.`,
        )
    }
  }

  /** `also` adds to the commit. A replaced invitation stays revoked after a recovery. */
  #change(
    name: string,
    plan: (earlier: Secondary | undefined) => Secondary,
    also = (next: Definition): Definition => next,
  ): Promise<GeoSecondary> {
    const context = this.#context
    const change = async (): Promise<GeoSecondary> => {
      const after = await context.pool.store.update(definition => {
        const volume = context.find(name)
        const ids = new Set([...definition.volumes.values()].map(({ id }) => id))
        const others = GEO_SECONDARIES.read(definition).filter(
          ({ volumeId }) => volumeId !== volume.id && ids.has(volumeId),
        )
        const earlier = secondaryOf(definition, volume)
        const planned = plan(earlier)
        const next = GEO_SECONDARIES.write(definition, [...others, planned])
        const hash = earlier?.hash ?? null
        return also(hash === null || hash === planned.hash ? next : withTombstones(next, [hash]))
      })
      const { warnings } = await context.apply()
      const volume = context.find(name)
      return { ...viewOf(volume, secondaryOf(after, volume) as Secondary), warnings: [...warnings] }
    }
    return context.change(change)
  }

  #newEpoch(): string {
    return this.#context.pool.env.random.bytes(EPOCH_BYTES).toString('hex')
  }

  #withReadOnly(definition: Definition, name: string, value: string | undefined): Definition {
    this.#context.requireIdle(definition, name)
    return withReadOnly(definition, this.#context.find(name), value)
  }
}

function viewOf({ name }: Volume, { state, primary, unfinished }: Secondary): GeoSecondary {
  return { volume: name, state, primary: primary?.name ?? null, ...(unfinished && { unfinished }) }
}

export function refused(message: string): ManagementError {
  return new ManagementError('GEO_REPLICATION_REFUSED', message)
}

function noSnapshot(name: string, reason: string): ManagementError {
  return refused(
    `No snapshot can be taken of ${name}: ${reason}. Use force to overwrite it without one.`,
  )
}

function notSecondary(name: string): ManagementError {
  return refused(`Volume ${name} is not a secondary.`)
}

function required(name: string, secondary: Secondary | undefined): Secondary {
  if (secondary === undefined) throw notSecondary(name)
  return secondary
}
