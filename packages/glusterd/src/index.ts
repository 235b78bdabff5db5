/**
 * @packageDocumentation
 * The management daemon: the pool's definition, volfiles, brick processes, and its HTTP and RPC
 * servers.
 */

export type { Launcher, ProcessSpec } from './system/launcher.ts'
export type { BrickSpec } from './services/bricks/spec.ts'
export type { HealProgram, HealRequest } from './services/heal-program.ts'
export * from './daemon/daemon.ts'
export * from './system/settings-file.ts'
export * from './system/settings.ts'

export { findEtcd } from './pool/etcd/program.ts'

export { callBrick } from './system/brick-call.ts'
export { stopProcesses } from './system/stop-processes.ts'
export { inspectTakeover, type OptionObstacle } from './store/takeover-check.ts'
export { machinePart as machineReportPart } from './features/report/machine.ts'
