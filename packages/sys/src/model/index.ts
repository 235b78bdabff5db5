/**
 * The model of this package, on which the simulator runs real bricks (README.md). With Node's
 * `--conditions=ashlar-simulation` it replaces the package for all importers. The calls that it does
 * not list here stay real.
 */

export * from '../index.ts'

export { SECTOR_BYTES } from './content.ts'
export { inodeGeneration, inodesChangedSince, isOnBtrfs, pathInSubvolume } from './btrfs.ts'
export { checked } from './files.ts'
export type { ModelInode } from './inode.ts'
export { FILE_SYSTEMS, type FileSystemType } from './journal.ts'
export { type Access, type DiskErrors, FAST_MS, Machine } from './machine.ts'

// biome-ignore format: a list of names
export {
  fchmod, fchmodat, fchown, fchownat, fgetxattr, fremovexattr, fsetxattr, fstat, fstatvfs,
  getxattrat, lgetxattr, listxattrat, llistxattr, lremovexattr, lsetxattr, removexattrat,
  setxattrat, statat, statvfs, futimens, utimensat,
} from './attributes.ts'
// biome-ignore format: a list of names
export {
  DirectoryReader, close, closeRemoved, dup, linkat, mkdirat, mknodat, openat, readlinkat,
  renameat2, seekDirectory, symlinkat, unlinkat,
} from './entries.ts'
// biome-ignore format: a list of names
export {
  closeSync, existsSync, fsyncSync, mkdirSync, mkdtempSync, open, openSync, readFileSync, readdir,
  readdirSync, renameSync, rmSync, rmdir, statSync, truncateSync, unlink, writeFileSync,
} from './files.ts'
// biome-ignore format: a list of names
export {
  copyFileRangeAsync, fallocate, fallocateAsync, fdatasyncAsync, fsync, fsyncAsync, ftruncate,
  lseek, lseekAsync, pread, preadAsync, preadAsync as preadFully, preadv2, pwrite, pwriteAsync,
  syncfs, syncfsAsync, truncate,
} from './io.ts'
// biome-ignore format: a list of names
export {
  alignedBuffer, blocksRead, bootId, createSubvolume, deleteSubvolume, dropCachedPages, flock,
  geteuid, hasReflinks, isCached, isSubvolume, kernelRelease, maySetAnyAttributes,
  diskExtents, mountId, nextTurn, openFilesMax, readahead, sharedExtentsDigest, umask, unsharedShare,
  unwrittenRanges, warmAttributes, warmEntries, warmObject, whenThawed, effectiveCapabilities,
} from './system.ts'
