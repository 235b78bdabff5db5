/**
 * PostOpBatch: the fsync, post-op and unlock of released eager locks, batched over many files.
 *
 * Each brick gets one fsync. An Ashlar brick replies that it has synced the whole brick; on a
 * GlusterFS brick each file is then synced separately. The post-ops and unlocks of many files
 * follow in one compound.
 */

import {
  type Ctx,
  Dict,
  type Limited,
  limitOf,
  ROOT_CTX,
  type Step,
  type Subvolume,
  SYNC_BATCHED,
  SYNC_WHOLE_BRICK,
} from '@ashlar/core'
import { type ChildMask, has, indices, NO_CHILDREN, only, without } from '@ashlar/formats'
import type { ChildSet } from './child-set.ts'

/** One file whose eager lock is being released. */
export interface PendingUnlock {
  /** Bricks that must sync the file before the post-op. */
  readonly unsynced: ChildMask
  /** Syncs this file alone; returns the bricks that get the post-op. */
  durable(): Promise<ChildMask>
  /** The post-op and the unlock for one brick. The unlock must run even if the post-op fails. */
  steps(index: number, clean: boolean): { readonly update: Step | undefined; readonly unlock: Step }
  readonly locked: ChildMask
  /** Bricks that get the post-op once the data is on disk. */
  readonly members: ChildMask
  readonly done: () => void
}

/** With this many unsynced files or more, the whole brick is synced. */
const WHOLE_FROM = 3

export class PostOpBatch {
  readonly #set: ChildSet
  #waiting: PendingUnlock[] = []
  #scheduled = false
  #flush: { readonly files: ChildMask[]; readonly synced: Promise<ChildMask> } | undefined

  constructor(set: ChildSet) {
    this.#set = set
  }

  /** Queues a file. Files that are queued in the same tick form one batch. */
  add(pending: PendingUnlock): void {
    this.#waiting.push(pending)
    if (this.#scheduled) return
    this.#scheduled = true
    queueMicrotask(() => {
      this.#scheduled = false
      const batch = this.#waiting
      this.#waiting = []
      this.#run(batch).catch((bug: unknown) => {
        this.#set.env.log.critical('releasing eager locks failed with an exception', {
          error: String(bug),
        })
        for (const pending of batch) pending.done()
      })
    })
  }

  /**
   * Syncs a file whose lock stays in use, together with the others of this tick. Returns the bricks
   * that have synced all their files; the caller must sync the file on the others.
   */
  flush(unsynced: ChildMask): Promise<ChildMask> {
    if (this.#flush === undefined) {
      const files: ChildMask[] = []
      const synced = Promise.resolve().then(() => {
        this.#flush = undefined
        return this.#syncBricks(files)
      })
      this.#flush = { files, synced }
    }
    this.#flush.files.push(unsynced)
    return this.#flush.synced
  }

  async #run(batch: readonly PendingUnlock[]): Promise<void> {
    const synced = await this.#syncBricks(batch.map(each => each.unsynced))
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
      if (files.length > 0) await settle(this.#set.env, child, files)
    })
    for (const pending of batch) pending.done()
  }

  /** Returns the bricks that have synced all their files. */
  async #syncBricks(batch: readonly ChildMask[]): Promise<ChildMask> {
    const set = this.#set
    let wanted = NO_CHILDREN
    let files = 0
    for (const unsynced of batch) {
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
      if (reply?.ok === true && reply.xdata?.getNumber(SYNC_WHOLE_BRICK) === 1)
        synced |= only(index)
    }
    return synced
  }
}

/**
 * Sends the steps of many files. A compound stops at the first failure (the file was deleted, and
 * its changelog with it), so the remaining steps go into the next compound. That one is shorter,
 * because files are often deleted in a row and the steps after a failure are sent in vain.
 */
async function settle(
  env: Limited,
  child: Subvolume,
  files: readonly { readonly update: Step | undefined; readonly unlock: Step }[],
): Promise<void> {
  const lazy: Ctx = { ...ROOT_CTX, lazy: true }
  let steps = files.flatMap(({ update, unlock }) =>
    update === undefined ? [unlock] : [update, unlock],
  )
  const stepsMax = limitOf(env, 'postOpSteps', steps.length)
  let count = stepsMax
  while (steps.length > 0) {
    const now = steps.slice(0, count)
    const reply = await child.compound(lazy, { steps: now })
    // Disconnected: the brick has released the locks itself.
    if (!reply.ok) return
    const done = Math.max(1, reply.replies.length)
    steps = steps.slice(done)
    count = Math.min(2 * done, stepsMax)
  }
}
