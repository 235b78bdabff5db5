/**
 * @packageDocumentation
 * Shared test fixtures. Only tests import this package.
 */

export * from './cluster/index.ts'
export * from './memory/index.ts'
export { MemoryFile } from './memory/memory-file.ts'
export { MemoryStore } from './memory/memory-store.ts'
export { Pages } from './memory/pages.ts'
export { RangeLocks } from './memory/range-locks.ts'
export * from './breakable-link.ts'
export { SeededRandom } from './seeded-random.ts'
export * from './brick-contents.ts'
export * from './brick-set.ts'
export * from './brick-volfile.ts'
export * from './certificates.ts'
export * from './compliance/index.ts'
export * from './counted-network.ts'
export * from './cut-network.ts'
export * from './pretended-healer.ts'
export * from './fault-injector.ts'
export * from './socket-brick.ts'
export * from './test-volume.ts'
export * from './memory-etcd.ts'
export * from './scripted.ts'
export * from './long-run.ts'
export * from './loop-disk.ts'
export * from './scratch.ts'
export { SimulatedNetwork } from './simulation/network.ts'
export { Timeline } from './simulation/timeline.ts'
export * from './volume-graphs.ts'

export * from './tree-churn.ts'
