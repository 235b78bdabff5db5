/**
 * Durable file replacement for glusterd's state. After a crash or a full disk a file has its old
 * content or its new content, never a part of either.
 */

import {
  closeSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { dirname, resolve } from 'node:path'

/** Stored state is damaged or cannot be written. The message names the file. */
export class StoreError extends Error {
  override name = 'StoreError'
}

/** Returns undefined when the file does not exist. */
export function readIfPresent(
  file: string,
  decode: (bytes: Buffer) => string = String,
): string | undefined {
  try {
    return decode(readFileSync(file))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw new StoreError(`${file} cannot be read: ${(error as Error).message}`, { cause: error })
  }
}

/** Writes FILE.tmp with `mode`, syncs it and renames it over `file`. Throws StoreError. */
export function replaceFile(file: string, text: string | Buffer, mode = 0o600): void {
  const temporary = `${file}.tmp`
  try {
    writeFileSync(temporary, text, { mode, flush: true })
    renameSync(temporary, file)
  } catch (error) {
    rmSync(temporary, { force: true })
    throw new StoreError(`${file} cannot be written: ${(error as Error).message}`, { cause: error })
  }
}

/** As `replaceFile`, and the rename itself survives a power loss. */
export function commitFile(file: string, text: string): void {
  replaceFile(file, text)
  syncDirectory(dirname(file))
}

/** Replaces the file unless it has this content already. Returns true if it wrote. */
export function updateFile(file: string, text: string): boolean {
  if (readIfPresent(file) === text) return false
  replaceFile(file, text)
  return true
}

/** Makes the renames and removals in a directory durable. */
export function syncDirectory(directory: string): void {
  const fd = openSync(directory, 'r')
  try {
    fsyncSync(fd)
  } finally {
    closeSync(fd)
  }
}

/** Creates a directory and its parents so that they survive a power failure. */
export function createDirectory(directory: string, mode?: number): void {
  const path = resolve(directory)
  const first = mkdirSync(path, { recursive: true, mode })
  if (first === undefined) return
  for (let at = path; at.length >= first.length; at = dirname(at)) syncDirectory(dirname(at))
}
