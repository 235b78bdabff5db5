/**
 * @packageDocumentation
 * The processes that run graphs: bricks, mounts, the self-heal daemon and rebalance. Each fetches
 * its volfile, builds the graph, follows its changes and shuts down cleanly.
 */

export * from './authorities.ts'
export * from './brick-control.ts'
export * from './brick-diagnostics.ts'
export * from './brick-process.ts'
export * from './build.ts'
export * from './controls.ts'
export * from './daemonize.ts'
export * from './definitions.ts'
export { type DiskFailure, readDiskFailure } from './disk-failure.ts'
export * from './geo-programs.ts'
export * from './graph-host.ts'
export * from './heal-operations.ts'
export * from './heal-process.ts'
export * from './heal-session.ts'
export * from './heal-view.ts'
export * from './heal-volume.ts'
export * from './job-process.ts'
export * from './job-programs.ts'
export * from './log-file.ts'
export * from './mount-process.ts'
export type { CallChannel } from './mount/channel.ts'
export { findWorker, type MountWorker, syncMountAt, workerAt } from './mount/client.ts'
export {
  listed,
  MountControl,
  REMOUNT_MS_MAX,
  type Served,
  type Succession,
} from './mount/control.ts'
export { Holder } from './mount/holder.ts'
export { exitText, launcher, mountOrigin, type Origin, ORIGIN_VARIABLE } from './mount/launch.ts'
export type { MountStatus, Program } from './mount/protocol.ts'
export { holdMounts, serveLaunches } from './mount/shared-holder.ts'
export { socketDirectory, workerSockets } from './mount/sockets.ts'
export { Takeover } from './mount/takeover.ts'
export * from './pid-file.ts'
export * from './process-environment.ts'
export * from './shared-process.ts'
export * from './statedump.ts'
export * from './status-operations.ts'
export * from './tunnel.ts'
export * from './volfile-source.ts'
export { type Rejections, rejectionsOf } from './rejections.ts'
export { TlsError } from '@ashlar/transport'

export * from './snapshot-task.ts'

export { ToolGraph } from './tool-graph.ts'
export { releaseMemoryWhenIdle } from './idle-memory.ts'
export { boundYoungGeneration } from './young-generation.ts'
