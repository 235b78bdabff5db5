/** ServiceRunner: starts, restarts and stops the processes of one service. */

import { type Env, Mutex } from '@ashlar/core'
import { RestartLimiter } from '../system/restart-limiter.ts'
import { endProcess } from '../system/end-process.ts'
import type { Launcher } from '../system/launcher.ts'
import { Periodic } from '../system/periodic.ts'
import type { Instance, PassSteps, Service } from './service.ts'

/** More concurrent starts than this make each of them miss its deadline on a small server. */
const STARTS_MAX = 8
/** Interval of the check for processes that have died. */
const WATCH_MS = 1_000

/** The last step of an instance that has failed. `abandoned`: it keeps exiting, and stays down. */
export interface Failure {
  readonly instance: Instance
  readonly step: 'start' | 'stop' | 'abandoned'
  readonly message: string
}

export class ServiceRunner {
  readonly service: Service
  /** All four collections are keyed by instance id. */
  readonly failures = new Map<string, Failure>()
  /** The instances that may have a process. */
  readonly #known = new Map<string, Instance>()
  /** The instances whose start was attempted since they became wanted. */
  readonly #attempted = new Set<string>()
  readonly #backoffs = new Map<string, RestartLimiter>()
  readonly #env: Env
  readonly #launcher: Launcher
  readonly #mutex = new Mutex()
  readonly #watch: Periodic
  #stopped = false

  constructor(service: Service, env: Env, launcher: Launcher) {
    this.service = service
    this.#env = env
    this.#launcher = launcher
    this.#watch = new Periodic(env, `supervising the ${service.title}`, WATCH_MS, () =>
      this.#mutex.run(() => this.#pass(false)),
    )
  }

  pid(instance: Instance): number | undefined {
    const { service } = this
    return service.pid === undefined ? this.#launcher.running(instance.spec) : service.pid(instance)
  }

  adopt(): void {
    for (const instance of this.service.found()) this.#known.set(instance.id, instance)
  }

  /** Leaves the matching processes running without supervision. */
  release(matches: (instance: Instance) => boolean): void {
    for (const instance of [...this.#known.values()].filter(matches)) this.#forget(instance.id)
  }

  /** Makes the processes match the definition. `retry`: a volume whose dead processes start again. */
  async follow(retry?: string): Promise<void> {
    await this.#mutex
      .run(() => this.#pass(true, retry))
      .catch((error: Error) => {
        this.#env.log.error(`supervising the ${this.service.title} failed`, {
          reason: String(error.stack),
        })
      })
    if (this.service.restart !== undefined) this.#watch.wake(WATCH_MS)
  }

  /** Gives an instance a new process. Resolves with the failure, if there is one. */
  restart(instance: Instance): Promise<Failure | undefined> {
    return this.#mutex.run(async () => {
      if (this.service.handOver !== undefined) {
        return this.service.handOver(instance).then(
          () => undefined,
          ({ message }: Error): Failure => ({ instance, step: 'start', message }),
        )
      }
      if (await this.#stop(instance)) await this.#start(instance)
      return this.failures.get(instance.id)
    })
  }

  /** The processes keep running. */
  async stop(): Promise<void> {
    this.#stopped = true
    await this.#watch.stop()
    await this.#mutex.idle()
  }

  async #pass(changed: boolean, retry?: string): Promise<void> {
    if (this.#stopped) return
    if (changed) this.adopt()
    const steps: PassSteps<Instance> = {
      stopUnwanted: () => this.#stopUnwanted(changed, retry),
      start: due => this.#startAll(due),
    }
    await (this.service.aroundPass?.(steps) ?? steps.start(await steps.stopUnwanted()))
  }

  async #stopUnwanted(changed: boolean, retry: string | undefined): Promise<Instance[]> {
    const wanted = this.service.wanted()
    const ids = new Set(wanted.map(({ id }) => id))
    const unwanted = [...this.#known.values()].filter(({ id }) => !ids.has(id))
    await Promise.all(unwanted.map(instance => this.#stop(instance)))
    const due: Instance[] = []
    for (const instance of wanted) {
      this.#known.set(instance.id, instance)
      if (retry !== undefined && instance.volumes.includes(retry))
        this.#attempted.delete(instance.id)
      if (await this.#isDue(instance, changed)) due.push(instance)
    }
    return due
  }

  async #startAll(due: readonly Instance[]): Promise<void> {
    const queue = due.values()
    const worker = async (): Promise<void> => {
      for (const instance of queue) if (!this.#stopped) await this.#start(instance)
    }
    await Promise.all(Array.from({ length: STARTS_MAX }, worker))
  }

  async #isDue(instance: Instance, changed: boolean): Promise<boolean> {
    const { service } = this
    const { id } = instance
    const { restart } = service
    if (restart !== undefined && this.pid(instance) !== undefined) {
      if ((await service.configure?.(instance, changed)) !== false) return false
      this.#env.log.warning(`the ${service.title} does not reply; restarting it`)
      return this.#stop(instance)
    }
    if (service.mayStart?.(instance) === false) {
      this.#attempted.delete(id)
      return false
    }
    if (restart === undefined) return !this.#attempted.has(id)
    const backoff = this.#backoffs.get(id) ?? new RestartLimiter(this.#env.clock, restart)
    this.#backoffs.set(id, backoff)
    if (changed && restart.failuresMax === undefined) backoff.reset()
    if (this.failures.get(id)?.step === 'abandoned' || !backoff.due) return false
    if (this.#attempted.has(id)) this.#env.log.warning(`the ${service.title} has exited`)
    backoff.recordStart()
    if (backoff.failures < (restart.failuresMax ?? Infinity)) return true
    this.#fail(
      instance,
      'abandoned',
      `the ${service.title} keeps exiting; see ${instance.spec.logFile}`,
    )
    return false
  }

  async #start(instance: Instance): Promise<void> {
    // The definition may have changed since the pass began.
    if (this.service.mayStart?.(instance) === false) return
    if (this.service.defersStart?.(instance) === true) return
    this.#known.set(instance.id, instance)
    this.#attempted.add(instance.id)
    try {
      await this.service.start(instance)
      this.failures.delete(instance.id)
    } catch (error) {
      this.#fail(instance, 'start', (error as Error).message)
    }
  }

  /** A process that does not exit stays known, and the next pass tries again. */
  async #stop(instance: Instance): Promise<boolean> {
    const { service } = this
    this.#attempted.delete(instance.id)
    const requested = (await service.requestExit?.(instance)) ?? false
    const pid = this.pid(instance)
    if (pid !== undefined && !(await this.#end(pid, instance, requested))) {
      this.#fail(
        instance,
        'stop',
        `The ${service.title} ${instance.id} (pid ${pid}) does not exit.`,
      )
      return false
    }
    service.cleanUp?.(instance)
    this.#forget(instance.id)
    this.#env.log.info(`${service.title} stopped`, { id: instance.id })
    return true
  }

  /**
   * An instance may leave a shared process, which its pid file then shows. A process that got a signal
   * must be gone itself, because GlusterFS's processes remove their pid file before they exit.
   */
  #end(pid: number, instance: Instance, requested: boolean): Promise<boolean> {
    const commandLine = (): string | undefined => this.#launcher.commandLine(pid)?.join('\0')
    // Compared in full, because another process may get the pid.
    let signalled: string | undefined
    return endProcess(this.#env.clock, {
      alive: () =>
        this.pid(instance) === pid || (signalled !== undefined && commandLine() === signalled),
      signal: signal => {
        if (this.#isNeeded(pid, instance)) return
        signalled = commandLine()
        this.#launcher.signal(pid, signal)
      },
      requested,
      exitMs: this.service.exitMs,
    })
  }

  /** True for a shared process in which another wanted instance runs, which would not be restarted. */
  #isNeeded(pid: number, leaving: Instance): boolean {
    if (this.service.restart !== undefined) return false
    return this.service.wanted().some(each => each.id !== leaving.id && this.pid(each) === pid)
  }

  #forget(id: string): void {
    for (const each of [this.#known, this.#attempted, this.#backoffs, this.failures])
      each.delete(id)
  }

  #fail(instance: Instance, step: Failure['step'], message: string): void {
    this.#env.log.error(message, { volume: instance.volumes.join(',') })
    this.failures.set(instance.id, { instance, step, message })
  }
}
