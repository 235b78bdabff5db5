/** What glusterd and its jobs use of snapshots (README.md beside this file). */

export * from './coordinator.ts'
export * from './empty-bricks.ts'
export {
  createBrickDirectory,
  deleteSnapshot,
  dropSpare,
  listSnapshots,
  purgeSnapshots,
} from './layout.ts'
export * from './protocol.ts'
export * from './restore.ts'
export * from './retention.ts'
export { estimateSnapshot, measureSnapshot } from './space.ts'
