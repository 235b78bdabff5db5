/** `cp` of node:fs/promises: copies a file, a symbolic link or a tree within the volume. */

import { posix } from 'node:path'
import { Errno } from '@ashlar/core'
import { boolean, invalidType, modeBits, object } from './arguments.ts'
import { hasCode, SystemError } from './errors.ts'
import type { PathCalls } from './path-calls.ts'
import { joined } from './path-walk.ts'
import type { Stats } from './stats.ts'

export interface CopyOptions {
  /** Copies the targets of symbolic links instead of the links. */
  readonly dereference?: boolean
  /** With `force: false`, rejects if a destination file exists. */
  readonly errorOnExist?: boolean
  /** Returns false to skip an entry, and everything below it. */
  readonly filter?:
    | ((source: string, destination: string) => boolean | Promise<boolean>)
    | undefined
  /** Replaces existing files; true by default. */
  readonly force?: boolean
  /** The flags of `copyFile`. */
  readonly mode?: number
  readonly preserveTimestamps?: boolean
  readonly recursive?: boolean
  /** Keeps the targets of relative symbolic links instead of making them absolute. */
  readonly verbatimSymlinks?: boolean
}

const DEFAULT_FLAGS = {
  dereference: false,
  errorOnExist: false,
  force: true,
  preserveTimestamps: false,
  recursive: false,
  verbatimSymlinks: false,
}

export async function copy(
  volume: PathCalls,
  source: string,
  destination: string,
  given: CopyOptions = {},
): Promise<void> {
  object('options', given)
  const options = { ...DEFAULT_FLAGS, ...given, mode: modeBits(given.mode) }
  for (const flag of Object.keys(DEFAULT_FLAGS) as (keyof typeof DEFAULT_FLAGS)[])
    boolean(`options.${flag}`, options[flag])
  if (options.dereference && options.verbatimSymlinks) {
    const message = 'Option "dereference" cannot be used in combination with "verbatimSymlinks"'
    throw Object.assign(new TypeError(message), { code: 'ERR_INCOMPATIBLE_OPTION_PAIR' })
  }
  if (options.filter !== undefined && typeof options.filter !== 'function')
    throw invalidType('options.filter', 'of type function', options.filter)
  await new Copy(volume, options).entry(source, destination, true)
}

class Copy {
  readonly #volume: PathCalls
  readonly #options: CopyOptions

  constructor(volume: PathCalls, options: CopyOptions) {
    this.#volume = volume
    this.#options = options
  }

  /** The depth of the recursion is bounded by the limit of a path's length. */
  async entry(source: string, destination: string, isTop = false): Promise<void> {
    const { filter, recursive } = this.#options
    if (filter !== undefined && !(await filter(source, destination))) return
    const stats = await this.#stat(source)
    const existing = await this.#stat(destination).catch(undefinedIfMissing)
    checkReplacement(stats, existing, destination)
    if (stats.isDirectory() && isTop) {
      await this.#checkNotInside(source, destination)
      if (!recursive) throw copyError('ERR_FS_EISDIR', Errno.EISDIR, 'recursive is not set', source)
    }
    if (isTop && existing === undefined) {
      await this.#volume.mkdir(posix.dirname(destination), { recursive: true })
      // A destination such as `missing/../source/in` resolves only now.
      if (stats.isDirectory()) await this.#checkNotInside(source, destination)
    }

    if (stats.isDirectory()) return this.#directory(stats, existing, source, destination)
    if (stats.isSymbolicLink()) return this.#symlink(existing, source, destination)
    if (stats.isFile()) return this.#file(stats, existing, source, destination)
    const kind = stats.isFIFO() ? 'FIFO_PIPE' : stats.isSocket() ? 'SOCKET' : 'UNKNOWN'
    throw copyError(
      `ERR_FS_CP_${kind}`,
      Errno.EINVAL,
      'a special file cannot be copied',
      destination,
    )
  }

  #stat(path: string): Promise<Stats> {
    return this.#options.dereference ? this.#volume.stat(path) : this.#volume.lstat(path)
  }

  /** A copy into the source's own subtree would copy its own output. */
  async #checkNotInside(source: string, destination: string): Promise<void> {
    let ancestor = posix.dirname(destination)
    let real = await this.#volume.realpath(ancestor).catch(undefinedIfMissing)
    while (real === undefined) {
      ancestor = posix.dirname(ancestor)
      real = await this.#volume.realpath(ancestor).catch(undefinedIfMissing)
    }
    if (contains(await this.#volume.realpath(source), real)) {
      const reason = `${source} cannot be copied into itself`
      throw copyError('ERR_FS_CP_EINVAL', Errno.EINVAL, reason, destination)
    }
  }

  async #directory(
    stats: Stats,
    existing: Stats | undefined,
    source: string,
    destination: string,
  ): Promise<void> {
    // The mode is set last, so that a read-only directory can be filled.
    if (existing === undefined) await this.#volume.mkdir(destination)
    for (const name of await this.#volume.readdir(source))
      await this.entry(joined(source, name), joined(destination, name))
    if (existing === undefined) await this.#volume.chmod(destination, stats.mode)
  }

  async #file(
    stats: Stats,
    existing: Stats | undefined,
    source: string,
    destination: string,
  ): Promise<void> {
    const { force, errorOnExist, mode, preserveTimestamps } = this.#options
    if (existing !== undefined) {
      if (!force && errorOnExist)
        throw copyError('ERR_FS_CP_EEXIST', Errno.EEXIST, 'the destination exists', destination)
      if (!force) return
      await this.#volume.unlink(destination)
    }
    await this.#volume.copyFile(source, destination, mode)
    if (preserveTimestamps) await this.#volume.utimes(destination, stats.atime, stats.mtime)
  }

  async #symlink(existing: Stats | undefined, source: string, destination: string): Promise<void> {
    const text = await this.#volume.readlink(source)
    const absolute = linkTarget(source, text)
    if (existing?.isSymbolicLink() === true) {
      const old = linkTarget(destination, await this.#volume.readlink(destination))
      const target = await this.#volume.stat(source).catch(undefinedIfMissing)
      if (target?.isDirectory() === true && contains(absolute, old)) {
        const reason = `${absolute} cannot be copied into itself`
        throw copyError('ERR_FS_CP_EINVAL', Errno.EINVAL, reason, destination)
      }
      if (target?.isDirectory() === true && contains(old, absolute)) {
        const reason = `a link to ${old} cannot be replaced by a link to its subdirectory`
        throw copyError('ERR_FS_CP_SYMLINK_TO_SUBDIRECTORY', Errno.EINVAL, reason, destination)
      }
      await this.#volume.unlink(destination)
    }
    await this.#volume.symlink(this.#options.verbatimSymlinks ? text : absolute, destination)
  }
}

function checkReplacement(stats: Stats, existing: Stats | undefined, path: string): void {
  if (existing === undefined) return
  if (existing.gfid === stats.gfid)
    throw copyError('ERR_FS_CP_EINVAL', Errno.EINVAL, 'source and destination are one file', path)
  if (stats.isDirectory() && !existing.isDirectory())
    throw copyError('ERR_FS_CP_DIR_TO_NON_DIR', Errno.EISDIR, 'a directory cannot replace it', path)
  if (!stats.isDirectory() && existing.isDirectory())
    throw copyError('ERR_FS_CP_NON_DIR_TO_DIR', Errno.ENOTDIR, 'a file cannot replace it', path)
}

function linkTarget(link: string, text: string): string {
  return text.startsWith('/') ? text : posix.resolve('/', posix.dirname(link), text)
}

/** True if `path` is `directory` or is below it. */
function contains(directory: string, path: string): boolean {
  return joined(path, '').startsWith(joined(directory, ''))
}

function undefinedIfMissing(error: unknown): undefined {
  if (hasCode(error, 'ENOENT')) return undefined
  throw error
}

function copyError(code: string, errno: Errno, reason: string, path: string): SystemError {
  return new SystemError(code, errno, reason, { syscall: 'cp', path })
}
