/** Access: how a program of the workload reaches the volume, through the library or a mount. Calls throw FsError. */

import { FsError } from '@ashlar/client'
import { type Clock, Errno } from '@ashlar/core'
import type { Allocation, CopiedRange } from '../kernel/files.ts'

/** As in node:fs/promises. */
export interface Handle extends AsyncDisposable {
  readonly fd: number
  read(buffer: Buffer, offset: 0, length: number, position: number): Promise<unknown>
  write(data: Buffer, offset?: 0, length?: number, position?: number): Promise<unknown>
  truncate(size: number): Promise<void>
  chmod(mode: number): Promise<void>
  sync(): Promise<void>
  datasync(): Promise<void>
  close(): Promise<void>
}

/** As in node:fs/promises. */
export interface Paths {
  open(path: string, flags: number): Promise<Handle>
  mkdir(path: string): Promise<unknown>
  rmdir(path: string): Promise<void>
  readdir(path: string): Promise<string[]>
  rename(from: string, to: string): Promise<void>
  link(from: string, to: string): Promise<void>
  unlink(path: string): Promise<void>
  symlink(target: string, path: string): Promise<void>
  readlink(path: string): Promise<unknown>
  truncate(path: string, size: number): Promise<void>
  chmod(path: string, mode: number): Promise<void>
  chown(path: string, uid: number, gid: number): Promise<void>
  stat(path: string): Promise<unknown>
  lstat(path: string): Promise<unknown>
  statfs(path: string): Promise<unknown>
  access(path: string, mode: number): Promise<void>
  readonly xattrs: {
    get(path: string, name: string): Promise<unknown>
    set(path: string, name: string, value: string): Promise<void>
    remove(path: string, name: string): Promise<void>
    list(path: string): Promise<unknown>
  }
}

export interface LockedRange {
  readonly offset: number
  readonly size: number
  /** Unique in the simulation. */
  readonly owner: string
}

/** The calls of one lock owner on its range. None of them throws. */
export interface Locker {
  /** Returns 0 or an errno. */
  request(type: number, waits: boolean): Promise<number>
  /** True if a query finds no lock of another owner. */
  isAlone(): Promise<boolean>
  stat(): Promise<unknown>
  read(): Promise<unknown>
  write(data: Buffer): Promise<unknown>
  datasync(): Promise<unknown>
  release(): Promise<unknown>
}

export interface Access {
  readonly clock: Clock
  readonly paths: Paths
  allocate(handle: Handle, allocation: Allocation): Promise<unknown>
  /** If the volume declines, it reads and writes. */
  copy(source: Handle, target: Handle, range: CopiedRange): Promise<unknown>
  seek(handle: Handle, offset: number, what: number): Promise<unknown>
  statFile(handle: Handle): Promise<unknown>
  statDirectory(handle: Handle): Promise<unknown>
  syncDirectory(handle: Handle): Promise<unknown>
  getxattr(handle: Handle, name: string): Promise<unknown>
  setxattr(handle: Handle, name: string, value: string): Promise<unknown>
  removexattr(handle: Handle, name: string): Promise<unknown>
  /** write-behind may hold this change back with the new file's data. */
  chmodAsCreator(handle: Handle, mode: number): Promise<unknown>
  withLocker(
    handle: Handle,
    range: LockedRange,
    use: (locker: Locker) => Promise<void>,
  ): Promise<void>
  /** Runs after each operation. Returns false if the program was killed, and has started again without its files. */
  survives?(): Promise<boolean>
}

/** Rethrows any other error. If a call and the close after it both fail, `await using` wraps the two errors. */
export function unlessFsError(error: unknown): undefined {
  if (error instanceof Error && 'suppressed' in error && 'error' in error)
    return unlessFsError(error.suppressed) ?? unlessFsError(error.error)
  if (!(error instanceof FsError)) throw error
  return undefined
}

/** With these errors of `copy_file_range`, Linux reads and writes instead. */
export function declinesCopy(errno: number): boolean {
  return errno === Errno.EXDEV || errno === Errno.EOPNOTSUPP
}
