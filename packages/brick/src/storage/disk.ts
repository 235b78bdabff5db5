/**
 * Direct access to a brick's objects for mirrors, scrubs and checks. Unlike fops, these functions throw.
 */

import { createHash } from 'node:crypto'
import {
  Errno,
  errnoText,
  type Gfid,
  isDiskError,
  parseGfid,
  ROOT_GFID,
  S_IFDIR,
  S_IFMT,
} from '@ashlar/core'
import type { Place } from '@ashlar/formats'
import * as sys from '@ashlar/sys'
import { closing } from '../closing.ts'
import { recordedNames } from './posix/names-record.ts'
import type { Tree } from './posix/tree.ts'

export const PERMISSION_BITS = 0o7777
const OWNER_BITS = 0o700

/** Returns `result`, or throws if it is −errno. */
export function must<T>(result: T | number, action: string): T {
  if (typeof result !== 'number' || result >= 0) return result as T
  throw new Error(`cannot ${action}: ${errnoText(-result)}`)
}

export function isMissing(result: unknown): boolean {
  return result === -Errno.ENOENT || result === -Errno.ESTALE
}

/** `result` is that of a read of file data. */
export function isUnreadable(result: unknown): boolean {
  return isDiskError('readv', result)
}

export function isDirectory(mode: number): boolean {
  return (mode & S_IFMT) === S_IFDIR
}

/** Undefined if there is no such entry. */
export function statOf(directoryFd: number, name: string): sys.Stat | undefined {
  const stat = new sys.Stat()
  const result = sys.statat(directoryFd, name, stat)
  if (isMissing(result)) return undefined
  must(result, `stat ${name}`)
  return stat
}

export function stampOf(stat: sys.Stat): string {
  return `${stat.size}:${stat.mtime}.${stat.mtimeNsec}`
}

export function checksumOf(data: Buffer): string {
  return createHash('sha256').update(data).digest('base64')
}

/** Undefined if the gfid is no directory of the brick. Valid only until the next await. */
export function directoryFd(tree: Tree, gfid: Gfid): number | undefined {
  const fd = tree.handles.directory(gfid)
  return isMissing(fd) || fd === -Errno.ENOTDIR ? undefined : must(fd, 'open a directory')
}

/** A user's symbolic link can look like a directory's handle, but has its name as a second link. */
export function isDirectoryGfid({ handles }: Tree, gfid: Gfid): boolean {
  if (gfid === ROOT_GFID) return true
  if (typeof handles.readDirectoryHandle(gfid) === 'number') return false
  return statOf(sys.AT_FDCWD, handles.path(gfid))?.nlink === 1
}

export interface Located {
  /** Of a directory: valid only until the next await. */
  readonly path: string
  readonly stat: sys.Stat
}

/** Undefined if the brick has no such object. */
export function locate(tree: Tree, gfid: Gfid): Located | undefined {
  const { handles } = tree
  let path = handles.path(gfid)
  if (isDirectoryGfid(tree, gfid)) {
    const fd = directoryFd(tree, gfid)
    if (fd === undefined) return undefined
    path = handles.directoryPath(fd, gfid)
  }
  const stat = statOf(sys.AT_FDCWD, path)
  return stat === undefined ? undefined : { path, stat }
}

/** Of a file that is unlinked but open. */
export function locateUnlinked({ handles }: Tree, gfid: Gfid): Located | undefined {
  const path = handles.unlinkedPath(gfid)
  const stat = statOf(sys.AT_FDCWD, path)
  return stat === undefined ? undefined : { path, stat }
}

/** A brick that runs without root needs the owner's permission bits for the duration of `action`. */
export function withAccess<T>(tree: Tree, path: string, action: () => T): T {
  if (tree.isRoot) return action()
  const stat = new sys.Stat()
  const found = sys.statat(sys.AT_FDCWD, path, stat, true)
  const needed = isDirectory(stat.mode) ? OWNER_BITS : 0o600
  if (found < 0 || (stat.mode & needed) === needed) return action()
  sys.fchmodat(sys.AT_FDCWD, path, (stat.mode & PERMISSION_BITS) | needed)
  try {
    return action()
  } finally {
    sys.fchmodat(sys.AT_FDCWD, path, stat.mode & PERMISSION_BITS)
  }
}

export function fdPath(fd: number): string {
  return `/proc/self/fd/${fd}`
}

export function openFile(tree: Tree, path: string, access: number): number {
  const flags = access | sys.O.NOFOLLOW | sys.O.CLOEXEC
  const open = (): number => sys.openat(sys.AT_FDCWD, path, flags)
  return must(withAccess(tree, path, open), `open ${path}`)
}

/** Makes a file, or the entries of a directory, durable. */
export async function syncPath(tree: Tree, path: string): Promise<void> {
  const fd = openFile(tree, path, sys.O.RDONLY)
  const result = await sys.fsyncAsync(fd)
  sys.close(fd)
  must(result, `sync ${path}`)
}

/** The entries of a directory, about a thousand at a time; none if it does not exist. */
export function* pagesOf(tree: Tree, path: string): Generator<string[]> {
  const flags = sys.O.RDONLY | sys.O.DIRECTORY | sys.O.CLOEXEC
  const fd = withAccess(tree, path, () => sys.openat(sys.AT_FDCWD, path, flags))
  if (isMissing(fd)) return
  must(fd, `open ${path}`)
  using _fd = closing(fd)
  const reader = new sys.DirectoryReader()
  for (;;) {
    const read = reader.read(fd)
    if (isMissing(read)) return
    const entries = must(read, `list ${path}`)
    if (entries.length === 0) return
    yield entries.map(({ name }) => name).filter(name => name !== '.' && name !== '..')
  }
}

export function isSymlink(mode: number): boolean {
  return (mode & S_IFMT) === 0o120000
}

export function gfidFrom(text: string): Gfid {
  const gfid = parseGfid(text)
  if (gfid === undefined) throw new Error(`${JSON.stringify(text)} is not a gfid`)
  return gfid
}

export function checkName(name: string): string {
  if (name !== '' && name !== '.' && name !== '..' && !/[/\0]/.test(name)) return name
  throw new Error(`${JSON.stringify(name)} is not a file name`)
}

/** A path of the object from the brick's root, for display. */
export function pathOf(tree: Tree, gfid: Gfid): string | undefined {
  const { handles } = tree
  if (isDirectoryGfid(tree, gfid)) return handles.pathOf(gfid)
  for (const { directory, name } of placesOf(tree, handles.path(gfid))) {
    const parent = handles.pathOf(gfidFrom(directory))
    if (parent !== undefined) return `${parent === '/' ? '' : parent}/${name}`
  }
  return undefined
}

/** The entries that a file's gfid2path xattrs record. They are hints, and can be missing. */
export function placesOf(tree: Tree, path: string): Place[] {
  return recordedNames(tree, path)
    .map(record => ({ directory: record.slice(0, 36), name: record.slice(37) }))
    .filter(({ directory, name }) => parseGfid(directory) !== undefined && name !== '')
}
