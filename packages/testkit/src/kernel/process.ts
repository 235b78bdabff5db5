/** The processes of the kernel's model, and the system call that each is running. */

import { FsError } from '@ashlar/client'
import { type Clock, Errno, type PlainFop } from '@ashlar/core'
import type { KernelFile, KernelInode } from './inode.ts'

/** A process has one thread, and is root. */
export class Process {
  readonly pid: number
  readonly descriptors = new Map<number, KernelFile>()
  /** The system call in progress. */
  call: SystemCall | undefined
  /** SIGKILL is pending, as /proc shows it. */
  isKilled = false
  /** It is closing its files, and takes no more signals. */
  isExiting = false

  constructor(pid: number) {
    this.pid = pid
  }

  /** Of its POSIX locks. */
  get owner(): string {
    return String(this.pid).padStart(8, '0')
  }

  /** Returns the new descriptor. */
  install(file: KernelFile, descriptor: number): number {
    file.references += 1
    this.descriptors.set(descriptor, file)
    return descriptor
  }

  /** Sends SIGKILL, or a signal that the program handles. */
  signal(kind: 'kill' | 'handled'): void {
    this.isKilled ||= kind === 'kill' && !this.isExiting
    this.call?.signal(kind)
  }
}

/** A name in a directory, with the inode that the kernel takes it for. */
export interface Entry {
  readonly directory: KernelInode
  readonly name: string
  readonly inode?: KernelInode | undefined
}

/** One action of a system call, as the fop of the same meaning. A cache or the bridge may serve it. */
export interface Step {
  readonly fop: PlainFop
  readonly on: Entry | KernelInode | KernelFile
  /** The new name of a link or rename. */
  readonly to?: Entry
  /** The fop's other arguments. */
  readonly args?: object
}

/** Runs a step. Its result has the members of the fop's reply that the program sees. */
export type Tracer = <T extends object | void>(step: Step, run: () => Promise<T>) => Promise<T>

export interface Wait {
  /** The bridge's reply, a background slot, the lock of a directory or a file, a page that is in use, or another call's lookup. */
  readonly cause: 'reply' | 'slot' | 'directory' | 'file' | 'page' | 'lookup'
  readonly from: number
  to: number
}

export class SystemCall {
  readonly process: Process
  readonly step: Tracer
  readonly waits: Wait[] = []
  /** The inodes that the kernel must not forget before the call has ended. */
  readonly pinned = new Set<KernelInode>()
  /** It has met ESTALE, and trusts no dentry now (LOOKUP_REVAL). */
  revalidates = false
  /** The kernel would run it again after ESTALE. */
  mayRepeat = false
  isSignalled = false
  /** When the first signal was sent, and the first SIGKILL. */
  signalledAt: number | undefined
  killedAt: number | undefined
  onSignal: (() => void) | undefined
  readonly #clock: Clock

  constructor(process: Process, clock: Clock, tracer: Tracer = (_, run) => run()) {
    this.process = process
    this.step = tracer
    this.#clock = clock
  }

  signal(kind: 'kill' | 'handled'): void {
    this.signalledAt ??= this.#clock.monotonic()
    if (kind === 'kill') this.killedAt ??= this.#clock.monotonic()
    if (this.process.isExiting) return
    this.isSignalled = true
    this.onSignal?.()
  }

  pin(inode: KernelInode): KernelInode {
    if (!this.pinned.has(inode)) inode.references += 1
    this.pinned.add(inode)
    return inode
  }

  /** No signal ends this wait. */
  async wait<T>(cause: Wait['cause'], event: Promise<T>): Promise<T> {
    const wait = { cause, from: this.#clock.monotonic(), to: Number.POSITIVE_INFINITY }
    this.waits.push(wait)
    try {
      return await event
    } finally {
      wait.to = this.#clock.monotonic()
    }
  }

  /** SIGKILL ends this wait with EINTR. */
  async waitKillably(cause: Wait['cause'], event: Promise<unknown>): Promise<void> {
    const killed = new Promise<void>(resolve => {
      this.onSignal = () => void (this.process.isKilled && resolve())
      this.onSignal()
    })
    await this.wait(cause, Promise.race([event, killed]))
    if (this.process.isKilled) fail(Errno.EINTR)
  }

  lock(inode: KernelInode, mode: 'shared' | 'exclusive' = 'exclusive'): Promise<Disposable> {
    return this.wait(inode.isDirectory ? 'directory' : 'file', inode.lock.take(mode))
  }
}

export function fail(errno: number): never {
  throw new FsError(errno, { syscall: 'a system call' })
}

/** Rethrows any exception that is no failed system call. */
export function errnoOf(error: unknown): number {
  if (!(error instanceof FsError)) throw error
  return -error.errno
}
