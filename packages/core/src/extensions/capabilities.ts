/**
 * Capabilities: what a subvolume guarantees beyond a GlusterFS brick. One protocol level stands for
 * all guarantees of a release. docs/protocol-extensions.md lists them.
 *
 * protocol/client reports the capabilities of its brick. A translator with one child inherits the
 * child's. A translator with several children counts as GlusterFS unless it implements
 * `capabilities`.
 */

import type { Dict } from '../base/dict.ts'

export const Level = {
  GLUSTERFS: 0,
  RELEASE_0_5: 1,
  /** All that has been added to the protocol since 0.5.0. */
  CURRENT: 2,
} as const

export interface Capabilities {
  /** The lowest `Level` of this process and of the subvolume's bricks. */
  readonly level: number
  /** The level is above that of GlusterFS. */
  readonly isAshlar: boolean
  /**
   * The subvolume is a single Ashlar brick, so a compound takes one round trip. On any other
   * subvolume, independent steps are faster in parallel.
   */
  readonly compounds: boolean
  /** A mkdir with the gfid of a directory that exists under another name moves that directory. */
  readonly mkdirMovesDirectory: boolean
  /** Unlink honours `UNLINK_GFID`, `UNLINK_LAST` and `UNLINK_NO_LINKTO` atomically. */
  readonly conditionalUnlink: boolean
}

export function brickCapabilities(level: number): Capabilities {
  const isAshlar = level > Level.GLUSTERFS
  return {
    level,
    isAshlar,
    compounds: isAshlar,
    mkdirMovesDirectory: isAshlar,
    conditionalUnlink: isAshlar,
  }
}

export const NO_CAPABILITIES = brickCapabilities(Level.GLUSTERFS)
/** The capabilities of this release's bricks. */
export const ALL_CAPABILITIES = brickCapabilities(Level.CURRENT)

/** A set has the lowest level of its children, and none of the flags of a single brick. */
export function setCapabilities(children: readonly Capabilities[]): Capabilities {
  const level =
    children.length === 0 ? Level.GLUSTERFS : Math.min(...children.map(child => child.level))
  return { ...NO_CAPABILITIES, level, isAshlar: level > Level.GLUSTERFS }
}

/** In SETVOLUME and its reply: the sender's `Level`. */
const LEVEL_KEY = 'ashlar-level'
/** Release 0.5.0 sends and reads a list of names instead of a level. */
const NAMES_KEY = 'ashlar-capabilities'
/** Bricks of 0.4.0 send a list too, but only the clients and bricks of 0.5.0 have this name in it. */
const NAME_OF_0_5 = 'inodeStates'
/** The names that 0.5.0 must find in that list. */
const NAMES = [
  'compounds,stepsAfterWrite,implicitPreOp,reportsEntryContention,syncsWholeBrick',
  'conditionalUnlink,removesLockedFiles,checksRmdirFirst,mkdirMovesDirectory,stableHandles',
  'listsPaths,listsGfids,clientMovesLocks,flushOnlyUnlocks,writesInPlace,honoursDelegation',
  'changeWatches,reportsSetattrRule,entryWatches,changeRecords,catchUp,inspection',
  'checksLockOwners,copiesWholeRanges,countsOnlyWholeWrites,reportsUnlockedTime',
  'countsUnindexed,honoursPrivileges,inodeStates,checksOnlySubvolume',
].join()

/** Adds this release's level to the dict of a SETVOLUME or of its reply. */
export function announceLevel(dict: Dict): Dict {
  return dict.setUint(LEVEL_KEY, Level.CURRENT).setString(NAMES_KEY, NAMES)
}

/**
 * Returns the level that this process shares with the Ashlar process that has sent `dict`.
 * Returns undefined if that process is older than 0.5.0, and must be refused.
 */
export function sharedLevel(dict: Dict | undefined): number | undefined {
  const names = dict?.getString(NAMES_KEY)?.split(',') ?? []
  const level = dict?.getNumber(LEVEL_KEY) ?? (names.includes(NAME_OF_0_5) ? Level.RELEASE_0_5 : 0)
  return level >= Level.RELEASE_0_5 ? Math.min(level, Level.CURRENT) : undefined
}
