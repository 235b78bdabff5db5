/**
 * BrickLauncher: starts and ends whatever is served like a brick, in a process of its own or in a
 * shared one. It chooses the port, and waits for the sign-in with the portmap.
 */

import { existsSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Pool } from '../../pool/pool.ts'
import { readAttachment, removeAttachment } from '../../system/attachment.ts'
import { callProcess } from '../../system/control-call.ts'
import { flagValue, type Launcher, pidIn } from '../../system/launcher.ts'
import type { Portmap } from './portmap.ts'
import { freePort, isFree, type PortReservations } from './ports.ts'
import { type ProcessGroup, SharedProcesses } from './shared-processes.ts'
import type { BrickSpec } from './spec.ts'

/** Timeout for a started brick to load its volfile and sign in. */
const SIGN_IN_MS_MAX = 20_000
/** Number of ports tried for one start. */
const PORT_ATTEMPTS = 3

/** A brick as its pid file and its command line describe it. */
export type FoundBrick = Omit<BrickSpec, 'volume' | 'host'>

export class BrickLauncher {
  readonly #pool: Pool
  readonly #portmap: Portmap
  readonly #launcher: Launcher
  readonly #shared: SharedProcesses
  /** Ports reserved for bricks that have not signed in yet. */
  readonly #promised = new Set<number>()
  readonly #reservations: PortReservations = {
    reserve: port => {
      if (this.#portmap.uses(port) || this.#promised.has(port)) return false
      this.#promised.add(port)
      return true
    },
    release: port => this.#promised.delete(port),
  }

  constructor(deps: { pool: Pool; portmap: Portmap; launcher: Launcher }) {
    this.#pool = deps.pool
    this.#portmap = deps.portmap
    this.#launcher = deps.launcher
    this.#shared = new SharedProcesses(deps.pool.env, deps.pool.settings, deps.launcher)
  }

  /**
   * Resolves when the brick has signed in. `specOf` must use the port that LocalState has for the
   * brick. Without a `group` the brick gets a process of its own.
   */
  async launch(specOf: () => BrickSpec, group: ProcessGroup | undefined): Promise<void> {
    const { env, settings, state } = this.#pool
    const { path, pidFile, volume } = specOf()
    this.#portmap.signOut(path)
    // The socket stays: an earlier glusterd may have started this brick just now. The process that
    // locks the brick's directory replaces the socket.
    rmSync(pidFile, { force: true })
    removeAttachment(pidFile)
    for (let attempt = 1; ; attempt++) {
      const port = await freePort(env, settings, this.#reservations, state.port(path))
      state.setPort(path, port)
      try {
        const spec = specOf()
        await this.#start(spec, group)
        await this.signedIn(spec)
        env.log.info('brick started', { volume, brick: path, port })
        return
      } catch (error) {
        // Another process may have taken the port meanwhile, even as the source of a connection.
        if (attempt === PORT_ATTEMPTS || (await isFree(env, port))) throw error
      } finally {
        this.#reservations.release(port)
      }
    }
  }

  /** Resolves when the running brick has signed in. */
  signedIn({ host, path, logFile }: BrickSpec): Promise<void> {
    if (this.#portmap.port(path) !== undefined) return Promise.resolve()
    return new Promise((resolve, reject) => {
      const forget = this.#portmap.onSignIn(path, () => {
        timer.cancel()
        forget()
        resolve()
      })
      const timer = this.#pool.env.clock.after(SIGN_IN_MS_MAX, () => {
        forget()
        reject(
          new Error(`Brick ${host}:${path} started but did not report its port. See ${logFile}.`),
        )
      })
    })
  }

  /** This server's running bricks that have a pid file below `directory`. */
  found(directory: string): FoundBrick[] {
    if (!existsSync(directory)) return []
    const names = readdirSync(directory, { recursive: true, encoding: 'utf8' })
    return names.flatMap((name): FoundBrick[] => {
      const pidFile = join(directory, name)
      const pid = name.endsWith('.pid') ? pidIn(pidFile) : undefined
      if (pid === undefined) return []
      const words = readAttachment(pidFile)?.words ?? this.#launcher.commandLine(pid) ?? []
      const ours = words.includes(`*-posix.glusterd-uuid=${this.#pool.state.serverId}`)
      if (!ours || !words.includes('--brick-name')) return []
      const flags = ['--brick-name', '-S', '-l']
      const [path = '', socket = '', logFile = ''] = flags.map(flag => flagValue(words, flag))
      return [{ program: 'brick', sign: path, path, words, pidFile, socket, logFile }]
    })
  }

  /** True if the brick has accepted the request. Other bricks of its process keep running. */
  async requestExit(spec: BrickSpec): Promise<boolean> {
    if (this.#launcher.running(spec) === undefined) return false
    const request = { name: spec.path }
    return (await callProcess(this.#pool.env, spec.socket, 'TERMINATE', request)) !== undefined
  }

  cleanUp({ path, pidFile, socket }: BrickSpec): void {
    this.#portmap.signOut(path)
    for (const file of [pidFile, socket]) rmSync(file, { force: true })
    removeAttachment(pidFile)
  }

  async #start(spec: BrickSpec, group: ProcessGroup | undefined): Promise<void> {
    try {
      await (group === undefined ? this.#launcher.launch(spec) : this.#shared.attach(spec, group))
    } catch (error) {
      const { message } = error as Error
      throw new Error(
        `Brick ${spec.host}:${spec.path} did not start: ${message}. See ${spec.logFile}.`,
      )
    }
  }
}
