/** The names of the xattrs of WORM. Facts: xlators/features/read-only/src/worm-helper.c. */

/** The time of the file's creation, in seconds. */
export const START_TIME_KEY = 'trusted.start_time'
/** Present on every file that was created under file-level WORM. Other files are never committed. */
export const WORM_FILE_KEY = 'trusted.worm_file'
/** `FLAGS/RETENTION/AUTOCOMMIT`; present from the commit on. */
export const RETENTION_KEY = 'trusted.reten_state'
/** A hash of the token of the client that has created the file, under either kind of WORM. */
export const CREATOR_KEY = 'trusted.ashlar.creator'
export const WORM_KEYS: readonly string[] = [
  START_TIME_KEY,
  WORM_FILE_KEY,
  RETENTION_KEY,
  CREATOR_KEY,
]
