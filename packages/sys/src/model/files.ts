/** The model of ../files.ts: Node's functions, built from the modelled system calls. */

import { dirname } from 'node:path'
import { decodeName, Errno, errnoName, errnoText, S_IFDIR, S_IFMT, S_IFREG } from '@ashlar/core'
import { AT_FDCWD, AT_REMOVEDIR, O } from '../constants.ts'
import { Stat } from '../stat.ts'
import { fstat, statat } from './attributes.ts'
import { close, DirectoryReader, mkdirat, openat, renameat2, unlinkat } from './entries.ts'
import { fdatasyncAsync, fsync, pread, pwrite, truncate } from './io.ts'
import { Machine } from './machine.ts'
import { machineOf } from './paths.ts'

const FLAGS = {
  r: O.RDONLY,
  'r+': O.RDWR,
  w: O.WRONLY | O.CREAT | O.TRUNC,
  wx: O.WRONLY | O.CREAT | O.EXCL,
} as const
const DEVICE_COUNTERS = /^\/sys\/dev\/block\/0:(\d+)\/stat$/
type Flags = keyof typeof FLAGS | number

/** Returns the result of a system call, or throws the error that Node would. */
export function checked<T>(result: T | number, syscall: string, path = ''): T {
  if (typeof result !== 'number' || result >= 0) return result as T
  const code = errnoName(-result)
  const message = `${code}: ${errnoText(-result).toLowerCase()}, ${syscall} '${path}'`
  throw Object.assign(new Error(message), { code, errno: result, syscall, path })
}

export function openSync(path: string, flags: Flags, mode = 0o666): number {
  const bits = typeof flags === 'number' ? flags : FLAGS[flags]
  return checked(openat(AT_FDCWD, path, bits, mode), 'open', path)
}

export function closeSync(fd: number): void {
  checked(close(fd), 'close')
}

export function fsyncSync(fd: number): void {
  checked(fsync(fd), 'fsync')
}

export function existsSync(path: string): boolean {
  return statat(AT_FDCWD, path, new Stat(), true) === 0
}

export type Stats = Stat & { mtimeMs: number; isDirectory(): boolean; isFile(): boolean }

export function statSync(path: string, follow = true): Stats {
  const stat = new Stat()
  checked(statat(AT_FDCWD, path, stat, follow), 'stat', path)
  return Object.assign(stat, {
    mtimeMs: stat.mtime * 1000 + stat.mtimeNsec / 1e6,
    isDirectory: () => (stat.mode & S_IFMT) === S_IFDIR,
    isFile: () => (stat.mode & S_IFMT) === S_IFREG,
  })
}

export function mkdirSync(
  path: string,
  options: number | { readonly mode?: number; readonly recursive?: boolean } = {},
): void {
  const { mode = 0o777, recursive = false } =
    typeof options === 'number' ? { mode: options } : options
  if (recursive && existsSync(path)) return
  if (recursive && dirname(path) !== '/') mkdirSync(dirname(path), options)
  checked(mkdirat(AT_FDCWD, path, mode), 'mkdir', path)
}

export function mkdtempSync(prefix: string): string {
  const path = `${prefix}${String(machineOf(prefix).files.serial).padStart(6, '0')}`
  mkdirSync(path, 0o700)
  return path
}

export function readdirSync(path: string): string[] {
  return withFile(openSync(path, O.DIRECTORY), fd => {
    const entries = new DirectoryReader(Number.POSITIVE_INFINITY).read(fd)
    const names = checked(entries, 'scandir', path).map(({ name }) => name)
    return names.filter(name => name !== '.' && name !== '..').sort()
  })
}

export function readFileSync(path: string, encoding?: BufferEncoding): Buffer | string {
  const counters = Machine.countersOf(Number(DEVICE_COUNTERS.exec(path)?.[1]))
  if (counters !== undefined) return counters
  return withFile(openSync(path, 'r'), fd => {
    const stat = new Stat()
    checked(fstat(fd, stat), 'fstat')
    const data = Buffer.alloc(stat.size)
    checked(pread(fd, data, 0), 'read')
    return encoding === undefined ? data : data.toString(encoding)
  })
}

export function writeFileSync(
  path: string,
  data: string | Buffer,
  options: { readonly mode?: number; readonly flag?: Flags; readonly flush?: boolean } = {},
): void {
  withFile(openSync(path, options.flag ?? 'w', options.mode), fd => {
    checked(pwrite(fd, Buffer.from(data), 0), 'write')
    if (options.flush === true) fsyncSync(fd)
  })
}

export function truncateSync(path: string, size: number): void {
  checked(truncate(path, size), 'ftruncate', path)
}

export function renameSync(from: string, to: string): void {
  checked(renameat2(AT_FDCWD, from, AT_FDCWD, to), 'rename', from)
}

export function rmSync(
  path: string,
  options: { readonly force?: boolean; readonly recursive?: boolean } = {},
): void {
  let result = unlinkat(AT_FDCWD, path)
  if (result === -Errno.ENOENT && options.force === true) return
  if (result === -Errno.EISDIR && options.recursive === true) {
    for (const name of readdirSync(path)) rmSync(`${path}/${name}`, options)
    result = unlinkat(AT_FDCWD, path, AT_REMOVEDIR)
  }
  checked(result, 'rm', path)
}

export function readdir(path: string): Promise<string[]> {
  return machineOf(path).onThread(() => readdirSync(path))
}

export function unlink(path: Buffer): Promise<void> {
  return remove(decodeName(path), 0)
}

export function rmdir(path: Buffer): Promise<void> {
  return remove(decodeName(path), AT_REMOVEDIR)
}

export interface FileHandle {
  write(text: string): Promise<unknown>
  datasync(): Promise<unknown>
  close(): Promise<unknown>
}

/** Only the sync waits for the disk. */
export async function open(path: string, flags: Flags): Promise<FileHandle> {
  const fd = openSync(path, flags)
  return {
    write: async text => checked(pwrite(fd, Buffer.from(text), 0), 'write'),
    datasync: async () => checked(await fdatasyncAsync(fd), 'fdatasync'),
    close: async () => close(fd),
  }
}

function remove(path: string, flags: number): Promise<void> {
  return machineOf(path).onThread(
    () => void checked(unlinkat(AT_FDCWD, path, flags), 'unlink', path),
  )
}

function withFile<T>(fd: number, use: (fd: number) => T): T {
  try {
    return use(fd)
  } finally {
    close(fd)
  }
}
