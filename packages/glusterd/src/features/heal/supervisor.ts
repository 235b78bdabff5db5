/**
 * HealSupervisor: keeps this server's self-heal daemon serving the volumes that need it. It starts
 * or adopts the daemon, attaches and detaches volumes, and restarts it when it dies.
 */

import { existsSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { delay, Dict, type Env, Mutex, type Timer } from '@ashlar/core'
import type { Launcher, ProcessSpec } from '../../system/launcher.ts'
import {
  callProcess,
  type ProcessReply,
  type ProcessOperation,
  type ProcessRequest,
} from '../../system/control-call.ts'
import type { SocketNamer } from '../../system/socket-name.ts'
import type { Settings } from '../../system/settings.ts'
import type { LocalState } from '../../store/local-state.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { canHeal, healIsEnabled, healPidFile, healSpec, healVolfileId } from './spec.ts'

/** Interval of the liveness check. */
const WATCH_MS = 1_000
/** A daemon that exits sooner than this after its start is restarted with exponential backoff. */
const SHORT_LIFE_MS = 10_000
const PAUSE_MS_MAX = 60_000
const ATTACH_MS_MAX = 15_000
const END_MS_MAX = 5_000
const POLL_MS = 20

export interface HealSupervisorDeps {
  readonly settings: Settings
  readonly env: Env
  readonly state: LocalState
  readonly launcher: Launcher
  readonly nameSocket: SocketNamer
}

export class HealSupervisor {
  readonly #deps: HealSupervisorDeps
  readonly #mutex = new Mutex()
  #watch: Timer | undefined
  #ended = false
  #startedAt: number | undefined
  #pauseMs = 0
  #notBefore = 0

  constructor(deps: HealSupervisorDeps) {
    this.#deps = deps
  }

  /** Resolves when the daemon serves the started volumes, or the failure has been logged. */
  follow(): Promise<void> {
    this.#pauseMs = 0
    this.#notBefore = 0
    return this.#queuePass()
  }

  /** Stops supervising. The daemon keeps running. */
  async stop(): Promise<void> {
    this.#ended = true
    this.#watch?.cancel()
    await this.#mutex.idle()
  }

  /** Pid of the daemon when it runs. */
  get pid(): number | undefined {
    for (const name of this.#volumeNames()) {
      const pid = this.#deps.launcher.running(this.#spec(name))
      if (pid !== undefined) return pid
    }
    return undefined
  }

  /** The daemon's pid, if `volume` is attached to it. */
  pidFor(volume: Volume): number | undefined {
    return this.#deps.launcher.running(this.#spec(volume.name))
  }

  /** Sends XLATOR_OP to the daemon. Undefined if it does not reply. */
  ask(input: Dict, answerMs: number): Promise<ProcessReply | undefined> {
    return this.#ask('XLATOR_OP', { input, answerMs })
  }

  /** Sends NODE_STATUS for a volume. Undefined if the daemon does not reply. */
  state(volume: Volume, input: Dict): Promise<ProcessReply | undefined> {
    return this.#ask('NODE_STATUS', { name: healVolfileId(volume.name), input })
  }

  /** The control socket is named after the volume that the daemon began with. */
  #ask(operation: ProcessOperation, question: ProcessRequest): Promise<ProcessReply | undefined> {
    const { env, launcher } = this.#deps
    const { pid } = this
    const words = pid === undefined ? [] : (launcher.commandLine(pid) ?? [])
    const socket = words[words.indexOf('-S') + 1]
    if (socket === undefined) return Promise.resolve(undefined)
    return callProcess(env, socket, operation, question)
  }

  #spec(volume: string): ProcessSpec {
    const { settings, state, nameSocket } = this.#deps
    return healSpec(settings, state.serverId, nameSocket, volume)
  }

  /** The volumes that may have a pid file. Some may have left the definition by now. */
  #volumeNames(): string[] {
    const directory = join(this.#deps.settings.runDirectory, 'shd')
    if (!existsSync(directory)) return [...this.#deps.state.definition.volumes.keys()]
    const entries = readdirSync(directory, { withFileTypes: true })
    return entries.filter(entry => entry.isDirectory()).map(entry => entry.name)
  }

  #queuePass(): Promise<void> {
    return this.#mutex.run(async () => {
      await this.#reconcile().catch((error: unknown) => {
        this.#deps.env.log.error('supervising the self-heal daemon failed', {
          reason: (error as Error).message,
        })
      })
      this.#watchOn()
    })
  }

  #wanted(): Volume[] {
    const { state } = this.#deps
    return state
      .volumes()
      .filter(volume => volume.status === 'started' && canHeal(volume) && healIsEnabled(volume))
      .filter(volume => state.localBricks(volume).length > 0)
      .filter(volume => state.definition.operations.get(volume.name)?.pauseHeal !== true)
  }

  /** Schedules the next liveness check, unless no volume needs the daemon. */
  #watchOn(): void {
    this.#watch?.cancel()
    if (this.#ended || this.#wanted().length === 0) return
    this.#watch = this.#deps.env.clock.after(WATCH_MS, () => {
      const lost = this.#wanted().some(volume => this.pidFor(volume) === undefined)
      if (lost && this.#deps.env.clock.monotonic() >= this.#notBefore) {
        if (this.pid === undefined) this.#deps.env.log.warning('the self-heal daemon has exited')
        void this.#queuePass()
      } else this.#watchOn()
    })
  }

  async #reconcile(): Promise<void> {
    if (this.#ended) return
    const wanted = this.#wanted()
    const [first] = wanted
    let pid = this.pid
    if (first === undefined) {
      if (pid !== undefined) await this.#end(pid)
      return
    }
    const served = pid === undefined ? undefined : await this.#served()
    if (pid !== undefined && served === undefined) {
      this.#deps.env.log.warning('the self-heal daemon does not reply; restarting it', {
        pid,
      })
      await this.#end(pid)
      pid = undefined
    }
    if (pid === undefined) await this.#start(first)
    const have = served ?? new Set([first.name])
    for (const volume of wanted) if (!have.has(volume.name)) await this.#attach(volume)
    const names = new Set(wanted.map(volume => volume.name))
    for (const name of have) if (!names.has(name)) await this.#detach(name)
  }

  async #served(): Promise<Set<string> | undefined> {
    const answer = await this.#ask('NODE_STATUS', {})
    if (answer === undefined || answer.ret < 0) return undefined
    const { output } = answer
    const count = output.getNumber('count') ?? 0
    return new Set(Array.from({ length: count }, (_, n) => output.getString(`volume-${n}`) ?? ''))
  }

  async #start(volume: Volume): Promise<void> {
    const { env, launcher, settings } = this.#deps
    const now = env.clock.monotonic()
    const short = this.#startedAt !== undefined && now - this.#startedAt < SHORT_LIFE_MS
    this.#pauseMs = short ? Math.min(Math.max(WATCH_MS, this.#pauseMs * 2), PAUSE_MS_MAX) : 0
    this.#notBefore = now + this.#pauseMs
    this.#startedAt = now
    for (const name of this.#volumeNames()) rmSync(healPidFile(settings, name), { force: true })
    const spec = this.#spec(volume.name)
    rmSync(spec.socket, { force: true })
    await launcher.launch(spec)
    env.log.info('self-heal daemon started', { volume: volume.name, pid: launcher.running(spec) })
  }

  async #attach(volume: Volume): Promise<void> {
    const { env, settings, state } = this.#deps
    const answer = await this.#ask('SVC_ATTACH', {
      name: healVolfileId(volume.name),
      input: Buffer.from(state.volfile(volume.name, `${volume.name}-shd.vol`) ?? ''),
      dict: new Dict().setString('pidfile', healPidFile(settings, volume.name)),
      answerMs: ATTACH_MS_MAX,
    })
    if (answer?.ret === 0) return
    env.log.error('a volume cannot be attached to the self-heal daemon', {
      volume: volume.name,
      reason: answer?.message ?? 'no answer',
    })
  }

  async #detach(name: string): Promise<void> {
    await this.#ask('SVC_DETACH', {
      name: healVolfileId(name),
      answerMs: ATTACH_MS_MAX,
    })
  }

  async #end(pid: number): Promise<void> {
    const { env, launcher, settings } = this.#deps
    for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
      launcher.signal(pid, signal)
      const deadline = env.clock.monotonic() + END_MS_MAX
      while (this.pid !== undefined && env.clock.monotonic() < deadline) {
        await delay(env.clock, POLL_MS)
      }
      if (this.pid === undefined) break
    }
    for (const name of this.#volumeNames()) {
      rmSync(healPidFile(settings, name), { force: true })
      rmSync(this.#spec(name).socket, { force: true })
    }
    env.log.info('self-heal daemon stopped', { pid })
  }
}
