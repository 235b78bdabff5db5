/**
 * @packageDocumentation
 * System calls that Node lacks. Each returns a number ≥ 0 or −errno, as the kernel does, and does
 * not throw on failure. Only the functions of files.ts, which are Node's own, do.
 */

export * from './boot.ts'
export * from './btrfs-search.ts'
export * from './cached.ts'
export * from './clone.ts'
export * from './constants.ts'
export * from './directory.ts'
export * from './entries.ts'
export * from './extent-map.ts'
export * from './files.ts'
export * from './io.ts'
export * from './locks.ts'
export * from './memory.ts'
export * from './mount.ts'
export * from './peek.ts'
export * from './privileges.ts'
export * from './process.ts'
export * from './shared-memory.ts'
export * from './sockets.ts'
export * from './stat.ts'
export * from './statfs.ts'
export * from './users.ts'
export * from './warm.ts'
export * from './xattr.ts'
export * from './write-each.ts'
