/**
 * WritebackErrors: reports a failed writeback to every client that had unsynced writes to the file. Linux tells only
 * the descriptors that were open, and the brick reopens a file for each request on an anonymous fd, such as a shard's.
 */

import {
  type ContextKey,
  type Env,
  Errno,
  exceeds,
  failure,
  type Inode,
  mayLoseData,
  type XlatorSelf,
} from '@ashlar/core'
import type { Custody } from './custody.ts'

interface FileState {
  /** By client: the monotonic time of its last unsynced write. */
  readonly writers: Map<string, number>
  /** The clients whose next fsync fails. */
  untold: Set<string> | undefined
  /** The next fsync of any client fails. */
  isUnreported: boolean
  runningSyncs: number
}

export class WritebackErrors {
  readonly #env: Env
  readonly #custody: Custody
  readonly #files: ContextKey<FileState>

  constructor(self: Pick<XlatorSelf, 'env' | 'contextKey'>, custody: Custody) {
    this.#env = self.env
    this.#custody = custody
    this.#files = self.contextKey<FileState>()
  }

  /** For a change of data on a worker thread. A sync that runs beside it may or may not cover it. */
  async during(inode: Inode, client: string, change: Promise<number>): Promise<number> {
    this.wrote(inode, client)
    const result = await change
    this.wrote(inode, client)
    return result
  }

  wrote(inode: Inode, client: string): void {
    const { writers } = this.#state(inode)
    const now = this.#env.clock.monotonic()
    if (!writers.has(client))
      for (const [other, at] of writers)
        if (exceeds(this.#env, 'writebackMs', now - at)) writers.delete(other)
    writers.set(client, now)
  }

  /** A client's request has met the failure, and reports it. */
  failed(inode: Inode): void {
    const file = this.#state(inode)
    for (const client of file.writers.keys()) (file.untold ??= new Set<string>()).add(client)
    file.writers.clear()
    this.#custody.writebackFailed()
  }

  /** The brick itself has met the failure. */
  reportAtNextSync(inode: Inode): void {
    this.#state(inode).isUnreported = true
    this.failed(inode)
  }

  /** Runs a client's fsync. Returns 0 or −errno. */
  async sync(inode: Inode, client: string, flush: () => Promise<number>): Promise<number> {
    const file = this.#state(inode)
    const started = this.#env.clock.monotonic()
    file.runningSyncs += 1
    const result = await flush()
    file.runningSyncs -= 1
    if (result < 0 && !mayLoseData('fsync', failure(-result))) return result
    if (result < 0) this.failed(inode)
    // A sync that is still running may have consumed the error.
    else if (file.runningSyncs === 0)
      for (const [writer, at] of file.writers) if (at < started) file.writers.delete(writer)
    const isOwed = file.untold?.delete(client) === true || file.isUnreported
    file.isUnreported = false
    return result || (isOwed ? -Errno.EIO : 0)
  }

  #state(inode: Inode): FileState {
    let file = this.#files.get(inode)
    if (file === undefined) {
      file = { writers: new Map(), untold: undefined, isUnreported: false, runningSyncs: 0 }
      this.#files.set(inode, file)
    }
    return file
  }
}
