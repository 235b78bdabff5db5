/**
 * @packageDocumentation
 * Shared test fixtures. Only tests import this package.
 */

export * from './cluster/index.ts'
export * from './breakable-link.ts'
export { SeededRandom } from './seeded-random.ts'
export * from './brick-contents.ts'
export * from './brick-set.ts'
export * from './brick-volfile.ts'
export * from './certificates.ts'
export * from './compliance/index.ts'
export * from './counted-network.ts'
export * from './cut-network.ts'
export * from './pretended-brick.ts'
export * from './pretended-healer.ts'
export * from './fault-injector.ts'
export * from './socket-brick.ts'
export * from './test-volume.ts'
export * from './memory-etcd.ts'
export * from './scripted.ts'
export * from './long-run.ts'
export * from './loop-disk.ts'
export * from './scratch.ts'
export * from './scratch-brick.ts'
export { SimulatedNetwork } from './simulation/network.ts'
export { Timeline } from './simulation/timeline.ts'
export { torture, tortureSkipReason } from './torture/run.ts'
export * from './volume-graphs.ts'

export * from './tree-churn.ts'
