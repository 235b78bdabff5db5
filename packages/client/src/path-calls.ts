/** PathCalls: the methods of `Volume` on which its recursive operations and its watchers are built. */

import type { Dirent, Stats } from './stats.ts'

export interface PathCalls {
  stat(path: string): Promise<Stats>
  lstat(path: string): Promise<Stats>
  realpath(path: string): Promise<string>
  readlink(path: string): Promise<string>
  readdir(path: string): Promise<string[]>
  opendir(path: string): Promise<AsyncIterable<Dirent>>
  scandir(path: string): Promise<AsyncIterable<Dirent>>
  mkdir(path: string, options?: { readonly recursive: boolean }): Promise<unknown>
  symlink(target: string, path: string): Promise<void>
  copyFile(source: string, target: string, mode?: number): Promise<void>
  chmod(path: string, mode: number): Promise<void>
  utimes(path: string, atime: Date, mtime: Date): Promise<void>
  unlink(path: string): Promise<void>
  rmdir(path: string): Promise<void>
}
