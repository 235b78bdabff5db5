/** Machine: one disk with its file system, and the one process that uses it. */

import { type Clock, Errno } from '@ashlar/core'
import { FileSystem } from './file-system.ts'
import type { ModelInode } from './inode.ts'
import type { Dice, FileSystemType } from './journal.ts'

/** What a system call needs of the disk. `inspect` reads metadata, and `change` writes it. */
export type Access = 'inspect' | 'change' | 'read' | 'write' | 'sync'

/** The share `chance` of the calls with one of these accesses fails. */
export interface DiskErrors {
  readonly accesses: readonly Access[]
  readonly errno: number
  readonly chance: number
}

export interface Descriptor {
  readonly machine: Machine
  readonly inode: ModelInode
  readonly flags: number
  /** A file's offset, or the cookie of the last entry that was listed. */
  position: number
  /** The file's failed writebacks that this descriptor has reported, or that came before its open. */
  seenFailures: number
}

export interface MachineOptions {
  /** The file system is mounted at `/NAME`. */
  readonly name: string
  readonly type: FileSystemType
  readonly clock: Clock
  readonly dice: Dice
}

/** Real descriptors are far lower, so a call that the model lacks fails with EBADF. */
const DESCRIPTORS_PER_MACHINE = 2 ** 20
/** The usual duration of a call on a thread, at most. */
export const FAST_MS = 0.3
/** On a slow disk, this share of the objects is not cached. */
const COLD_SHARE = 0.1

const mounted = new Map<string, Machine>()
const machines: Machine[] = []
let running: Machine | undefined

export class Machine {
  readonly name: string
  readonly files: FileSystem
  /** Identifies the file system, as st_dev. */
  readonly device: number
  readonly troubles: { full: boolean; slowMs: number; errors: DiskErrors | undefined } = {
    full: false,
    slowMs: FAST_MS,
    errors: undefined,
  }
  /** No call on a thread returns before this time. */
  hangsUntil = 0
  boots = 1
  mounts = 1
  /** Only the disk loses power, and is mounted again without a reboot. */
  remounts = false
  /** Calls on threads that have completed. */
  completed = 0
  umask = 0o022
  readonly #clock: Clock
  readonly #dice: Dice
  #descriptors: (Descriptor | undefined)[] = []
  /** Changes with each process; undefined while none runs. */
  #process: object | undefined = {}
  #trap:
    | { callsLeft: number; readonly spring: () => void; readonly only: Access | undefined }
    | undefined

  /** Replaces an earlier machine of the same name. */
  constructor({ name, type, clock, dice }: MachineOptions) {
    this.name = name
    this.files = new FileSystem(type, clock)
    this.#clock = clock
    this.#dice = dice
    this.device = machines.push(this)
    mounted.set(name, this)
  }

  static named(name: string): Machine | undefined {
    return mounted.get(name)
  }

  /** The machine whose process is executing, for the calls that name no file. */
  static get running(): Machine {
    if (running === undefined) throw new Error('no simulated machine is running')
    return running
  }

  static descriptor(fd: number): Descriptor | undefined {
    const machine = machines[Math.floor(fd / DESCRIPTORS_PER_MACHINE) - 1]
    return machine && machine.#descriptors[fd % DESCRIPTORS_PER_MACHINE]
  }

  /** The content of `/sys/dev/block/0:DEVICE/stat`. A slow disk is busy, so it completes other writes. */
  static countersOf(device: number): string | undefined {
    const machine = machines[device - 1]
    if (machine === undefined) return undefined
    const isBusy = machine.isSlow && machine.hangMs === 0
    const sectors = machine.completed + (isBusy ? Math.ceil(machine.#clock.monotonic()) : 0)
    return `0 0 0 0 0 0 ${sectors}`
  }

  /** Forgets all machines, so that the next simulation starts from the same state. */
  static reset(): void {
    mounted.clear()
    machines.length = 0
    running = undefined
  }

  get mountPoint(): string {
    return `/${this.name}`
  }

  get isSlow(): boolean {
    return this.troubles.slowMs > FAST_MS
  }

  /** Call before its process handles an event. */
  enter(): void {
    running = this
  }

  startProcess(): void {
    this.#process = {}
    this.enter()
  }

  /**
   * The rest of the process's current event still executes, but all its calls fail without effect, and
   * those on threads never return.
   */
  killProcess(): void {
    this.#process = undefined
    this.#descriptors = []
    this.#trap = undefined
  }

  /** Returns a description of the loss. */
  losePower(): string {
    this.killProcess()
    if (this.remounts) this.mounts += 1
    else this.boots += 1
    return this.files.losePower(this.#dice)
  }

  /**
   * Lets `calls` further calls modify the disk, and runs `spring` before the next. It may kill the process.
   * With `only`, other kinds of call do not count.
   */
  trap(calls: number, spring: () => void, only?: Access): void {
    this.#trap = { callsLeft: calls, spring, only }
  }

  clearTrap(): void {
    this.#trap = undefined
  }

  /** Every system call starts here. 0 or −errno. */
  admit(access: Access): number {
    running = this
    const trap = this.#trap
    const counts = access !== 'inspect' && access !== 'read' && access === (trap?.only ?? access)
    if (trap && counts && trap.callsLeft-- === 0) {
      this.#trap = undefined
      trap.spring()
    }
    if (this.#process === undefined) return -Errno.EIO
    const { errors } = this.troubles
    const fails = errors?.accesses.includes(access) === true && this.#dice.chance(errors.chance)
    return fails ? -errors.errno : 0
  }

  /** True if a read finds its object in the kernel's caches. */
  isCached(): boolean {
    return !this.isSlow || !this.#dice.chance(COLD_SHARE)
  }

  /** Runs a call on a thread: it takes effect after the disk's latency. */
  onThread<T>(call: () => T): Promise<T> {
    const latencyMs = (this.troubles.slowMs * (1 + this.#dice.integer(1000))) / 1000
    return this.after(this.hangMs + latencyMs, () => {
      this.completed += 1
      return call()
    })
  }

  get hangMs(): number {
    return Math.max(0, this.hangsUntil - this.#clock.monotonic())
  }

  /** Never resolves if the process is killed first. */
  after<T>(ms: number, call: () => T): Promise<T> {
    const process = this.#process
    const isAlive = (): boolean => process !== undefined && this.#process === process
    return new Promise((resolve, reject) => {
      this.#clock.after(ms, () => {
        if (!isAlive()) return
        this.enter()
        try {
          const result = call()
          if (isAlive()) resolve(result)
        } catch (error) {
          if (isAlive()) reject(error as Error)
        }
      })
    })
  }

  /** Returns the lowest free descriptor, as the kernel does. */
  open(descriptor: Descriptor): number {
    const free = this.#descriptors.indexOf(undefined)
    const index = free < 0 ? this.#descriptors.length : free
    this.#descriptors[index] = descriptor
    return this.device * DESCRIPTORS_PER_MACHINE + index
  }

  close(fd: number): void {
    this.#descriptors[fd % DESCRIPTORS_PER_MACHINE] = undefined
  }
}
