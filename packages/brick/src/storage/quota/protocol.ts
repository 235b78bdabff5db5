/** glusterd's requests to a brick's quota translator, and the replies. Gfids are in text form. */

export interface Usage {
  bytes: number
  files: number
  /** A directory counts itself. */
  directories: number
}

export type LimitKind = 'bytes' | 'objects'
export const LIMIT_KINDS: readonly LimitKind[] = ['bytes', 'objects']

export interface Limit {
  readonly hard: number
  /** Null: the volume's default. */
  readonly softPercent: number | null
}

export interface LimitRecord {
  readonly gfid: string
  readonly kind: LimitKind
  /** Identifies the command that has set it; 0 for a limit that was read from `quota.conf`. */
  readonly serial: number
  /** Null if only the bricks' xattrs have the value. */
  readonly limit: Limit | null
}

export interface QuotaSettings {
  /** `quota-version`, the suffix of the xattrs. */
  readonly version: number
  /** Replica or disperse sets of the volume; bricks if it has no redundancy. */
  readonly sets: number
  /** Bytes of the volume for each byte on this brick: disperse's data count, 0 on an arbiter, or 1. */
  readonly scale: number
}

export interface QuotaRequest {
  readonly settings: QuotaSettings
  /** All limits of the volume. */
  readonly limits: readonly LimitRecord[]
  /** Files and directories to report besides the limited ones. */
  readonly measure: readonly string[]
  /** Applies and reports the limits of these directories only. Release 0.2.0 ignores it. */
  readonly only?: readonly string[] | undefined
  /** Scans these directories again. */
  readonly recount?: readonly string[] | undefined
  /** How long the reply may wait for scans. */
  readonly waitMs: number
  /** A data brick is near a limit, so an arbiter must not rely on its totals. */
  readonly urgent: boolean
}

export interface UsageReport {
  readonly gfid: string
  readonly path: string
  /** The directories that have an entry for it. */
  readonly parents: readonly string[]
  readonly usage: Usage
  /** A scan is running, so the usage is an estimate. */
  readonly counting: boolean
  /** Objects that the last scan could not read, and has not counted. */
  readonly unreadable?: number | undefined
  readonly limits: readonly LimitRecord[]
}

export interface Total {
  readonly gfid: string
  /** On the whole volume. */
  readonly usage: Usage
  /** The part that the receiving brick cannot count itself. */
  readonly elsewhere: Usage
  /** The parents on any brick. */
  readonly parents: readonly string[]
  /** A brick is still scanning it. */
  readonly counting: boolean
}

export interface TotalsRequest {
  /** Of the last `Demand` before the bricks were queried. */
  readonly ticket: string
  readonly totals: readonly Total[]
  /** False if a whole set is missing from the totals. */
  readonly complete: boolean
  /** The reply comes after this time, or as soon as the brick needs new totals. */
  readonly waitMs: number
}

export interface Demand {
  readonly ticket: string
  /** Fops are waiting for the totals. */
  readonly waiting: boolean
  readonly measure: readonly string[]
}

export function noUsage(): Usage {
  return { bytes: 0, files: 0, directories: 0 }
}

export function addUsage(to: Usage, usage: Usage, sign = 1): void {
  to.bytes += sign * usage.bytes
  to.files += sign * usage.files
  to.directories += sign * usage.directories
}

/** The maximum of each field. */
export function largerUsage(a: Usage, b: Usage): Usage {
  return {
    bytes: Math.max(a.bytes, b.bytes),
    files: Math.max(a.files, b.files),
    directories: Math.max(a.directories, b.directories),
  }
}

/** The figure that a limit of this kind applies to. */
export function amountOf(usage: Usage, kind: LimitKind): number {
  return kind === 'bytes' ? usage.bytes : usage.files + usage.directories
}
