/**
 * Leaving: what is left to do for files whose locks are given back, done for many files together.
 *
 * Each brick is asked once to bring everything to its disk; a brick of ours says that it did so for
 * the whole brick, with GlusterFS's each file is flushed by itself. Then dirty is taken back and the
 * locks are returned, many files in one compound.
 */

import {
  type Ctx,
  Dict,
  ROOT_CTX,
  type Step,
  type Subvolume,
  SYNC_BATCHED,
  SYNC_WHOLE_BRICK,
} from '@ashlar/core'
import {
  type ChildMask,
  has,
  indices,
  NO_CHILDREN,
  only,
  without,
} from '../../shared/child-mask.ts'
import type { ReplicaSet } from '../replica-set.ts'

/** One file that is left. */
export interface Departure {
  /** Bricks whose disk must have what was written before their dirty may be taken back. */
  readonly unsynced: ChildMask
  /** Flushes the file by itself; gives the bricks whose dirty may be taken back. */
  durable(): Promise<ChildMask>
  /** Dirty taken back and lock returned on one brick: the second must be done whatever the first says. */
  steps(index: number, clean: boolean): { readonly mark: Step | undefined; readonly unlock: Step }
  readonly locked: ChildMask
  /** Bricks whose dirty may be taken back once everything is on their disks. */
  readonly members: ChildMask
  readonly done: () => void
}

/** From so many files on a brick is flushed as a whole. */
const WHOLE_FROM = 3
/** Steps that fit into one compound. */
const STEPS_MAX = 16

export class Leaving {
  readonly #set: ReplicaSet
  #waiting: Departure[] = []
  #scheduled = false

  constructor(set: ReplicaSet) {
    this.#set = set
  }

  /** Takes care of a file, together with those that come in the same turn. */
  add(departure: Departure): void {
    this.#waiting.push(departure)
    if (this.#scheduled) return
    this.#scheduled = true
    queueMicrotask(() => {
      this.#scheduled = false
      const batch = this.#waiting
      this.#waiting = []
      this.#run(batch).catch((bug: unknown) => {
        this.#set.env.log.critical('giving locks back failed with an exception', {
          error: String(bug),
        })
        for (const departure of batch) departure.done()
      })
    })
  }

  async #run(batch: readonly Departure[]): Promise<void> {
    const synced = await this.#syncBricks(batch)
    const clean = await Promise.all(
      batch.map(each =>
        without(each.unsynced, synced) === NO_CHILDREN
          ? Promise.resolve(each.members)
          : each.durable(),
      ),
    )
    await this.#set.onAll(this.#set.all, async (child, index) => {
      const files = batch
        .map((each, i) => ({ each, clean: has(clean[i] as ChildMask, index) }))
        .filter(({ each }) => has(each.locked, index))
        .map(file => file.each.steps(index, file.clean))
      if (files.length > 0) await settle(child, files)
    })
    for (const departure of batch) departure.done()
  }

  /** The bricks that have flushed everything. */
  async #syncBricks(batch: readonly Departure[]): Promise<ChildMask> {
    const set = this.#set
    let wanted = NO_CHILDREN
    let files = 0
    for (const { unsynced } of batch) {
      wanted |= unsynced
      if (unsynced !== NO_CHILDREN) files += 1
    }
    if (files < WHOLE_FROM) return NO_CHILDREN
    const fd = set.self.anonymousFd(set.self.inodes.root, 0)
    const xdata = new Dict().setInt(SYNC_BATCHED, 1).setInt(SYNC_WHOLE_BRICK, 1)
    const replies = await set.onAll(wanted & set.up, child =>
      child.fsync(ROOT_CTX, { fd, datasync: true, xdata }),
    )
    fd.unref()
    let synced = NO_CHILDREN
    for (const index of indices(wanted)) {
      const reply = replies[index]
      if (reply?.ok === true && reply.xdata?.has(SYNC_WHOLE_BRICK) === true) synced |= only(index)
    }
    return synced
  }
}

/**
 * Sends the steps of many files. A compound ends at the first step that fails (the file is gone, and
 * its changelog with it): what stood behind goes into the next one.
 */
async function settle(
  child: Subvolume,
  files: readonly { readonly mark: Step | undefined; readonly unlock: Step }[],
): Promise<void> {
  const lazy: Ctx = { ...ROOT_CTX, lazy: true }
  let steps = files.flatMap(({ mark, unlock }) => (mark === undefined ? [unlock] : [mark, unlock]))
  while (steps.length > 0) {
    const now = steps.slice(0, STEPS_MAX)
    const reply = await child.compound(lazy, { steps: now })
    // Not connected: the locks are gone with the connection.
    if (!reply.ok) return
    steps = steps.slice(Math.max(1, reply.replies.length))
  }
}
