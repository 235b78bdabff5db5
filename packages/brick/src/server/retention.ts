/**
 * Retention: keeps the open files of a disconnected client, and with them its applications' locks, until it has
 * recovered on its next connection. That connection opens and locks the files again, so no fd changes hands.
 */

import {
  assert,
  DEFAULT_KEEPALIVE,
  type Fd,
  type Gfid,
  onBug,
  ROOT_CTX,
  type Timer,
  type XlatorSelf,
} from '@ashlar/core'
import { ClientNotice } from '@ashlar/formats'
import type { ClientRecords } from '../clients/client-records.ts'
import type { Client } from './calls.ts'
import type { FilesShare } from './fd-table.ts'
import type { ServerOptions } from './options.ts'
import type { Session } from './session.ts'

/** A reset without notice usually means that the process has died. Otherwise it reconnects within this time. */
const AFTER_RESET_MS = 2000

export interface Shares {
  readonly open: FilesShare
  /** For the files of all disconnected clients. */
  readonly retained: FilesShare
}

interface Kept extends Client {
  readonly fds: readonly Fd[]
  /** How many of them count as open, because the other share was full. */
  readonly excess: number
  readonly timers: Timer[]
}

/**
 * True if the client has no use for its state. A closed connection does not show that: the notice
 * RETURNING is discarded with the writes behind which it waits in a full socket.
 */
export function hasLeftForGood({ token, notice }: Session): boolean {
  return token === undefined || notice === ClientNotice.LEAVING
}

export class Retention {
  readonly #self: XlatorSelf<ServerOptions>
  readonly #records: ClientRecords
  readonly #shares: Shares
  readonly #isDeleted: (gfid: Gfid) => boolean
  readonly #awaitClient: ((gfid: Gfid) => void) | undefined
  readonly #kept = new Set<Kept>()

  constructor(
    self: XlatorSelf<ServerOptions>,
    records: ClientRecords,
    shares: Shares,
    isDeleted: (gfid: Gfid) => boolean,
    awaitClient?: (gfid: Gfid) => void,
  ) {
    this.#awaitClient = awaitClient
    this.#self = self
    this.#records = records
    this.#shares = shares
    this.#isDeleted = isDeleted
  }

  get timeoutMs(): number {
    return (
      (this.#self.options['transport.tcp-user-timeout'] || DEFAULT_KEEPALIVE.unacknowledged) * 1000
    )
  }

  /** Takes the fds of a closed session, none of whose fops is running. */
  take(client: Client): void {
    const { session } = client
    assert(session.isDrained, 'no fop uses the fds that are retained or closed')
    const all = session.fds.clear()
    if (session.notice === ClientNotice.LEAVING) this.#awaitNextGraph(new Set(all))
    const keeps = !hasLeftForGood(session) && !this.#records.stopped
    const files = keeps ? this.#select(all.filter(({ inode }) => !inode.isDirectory)) : []
    if (files.length === 0) {
      this.#close(client, all)
      this.#records.forget(session.client)
      return
    }
    const { clock } = this.#self.env
    const { timeoutMs } = this
    const { open, retained } = this.#shares
    const excess = Math.max(0, files.length - retained.left)
    const kept: Kept = { ...client, fds: files, excess, timers: [] }
    kept.timers.push(
      clock.after(locksMs(session, timeoutMs), () => this.#unlock(kept)),
      clock.after(timeoutMs, () => this.#expire(kept)),
    )
    this.#kept.add(kept)
    retained.take(files.length - excess)
    open.take(excess)
    const selected = new Set(files)
    this.#close(
      client,
      all.filter(fd => !selected.has(fd)),
    )
  }

  /** A graph that stops leaves the files open which its successor could not open yet, because of an outage. */
  #awaitNextGraph(left: ReadonlySet<Fd>): void {
    for (const inode of new Set([...left].map(fd => fd.inode))) {
      if (!inode.isDirectory && [...inode.fds].every(fd => fd.anonymous || left.has(fd)))
        this.#awaitClient?.(inode.gfid)
    }
  }

  /** The files that fit the share, and all deleted ones. The client can open the others again, and reclaim their locks. */
  #select(files: Fd[]): Fd[] {
    const { left } = this.#shares.retained
    if (files.length <= left) return files
    let room = left
    return files.filter(({ inode }) => this.#isDeleted(inode.gfid) || room-- > 0)
  }

  /** Releases what the client's earlier connections have left. */
  release(token: string): void {
    for (const kept of this.#kept) if (kept.session.token === token) this.#release(kept)
  }

  stop(): void {
    for (const kept of this.#kept) this.#release(kept)
  }

  /** A client that is only cut off may need this brick for the quorum of a deleted file. Keeping that blocks no one. */
  #expire(kept: Kept): void {
    const { notice, connection } = kept.session
    if (notice === ClientNotice.RETURNING || connection.ending !== 'closed-by-peer')
      for (const { inode } of kept.fds) this.#awaitClient?.(inode.gfid)
    this.#release(kept)
  }

  #release(kept: Kept): void {
    for (const timer of kept.timers) timer.cancel()
    assert(this.#kept.has(kept), 'retained fds are released once')
    this.#kept.delete(kept)
    this.#shares.retained.give(kept.fds.length - kept.excess)
    this.#shares.open.give(kept.excess)
    this.#close(kept, kept.fds)
    this.#records.forget(kept.session.client)
  }

  #unlock(kept: Kept): void {
    this.#close(
      kept,
      kept.fds.map(fd => fd.ref()),
    )
  }

  /** A flush without an owner releases all locks of its fd. */
  #close({ session, brick }: Client, fds: readonly Fd[]): void {
    const ctx = { ...ROOT_CTX, client: session.client }
    for (const fd of fds) {
      brick.child
        .flush(ctx, { fd })
        .catch(onBug(this.#self.env, 'a flush'))
        .finally(() => fd.unref())
    }
  }
}

/** How long the locks stay, so that they end `timeoutMs` after the brick has last heard of the client. */
function locksMs({ notice, connection }: Session, timeoutMs: number): number {
  if (connection.ending === 'timed-out') return Math.max(0, timeoutMs - connection.timeoutMs)
  if (notice === ClientNotice.RETURNING || connection.ending === 'closed-here') return timeoutMs
  // A killed process closes its connections. A client that has only dropped this brick has its locks on
  // the rest of the set, and reclaims them here.
  return connection.ending === 'reset' ? Math.min(AFTER_RESET_MS, timeoutMs) : 0
}
