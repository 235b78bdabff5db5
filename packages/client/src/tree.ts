/** Recursive operations: mkdir, readdir and rm. */

import { DirectoryRemovalError, hasCode } from './errors.ts'
import type { PathCalls } from './path-calls.ts'
import { joined } from './path-walk.ts'
import type { Dirent } from './stats.ts'
import { boolean, integer, object, UINT32_MAX } from './arguments.ts'

/** Number of entries removed in parallel. */
const REMOVALS_MAX = 16
/** Passes over a directory to which other clients keep adding entries; then ENOTEMPTY. */
const ROUNDS_MAX = 100

/** The name of an entry as readdir shows it, relative to where the listing began. */
export function relativeName(root: string, entry: Dirent): string {
  const path = joined(entry.parentPath, entry.name)
  return path.slice(joined(root, '').length)
}

/** Entries of a directory and, with `recursive`, of those below it. */
export async function* entries(
  volume: PathCalls,
  path: string,
  recursive: boolean,
): AsyncGenerator<Dirent> {
  const pending = [path]
  for (let directory = pending.pop(); directory !== undefined; directory = pending.pop()) {
    for await (const entry of await volume.scandir(directory)) {
      yield entry
      if (recursive && entry.isDirectory()) pending.push(joined(directory, entry.name))
    }
  }
}

/** Creates the missing directories of a path. Returns the first one created, or undefined. */
export async function makeDirectories(
  volume: PathCalls,
  path: string,
  make: (path: string) => Promise<void>,
): Promise<string | undefined> {
  try {
    await make(path)
    return path
  } catch (error) {
    if (hasCode(error, 'EEXIST')) {
      const stats = await volume.stat(path)
      if (stats.isDirectory()) return undefined
      throw error
    }
    const parent = path.replace(/\/+[^/]+\/*$/, '')
    if (!hasCode(error, 'ENOENT') || parent === path || parent === '') throw error
    const first = await makeDirectories(volume, parent, make)
    const made = await makeDirectories(volume, path, make)
    return first ?? made
  }
}

export interface RemoveOptions {
  readonly recursive?: boolean | undefined
  readonly force?: boolean | undefined
  /** Validated, but without effect: a recursive removal repeats by itself while new entries appear. */
  readonly maxRetries?: number
  readonly retryDelay?: number
}

export function removeOptions(options: RemoveOptions = {}): { recursive: boolean; force: boolean } {
  object('options', options)
  const { recursive = false, force = false, maxRetries = 0, retryDelay = 0 } = options
  integer('options.maxRetries', maxRetries, 0, UINT32_MAX)
  integer('options.retryDelay', retryDelay, 0, UINT32_MAX)
  return {
    recursive: boolean('options.recursive', recursive),
    force: boolean('options.force', force),
  }
}

/** Removes what is at `path`. */
export async function remove(
  volume: PathCalls,
  path: string,
  options: { readonly recursive?: boolean; readonly force?: boolean },
): Promise<void> {
  try {
    const stats = await volume.lstat(path)
    if (!stats.isDirectory()) await volume.unlink(path)
    else if (options.recursive === true) await removeTree(volume, path)
    else throw new DirectoryRemovalError(path)
  } catch (error) {
    if (options.force !== true || !hasCode(error, 'ENOENT')) throw error
  }
}

/** As Node: only ENOTEMPTY starts the recursion, so `dir/.` and `link/` delete nothing. */
async function removeTree(volume: PathCalls, path: string): Promise<void> {
  try {
    await volume.rmdir(path)
  } catch (error) {
    const isRoot = hasCode(error, 'EBUSY')
    if (isRoot || hasCode(error, 'ENOTEMPTY')) await removeDirectory(volume, path)
    else if (!hasCode(error, 'ENOTDIR')) throw error
  }
}

async function removeDirectory(volume: PathCalls, path: string): Promise<void> {
  // Another client may add entries meanwhile, so repeat until rmdir succeeds.
  for (let round = 1; ; round++) {
    const found: Dirent[] = []
    for await (const entry of await volume.opendir(path)) found.push(entry)
    for (let i = 0; i < found.length; i += REMOVALS_MAX) {
      const some = found.slice(i, i + REMOVALS_MAX)
      await Promise.all(some.map(entry => removeEntry(volume, joined(path, entry.name), entry)))
    }
    try {
      await volume.rmdir(path)
      return
    } catch (error) {
      if (!hasCode(error, 'ENOTEMPTY') || found.length === 0 || round === ROUNDS_MAX) throw error
    }
  }
}

async function removeEntry(volume: PathCalls, path: string, entry: Dirent): Promise<void> {
  try {
    if (entry.isDirectory()) await removeDirectory(volume, path)
    else await volume.unlink(path)
  } catch (error) {
    if (!hasCode(error, 'ENOENT')) throw error
  }
}
