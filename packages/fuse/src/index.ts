/**
 * @packageDocumentation
 * FUSE without C: mounting, the kernel's protocol as a table, and the bridge from it to a graph.
 */

export { FuseBridge, type BridgeStatus } from './bridge/bridge.ts'
export { allowsLongCaching, type BridgeOptions } from './bridge/options.ts'
export { type Device, FuseDevice, type FuseDeviceOptions, mountFuse } from './device.ts'
export { type MountedVolume, mountedVolumes, unescapePath, volumeAt } from './mount-table.ts'
export {
  FS_SUBTYPE,
  MountError,
  type MountOptions,
  realMountpoint,
  unmountPath,
} from './mount.ts'
export * from './protocol/constants.ts'
export { printReply, printRequest } from './protocol/print.ts'
export type { Struct } from './protocol/struct.ts'
export * from './protocol/table.ts'
export { beginRecovery, RECOVERY_SECONDS_MAX } from './bridge/succession/crash.ts'
export type { Departure } from './bridge/succession/departure.ts'
export { Ledger } from './bridge/succession/ledger.ts'
export type { LockClaims, SavedMount } from './bridge/succession/saved-mount.ts'
export { apparmorAdvice } from './apparmor.ts'
