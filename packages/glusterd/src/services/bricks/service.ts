/**
 * BrickService: the processes of this server's bricks. A brick is started when glusterd starts, when
 * the definition or server quorum newly wants it, and on `volume start force`; a brick that has died
 * stays down until then, as in GlusterFS.
 */

import { existsSync, readdirSync, rmSync } from 'node:fs'
import { access } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { inMaintenance } from '../../model/definition/maintenance.ts'
import { moveOf } from '../../model/definition/move.ts'
import { wantedBricks } from '../../model/definition/wanted-bricks.ts'
import { type Brick, brickName, dashed, type Volume } from '../../model/volume/volume.ts'
import { Pool } from '../../pool/pool.ts'
import { hasServerQuorum, usesServerQuorum } from '../../pool/server-quorum.ts'
import { callProcess } from '../../system/control-call.ts'
import { flagValue, type Launcher, pidIn } from '../../system/launcher.ts'
import type { SocketNamer } from '../../system/socket-name.ts'
import { withTimeLimit } from '../../system/time-limit.ts'
import type { Instance, PassSteps, Service } from '../service.ts'
import { Claims } from './claims.ts'
import { awaitClientsGone } from './linger.ts'
import type { Portmap } from './portmap.ts'
import { freePort, isFree, type PortReservations } from './ports.ts'
import { type BrickSpec, brickSpec } from './spec.ts'

/** Timeout for a started brick to load its volfile and sign in. */
const SIGN_IN_MS_MAX = 20_000
/** Number of ports tried for one start. */
const PORT_ATTEMPTS = 3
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
  /** Awaited before a brick is stopped. */
  readonly beforeStop: ((spec: BrickSpec) => Promise<void>)[] = []
  readonly #deps: BrickServiceDeps
  /** Ports reserved for processes that have not signed in yet. */
  readonly #promised = new Set<number>()
  #adopted = false
  readonly #reservations: PortReservations = {
    reserve: port => {
      if (this.#deps.portmap.uses(port) || this.#promised.has(port)) return false
      this.#promised.add(port)
      return true
    },
    release: port => this.#promised.delete(port),
  }

  constructor(deps: BrickServiceDeps) {
    this.#deps = deps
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
    return current !== undefined && this.#wantedOf(current).some(each => each.id === id)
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
    if (launcher.running(this.spec(volume, brick)) === undefined) await this.#launch(volume, brick)
    else await this.#signedIn(volume, brick, () => Promise.resolve())
    state.setPort(brick.path, portmap.port(brick.path) ?? state.port(brick.path))
    if (await this.#hasDirectory(brick)) return
    throw new Error(`Brick ${brickName(brick)} has lost its directory. Use reset-brick to heal it.`)
  }

  async #launch(volume: Volume, brick: Brick): Promise<void> {
    const { launcher, portmap } = this.#deps
    const { env, settings, state } = this.#deps.pool
    portmap.signOut(brick.path)
    // The socket stays: an earlier glusterd may have started this brick just now. The process that
    // locks the brick's directory replaces the socket.
    rmSync(this.spec(volume, brick).pidFile, { force: true })
    for (let attempt = 1; ; attempt++) {
      const port = await freePort(env, settings, this.#reservations, state.port(brick.path))
      state.setPort(brick.path, port)
      try {
        const spec = this.spec(volume, brick)
        await this.#signedIn(volume, brick, () => launcher.launch(spec))
        env.log.info('brick started', { volume: volume.name, brick: brick.path, port })
        return
      } catch (error) {
        // Another process may have taken the port meanwhile, even as the source of a connection.
        if (attempt === PORT_ATTEMPTS || (await isFree(env, port))) throw error
      } finally {
        this.#reservations.release(port)
      }
    }
  }

  #hasDirectory({ path }: Brick): Promise<boolean> {
    const exists = access(join(path, '.glusterfs')).then(
      () => true,
      () => false,
    )
    return withTimeLimit(this.#deps.pool.env.clock, DIRECTORY_CHECK_MS_MAX, exists, true)
  }

  /** The brick processes of this server that have a pid file, described by their command lines. */
  #fromPidFiles(): Instance[] {
    const { launcher } = this.#deps
    const { settings, state } = this.#deps.pool
    const directory = join(settings.runDirectory, 'vols')
    if (!existsSync(directory)) return []
    const names = readdirSync(directory, { recursive: true, encoding: 'utf8' })
    return names.flatMap(name => {
      const pidFile = join(directory, name)
      const pid = name.endsWith('.pid') ? pidIn(pidFile) : undefined
      const words = (pid === undefined ? undefined : launcher.commandLine(pid)) ?? []
      const ours = words.includes(`*-posix.glusterd-uuid=${state.serverId}`)
      if (!ours || !words.includes('--brick-name')) return []
      const flags = ['--brick-name', '-S', '-l']
      const [path = '', socket = '', logFile = ''] = flags.map(flag => flagValue(words, flag))
      const volume = dirname(name)
      const host = basename(name).slice(0, -`-${dashed(path)}.pid`.length)
      const files = { pidFile, socket, logFile }
      const spec: BrickSpec = { program: 'brick', sign: path, volume, host, path, words, ...files }
      return [{ id: instanceId(volume, host, path), volumes: [volume], spec }]
    })
  }

  /** Runs `launch` and waits until the brick has signed in. */
  async #signedIn(volume: Volume, brick: Brick, launch: () => Promise<void>): Promise<void> {
    const { portmap } = this.#deps
    const { env } = this.#deps.pool
    const spec = this.spec(volume, brick)
    const name = brickName(brick)
    let finish: () => void = () => {}
    const arrived = new Promise<boolean>(resolve => {
      const forget = portmap.onSignIn(brick.path, () => finish())
      const timer = env.clock.after(SIGN_IN_MS_MAX, () => {
        forget()
        resolve(false)
      })
      finish = () => {
        timer.cancel()
        forget()
        resolve(true)
      }
    })
    try {
      await launch()
    } catch (error) {
      finish()
      const { message } = error as Error
      throw new Error(`Brick ${name} did not start: ${message}. See ${spec.logFile}.`)
    }
    if (portmap.port(brick.path) !== undefined) finish()
    if (await arrived) return
    throw new Error(`Brick ${name} started but did not report its port. See ${spec.logFile}.`)
  }

  async requestExit(instance: Instance): Promise<boolean> {
    const { env, state } = this.#deps.pool
    const spec = instance.spec as BrickSpec
    const drained = (instance as Partial<WantedBrick>).brick?.decommissioned === true
    if (drained && state.volume(spec.volume)?.status === 'started')
      await awaitClientsGone(env, spec)
    for (const listener of this.beforeStop) await listener(spec)
    if (this.#deps.launcher.running(spec) === undefined) return false
    return (await callProcess(env, spec.socket, 'TERMINATE', { name: spec.path })) !== undefined
  }

  cleanUp({ spec }: Instance): void {
    this.#deps.portmap.signOut(spec.sign)
    rmSync(spec.pidFile, { force: true })
    rmSync(spec.socket, { force: true })
  }

  #wantedOf(current: Volume): WantedBrick[] {
    const { pool } = this.#deps
    const { definition, serverId, frozen } = pool.state
    if (inMaintenance(definition, serverId)) return []
    if (usesServerQuorum(current) && !frozen && !hasServerQuorum(pool)) return []
    const { volume, bricks } = wantedBricks(current, definition.operations.get(current.name))
    const wanted = bricks.map(brick => this.instance(volume, brick))
    const move = current.status === 'started' ? moveOf(definition, current.name) : undefined
    if (move !== undefined) wanted.push(this.instance(move.pending, move.destination))
    return wanted.filter(({ brick }) => brick.peer === serverId)
  }
}

function instanceId(volume: string, host: string, path: string): string {
  return `${host}:${path} of ${volume}`
}
