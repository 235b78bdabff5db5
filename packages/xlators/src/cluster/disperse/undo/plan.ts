/** Decides what the recovery of a file does with its fragments and their abandoned logs. Pure; plan.test.ts checks every case. */

/** What the replies to the lock show of the good bricks. */
export interface Logs {
  /** A log has a session. One without is also what a GlusterFS client leaves whenever the file stays dirty. */
  readonly isInterrupted: boolean
  readonly hasRecords: boolean
  /** A brick may differ without a record: it is being rebuilt, or has unsynced appends. */
  readonly hasUnlogged: boolean
  /** There are more than `dataCount`. */
  readonly canCompare: boolean
  /** Every brick has replied. One that lacks the file has nothing that could decide a stripe. */
  readonly areAllPresent: boolean
  /** The bricks are snapshots. */
  readonly isFrozen: boolean
}

/** What the logged stripes show. */
export interface Stripes {
  readonly isAnyUndecided: boolean
  readonly isAnyTorn: boolean
  /** A good brick has been dropped, as after a failed read. */
  readonly hasDropped: boolean
}

/**
 * - `ignore`: the logs stay until this client changes the file.
 * - `discard`: they are deleted, and the fragments stay as they are.
 * - `overlay`: reads apply the repairs, which cannot be stored.
 * - `retry`: a new lock may reach the brick that has failed.
 * - `defer`: they stay for an absent brick, changes fail, and reads distrust the doubtful stripes.
 * - `repair`: the other bricks are outdated, the fragments written, and the logs deleted.
 */
export type RecoveryAction = 'ignore' | 'discard' | 'overlay' | 'retry' | 'defer' | 'repair'

export function mustInspect({ isInterrupted, hasRecords, hasUnlogged, canCompare }: Logs): boolean {
  return isInterrupted ? hasRecords || hasUnlogged : hasRecords && canCompare
}

/** `stripes` is undefined unless `mustInspect`. */
export function planRecovery(
  { isInterrupted, areAllPresent, isFrozen }: Logs,
  stripes: Stripes | undefined,
): RecoveryAction {
  // An absent brick may have the only record, and undoing it requires the other logs.
  if (stripes === undefined) return areAllPresent && !isFrozen ? 'discard' : 'ignore'
  if (isFrozen) return 'overlay'
  const isDamaged = isInterrupted || stripes.isAnyTorn
  // Outdating a brick now would lose a fragment that can decide those stripes later.
  if (stripes.isAnyUndecided && stripes.hasDropped) return 'retry'
  if (stripes.isAnyUndecided && !areAllPresent) return isDamaged ? 'defer' : 'ignore'
  return isDamaged || stripes.hasDropped ? 'repair' : 'discard'
}
