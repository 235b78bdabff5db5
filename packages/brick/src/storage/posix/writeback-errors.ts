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
  UnreportedErrors,
  type XlatorSelf,
} from '@ashlar/core'
import type { Custody } from './custody.ts'

/** By client: the monotonic time of its last unsynced write. */
type Writers = Map<string, number>

/** The client of a sync that the brick starts. Its errors stay for the next client's sync. */
export const BRICK_ITSELF = 'the brick'

const WRITEBACK_FAILED = failure(Errno.EIO)

interface FileState {
  readonly writers: Writers
  runningSyncs: number
}

export class WritebackErrors {
  readonly #env: Env
  readonly #custody: Custody
  readonly #files: ContextKey<FileState>
  /** The writers of evicted inodes. Each counts as a writer of any file that fails. */
  readonly #evictedWriters: Writers = new Map()
  /** By gfid and client. An error under the gfid alone fails the next fsync of any client. */
  readonly #unreported: UnreportedErrors<string>
  /** The times of the recent ones among these. */
  readonly #owed: Writers = new Map()

  constructor(self: Pick<XlatorSelf, 'env' | 'contextKey'>, custody: Custody) {
    this.#env = self.env
    this.#custody = custody
    this.#files = self.contextKey<FileState>()
    this.#unreported = new UnreportedErrors(self.env)
  }

  /** For a change of data on a worker thread. A sync that runs beside it may or may not cover it. */
  async during(inode: Inode, client: string, change: Promise<number>): Promise<number> {
    this.wrote(inode, client)
    const result = await change
    this.wrote(inode, client)
    return result
  }

  wrote(inode: Inode, client: string): void {
    this.#add(this.#state(inode).writers, client, this.#env.clock.monotonic())
  }

  evict(inode: Inode): void {
    for (const [client, at] of this.#files.get(inode)?.writers ?? [])
      this.#add(this.#evictedWriters, client, at)
  }

  /** A client's request has met the failure, and reports it. */
  failed(inode: Inode): void {
    const { writers } = this.#state(inode)
    this.#dropWrittenBack(this.#evictedWriters)
    for (const client of [...writers.keys(), ...this.#evictedWriters.keys()]) {
      this.#unreported.add(inode.gfid + client, WRITEBACK_FAILED)
      this.#add(this.#owed, inode.gfid + client, this.#env.clock.monotonic())
    }
    writers.clear()
    this.#custody.writebackFailed()
  }

  /** True if a client still waits for the sync of a write that no sync can store any more. */
  owesErrors(): boolean {
    this.#dropWrittenBack(this.#owed)
    return this.#owed.size > 0
  }

  /** The brick itself has met the failure. */
  reportAtNextSync(inode: Inode): void {
    this.#unreported.add(inode.gfid, WRITEBACK_FAILED)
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
    if (client === BRICK_ITSELF) {
      if (result < 0) this.reportAtNextSync(inode)
      return result
    }
    if (result < 0) this.failed(inode)
    // A sync that is still running may have consumed the error.
    else if (file.runningSyncs === 0)
      for (const [writer, at] of file.writers) if (at < started) file.writers.delete(writer)
    const owed = [inode.gfid, inode.gfid + client].filter(key => this.#unreported.get(key))
    for (const key of owed) this.#unreported.delete(key)
    this.#owed.delete(inode.gfid + client)
    return result || (owed.length > 0 ? -Errno.EIO : 0)
  }

  #add(writers: Writers, client: string, at: number): void {
    const last = writers.get(client)
    if (last === undefined) this.#dropWrittenBack(writers)
    writers.set(client, Math.max(at, last ?? at))
  }

  #dropWrittenBack(writers: Writers): void {
    const now = this.#env.clock.monotonic()
    for (const [client, at] of writers)
      if (exceeds(this.#env, 'writebackMs', now - at)) writers.delete(client)
  }

  #state(inode: Inode): FileState {
    let file = this.#files.get(inode)
    if (file === undefined) {
      file = { writers: new Map(), runningSyncs: 0 }
      this.#files.set(inode, file)
    }
    return file
  }
}
