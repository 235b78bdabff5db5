/**
 * Holder: the first process of a mount, while others serve it. Supervisors and pid files know only this
 * process, so it follows the workers, passes signals on, and exits with the mount. With `recover` it also
 * keeps the FUSE connection and the ledger, and starts a worker when one has died.
 */

import { readFileSync } from 'node:fs'
import { delay, type Env, type Timer } from '@ashlar/core'
import { realMountpoint, RECOVERY_SECONDS_MAX, unmountPath, volumeAt } from '@ashlar/fuse'
import * as sys from '@ashlar/sys'
import type { Channel } from './channel.ts'
import type { Succession } from './control.ts'
import { exitText, type Launched } from './launch.ts'
import type { Calls, MountStatus } from './protocol.ts'
import { connectTo, listenOn, workerSockets } from './sockets.ts'

const RESTART_WINDOW_MS = 600_000
/** Between the attempts of one recovery. */
const RETRY_MS = 1000
const REFRESH_MS = 60_000
const DEATH_POLL_MS = 500

interface Worker {
  readonly channel: Channel
  status: MountStatus
}

export class Holder {
  readonly #env: Env
  readonly #succession: Succession
  readonly #restartsMax: number
  #restarts: number[] = []
  #worker: Worker | undefined
  #starting: Launched['child'] | undefined
  #descriptors: { readonly device: number; readonly ledger: number } | undefined
  #stopping = false

  constructor(env: Env, succession: Succession, restartsMax: number) {
    this.#env = env
    this.#succession = succession
    this.#restartsMax = restartsMax
  }

  /** Starts the first worker. Undefined if that has failed, and has printed why. */
  async mount(path: string): Promise<MountStatus | undefined> {
    const mountpoint = realMountpoint(path)
    const { child, settled } = this.#succession.launch(this.#succession.program)
    this.#starting = child
    const exit = await settled
    if (exit.status === 1 || (this.#stopping && exit.status !== 0)) return undefined
    if (exit.status !== 0) throw new Error(`the worker ${exitText(exit)}`)
    this.#starting = undefined
    try {
      const status = await this.adopt(
        volumeAt(mountpoint)?.device ?? '',
        ({ pid }) => pid === child.pid,
      )
      if (status === undefined) throw new Error('the worker does not reply on its control socket')
      return status
    } catch (error) {
      child.kill('SIGTERM')
      throw error
    }
  }

  /** Takes the descriptors from a running worker. Undefined if there is none. */
  async adopt(
    device: string,
    wanted: (status: MountStatus) => boolean,
  ): Promise<MountStatus | undefined> {
    this.#worker = await this.#find(device, wanted)
    if (this.#worker === undefined) return undefined
    const { channel, status } = this.#worker
    const ledger = channel.descriptor('ledger')
    try {
      this.#descriptors = { ledger, device: channel.descriptor('device') }
    } catch (error) {
      sys.close(ledger)
      throw error
    }
    return status
  }

  /** For a process that outlives the mount. Without a worker, waiting callers then fail. */
  release(): void {
    this.#worker?.channel.close()
    for (const fd of Object.values(this.#descriptors ?? {})) sys.close(fd)
    this.#descriptors = undefined
  }

  /** Resolves with the exit status when the mount has ended. Exiting makes waiting callers fail. */
  async run(first: MountStatus): Promise<number> {
    let last = first
    for (;;) {
      const worker = this.#worker ?? (await this.#find(last.device, ({ id }) => id === first.id))
      if (worker !== undefined) {
        if ((await this.#follow(worker)) === 'unmounted') return 0
        last = worker.status
      } else if (this.#isUnmounted(last)) return 0
      else if (this.#stopping) return (await this.#unmount(last)) < 0 ? 1 : 0
      else if (!(await this.#recover(last))) return 1
    }
  }

  signal(signal: NodeJS.Signals): void {
    const stops = signal === 'SIGTERM' || signal === 'SIGINT'
    this.#stopping ||= stops
    if (stops) this.#starting?.kill(signal)
    try {
      if (this.#worker !== undefined) process.kill(this.#worker.status.pid, signal)
    } catch {
      // It has just exited, which `run` will see.
    }
  }

  /** Undefined if the worker has died. */
  async #follow(worker: Worker): Promise<Calls['watch'][1] | undefined> {
    this.#worker = worker
    if (this.#stopping) this.signal('SIGTERM')
    const { channel } = worker
    const schedule = (): Timer =>
      this.#env.clock.after(REFRESH_MS, () => {
        refresh = schedule()
        void this.#refresh(worker)
      })
    let refresh = schedule()
    const ending = await channel.call('watch', {}).catch(() => undefined)
    refresh.cancel()
    // The worker still writes to the bricks, and a supervisor would kill it when this process exits.
    if (ending === 'unmounted') await channel.closed
    channel.close()
    this.#worker = undefined
    return ending
  }

  /** A recovery needs the volfile servers that the worker knows now. */
  async #refresh(worker: Worker): Promise<void> {
    const { device, pid } = worker.status
    try {
      using channel = await connectTo(`${this.#succession.socketDirectory}/${device}.${pid}`)
      worker.status = (await channel?.call('status', {}, REFRESH_MS)) ?? worker.status
    } catch (error) {
      this.#env.log.warning('the worker gives no status', { reason: (error as Error).message })
    }
  }

  /** It waits for a worker that is slow or stopped: two must never serve at once. */
  async #find(
    device: string,
    wanted: (status: MountStatus) => boolean,
  ): Promise<Worker | undefined> {
    const tried = new Set<number>()
    // A successor listens before its predecessor stops, so a listing without a new socket is final.
    for (;;) {
      const next = workerSockets(this.#succession.socketDirectory, device).find(
        ({ pid }) => !tried.has(pid),
      )
      if (next === undefined) return undefined
      tried.add(next.pid)
      const channel = hasDied(next.pid) ? undefined : await connectTo(next.path)
      if (channel === undefined) continue
      void closeAtDeath(this.#env, channel, next.pid)
      const status = await channel.call('status', {}).catch(() => undefined)
      if (status !== undefined && wanted(status)) return { channel, status }
      channel.close()
    }
  }

  /** Returns false if it gives up. */
  async #recover(dead: MountStatus): Promise<boolean> {
    const { log } = this.#env
    const descriptors = this.#descriptors
    if (descriptors === undefined) {
      log.critical("the mount's process has died", { pid: dead.pid })
      return false
    }
    const socket = `${this.#succession.socketDirectory}/${dead.device}.${process.pid}.holder`
    let attempts = 0
    const stopListening = await listenOn(socket, channel => {
      void channel.serve({
        status: () => {
          // A worker exits if its first server has no volfile, as when that has left the pool.
          const first = attempts++ % Math.max(1, dead.servers.length)
          return {
            ...dead,
            servers: [...dead.servers.slice(first), ...dead.servers.slice(0, first)],
            crashed: true,
          }
        },
        descriptor: name => descriptors[name],
      })
    })
    const reason = await this.#restart(dead, socket)
    stopListening()
    if (reason !== undefined)
      log.critical('the mount is given up; unmount it, and mount again', { reason })
    return reason === undefined
  }

  /** Returns the reason to give up, if there is one. */
  async #restart(dead: MountStatus, socket: string): Promise<string | undefined> {
    const { clock, log } = this.#env
    const deadline = clock.monotonic() + RECOVERY_SECONDS_MAX * 1000
    this.#restarts = this.#restarts.filter(at => clock.monotonic() - at < RESTART_WINDOW_MS)
    if (this.#restarts.length >= this.#restartsMax)
      return `${this.#restartsMax} restarts within ${RESTART_WINDOW_MS / 60_000} minutes (recover-limit)`
    // Attempts do not count: they fail immediately while the volume is stopped.
    const restart = this.#restarts.push(clock.monotonic())
    let cause = `process ${dead.pid} has died`
    while (!this.#stopping && !this.#isUnmounted(dead)) {
      const now = clock.monotonic()
      if (now >= deadline) return `no worker was ready within ${RECOVERY_SECONDS_MAX} s`
      log.error("restarting the mount's worker", { cause, restart })
      const { child, settled } = this.#succession.launch(dead.program, socket)
      this.#starting = child
      const timer = clock.after(deadline - now, () => child.kill('SIGKILL'))
      const exit = await settled
      timer.cancel()
      this.#starting = undefined
      if (exit.status === 0) break
      cause = `the new process ${exitText(exit)}`
      await delay(clock, RETRY_MS)
    }
    return undefined
  }

  #isUnmounted({ mountpoint, device }: MountStatus): boolean {
    if (this.#descriptors === undefined) return volumeAt(mountpoint)?.device !== device
    return sys.poll(this.#descriptors.device, 0, 0) === sys.POLLERR
  }

  async #unmount({ mountpoint, device }: MountStatus): Promise<number> {
    // Without a reader, a call on the mount point would wait for ever.
    if (this.#descriptors !== undefined) sys.close(this.#descriptors.device)
    return volumeAt(mountpoint)?.device === device ? await unmountPath(mountpoint, true) : 0
  }
}

/** A dead process keeps its descriptors while one of its threads waits for a lock in the kernel. */
async function closeAtDeath({ clock }: Env, channel: Channel, pid: number): Promise<void> {
  while (!channel.isClosed && !hasDied(pid)) await delay(clock, DEATH_POLL_MS)
  // Its last reply may be unread.
  setImmediate(() => channel.close())
}

/** False if /proc does not show the process: its socket then decides. */
function hasDied(pid: number): boolean {
  try {
    return /^State:\s+[ZX]/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'))
  } catch {
    return false
  }
}
