/** FsError: failures as node:fs reports them, with `code`, `errno`, `syscall`, `path` and `dest`. */

import { addAbortListener } from 'node:events'
import { getSystemErrorMap } from 'node:util'
import { Errno, errnoFromName, errnoName, errnoText } from '@ashlar/core'

/** The failed operation, for messages: the system call's name and its paths. */
export interface Operation {
  readonly syscall: string
  readonly path?: string | undefined
  readonly dest?: string | undefined
}

/** Thrown by a call of this library when its operation fails on the volume. */
export class FsError extends Error implements NodeJS.ErrnoException {
  override name = 'Error'
  /** `ENOENT` and the like. */
  readonly code: string
  /** Negative, as node:fs has it. */
  readonly errno: number
  readonly syscall: string
  declare readonly path?: string
  declare readonly dest?: string

  constructor(errno: Errno, operation: Operation) {
    const { syscall, path, dest } = operation
    const code = errnoName(errno)
    const places =
      path === undefined ? '' : ` '${path}'${dest === undefined ? '' : ` -> '${dest}'`}`
    super(`${code}: ${reason(errno)}, ${syscall}${places}`)
    this.code = code
    this.errno = -errno
    this.syscall = syscall
    if (path !== undefined) this.path = path
    if (dest !== undefined) this.dest = dest
  }
}

/** Node builds this map again for each call, which costs more than a failed lookup. */
let systemErrors: ReturnType<typeof getSystemErrorMap> | undefined

/** Node's description of the errno, if it has one. */
function reason(errno: Errno): string {
  systemErrors ??= getSystemErrorMap()
  return systemErrors.get(-errno)?.[1] ?? errnoText(errno).toLowerCase()
}

/** True when `error` is a failure with that code (`ENOENT`). */
export function hasCode(error: unknown, code: string): boolean {
  return (error as NodeJS.ErrnoException | undefined)?.errno === -(errnoFromName(code) ?? 0)
}

/** The volume is unreachable, or rejected this client. */
export class ConnectError extends Error {
  override name = 'ConnectError'
  /** `ETIMEDOUT`, `EACCES`, `ENOENT` and the like. */
  readonly code: string

  constructor(errno: Errno, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = errnoName(errno)
  }
}

/** The error of node:fs for reading a closed Dir. */
export class DirClosedError extends Error {
  readonly code = 'ERR_DIR_CLOSED'

  constructor() {
    super('Directory handle was closed')
  }
}

/** The error of node:fs for an aborted operation. */
export class AbortError extends Error {
  override name = 'AbortError'
  readonly code = 'ABORT_ERR'

  constructor(reason: unknown) {
    super('The operation was aborted', { cause: reason })
  }
}

/** Throws AbortError if the signal is aborted. */
export function checkSignal(signal: AbortSignal | undefined): void {
  if (signal?.aborted === true) throw new AbortError(signal.reason)
}

/** Rejects with AbortError as soon as the signal is aborted. The call itself runs to its end. */
export async function abortable<T>(
  signal: AbortSignal | undefined,
  call: () => Promise<T>,
): Promise<T> {
  if (signal === undefined) return await call()
  checkSignal(signal)
  const aborted = Promise.withResolvers<never>()
  using _listener = addAbortListener(signal, () => aborted.reject(new AbortError(signal.reason)))
  return await Promise.race([call(), aborted.promise])
}

/** A failure for which node:fs has a code of its own, such as ERR_FS_CP_EEXIST. Its errno is positive. */
export class SystemError extends Error implements NodeJS.ErrnoException {
  override name = 'SystemError'
  readonly code: string
  readonly errno: number
  readonly syscall: string
  readonly path: string

  constructor(code: string, errno: Errno, cause: string, at: { syscall: string; path: string }) {
    super(`${at.syscall} returned ${errnoName(errno)} (${cause}) ${at.path}`)
    this.code = code
    this.errno = errno
    this.syscall = at.syscall
    this.path = at.path
  }
}

/** rm(1) of a directory without `recursive`, for which node:fs has a code of its own. */
export class DirectoryRemovalError extends Error implements NodeJS.ErrnoException {
  override name = 'SystemError'
  readonly code = 'ERR_FS_EISDIR'
  readonly errno = Errno.EISDIR
  readonly syscall = 'rm'
  readonly path: string

  constructor(path: string) {
    super(`Path is a directory: rm returned EISDIR (is a directory) ${path}`)
    this.path = path
  }
}
