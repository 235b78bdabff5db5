/**
 * @packageDocumentation
 * The HTTP API of glusterd, version 1: schemas, types and errors, shared by the daemon and the
 * command line.
 */

export * from './access.ts'
export * from './bricks.ts'
export * from './causes.ts'
export * from './clients.ts'
export * from './diagnostics.ts'
export * from './errors.ts'
export * from './events.ts'
export * from './find.ts'
export * from './geo-replication.ts'
export * from './heal.ts'
export * from './health.ts'
export * from './integrity.ts'
export * from './inventory.ts'
export * from './jobs.ts'
export * from './maintenance.ts'
export * from './metrics.ts'
export * from './operation.ts'
export * from './operations.ts'
export * from './paths.ts'
export * from './pool.ts'
export * from './printable.ts'
export * from './process-state.ts'
export * from './protection.ts'
export * from './provisioning.ts'
export * from './quota.ts'
export * from './snapshots.ts'
export * from './status.ts'
export * from './volume.ts'
