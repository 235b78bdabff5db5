/**
 * CommandContext: the steps that management commands share. A command validates against the latest
 * definition, asks the servers to prepare, commits, and then asks every connected server to apply
 * the result. A server that is down applies it when it returns.
 */

import { ManagementError, type VolumeView } from '@ashlar/contract'
import { Mutex } from '@ashlar/core'
import { isSecure } from '../../model/definition/client-access.ts'
import { type Definition, PeerState, withVolume } from '../../model/definition/definition.ts'
import type { Position } from '../../model/definition/epoch.ts'
import { newVolumeAccess } from '../../model/volume/access.ts'
import { snapshotsOf } from '../../model/definition/snapshot.ts'
import type { Brick, Volume, VolumeKind } from '../../model/volume/volume.ts'
import type { Pool } from '../../pool/pool.ts'
import { requireServerQuorum } from '../../pool/server-quorum.ts'
import { UnreachableError } from '../../pool/transport/client.ts'
import type { Caller, Procedure, ReplyOf, RequestOf } from '../../pool/transport/procedure.ts'
import type { BrickFailure } from '../../services/bricks/failure.ts'
import { Portmap } from '../../services/bricks/portmap.ts'
import { BrickService } from '../../services/bricks/service.ts'
import type { HealProgram } from '../../services/heal-program.ts'
import { Supervisor } from '../../services/supervisor.ts'
import type { Launcher } from '../../system/launcher.ts'
import type { SocketNamer } from '../../system/socket-name.ts'
import type { Feature, VolumeCommand } from './feature.ts'
import { JobTable } from './job-kind.ts'
import { APPLY, PREPARE } from './procedures.ts'
import { volumeView } from './view.ts'

/** Covers a hook script or a brick start, and ends before the CLI's two minutes. */
const STEP_MS_MAX = 100_000

/** The lower layers, as features use them. */
export interface CommandDeps {
  readonly pool: Pool
  readonly supervisor: Supervisor
  readonly bricks: BrickService
  readonly portmap: Portmap
  readonly launcher: Launcher
  readonly nameSocket: SocketNamer
  readonly healProgram: HealProgram
  /** The volume types that may be started. */
  readonly servedKinds: ReadonlySet<VolumeKind>
}

/** The reply of one server, or why there is none. */
export type Outcome<P extends Procedure> = { readonly server: string } & (
  | { readonly reply: ReplyOf<P>; readonly error?: undefined }
  | { readonly reply?: undefined; readonly error: ManagementError | UnreachableError }
)

export interface Applied {
  readonly failures: readonly (BrickFailure & { readonly server: string })[]
  /** UUIDs of the servers that have not confirmed the change. */
  readonly unconfirmed: readonly string[]
  /** The same, in sentences for the user. */
  readonly warnings: readonly string[]
}

export class CommandContext implements CommandDeps {
  readonly pool: Pool
  readonly supervisor: Supervisor
  readonly bricks: BrickService
  readonly portmap: Portmap
  readonly launcher: Launcher
  readonly nameSocket: SocketNamer
  readonly healProgram: HealProgram
  readonly servedKinds: ReadonlySet<VolumeKind>
  readonly jobs = new JobTable()
  /** In the order of their vetoes. */
  readonly features: Feature[] = []
  readonly #mutex = new Mutex()

  constructor(deps: CommandDeps) {
    this.pool = deps.pool
    this.supervisor = deps.supervisor
    this.bricks = deps.bricks
    this.portmap = deps.portmap
    this.launcher = deps.launcher
    this.nameSocket = deps.nameSocket
    this.healProgram = deps.healProgram
    this.servedKinds = deps.servedKinds
  }

  /** Looks in the local copy. Throws VOLUME_NOT_FOUND. */
  find(name: string, message = `Volume ${name} does not exist`): Volume {
    const volume = this.pool.state.volume(name)
    if (volume === undefined) throw new ManagementError('VOLUME_NOT_FOUND', message)
    return volume
  }

  /** The access options of a volume that this server creates. */
  newVolumeAccess(): Map<string, string> {
    return newVolumeAccess(this.pool.settings.newVolumeAllow, process.getuid?.() === 0)
  }

  view(volume: Volume, applied?: Pick<Applied, 'warnings'>): VolumeView {
    const { state } = this.pool
    const secure = isSecure(state.clientAccess, volume)
    const snapshotCount = snapshotsOf(state.definition, volume).length
    const view = {
      ...volumeView(volume, state.definition.options),
      snapshotCount,
      ...(secure && { secure }),
    }
    const warnings = [...(applied?.warnings ?? [])]
    return warnings.length === 0 ? view : { ...view, warnings }
  }

  /** Runs the commands of this server one at a time. */
  exclusively<T>(command: () => Promise<T>): Promise<T> {
    return this.#mutex.run(async () => {
      await this.pool.links.settled()
      return command()
    })
  }

  /** Runs a command that changes the definition, once the local copy is the latest. */
  change<T>(command: () => Promise<T>, options?: { serverQuorum: boolean }): Promise<T> {
    return this.exclusively(async () => {
      if (options?.serverQuorum !== false && !this.pool.state.frozen) requireServerQuorum(this.pool)
      await this.pool.store.refresh()
      this.#requireMembership()
      await this.pool.keeper.undoAbandoned(true)
      return command()
    })
  }

  #requireMembership(): void {
    const { definition, serverId } = this.pool.state
    const state = definition.peers.get(serverId)?.state ?? PeerState.MEMBER
    if (state === PeerState.MEMBER) return
    const doing = state === PeerState.JOINING ? 'joining' : 'leaving'
    throw new ManagementError('BUSY', `This server is ${doing} a pool. Please try again later.`)
  }

  /** Throws BUSY if another command's operation holds the volume. */
  requireIdle(definition: Definition, name: string): void {
    const operation = definition.operations.get(name)
    if (operation === undefined) return
    throw new ManagementError(
      'BUSY',
      `Another transaction is in progress for ${name}. Please try again after some time.`,
    )
  }

  veto(command: VolumeCommand, volume: Volume, force: boolean): void {
    for (const feature of this.features) feature.veto?.(command, volume, force)
  }

  vetoBricks(volume: Volume, next: Pick<Volume, 'bricks'>, remedy: string | undefined): string[] {
    return this.features.flatMap(feature => feature.vetoBricks?.(volume, next, remedy) ?? [])
  }

  vetoOptions(volume: Volume, next: Volume['options']): void {
    for (const feature of this.features) feature.vetoOptions?.(volume, next)
  }

  async checkOptions(name: string, next: Volume['options']): Promise<void> {
    this.vetoOptions(this.find(name), next)
    for (const feature of this.features) await feature.checkOptions?.(this.find(name), next)
  }

  /** Commits what `plan` makes of the volume. It runs again if another change comes first. */
  async updateVolume(name: string, plan: (volume: Volume) => Volume): Promise<Volume> {
    const after = await this.pool.store.update(definition => {
      this.requireIdle(definition, name)
      return withVolume(definition, plan(this.find(name)))
    })
    return after.volumes.get(name) as Volume
  }

  /** For the handler of a procedure: fetches the caller's copy if the local one is behind it. */
  async catchUp(position: Position, caller: Caller): Promise<void> {
    const link = this.pool.links.get(caller.uuid ?? '')
    if (link !== undefined) await this.pool.sync.reach(position, link)
  }

  /** Calls the servers in parallel. */
  callAll<P extends Procedure>(
    servers: readonly string[],
    procedure: P,
    request: (server: string) => RequestOf<P>,
    timeoutMs: number,
  ): Promise<Outcome<P>[]> {
    return Promise.all(
      servers.map(async (server): Promise<Outcome<P>> => {
        try {
          return {
            server,
            reply: await this.pool.call(server, procedure, request(server), timeoutMs),
          }
        } catch (error) {
          const expected = error instanceof ManagementError || error instanceof UnreachableError
          if (expected) return { server, error }
          throw error
        }
      }),
    )
  }

  /**
   * Runs checks, claims and pre hooks on all connected servers. Rejects at any server's refusal, and
   * if the server of one of the `required` bricks does not reply.
   */
  async prepare(
    request: Omit<RequestOf<typeof PREPARE>, 'position'>,
    required: readonly Brick[] = [],
  ): Promise<ReplyOf<typeof PREPARE>['claimed']> {
    const { position, serverId } = this.pool.state
    const full = { ...request, position }
    const outcomes = await this.callAll(this.servers(), PREPARE, () => full, STEP_MS_MAX)
    for (const { server, error } of outcomes) {
      if (!(error instanceof ManagementError)) continue
      if (server === serverId) throw error
      const where = this.pool.nameOf(server)
      throw new ManagementError(error.code, `Staging failed on ${where}. Error: ${error.message}`)
    }
    const replied = outcomes.filter(({ reply }) => reply !== undefined).map(({ server }) => server)
    const missing = required.find(brick => !replied.includes(brick.peer))
    if (missing !== undefined) throw notConnected(missing)
    return outcomes.flatMap(({ reply }) => reply?.claimed ?? [])
  }

  /** Waits until every connected server has reconciled with the local copy. */
  async apply(request: Omit<RequestOf<typeof APPLY>, 'position'> = {}): Promise<Applied> {
    const full = { ...request, position: this.pool.state.position }
    const outcomes = await this.callAll(this.servers(), APPLY, () => full, STEP_MS_MAX)
    const unconfirmed = outcomes.filter(({ error }) => error !== undefined)
    return {
      failures: outcomes.flatMap(({ server, reply }) =>
        (reply?.failures ?? []).map(failure => ({ ...failure, server })),
      ),
      unconfirmed: unconfirmed.map(({ server }) => server),
      warnings: unconfirmed.map(({ server, error }) =>
        error instanceof ManagementError
          ? `${this.pool.nameOf(server)} has not applied the change yet: ${error.message}`
          : `${this.pool.nameOf(server)} is unreachable. It applies the change when it returns.`,
      ),
    }
  }

  /** Throws the failures of one kind as a single error, if there are any. */
  throwFailures(failures: Applied['failures'], code: BrickFailure['code']): void {
    const messages = failures
      .filter(failure => failure.code === code)
      .map(({ server, message }) =>
        server === this.pool.state.serverId
          ? message
          : `Commit failed on ${this.pool.nameOf(server)}. ${message}`,
      )
    if (messages.length > 0) throw new ManagementError(code, messages.join('\n'))
  }

  /** UUIDs of all members, this server first. */
  servers(): string[] {
    const { state, links } = this.pool
    return [state.serverId, ...links.members().map(link => link.peer.uuid)]
  }
}

export function notConnected({ hostname }: Brick): ManagementError {
  return new ManagementError('PEER_UNREACHABLE', `Host ${hostname} not connected`)
}
