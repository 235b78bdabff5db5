/**
 * Kernel: a model of Linux's side of one FUSE mount, over which the real bridge runs. It has no mappings, direct I/O,
 * write-back cache or negative dentries. kernel.test.ts compares it with the running kernel.
 */

import { assert, type Clock } from '@ashlar/core'
import {
  type Device,
  FUSE_MAJOR,
  FUSE_MINOR,
  Init,
  Init2,
  INIT_EXT_IN,
  INIT_IN,
  INIT_OUT,
  Opcode,
} from '@ashlar/fuse'
import { InodeCache } from './cache.ts'
import { Connection } from './connection.ts'
import { Contents } from './contents.ts'
import { ModelDevice } from './device.ts'
import { Files } from './files.ts'
import { encode } from './messages.ts'
import { Metadata } from './metadata.ts'
import { Names } from './names.ts'
import { Process } from './process.ts'

/** The model always behaves as if the bridge had accepted these. */
const FEATURES =
  Init.ASYNC_READ |
  Init.POSIX_LOCKS |
  Init.ATOMIC_O_TRUNC |
  Init.DONT_MASK |
  Init.BIG_WRITES |
  Init.PARALLEL_DIROPS |
  Init.MAX_PAGES |
  Init.CACHE_SYMLINKS |
  Init.DO_READDIRPLUS |
  Init.AUTO_INVAL_DATA |
  Init.INIT_EXT
/** Above the pids of Linux, so that /proc has no such process. */
const FIRST_PID = 5_000_000

export interface KernelOptions {
  readonly clock: Clock
  /** Returns the milliseconds that a woken thread takes to run. */
  readonly latency: () => number
  readonly pageBytes: number
}

export class Kernel {
  readonly cache: InodeCache
  readonly names: Names
  readonly files: Files
  readonly contents: Contents
  readonly metadata: Metadata
  readonly processes = new Map<number, Process>()
  #pid = FIRST_PID

  constructor({ clock, latency, pageBytes }: KernelOptions) {
    this.cache = new InodeCache(new Connection(clock, latency), clock)
    this.names = new Names(this.cache)
    this.files = new Files(this.cache, this.names)
    this.contents = new Contents(this.cache, pageBytes)
    this.metadata = new Metadata(this.cache)
  }

  /** For a process with this clock. */
  openDevice(clock: Clock): Device {
    return new ModelDevice(this.cache, clock)
  }

  /** Resolves when a bridge has replied to INIT. */
  async mount(): Promise<void> {
    const { connection } = this.cache
    const offer = encode(INIT_IN, { major: FUSE_MAJOR, minor: FUSE_MINOR, flags: FEATURES })
    const reply = await connection.background(
      0,
      Opcode.INIT,
      0,
      offer,
      encode(INIT_EXT_IN, { flags2: Init2.HAS_EXPIRE_ONLY }),
    )
    assert(typeof reply !== 'number', 'the bridge accepts INIT')
    const { flags, maxBackground } = INIT_OUT.decode(reply, 0)
    assert(flags === FEATURES, 'the bridge accepts every feature that the model assumes')
    connection.setSlots(maxBackground)
  }

  spawn(): Process {
    const process = new Process(++this.#pid)
    this.processes.set(process.pid, process)
    return process
  }
}
