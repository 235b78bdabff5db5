/** Service: one row of the supervisor's table. It describes a kind of process; the supervisor runs it. */

import { type DaemonKind, ManagementError } from '@ashlar/contract'
import { Dict } from '@ashlar/core'
import type { Volume } from '../model/volume/volume.ts'
import type { RestartLimits } from '../system/restart-limiter.ts'
import type { ProcessSpec } from '../system/launcher.ts'

/** One process that a service wants, or has found running. */
export interface Instance {
  /** Unique among all services. */
  readonly id: string
  readonly spec: ProcessSpec
  /** The names of the volumes that it serves. */
  readonly volumes: readonly string[]
}

export interface RestartPolicy extends RestartLimits {
  /** After this many failures in a row the process stays down. Without it, a change retries immediately. */
  readonly failuresMax?: number
}

export interface PassSteps<Wanted> {
  /** Resolves with the instances that are due to start. */
  stopUnwanted(): Promise<Wanted[]>
  start(due: readonly Wanted[]): Promise<void>
}

/** `Wanted` is an instance with the facts that the service needs to start it. */
export interface Service<Wanted extends Instance = Instance> {
  /** What messages call one of its processes. */
  readonly title: string
  /** Without it, a process that has died stays down until a command starts it. */
  readonly restart?: RestartPolicy
  /** How long a process may take to exit after a signal. Default: 5 s. */
  readonly exitMs?: number
  /** Clients connect to its instances as to bricks, so it must confirm a change of the access rules too. */
  readonly admitsClients?: boolean
  /** Set for a daemon that status, health and events list. */
  readonly daemon?: Daemon

  /** The processes that the definition wants on this server. */
  wanted(): Wanted[]
  /** Running processes that an earlier glusterd may have started. They are stopped unless wanted. */
  found(): Instance[]
  /** Default: the pid file of the spec. */
  pid?(instance: Instance): number | undefined

  /** False keeps a wanted process from being started. One that runs is left running. */
  mayStart?(instance: Wanted): boolean
  /** True leaves a start that is due to a later pass. Unlike `mayStart`, it makes no dead process due. */
  defersStart?(instance: Wanted): boolean
  /** Resolves when the process serves. Without a restart policy it may be running already. */
  start(instance: Wanted): Promise<void>
  /** Runs the two steps of a pass, with the service's own work around them. */
  aroundPass?(steps: PassSteps<Wanted>): Promise<void>
  /** Brings a running process up to date. False has it restarted. `changed`: not just the periodic check. */
  configure?(instance: Wanted, changed: boolean): Promise<boolean>
  /** Replaces a running process without a stop. If it rejects, the old process serves on. */
  handOver?(instance: Instance): Promise<void>

  /** Runs before the first signal. True if the process has accepted a request to exit. */
  requestExit?(instance: Instance): Promise<boolean>
  /** Runs when the process is gone. */
  cleanUp?(instance: Instance): void
}

/** A process that serves all volumes of a server. */
export interface Daemon {
  readonly kind: DaemonKind
  /** Why the volume has no such daemon; undefined if it has. */
  refusal(volume: Volume): ManagementError | undefined
  /** Its pid, if it serves the volume. */
  pidFor(volume: Volume): number | undefined
  /** The port on which it serves the volume's clients, if it has one. */
  portFor?(volume: Volume): number | undefined
  /** Its reply to a status request. Throws ManagementError if there is none. */
  inspect(volume: Volume, request: Dict): Promise<Dict>
}
