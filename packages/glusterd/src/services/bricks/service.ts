/**
 * BrickService: the processes of this server's bricks. A brick is started when glusterd starts, when
 * the definition or server quorum newly wants it, and on `volume start force`; a brick that has died
 * stays down until then, as in GlusterFS.
 */

import { access } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { inMaintenance } from '../../model/definition/maintenance.ts'
import { moveOf } from '../../model/definition/move.ts'
import { isHeldByRestore } from '../../model/definition/restore.ts'
import { isLeaving, wantedBricks } from '../../model/definition/wanted-bricks.ts'
import { type Brick, brickName, dashed, type Volume } from '../../model/volume/volume.ts'
import { Pool } from '../../pool/pool.ts'
import { hasLostServerQuorum, hasServerQuorum, usesServerQuorum } from '../../pool/server-quorum.ts'
import { mountOf } from '../../system/filesystem.ts'
import type { Launcher } from '../../system/launcher.ts'
import type { SocketNamer } from '../../system/socket-name.ts'
import { withTimeLimit } from '../../system/time-limit.ts'
import type { Instance, PassSteps, Service } from '../service.ts'
import { BrickLauncher } from './brick-launcher.ts'
import { Claims } from './claims.ts'
import { awaitClientsGone } from './linger.ts'
import { processGroup } from './multiplexing.ts'
import { markIfEmpty } from './empty-brick.ts'
import { adoptPlace } from './place.ts'
import type { Portmap } from './portmap.ts'
import { type BrickSpec, brickSpec } from './spec.ts'

/** A disk that is slower than this is not reported as missing. */
const DIRECTORY_CHECK_MS_MAX = 1_000

export interface BrickState {
  readonly online: boolean
  readonly port: number | undefined
  readonly pid: number | undefined
}

export interface WantedBrick extends Instance {
  readonly volume: Volume
  readonly brick: Brick
}

export interface BrickServiceDeps {
  readonly pool: Pool
  readonly claims: Claims
  readonly portmap: Portmap
  readonly launcher: Launcher
  readonly nameSocket: SocketNamer
}

export class BrickService implements Service<WantedBrick> {
  readonly title = 'brick'
  readonly admitsClients = true
  /** Awaited before a brick is stopped. */
  readonly beforeStop: ((spec: BrickSpec) => Promise<void>)[] = []
  /** Other services start their bricks with it too, so that no two get the same port. */
  readonly launcher: BrickLauncher
  readonly #deps: BrickServiceDeps
  #adopted = false

  constructor(deps: BrickServiceDeps) {
    this.#deps = deps
    this.launcher = new BrickLauncher(deps)
  }

  /** Control socket and files of the brick's process. */
  spec(volume: Volume, brick: Brick): BrickSpec {
    const { nameSocket } = this.#deps
    const { settings, state } = this.#deps.pool
    return brickSpec(settings, state.serverId, nameSocket, volume, brick, state.port(brick.path))
  }

  /** A brick is online if its process runs, has signed in, and still has its directory. */
  async state(volume: Volume, brick: Brick): Promise<BrickState> {
    const pid = this.#deps.launcher.running(this.spec(volume, brick))
    const port = this.#deps.portmap.port(brick.path)
    const online = pid !== undefined && port !== undefined && (await this.#hasDirectory(brick))
    return { online, port, pid }
  }

  instance(volume: Volume, brick: Brick): WantedBrick {
    const specOf = (): BrickSpec => this.spec(volume, brick)
    return {
      id: instanceId(volume.name, brick.hostname, brick.path),
      volumes: [volume.name],
      volume,
      brick,
      // It holds the port, which can change.
      get spec() {
        return specOf()
      },
    }
  }

  wanted(): WantedBrick[] {
    return this.#deps.pool.state.volumes().flatMap(volume => this.#wantedOf(volume))
  }

  /**
   * Only at glusterd's start. It enters the bricks' ports in the portmap until they sign in again, and
   * includes bricks that the definition no longer has, because glusterd died before it could stop them.
   */
  found(): Instance[] {
    if (this.#adopted) return []
    this.#adopted = true
    const { launcher, portmap } = this.#deps
    const { state, settings } = this.#deps.pool
    const running = state.copyFile.diverged().length === 0 ? this.#fromPidFiles() : []
    for (const volume of state.volumes()) {
      for (const brick of state.localBricks(volume)) {
        const instance = this.instance(volume, brick)
        const pid = launcher.running(instance.spec)
        if (pid === undefined) continue
        running.push(instance)
        const port = state.port(brick.path)
        if (port >= settings.basePort) portmap.signIn(brick.path, port, pid, undefined)
      }
    }
    return running
  }

  /** The source of a move that is being committed may be sealed; a new process would accept writes. */
  mayStart({ id, volume }: WantedBrick): boolean {
    const { state } = this.#deps.pool
    const move = moveOf(state.definition, volume.name)
    if (move?.switching === true && this.instance(volume, move.source).id === id) return false
    const current = state.volume(volume.name)
    if (current === undefined) return false
    if (usesServerQuorum(current) && !state.frozen && !hasServerQuorum(this.#deps.pool))
      return false
    return this.#wantedOf(current).some(each => each.id === id)
  }

  /** A new process would admit clients, whose writes the check for a needed brick can miss. */
  defersStart({ volume, brick }: WantedBrick): boolean {
    return isLeaving(brick, this.#deps.pool.state.definition.operations.get(volume.name))
  }

  async aroundPass(steps: PassSteps<WantedBrick>): Promise<void> {
    const { state } = this.#deps.pool
    const { definition } = state
    this.#deps.claims.followOffline()
    const due = await steps.stopUnwanted()
    await this.#deps.claims.settle(definition)
    const names = new Set(due.map(({ volume }) => volume.name))
    // A brick may be on another disk than at its last start; its volfile must say so.
    for (const name of names) state.refreshVolume(name)
    await steps.start(due)
    // Saves the ports.
    for (const name of names) state.refreshVolume(name)
  }

  /** Resolves when the brick is online; does nothing if it is already. */
  async start({ volume, brick }: WantedBrick): Promise<void> {
    const { launcher, portmap } = this.#deps
    const { state } = this.#deps.pool
    const specOf = (): BrickSpec => this.spec(volume, brick)
    const group = processGroup(state.definition.options, mountOf(brick.realPath || brick.path))
    const isDown = launcher.running(specOf()) === undefined
    if (isDown)
      await markIfEmpty(
        this.#deps.pool.env,
        volume,
        brick,
        this.#deps.claims.joinsSet(volume, brick),
      )
    if (isDown || (await this.#hasDirectory(brick))) adoptPlace(this.#deps.pool.env, volume, brick)
    if (isDown) await this.launcher.launch(specOf, group)
    else await this.launcher.signedIn(specOf())
    state.setPort(brick.path, portmap.port(brick.path) ?? state.port(brick.path))
    if (await this.#hasDirectory(brick)) return
    throw new Error(`Brick ${brickName(brick)} has lost its directory. Use reset-brick to heal it.`)
  }

  #hasDirectory({ path }: Brick): Promise<boolean> {
    const exists = access(join(path, '.glusterfs')).then(
      () => true,
      () => false,
    )
    return withTimeLimit(this.#deps.pool.env.clock, DIRECTORY_CHECK_MS_MAX, exists, true)
  }

  /** The bricks of this server that have a pid file, described by their command lines. */
  #fromPidFiles(): Instance[] {
    const directory = join(this.#deps.pool.settings.runDirectory, 'vols')
    return this.launcher.found(directory).map(found => {
      const { pidFile, path } = found
      const volume = basename(dirname(pidFile))
      const host = basename(pidFile).slice(0, -`-${dashed(path)}.pid`.length)
      const spec: BrickSpec = { ...found, volume, host }
      return { id: instanceId(volume, host, path), volumes: [volume], spec }
    })
  }

  async requestExit(instance: Instance): Promise<boolean> {
    const { env, state } = this.#deps.pool
    const spec = instance.spec as BrickSpec
    const drained = (instance as Partial<WantedBrick>).brick?.decommissioned === true
    if (drained && state.volume(spec.volume)?.status === 'started')
      await awaitClientsGone(env, spec)
    for (const listener of this.beforeStop) await listener(spec)
    return this.launcher.requestExit(spec)
  }

  cleanUp({ spec }: Instance): void {
    this.launcher.cleanUp(spec as BrickSpec)
  }

  #wantedOf(current: Volume): WantedBrick[] {
    const { pool } = this.#deps
    const { definition, serverId } = pool.state
    if (inMaintenance(definition, serverId)) return []
    if (usesServerQuorum(current) && hasLostServerQuorum(pool)) return []
    const { volume, bricks } = wantedBricks(current, definition.operations.get(current.name))
    const wanted = bricks
      .filter(brick => !isHeldByRestore(definition, volume, brick))
      .map(brick => this.instance(volume, brick))
    const move = current.status === 'started' ? moveOf(definition, current.name) : undefined
    if (move !== undefined) wanted.push(this.instance(move.pending, move.destination))
    return wanted.filter(({ brick }) => brick.peer === serverId)
  }
}

function instanceId(volume: string, host: string, path: string): string {
  return `${host}:${path} of ${volume}`
}
