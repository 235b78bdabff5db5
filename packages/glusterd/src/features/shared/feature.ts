/** Feature: what one folder of `features/` adds to glusterd. `daemon/features.ts` lists them all. */

import type { HealthProblem } from '@ashlar/contract'
import type { FastifyInstance } from 'fastify'
import type { Definition } from '../../model/definition/definition.ts'
import type { Volume } from '../../model/volume/volume.ts'
import type { Handler, RequestOf } from '../../pool/transport/procedure.ts'
import type { Service } from '../../services/service.ts'
import type { Routes } from './http.ts'
import type { JobKind } from './job-kind.ts'
import { APPLY } from './procedures.ts'

/** One sample for the metrics. A name that ends in `_total` is a counter. */
export interface Figure {
  readonly name: string
  readonly help: string
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

export type VolumeCommand = 'start' | 'stop' | 'delete'

export interface Feature {
  /** The handlers of the contract's operations, by id. */
  readonly routes: Routes
  /** What other servers can call. */
  readonly procedures?: readonly Handler[]
  readonly services?: readonly Service[]
  readonly jobKinds?: readonly JobKind[]
  /** Throws if the feature excludes the command. It may run again within the commit. */
  veto?(command: VolumeCommand, volume: Volume, force: boolean): void
  /** The same for the options that `volume set` or `reset` would leave. */
  vetoOptions?(volume: Volume, next: Volume['options']): void
  /** Throws if the feature needs the server that `peer detach` names. */
  vetoDetach?(serverId: string): void
  /** Rejects if the bricks' contents exclude those options. It runs once, before the commit. */
  checkOptions?(volume: Volume, next: Volume['options']): Promise<void>
  /**
   * Returns the warnings for a change of the volume's bricks to those of `next`. It may throw instead
   * if there is a `remedy`, which a command with force does not pass.
   */
  vetoBricks?(volume: Volume, next: Pick<Volume, 'bricks'>, remedy: string | undefined): string[]
  /** Plans one commit of `volume delete`, which repeats it until `done`. Throws to refuse. */
  dropRecords?(
    from: Definition,
    volume: Volume,
    force: boolean,
  ): { rest: Definition; done: boolean }
  /** What is wrong on this server, for health. A problem that names a volume belongs to that volume. */
  problems?(): HealthProblem[]
  /** This server's samples. Every server's scrape includes them. */
  figures?(): Figure[]
  /** Adds hooks to each HTTP server, before the gate and the routes. */
  hooks?(app: FastifyInstance): void
  /** Runs in every pass of the supervisor, before any process starts. Must not reject. */
  provide?(): Promise<void>
  /** Runs in every pass of the supervisor, after the bricks. Must not reject. */
  follow?(): Promise<void>
  /** Runs on each server when it has applied a command's change. */
  applied?(request: RequestOf<typeof APPLY>): Promise<void>
  /** Runs when the running bricks have been adopted. */
  start?(): void
  /** False while a process still needs glusterd to become useful. glusterd then postpones its exit briefly. */
  isSelfSufficient?(): Promise<boolean>
  /** Runs before the HTTP server closes. */
  stop?(): Promise<void>
}
