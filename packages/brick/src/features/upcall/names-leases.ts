/**
 * NamesLeases: the brick's side of leases on a directory's entries (core/names-lease.ts).
 *
 *   granted ─▶ another client creates an entry: recalled ─▶ returned, expired or ─▶ the create runs
 *                                                           holder disconnected
 *
 * While one client's change of a directory is in flight, no other client is granted a lease on it:
 * that client could list the directory before the change, and never be notified.
 *
 * In a replica set, an entry may be created without the brick that was listed. The creating client
 * then blames that brick before it acknowledges the create, so a change of the directory's
 * changelog recalls leases just as a new entry does.
 */

import {
  assert,
  type ChangeSubscriber,
  type Clock,
  Dict,
  Errno,
  failure,
  type Fops,
  type Gfid,
  IPC_NAMES_RETURNED,
  NAMES_LEASE,
  NAMES_LEASE_MS,
  S_IFREG,
  valueBytes,
} from '@ashlar/core'

/** Most directories with leases. Beyond that, none is granted until some have expired. */
const DIRECTORIES_MAX = 4096
/** How long an expired lease can be renewed, if no entry has been created meanwhile. */
const KEPT_MS = 300_000

interface Lease {
  readonly client: string
  readonly number: string
  until: number
}

interface Recall {
  readonly client: string
  readonly over: Promise<void>
  readonly end: () => void
}

interface Directory {
  readonly leases: Map<string, Lease>
  /** By the number of the lease. */
  readonly recalls: Map<string, Recall>
}

/** A create that is in flight. */
interface Change {
  readonly client: string
  readonly gfid: Gfid
}

/** Sends a recall to the lease's holder. */
export type SendRecall = (client: string, directory: Gfid, lease: string) => void

export class NamesLeases {
  readonly #clock: Clock
  readonly #notify: SendRecall
  readonly #directories = new Map<Gfid, Directory>()
  readonly #recalls = new Map<string, Recall>()
  /**
   * Changes in flight, unordered. There are few, since most end in the tick in which they begin.
   */
  readonly #changes: Change[] = []
  #numbers = 0
  #isClosed = false
  /**
   * A prefix without spaces that distinguishes this process's lease numbers from its predecessor's.
   */
  readonly #start: string

  constructor(clock: Clock, start: string, sendRecall: SendRecall) {
    this.#clock = clock
    this.#start = start
    this.#notify = sendRecall
  }

  /** Grants or renews a lease, and returns its number; undefined if it cannot be granted now. */
  grant(client: string, gfid: Gfid): string | undefined {
    if (client === '' || this.#isClosed) return undefined
    if (this.#changes.some(other => other.gfid === gfid && other.client !== client))
      return undefined
    const now = this.#clock.monotonic()
    const directory = this.#obtain(gfid, now)
    if (directory === undefined || directory.recalls.size > 0) return undefined
    const lease = directory.leases.getOrInsertComputed(client, () => {
      this.#numbers += 1
      return { client, number: `${this.#start}.${this.#numbers}`, until: 0 }
    })
    lease.until = now + NAMES_LEASE_MS
    return lease.number
  }

  /**
   * Call before a client creates an entry, and call `end` afterwards. Recalls other clients'
   * leases, and returns a promise to wait for; undefined if there are none.
   */
  begin(client: string, gfid: Gfid): Promise<unknown> | undefined {
    this.#changes.push({ client, gfid })
    const directory = this.#directories.get(gfid)
    if (directory === undefined) return undefined
    const { leases, recalls } = directory
    for (const lease of leases.values())
      if (lease.client !== client) this.#recall(gfid, directory, lease)
    this.#tidy(gfid, directory)
    if (recalls.size === 0) return undefined
    const others = [...recalls.values()].filter(recall => recall.client !== client)
    return others.length === 0 ? undefined : Promise.all(others.map(recall => recall.over))
  }

  /** Call when the change has succeeded or failed. */
  end(client: string, gfid: Gfid): void {
    const changes = this.#changes
    const at = changes.findIndex(change => change.gfid === gfid && change.client === client)
    assert(at >= 0, 'a change must begin before it ends')
    changes[at] = changes[changes.length - 1] as Change
    changes.pop()
  }

  /** A client has returned a recalled lease. */
  returned(client: string, number: string): void {
    const recall = this.#recalls.get(number)
    if (recall?.client === client) recall.end()
  }

  clientGone(client: string): void {
    for (const [gfid, directory] of this.#directories) {
      directory.leases.delete(client)
      for (const recall of directory.recalls.values()) if (recall.client === client) recall.end()
      this.#tidy(gfid, directory)
    }
  }

  /** Recalls all leases, and grants no more. */
  close(): void {
    this.#isClosed = true
    for (const [gfid, directory] of this.#directories)
      for (const lease of directory.leases.values()) this.#recall(gfid, directory, lease)
  }

  get size(): number {
    return this.#directories.size
  }

  #recall(gfid: Gfid, directory: Directory, lease: Lease): void {
    directory.leases.delete(lease.client)
    const left = lease.until - this.#clock.monotonic()
    if (left <= 0) return
    const { client, number } = lease
    const { promise: over, resolve } = Promise.withResolvers<void>()
    const end = (): void => {
      timer.cancel()
      directory.recalls.delete(number)
      this.#recalls.delete(number)
      this.#tidy(gfid, directory)
      resolve()
    }
    const timer = this.#clock.after(left, end)
    const recall = { client, over, end }
    directory.recalls.set(number, recall)
    this.#recalls.set(number, recall)
    this.#notify(client, gfid, number)
  }

  #obtain(gfid: Gfid, now: number): Directory | undefined {
    const known = this.#directories.get(gfid)
    if (known !== undefined) return known
    if (this.#directories.size >= DIRECTORIES_MAX) this.#drop(now)
    if (this.#directories.size >= DIRECTORIES_MAX) return undefined
    const made = { leases: new Map(), recalls: new Map() }
    this.#directories.set(gfid, made)
    return made
  }

  /** Frees table space by dropping expired leases: first the old ones, then all. */
  #drop(now: number): void {
    for (const age of [KEPT_MS, 0]) {
      for (const [gfid, directory] of this.#directories) {
        for (const lease of directory.leases.values())
          if (lease.until + age < now) directory.leases.delete(lease.client)
        this.#tidy(gfid, directory)
      }
      if (this.#directories.size < DIRECTORIES_MAX) return
    }
  }

  #tidy(gfid: Gfid, { leases, recalls }: Directory): void {
    if (leases.size === 0 && recalls.size === 0) this.#directories.delete(gfid)
  }
}

/** Delays a new entry, or a blame on its directory, until no other client caches the entry's absence. */
export function leaseSubscriber(leases: NamesLeases): ChangeSubscriber {
  return ({ client }, change, fop) => {
    let directory: Gfid
    if (change.kind === 'create' || change.kind === 'link' || change.kind === 'rename') {
      directory = change.loc.parent?.gfid ?? change.loc.pargfid
    } else if (change.kind === 'counters' && fop === 'xattrop') {
      if (change.inode.type === S_IFREG || !raises(change.dict)) return undefined
      directory = change.inode.gfid
    } else return undefined
    const end = (): void => leases.end(client, directory)
    return leases.begin(client, directory)?.then(() => end) ?? end
  }
}

/** Wraps the fops of `below` that grant and return leases. */
export function leasingFops(leases: NamesLeases, below: Fops): Partial<Fops> {
  return {
    async opendir(ctx, args) {
      if (args.xdata?.has(NAMES_LEASE) !== true) return below.opendir(ctx, args)
      // A moved brick forwards the request, and could not pass its successor's recall on.
      const xdata = args.xdata.clone()
      xdata.delete(NAMES_LEASE)
      const reply = await below.opendir(ctx, { ...args, xdata })
      if (!reply.ok) return reply
      const lease = leases.grant(ctx.client, args.loc.inode.gfid)
      if (lease === undefined) return reply
      return { ...reply, xdata: (reply.xdata?.clone() ?? new Dict()).setString(NAMES_LEASE, lease) }
    },
    async ipc(ctx, args) {
      if (args.op !== IPC_NAMES_RETURNED) return below.ipc(ctx, args)
      const lease = args.xdata?.getString(NAMES_LEASE)
      if (lease === undefined) return failure(Errno.EINVAL)
      leases.returned(ctx.client, lease)
      return { ok: true }
    },
  }
}

/** True if an xattrop changes a changelog counter, rather than only reading it. */
function raises(dict: Dict): boolean {
  for (const [key, value] of dict)
    if (key.startsWith('trusted.afr.') && valueBytes(value)?.some(byte => byte !== 0) === true)
      return true
  return false
}
