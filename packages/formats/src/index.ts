/**
 * @packageDocumentation
 * The formats that clients and bricks share: xattrs, xdata keys, lock domains and protocols.
 */

export * from './afr-changelog.ts'
export * from './catch-up-protocol.ts'
export * from './connection/brick-generation.ts'
export * from './connection/fencing.ts'
export * from './connection/heal-generation.ts'
export * from './connection/keepalive.ts'
export * from './connection/tls.ts'
export * from './delegation.ts'
export * from './disperse.ts'
export * from './extensions.ts'
export * from './inspection-protocol.ts'
export * from './journal-protocol.ts'
export * from './journal-records.ts'
export * from './json-call.ts'
export * from './lock-domains.ts'
export * from './lock-transfer.ts'
export * from './migration-marks.ts'
export * from './real-filename.ts'
export * from './removed-iatt.ts'
export * from './shard.ts'
export * from './snapshot-read.ts'
export * from './undo-protocol.ts'
export * from './unopened-writes.ts'
export * from './worm.ts'
