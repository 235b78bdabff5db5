/**
 * Healer: the interface of a replicate or disperse translator for the self-heal daemon,
 * `volume heal … info` and the commands that resolve a split-brain.
 */

import type { Failure, Gfid, Xlator } from '@ashlar/core'
import type { Redundancy } from './redundancy.ts'

/** The state of an index entry, as in AFR's `glusterfs.heal-info`. */
export type HealState = 'pending' | 'split-brain' | 'healing'

/** One entry of a brick's heal index. */
export interface HealEntry {
  readonly gfid: Gfid
  /** The path in the volume, for display, if it could be found. */
  readonly path: string | undefined
  readonly state: HealState
  /**
   * One sentence on why it is not healed yet: which brick blames which, or how the last heal
   * failed.
   */
  readonly reason: string
  /** Seconds since the entry was indexed, estimated from the ctime; undefined if unknown. */
  readonly age: number | undefined
  /** Of a file whose data needs heal: see `bytesLeftOf`. */
  readonly bytesLeft?: number | undefined
}

/** The heal index of one brick of the set. */
export interface BrickHealInfo {
  /** The child's name, `vol-client-0`. */
  readonly brick: string
  /** Its entries, or why they could not be read (ENOTCONN: the brick is down). */
  readonly entries: readonly HealEntry[] | Failure
}

/** Options of `Healer.info`. */
export interface HealInfoWanted {
  /** Resolve paths, which costs a further request for each entry. The default is true. */
  readonly paths?: boolean
}

export interface CrawlStatistics {
  readonly brick: string
  readonly type: 'INDEX' | 'FULL'
  /** Milliseconds since 1970; `ended` undefined while it runs. */
  readonly started: number
  readonly ended: number | undefined
  readonly healed: number
  readonly splitBrain: number
  readonly failed: number
}

/** The policy that chooses the heal source in a split-brain. */
export type Resolution =
  | { readonly policy: 'bigger-file' | 'latest-mtime' }
  | { readonly policy: 'source-brick'; readonly brick: string }

/** The result of `resolve` for one file. */
export interface Resolved {
  /** As it was given, or `gfid:<uuid>`. */
  readonly file: string
  readonly outcome: 'healed' | 'failed'
  /** Why it failed, in GlusterFS's words (`File not in split-brain`, `No bigger file` …). */
  readonly reason: string
  /** The stage at which it ended; absent if it reached a data, metadata or entry heal. */
  readonly stage?: ResolveStage
  /** The errno, if `reason` is its text. */
  readonly errno?: number
  /** A directory was merged although a source brick was named: no entry was discarded. */
  readonly merged?: boolean
}

/**
 * `lookup`: the file was not found. `refused`: the policy does not apply to this file type. `gfid`:
 * it was a gfid split-brain.
 */
export type ResolveStage = 'lookup' | 'refused' | 'gfid'

/** The pending heals that need this server's bricks as their source. */
export interface SoleSources {
  readonly count: number
  /** False if a heal index is unreadable, or was not read to its end. There may then be more. */
  readonly isComplete: boolean
  /** Enough other bricks are up to take the data. */
  readonly canHeal: boolean
}

export interface Healer {
  /** Name of the translator, `vol-replicate-0`. */
  readonly name: string
  /** Names of its children in order, and whether each is connected. */
  readonly bricks: readonly {
    readonly brick: string
    readonly up: boolean
    /** In a daemon: failover has disconnected it, because it did not reply. */
    readonly dropped: boolean
  }[]
  readonly redundancy: Redundancy
  /** Starts a sweep of the heal indices of this server's bricks. */
  healIndex(): void
  /** Replicate only: sweeps the indices of all connected bricks. Resolves with the entries that failed. */
  healPending?(): Promise<number>
  /** Starts a full heal, which crawls the whole set. */
  healFull(): void
  /** The pending heals of each brick, inspected now and without locks. */
  info(wanted?: HealInfoWanted): Promise<readonly BrickHealInfo[]>
  /** How many entries each brick's index has; undefined where the brick is down. */
  counts(): Promise<readonly (number | undefined)[]>
  /** In the self-heal daemon, before a shutdown. It also starts those heals. */
  soleSources?(limitMs: number): Promise<SoleSources | undefined>
  /** The same for bricks that are about to be given up, by the names of their translators. */
  soleSourcesAmong?(bricks: readonly string[], limitMs: number): Promise<SoleSources | undefined>
  /** The crawls of this process, per brick, newest last. */
  statistics(): readonly CrawlStatistics[]
  /**
   * Resolves split-brains: of one file (a path, or `gfid:<uuid>`), or of all that the index has.
   */
  resolve(resolution: Resolution, file: string | undefined): Promise<readonly Resolved[]>
  /**
   * Blames `brick` for everything on the other bricks, because it is new or an empty replacement,
   * so that self-heal fills it. Returns undefined on success.
   */
  markEmpty(brick: string): Promise<Failure | undefined>
  /** Creates the open files on added replicas, until all clients have the new volfile. */
  createOpenFiles?(): Promise<Failure | undefined>
}

/** A translator that can heal. */
export interface HealingXlator extends Xlator {
  readonly healer: Healer
}

/** The healer of a translator, if it has one. */
export function healerOf(xlator: Xlator): Healer | undefined {
  return (xlator as Partial<HealingXlator>).healer
}
