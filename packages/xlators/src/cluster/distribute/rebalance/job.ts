/** What a rebalance process is given, and what it saves. */

import type { Ctx } from '@ashlar/core'
import type { Distribution } from '../volume.ts'
import type { BalanceState } from './balance.ts'
import type { Retrier } from './retry.ts'
import type { SkewState } from './skew.ts'

/** A server's part of the files of one subvolume. */
export interface Share {
  /** Position among the children of distribute. */
  readonly subvolume: number
  readonly part: number
  readonly parts: number
}

/** The servers of a job. */
export interface Team {
  /** The shares of each server, in an order on which all agree. */
  readonly shares: readonly (readonly Share[])[]
  /** Of this server. */
  readonly position: number
}

export interface RebalanceJob {
  /** `remove-brick` moves every file of its shares; `rebalance` those that hash elsewhere. */
  readonly kind: 'rebalance' | 'fix-layout' | 'remove-brick'
  /** Also move files to a subvolume that is fuller than their source. */
  readonly force: boolean
  readonly commitHash: number
  readonly shares: readonly Share[]
  /**
   * Absent from a job that was started in a pool of release 0.4.0. Each server then cuts all
   * directories evenly, and moves the files of its own shares.
   */
  readonly team?: Team | undefined
}

/** What the parts of a running job share. */
export interface JobDeps {
  readonly volume: Distribution
  readonly ctx: Ctx
  readonly job: RebalanceJob
  readonly retrier: Retrier
  readonly signal: AbortSignal
}

export interface Scope {
  /** The directories in which every server works, by the hashes of their gfids. */
  readonly shared: readonly number[] | 'all'
  /** Pass 1 of a drain also moves files between the remaining subvolumes, to keep those balanced. */
  readonly evensOut: boolean
}

export type Count = readonly [files: number, bytes: number]

/** The result of pass 0. */
export interface Plan extends Scope {
  /** What each server must move. */
  readonly found: readonly Count[]
}

/** The state of pass 0. */
export interface Planning extends Pick<Plan, 'found'> {
  /** What each server of a drain would move if it evens out. */
  readonly foundInAll: readonly Count[]
  readonly surveys: boolean
  readonly balance: BalanceState
  readonly skew: SkewState
  /** The directories with the most work, in bytes. */
  readonly largest: readonly { readonly hash: number; readonly work: number }[]
}

export interface RebalanceProblem {
  readonly path: string
  readonly outcome: 'failed' | 'skipped'
  readonly reason: string
}

export interface RebalanceProgress {
  readonly state: 'running' | 'stopped' | 'completed' | 'failed'
  readonly files: number
  readonly bytes: number
  readonly filesLeft: number | null
  readonly bytesLeft: number | null
  readonly scanned: number
  readonly failures: number
  readonly skipped: number
  readonly seconds: number
  readonly secondsLeft: number | null
  readonly reason?: string | undefined
  readonly problems: readonly RebalanceProblem[]
}

/** The counts that a resumed pass would repeat for the directories after its checkpoint. */
export interface Tally {
  scanned: number
  failures: number
  skipped: number
  /** Files that the layout pass has found to be misplaced. */
  filesFound: number
  bytesFound: number
  /** Files that a migration pass has skipped or failed to move. */
  bytesPassed: number
  problems: RebalanceProblem[]
}

export interface Checkpoint {
  readonly commitHash: number
  /** 0 fixes layouts and counts; each later pass migrates. */
  readonly pass: number
  /** The crawler's checkpoint. */
  readonly after: readonly string[] | null
  readonly tally: Tally
  /** Release 0.4.0 saved neither of these two. */
  readonly planning?: Planning | undefined
  readonly scope?: Scope
  readonly files: number
  readonly bytes: number
  readonly seconds: number
}
