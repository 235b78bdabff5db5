/**
 * @packageDocumentation
 * The wire format: XDR, RPC records, credentials, both forms of dicts, and a table per GlusterFS
 * program. It does no I/O. Every length is validated, and bad input throws WireError.
 */

export * from './codec.ts'
export * from './credential.ts'
export * from './dict.ts'
export * from './error.ts'
export * from './iatt.ts'
export * from './message.ts'
export * from './old-dict.ts'
export * from './program.ts'
export * from './programs/batch.ts'
export * from './programs/callback.ts'
export * from './programs/cli.ts'
export * from './programs/compound.ts'
export * from './programs/fops.ts'
export * from './programs/liveness.ts'
export * from './programs/management.ts'
export * from './programs/port-watch.ts'
export * from './reader.ts'
export * from './record.ts'
export * from './writer.ts'
