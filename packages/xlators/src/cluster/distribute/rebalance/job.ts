/** What a rebalance process is given, and what it saves. */

/** A server's part of the files of one subvolume. */
export interface Share {
  /** Position among the children of distribute. */
  readonly subvolume: number
  readonly part: number
  readonly parts: number
}

export interface RebalanceJob {
  /** `remove-brick` moves every file of its shares; `rebalance` those that hash elsewhere. */
  readonly kind: 'rebalance' | 'fix-layout' | 'remove-brick'
  /** Also move files to a subvolume that is fuller than their source. */
  readonly force: boolean
  readonly commitHash: number
  readonly shares: readonly Share[]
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
  readonly files: number
  readonly bytes: number
  readonly seconds: number
}
