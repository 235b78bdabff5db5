/** The names of everything that a seed chooses from. */

/** workload.ts */
// biome-ignore format: a list of names
export const COMMON_OPERATIONS = [
  'create', 'write', 'read', 'append', 'truncate', 'fsync', 'close', 'replace', 'rename', 'link',
  'unlink', 'mkdir', 'rmdir', 'chmod', 'setxattr', 'getxattr', 'stat', 'list', 'lock',
  'chown', 'removexattr', 'symlink', 'readlink', 'allocate', 'seek', 'statfs', 'migrate', 'archive',
  'overwrite', 'scratch',
] as const
/** Only the shapes that name them run the last ones. */
export const OPERATION_NAMES = [...COMMON_OPERATIONS, 'scan', 'copy'] as const
export type OperationName = (typeof OPERATION_NAMES)[number]

/** Choices that the programs of some seeds make much more often than others do. */
export const HABIT_NAMES = [
  /** They run little else than the seed's favoured operations. */
  'narrow',
  /** They stay with one file. */
  'focused',
  /** Each client runs several of them. */
  'threaded',
  /** They read or stat after a change. */
  'verifying',
  /** They keep few files open. */
  'closing',
  /** They sync after a write. */
  'syncing',
  /** They take shared locks, and wait to upgrade them. */
  'upgrading',
  /** They take shared locks, query for rivals, and write if there are none, as QEMU does. */
  'querying',
  /** They hold locks for seconds. */
  'holding',
  /** They rest from a round's second fault on, and hurry when the heal after it copies data. */
  'racing',
  /** They favour one operation at a time, and another after each fault's start and end. */
  'phased',
] as const
export type HabitName = (typeof HABIT_NAMES)[number]

/** faults.ts */
// biome-ignore format: a list of names
export const FAULT_NAMES = [
  'kill', 'stop', 'power', 'server', 'cut', 'silence', 'one-way', 'pause', 'slow', 'hung-disk', 'full',
  'bad-sectors', 'failed-sync', 'client-crash', 'client-pause', 'daemon-crash', 'daemon-pause',
  'bad-inodes', 'isolation', 'partition', 'late-message', 'late-return',
] as const
/** Only a shape chooses `split`. */
export type FaultName = (typeof FAULT_NAMES)[number] | 'split'

/** commands.ts */
// biome-ignore format: a list of names
export const COMMAND_NAMES = [
  'set-option', 'add-brick', 'remove-brick', 'replace-brick', 'reset-brick', 'move-brick', 'snapshot',
  'limit-usage', 'heal-full', 'scheduled-snapshot',
] as const
export type CommandName = (typeof COMMAND_NAMES)[number]

/**
 * How the faults of a round follow each other.
 *
 * - `one-brick`: they strike the same brick of a set, which the volume must survive without a failed call.
 * - `storm`: the same with many short ones, each after a few calls.
 * - `rolling`: they strike different bricks in turn, before the heals have finished.
 * - `overlapping`: they strike different bricks at the same time.
 * - `reboots`: the servers reboot in turn, before the heals have finished. Calls may wait, but none may fail.
 * - `absence`: two bricks of a set are killed in turn, and the second stays down with the only current replica of some files.
 * - `hasty-replacement`: a brick misses changes, and the operator tries to replace another before the heal.
 * - `blackout`: one strikes all bricks at the same moment, and perhaps the clients.
 * - `burnout`: one disk does not survive a blackout, and is replaced.
 * - `aftershock`: a blackout follows a kill, as soon as the heal has ended.
 * - `double-loss`: a power failure or a failed sync, and soon afterwards another power failure.
 * - `mid-heal`: a fault interrupts the heal after a kill or a `replace-brick`. It strikes the same brick, or all machines.
 */
export type Course =
  | 'calm'
  | 'one-brick'
  | 'storm'
  | 'rolling'
  | 'overlapping'
  | 'reboots'
  | 'absence'
  | 'hasty-replacement'
  | 'blackout'
  | 'burnout'
  | 'aftershock'
  | 'double-loss'
  | 'mid-heal'
