/** The log file of a daemon or mount: private to its owner, and reopened on SIGHUP for logrotate. */

import { closeSync, fstatSync, mkdirSync, openSync, writeSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { errnoFromName, errnoText, type Log, type LogOptions, openLog } from '@ashlar/core'
import { dup2 } from '@ashlar/sys'

const STANDARD_ERROR = 2

/** The log cannot be opened. The message says how to choose another one. */
export class LogFileError extends Error {
  override name = 'LogFileError'
}

class LogFile {
  readonly #path: string
  #fd: number

  constructor(path: string) {
    this.#path = resolve(path)
    this.#fd = this.#open()
  }

  /** Synchronous, so that the last line of a process that exits is not lost. */
  write(text: string): void {
    try {
      writeSync(this.#fd, text)
    } catch {
      // A full disk must not end the process; the line is lost.
    }
  }

  /** Switches to the file now at the path. Throws, and keeps the old file, if that fails. */
  reopen(): void {
    const old = this.#fd
    this.#fd = this.#open()
    // A daemon's standard error goes to its log too, and would keep the rotated file open.
    const [log, errors] = [fstatSync(old), fstatSync(STANDARD_ERROR)]
    if (log.dev === errors.dev && log.ino === errors.ino) dup2(this.#fd, STANDARD_ERROR)
    closeSync(old)
  }

  /** The modes are explicit because a brick runs with umask 0. */
  #open(): number {
    mkdirSync(dirname(this.#path), { recursive: true, mode: 0o755 })
    return openSync(this.#path, 'a', 0o600)
  }
}

/** Opens the log and takes over SIGHUP for the life of the process. Throws LogFileError. */
export function openProgramLog(options: LogOptions): Log {
  const file = openLogFile(options.file)
  const log = openLog(file === undefined ? options : { ...options, sink: file })
  process.on('SIGHUP', () => {
    try {
      file?.reopen()
      log.info('received SIGHUP, the log is reopened')
    } catch (error) {
      log.error('the log cannot be reopened', { reason: (error as Error).message })
    }
  })
  // Operators send SIGUSR1 for statedumps. Without a listener Node opens its debugger port on that
  // signal, through which any local user could run code as root.
  process.on('SIGUSR1', () => undefined)
  return log
}

function openLogFile(path: string | undefined): LogFile | undefined {
  if (path === undefined || path === '-') return undefined
  try {
    return new LogFile(path)
  } catch (error) {
    const { code = '', message } = error as NodeJS.ErrnoException
    const errno = errnoFromName(code)
    throw new LogFileError(
      `the log ${path} cannot be written: ${errno === undefined ? message : errnoText(errno)}. ` +
        'Name another one with --log-file=FILE (mount -o log-file=FILE), or a folder with ASHLAR_LOGDIR',
      { cause: error },
    )
  }
}
