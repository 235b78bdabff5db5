/**
 * The open faults that seeds find. The oracle still reports each case, with the fault's name, and the
 * runner counts it apart. Each has a strict expected failure in ../tests/seeds/known-issues.long.test.ts,
 * and a row in docs/known-issues.md. With the fix, delete its name here
 * and the condition that assigns it.
 */

export const KnownFault = {
  RETURNED_FILE: 'a power failure leaves an entry that its hashed subvolume lacks',
  REPLACED_DIRECTORY: 'a failed rename of a directory removes the empty one that it was to replace',
  TORN_RENAME: 'a client crash during a rename makes the name fail while a replica is down',
  LONE_ARBITER:
    'a new file is never healed if its writer and both data bricks of an arbiter set fail before its sync',
} as const
