/** Runners of real processes, for end-to-end and interop tests. */

export * from './api-pool.ts'
export * from './cluster.ts'
export * from './csi-driver.ts'
export * from './machine.ts'
export * from './mail-server.ts'
export * from './mount-worker.ts'
export * from './mount.ts'
export * from './ports.ts'
export * from './processes.ts'
export * from './read-to-end.ts'
export * from './requirements.ts'
export * from './server-disk.ts'
export * from './test-pool.ts'
export * from './until.ts'

export * from './release.ts'

export * from './debian.ts'
export * from './planted-files.ts'

export * from './counted-commands.ts'
export * from './distant-link.ts'
export * from './lockstep-link.ts'
export * from './gateways.ts'
export * from './geo-session.ts'
export * from './slow-disk.ts'
export * from './stall.ts'
