/**
 * BrickSupervisor: the processes of this server's bricks. It starts and stops them for the
 * reconciler, finds those that an earlier glusterd started, and reports which are online.
 */

import { existsSync, readdirSync, rmSync } from 'node:fs'
import { access } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { delay, type Env } from '@ashlar/core'
import type { Settings } from '../../system/settings.ts'
import type { LocalState } from '../../store/local-state.ts'
import { withTimeLimit } from '../../system/time-limit.ts'
import { type Brick, brickName, type Volume } from '../../model/volume/volume.ts'
import { type Launcher, pidIn } from '../../system/launcher.ts'
import { callProcess } from '../../system/control-call.ts'
import { freePort, isFree, type PortReservations } from './ports.ts'
import type { Portmap } from './portmap.ts'
import type { SocketNamer } from '../../system/socket-name.ts'
import { type BrickSpec, brickSpec } from './spec.ts'

/** Timeout for a started brick to load its volfile and sign in. */
const SIGN_IN_MS_MAX = 20_000
/** How long a brick may take to exit after TERMINATE, and again after SIGTERM. */
const END_MS_MAX = 5_000
const POLL_MS = 20
/** Number of ports tried for one start. */
const PORT_ATTEMPTS = 3
/** A disk that is slower than this is not reported as missing. */
const DIRECTORY_CHECK_MS_MAX = 1_000

export interface BrickState {
  readonly online: boolean
  readonly port: number | undefined
  readonly pid: number | undefined
}

export interface BrickSupervisorDeps {
  readonly settings: Settings
  readonly env: Env
  readonly state: LocalState
  readonly portmap: Portmap
  readonly launcher: Launcher
  readonly nameSocket: SocketNamer
}

export class BrickSupervisor {
  readonly #deps: BrickSupervisorDeps
  /** Ports reserved for processes that have not signed in yet. */
  readonly #promised = new Set<number>()
  readonly #reservations: PortReservations = {
    reserve: port => {
      if (this.#deps.portmap.uses(port) || this.#promised.has(port)) return false
      this.#promised.add(port)
      return true
    },
    release: port => this.#promised.delete(port),
  }

  constructor(deps: BrickSupervisorDeps) {
    this.#deps = deps
  }

  /** Control socket and files of the brick's process. */
  spec(volume: Volume, brick: Brick): BrickSpec {
    const { settings, state, nameSocket } = this.#deps
    return brickSpec(settings, state.serverId, nameSocket, volume, brick, state.port(brick.path))
  }

  /** A brick is online if its process runs, has signed in, and still has its directory. */
  async state(volume: Volume, brick: Brick): Promise<BrickState> {
    const pid = this.#deps.launcher.running(this.spec(volume, brick))
    const port = this.#deps.portmap.port(brick.path)
    const online = pid !== undefined && port !== undefined && (await this.#hasDirectory(brick))
    return { online, port, pid }
  }

  /**
   * When glusterd starts: returns the bricks that are running, and enters their ports in the portmap
   * until they sign in again. With `strays` it includes bricks that the definition no longer has,
   * because glusterd died before it could stop them.
   */
  adopt(strays: boolean): BrickSpec[] {
    const { state, launcher, portmap, settings } = this.#deps
    const running = strays ? this.#fromPidFiles() : []
    for (const volume of state.volumes()) {
      for (const brick of state.localBricks(volume)) {
        const spec = this.spec(volume, brick)
        const pid = launcher.running(spec)
        if (pid === undefined) continue
        running.push(spec)
        const port = state.port(brick.path)
        if (port >= settings.basePort) portmap.signIn(brick.path, port, pid, undefined)
      }
    }
    return running
  }

  /** Resolves when the brick is online; does nothing if it is already. */
  async start(volume: Volume, brick: Brick): Promise<void> {
    const { launcher, portmap, state } = this.#deps
    if (launcher.running(this.spec(volume, brick)) === undefined) await this.#launch(volume, brick)
    else await this.#signedIn(volume, brick, () => Promise.resolve())
    state.setPort(brick.path, portmap.port(brick.path) ?? state.port(brick.path))
    if (await this.#hasDirectory(brick)) return
    throw new Error(`Brick ${brickName(brick)} has lost its directory. Use reset-brick to heal it.`)
  }

  async #launch(volume: Volume, brick: Brick): Promise<void> {
    const { launcher, portmap, env, settings, state } = this.#deps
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
    return withTimeLimit(this.#deps.env.clock, DIRECTORY_CHECK_MS_MAX, exists, true)
  }

  /** The brick processes of this server that have a pid file, described by their command lines. */
  #fromPidFiles(): BrickSpec[] {
    const { settings, launcher, state } = this.#deps
    const directory = join(settings.runDirectory, 'vols')
    if (!existsSync(directory)) return []
    const names = readdirSync(directory, { recursive: true, encoding: 'utf8' })
    return names.flatMap(name => {
      const pidFile = join(directory, name)
      const pid = name.endsWith('.pid') ? pidIn(pidFile) : undefined
      const words = (pid === undefined ? undefined : launcher.commandLine(pid)) ?? []
      const value = (flag: string): string => words[words.indexOf(flag) + 1] ?? ''
      const ours = words.includes(`*-posix.glusterd-uuid=${state.serverId}`)
      if (!ours || !words.includes('--brick-name')) return []
      const [path, host, socket, logFile] = ['--brick-name', '-s', '-S', '-l'].map(value)
      const volume = dirname(name)
      return [
        { program: 'brick', sign: path, volume, host, path, pidFile, socket, logFile, words },
      ] as BrickSpec[]
    })
  }

  /** Runs `launch` and waits until the brick has signed in. */
  async #signedIn(volume: Volume, brick: Brick, launch: () => Promise<void>): Promise<void> {
    const { portmap, env } = this.#deps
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

  /** Asks the brick to exit, then sends SIGTERM, then SIGKILL. Rejects if it survives all three. */
  async stop(spec: BrickSpec): Promise<void> {
    const { launcher, portmap, env } = this.#deps
    const pid = launcher.running(spec)
    if (pid !== undefined) {
      const asked = await callProcess(env, spec.socket, 'TERMINATE', { name: spec.path })
      let ended = asked !== undefined && (await this.#ended(spec))
      for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
        if (ended) break
        launcher.signal(pid, signal)
        ended = await this.#ended(spec)
      }
      if (!ended) throw new Error(`Brick ${spec.host}:${spec.path} (pid ${pid}) does not exit.`)
    }
    portmap.signOut(spec.path)
    rmSync(spec.pidFile, { force: true })
    rmSync(spec.socket, { force: true })
    env.log.info('brick stopped', { volume: spec.volume, brick: spec.path })
  }

  async #ended(spec: BrickSpec): Promise<boolean> {
    const { launcher, env } = this.#deps
    const deadline = env.clock.monotonic() + END_MS_MAX
    while (launcher.running(spec) !== undefined) {
      if (env.clock.monotonic() > deadline) return false
      await delay(env.clock, POLL_MS)
    }
    return true
  }
}
