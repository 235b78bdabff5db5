/** MountControl: a worker's control socket, through which it hands its mount over. */

import {
  type Env,
  Errno,
  GFID_TO_PATH,
  gfidText,
  type Graph,
  inodeLoc,
  ROOT_CTX,
  type Timer,
  VERSION,
} from '@ashlar/core'
import {
  type Departure,
  type FuseBridge,
  type Device,
  type Ledger,
  type LockClaims,
  type SavedMount,
  volumeAt,
} from '@ashlar/fuse'
import { RUNNING_BUILD } from '../build.ts'
import type { CallChannel } from './channel.ts'
import { exitText, type Launch } from './launch.ts'
import type { Calls, DescriptorName, MountStatus, Program, Remounted } from './protocol.ts'
import { listenOn } from './sockets.ts'

/** After this pause the worker cancels the handover and serves on. */
const PAUSE_MS_MAX = 30_000
/** A cancellation while the locks move loses them, so that step outlasts a brick's ping timeout. */
const LOCKS_MS_MAX = 90_000
/** From the start of a successor until it serves. */
export const REMOUNT_MS_MAX = 180_000
const NAMED_FILES_MAX = 10

export interface Succession {
  /** This process's own. */
  readonly program: Program
  readonly launch: Launch
  readonly socketDirectory: string
  readonly recover: boolean
}

export interface Served {
  readonly bridge: FuseBridge
  readonly device: Device
  /** Set by the time that the bridge is ready. */
  ledger: Ledger | undefined
}

export interface ControlDeps {
  readonly env: Env
  readonly succession: Succession
  readonly served: Served
  readonly previous: MountStatus | undefined
  graph(): Graph
  connections(): Pick<MountStatus, 'bricks' | 'servers'>
}

interface Handover {
  readonly channel: CallChannel
  readonly departure: Departure
  readonly start: number
  deadline: Timer
}

export class MountControl {
  /** Why the worker no longer serves. */
  ending: Calls['watch'][1] | undefined
  readonly #deps: ControlDeps
  readonly #id: string
  readonly #device: string
  readonly #path: string
  readonly #watchers = new Map<CallChannel, (ending: Calls['watch'][1]) => void>()
  #stopListening: () => void = () => {}
  #handover: Handover | undefined
  /** The progress of the running `remount`. */
  #attempt: { reason?: string; lost: string[]; done?: Remounted } | undefined
  #remounting: Promise<unknown> | undefined

  constructor(deps: ControlDeps) {
    const { previous, served, succession } = deps
    this.#deps = deps
    this.#id = previous?.id ?? gfidText(deps.env.random.uuid())
    this.#device = previous?.device ?? volumeAt(served.device.mountpoint)?.device ?? 'unknown'
    this.#path = `${succession.socketDirectory}/${this.#device}.${process.pid}`
  }

  /** Calls wait until the bridge serves. */
  async listen(): Promise<void> {
    const { ready } = this.#deps.served.bridge
    this.#stopListening = await listenOn(
      this.#path,
      channel => void ready.then(() => this.serve(channel)),
    )
  }

  /** Refuses further handovers. Resolves when the last replies are written. */
  async close(): Promise<void> {
    this.#cancel('the mount is being unmounted')
    this.#end('unmounted')
    if (this.ending === 'replaced') await this.#remounting
    await new Promise(resolve => setImmediate(resolve))
  }

  status(): MountStatus {
    const { served, succession } = this.#deps
    const held = this.#watchers.size > 0 ? 'on' : 'unheld'
    return {
      ...this.#deps.connections(),
      id: this.#id,
      device: this.#device,
      mountpoint: served.device.mountpoint,
      pid: process.pid,
      version: VERSION,
      build: RUNNING_BUILD,
      program: succession.program,
      recovery: served.ledger === undefined ? 'off' : held,
      locatesRoot: true,
      syncs: true,
    }
  }

  /** Replies to the calls of one connection. */
  serve(channel: CallChannel): Promise<void> {
    void channel.closed.then(() => {
      if (this.#handover?.channel === channel) this.#cancel('the new process has ended')
      if (
        this.#watchers.delete(channel) &&
        this.ending === undefined &&
        this.status().recovery === 'unheld'
      )
        this.#deps.env.log.error('the holder has ended, so the mount will not survive a crash')
    })
    return channel.serve({
      status: () => this.status(),
      root: () => this.#root(),
      sync: () => this.#deps.served.bridge.sync(),
      descriptor: name => this.#descriptor(name),
      watch: () => this.ending ?? new Promise(resolve => this.#watchers.set(channel, resolve)),
      remount: ({ program }) => {
        if (this.#attempt !== undefined) throw new Error('another remount is running')
        const remounted = this.#remount(program)
        this.#remounting = remounted.catch(() => {})
        return remounted
      },
      suspend: () => this.#suspend(channel),
      locks: ({ unopened }) => this.#locks(channel, unopened),
      commit: args => this.#commit(channel, args),
      abandon: ({ reason }) => {
        if (this.#attempt !== undefined) this.#attempt.reason ??= reason
        return true
      },
    })
  }

  async #root(): Promise<Calls['root'][1]> {
    const { top, inodes } = this.#deps.graph()
    const reply = await top.getxattr(ROOT_CTX, { loc: inodeLoc(inodes.root), name: GFID_TO_PATH })
    if (!reply.ok) return { errno: reply.errno }
    const path = reply.dict.getString(GFID_TO_PATH)
    return path === undefined ? { errno: Errno.ENODATA } : { path }
  }

  #descriptor(name: DescriptorName): number {
    const { device, ledger } = this.#deps.served
    const fd = name === 'ledger' ? ledger?.fd : device.fd
    if (fd === undefined || !device.isOpen) throw new Error(`the mount has no ${name}`)
    return fd
  }

  async #remount(program: Program): Promise<Remounted> {
    const { env, succession } = this.#deps
    const { child, settled } = succession.launch(program, this.#path)
    this.#attempt = { lost: [] }
    const attempt = this.#attempt
    const deadline = env.clock.after(REMOUNT_MS_MAX, () => {
      attempt.reason ??= `the new process was not ready within ${REMOUNT_MS_MAX / 1000} s`
      if (attempt.done === undefined) child.kill('SIGKILL')
    })
    const exit = await settled
    deadline.cancel()
    const reason = (attempt.reason ??= `the new process ${exitText(exit)}`)
    this.#cancel(reason)
    this.#attempt = undefined
    if (attempt.done !== undefined && exit.status === 0) return attempt.done
    if (attempt.done !== undefined) throw new Error(`${reason} after it had taken the mount over`)
    env.log.warning('a remount has failed', { reason })
    const lost =
      attempt.lost.length === 0
        ? ''
        : `, but these files have lost their locks: ${listed(attempt.lost)}`
    throw new Error(`${reason}. The old process serves on${lost}`)
  }

  async #suspend(channel: CallChannel): Promise<SavedMount> {
    const { bridge } = this.#deps.served
    const { clock } = this.#deps.env
    await bridge.flush()
    if (channel.isClosed || this.ending !== undefined) throw new Error('the mount is ending')
    const departure = bridge.depart()
    const late = `the handover took more than ${PAUSE_MS_MAX / 1000} s`
    const deadline = clock.after(PAUSE_MS_MAX, () => this.#cancel(late))
    this.#handover = { channel, departure, deadline, start: clock.monotonic() }
    if (!(await bridge.quiet())) throw new Error('requests to the bricks do not finish')
    return this.#current(channel).departure.save()
  }

  async #locks(channel: CallChannel, unopened: readonly number[]): Promise<LockClaims> {
    const paths = await this.#current(channel).departure.usable(new Set(unopened))
    if (paths.length > 0)
      throw new Error(`these open files cannot be opened again: ${listed(paths)}`)
    const handover = this.#current(channel)
    const late = `the locks did not move within ${LOCKS_MS_MAX / 1000} s`
    handover.deadline.cancel()
    handover.deadline = this.#deps.env.clock.after(LOCKS_MS_MAX, () => this.#cancel(late))
    return handover.departure.releaseLocks()
  }

  #commit(channel: CallChannel, { pid, unlocked }: Calls['commit'][0]): true {
    const { env, served } = this.#deps
    const { departure, deadline, start } = this.#current(channel)
    const lost = departure.pathsOf(unlocked)
    departure.commit()
    deadline.cancel()
    this.#handover = undefined
    const pauseMs = Math.round(env.clock.monotonic() - start)
    if (this.#attempt !== undefined) this.#attempt.done = { pid, pauseMs, lost }
    env.log.info('the mount is handed over', { pid, pauseMs })
    this.#end('replaced')
    void served.bridge.leave()
    return true
  }

  #current(channel: CallChannel): Handover {
    if (this.#handover?.channel !== channel) throw new Error('the handover was cancelled')
    return this.#handover
  }

  #cancel(reason: string): void {
    const handover = this.#handover
    if (handover === undefined) return
    this.#handover = undefined
    handover.deadline.cancel()
    handover.channel.close()
    const lost = handover.departure.cancel()
    this.#deps.env.log.warning('a handover is cancelled', { reason })
    if (this.#attempt === undefined) return
    this.#attempt.reason ??= reason
    this.#attempt.lost = lost
  }

  #end(ending: Calls['watch'][1]): void {
    this.ending ??= ending
    this.#stopListening()
    for (const reply of this.#watchers.values()) reply(this.ending)
  }
}

/** Quoted, so that a name cannot forge a line. */
export function listed(paths: readonly string[]): string {
  const more = paths.length - NAMED_FILES_MAX
  const names = paths.slice(0, NAMED_FILES_MAX).map(path => JSON.stringify(path))
  return names.join(', ') + (more > 0 ? ` and ${more} more` : '')
}
