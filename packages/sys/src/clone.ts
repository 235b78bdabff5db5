/** Reflinks and btrfs subvolumes. Facts: linux/fs.h, linux/btrfs.h, linux/magic.h. */

import { basename, dirname } from 'node:path'
import { encodeName, Errno } from '@ashlar/core'
import { AT_FDCWD, O } from './constants.ts'
import { close, openat } from './entries.ts'
import { native, outcome, outcomeLater } from './ffi.ts'
import { Stat, statat } from './stat.ts'
import { text } from './text.ts'

const statfsCall = native('int statfs(str, void *)')
const ioctlCall = native('int ioctl(int, unsigned long, void *)')

const FICLONERANGE = 0x4020940d
const CLONE_RANGE_BYTES = 32
const O_TMPFILE = 0o20000000 | O.DIRECTORY
const BTRFS_SUPER_MAGIC = 0x9123683e
const SUBVOLUME_INODE = 256
const BTRFS_IOC_SNAP_CREATE = 0x50009401
const BTRFS_IOC_SUBVOL_CREATE = 0x5000940e
const BTRFS_IOC_SNAP_DESTROY = 0x5000940f
/** btrfs_ioctl_vol_args: a descriptor of 8 bytes, and a name. */
const VOLUME_ARGS_BYTES = 4096
const OPEN_DIRECTORY = O.RDONLY | O.DIRECTORY | O.CLOEXEC

/** True if copy_file_range shares blocks in this directory. The probe leaves no file behind. */
export function hasReflinks(directory: string): boolean {
  const open = (): number => openat(AT_FDCWD, directory, O_TMPFILE | O.RDWR | O.CLOEXEC, 0o600)
  const [source, target] = [open(), open()]
  const range = Buffer.alloc(CLONE_RANGE_BYTES)
  range.writeBigInt64LE(BigInt(source))
  const result = ioctlCall(target, FICLONERANGE, range)
  for (const fd of [source, target]) if (fd >= 0) close(fd)
  return result === 0
}

export function isSubvolume(path: string): boolean {
  const stat = new Stat()
  return statat(AT_FDCWD, path, stat, true) >= 0 && stat.ino === SUBVOLUME_INODE && isOnBtrfs(path)
}

export function isOnBtrfs(path: string): boolean {
  const statfs = Buffer.alloc(128)
  return statfsCall(text(path), statfs) === 0 && statfs.readUInt32LE(0) === BTRFS_SUPER_MAGIC
}

/** −ENOTTY on other file systems. */
export function createSubvolume(path: string): number {
  const parent = openat(AT_FDCWD, dirname(path), OPEN_DIRECTORY)
  if (parent < 0) return parent
  const result = outcome(ioctlCall(parent, BTRFS_IOC_SUBVOL_CREATE, volumeArgs(path, 0)))
  close(parent)
  return result
}

/** Creates a writable snapshot, on a thread. It flushes the subvolume's dirty data first. */
export async function snapshotSubvolume(subvolume: string, path: string): Promise<number> {
  const source = openat(AT_FDCWD, subvolume, OPEN_DIRECTORY)
  if (source < 0) return source
  try {
    return await inParent(path, BTRFS_IOC_SNAP_CREATE, source)
  } finally {
    close(source)
  }
}

/** Needs root. The kernel frees the space in the background. */
export async function deleteSubvolume(path: string): Promise<number> {
  return isSubvolume(path) ? inParent(path, BTRFS_IOC_SNAP_DESTROY, 0) : -Errno.EINVAL
}

async function inParent(path: string, request: number, fd: number): Promise<number> {
  const parent = openat(AT_FDCWD, dirname(path), OPEN_DIRECTORY)
  if (parent < 0) return parent
  try {
    return await outcomeLater(ioctlCall, parent, request, volumeArgs(path, fd))
  } finally {
    close(parent)
  }
}

function volumeArgs(path: string, fd: number): Buffer {
  const args = Buffer.alloc(VOLUME_ARGS_BYTES)
  args.writeBigInt64LE(BigInt(fd))
  encodeName(basename(path)).copy(args, 8)
  return args
}
