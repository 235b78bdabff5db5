/**
 * OpenFileCheck: keeps memory mappings current. The kernel validates a file's pages when it requests
 * the attributes, and a mapping causes no such request. So whenever notifications may have been missed,
 * and before the bricks' watches expire, each open file is looked up, which also renews its watch.
 *
 * Pages are dropped only once the file is known to have changed. During an outage the kernel could not
 * read them again, and would kill the program with SIGBUS.
 */

import {
  forEachConcurrently,
  inodeLoc,
  isOutcomeUnknown,
  onBug,
  ROOT_CTX,
  type Timer,
  WATCHED_CACHE_MS,
} from '@ashlar/core'
import type { Node } from './nodes.ts'
import type { BridgeState } from './state.ts'

/** The bricks of a volume come and go together, and one check serves them all. */
const GATHER_MS = 500
/** The pause before the files are checked again if some were unreachable. */
const RETRY_MS = 3000
const PARALLEL_LOOKUPS = 16

export class OpenFileCheck {
  readonly #state: BridgeState
  #timer: Timer | undefined
  #dueAt = Number.POSITIVE_INFINITY
  #running = false
  #stopped = false

  constructor(state: BridgeState) {
    this.#state = state
  }

  /** Call when the mount begins to serve, and whenever it may have missed a notification. */
  request(): void {
    this.#schedule(GATHER_MS)
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }

  #schedule(ms: number): void {
    const { env, options } = this.#state
    const dueAt = env.clock.monotonic() + ms
    if (this.#stopped || !options.autoInvalidation || dueAt >= this.#dueAt) return
    this.#timer?.cancel()
    this.#dueAt = dueAt
    this.#timer = env.clock.after(ms, () => {
      this.#dueAt = Number.POSITIVE_INFINITY
      if (this.#running) this.request()
      else this.#run().catch(onBug(env, 'checking the open files'))
    })
  }

  async #run(): Promise<void> {
    const nodes = new Set([...this.#state.files].map(({ node }) => node))
    const files = [...nodes].filter(({ cache }) => cache.stat?.isRegular === true)
    let next = WATCHED_CACHE_MS
    this.#running = true
    await forEachConcurrently(files, PARALLEL_LOOKUPS, async node => {
      if (!(await this.#check(node))) next = RETRY_MS
    }).finally(() => (this.#running = false))
    this.#schedule(next)
  }

  /** Returns false if the file's bricks cannot be reached. */
  async #check({ gfid, cache, inode, opened }: Node): Promise<boolean> {
    const { graph, handover, invalidations } = this.#state
    if (this.#stopped || opened === 0) return true
    if (handover !== undefined) return false
    const loc = { ...inodeLoc(graph.inodes.find(gfid) ?? graph.inodes.create()), gfid }
    const reply = await graph.top.lookup(ROOT_CTX, { loc })
    if (!reply.ok) return !isOutcomeUnknown('lookup', reply)
    // The pages of a deleted file may be all that a deferred open can still read.
    if (reply.stat.nlink > 0 && cache.stat?.hasVersionOf(reply.stat) === false)
      invalidations.data(inode)
    return true
  }
}
