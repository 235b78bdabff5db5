/** A process's log file: private to its owner, and able to be reopened, moved and rotated. */

import {
  closeSync,
  constants,
  existsSync,
  fstatSync,
  mkdirSync,
  openSync,
  renameSync,
  writeSync,
} from 'node:fs'
import { dirname, resolve } from 'node:path'
import type { Log } from '@ashlar/core'
import { dup2 } from '@ashlar/sys'

const STANDARD_ERROR = 2
const CLOSED = -1
const { O_APPEND, O_CREAT, O_NONBLOCK, O_WRONLY } = constants

/** The file behind a process's log, unless it logs to standard error. */
export const logFiles = new WeakMap<Log, LogFile>()

export class LogFile {
  /** The path that the process was started with. */
  readonly initialPath: string
  #path: string
  #fd: number

  constructor(path: string) {
    this.initialPath = resolve(path)
    this.#path = this.initialPath
    this.#fd = openForLogging(this.#path, 0)
  }

  get path(): string {
    return this.#path
  }

  /** Synchronous, so that the last line of a process that exits is not lost. */
  write(text: string): void {
    if (this.#fd === CLOSED) return
    try {
      writeSync(this.#fd, text)
    } catch {
      // A full disk must not end the process; the line is lost.
    }
  }

  /** Later lines are dropped: the descriptor's number may belong to another file by then. */
  close(): void {
    closeSync(this.#fd)
    this.#fd = CLOSED
  }

  /** Switches to the file now at `path`. Throws, and keeps the old file, if that fails. */
  reopen(path = this.#path): void {
    const old = this.#fd
    if (old === CLOSED) return
    this.#fd = path === this.initialPath ? openForLogging(path, 0) : openRegularLog(path)
    this.#path = path
    // A daemon's standard error goes to its log too, and would keep the rotated file open.
    const [log, errors] = [fstatSync(old), fstatSync(STANDARD_ERROR)]
    if (log.dev === errors.dev && log.ino === errors.ino) dup2(this.#fd, STANDARD_ERROR)
    closeSync(old)
  }

  /** Renames the file to `PATH.SECONDS`, starts a new one, and returns the name of the old one. */
  rotate(seconds: number): string {
    if (!fstatSync(this.#fd).isFile()) throw new Error(`${this.#path} is not a regular file`)
    let rotated = `${this.#path}.${seconds}`
    for (let n = 1; existsSync(rotated); n++) rotated = `${this.#path}.${seconds}.${n}`
    // logrotate may have moved the file away already.
    if (!existsSync(this.#path)) this.reopen()
    renameSync(this.#path, rotated)
    this.reopen()
    return rotated
  }
}

/** Opens or creates a regular file for appending. A FIFO would block the process, and is refused. */
export function openRegularLog(path: string): number {
  const fd = openForLogging(path, O_NONBLOCK)
  if (fstatSync(fd).isFile()) return fd
  closeSync(fd)
  throw new Error(`${path} is not a regular file`)
}

/** The modes are explicit because a brick runs with umask 0. */
function openForLogging(path: string, flags: number): number {
  createDirectories(dirname(path))
  return openSync(path, O_WRONLY | O_CREAT | O_APPEND | flags, 0o600)
}

/** Node's recursive mkdir loops forever where mkdir(2) keeps failing with ENOENT, as in /proc. */
function createDirectories(path: string): void {
  if (existsSync(path)) return
  createDirectories(dirname(path))
  try {
    mkdirSync(path, 0o755)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
  }
}
