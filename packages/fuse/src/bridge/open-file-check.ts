/**
 * OpenFileCheck: keeps memory mappings current. The kernel validates a file's pages when it requests
 * the attributes, and a mapping causes no such request. So whenever notifications may have been missed,
 * and before the bricks' watches expire, each open file is looked up, which also renews its watch.
 *
 * Pages are dropped only once a brick has replied. During an outage the kernel could not
 * read them again, and would kill the program with SIGBUS.
 */

import {
  Backoff,
  forEachConcurrently,
  inodeLoc,
  isOutcomeUnknown,
  onBug,
  ROOT_CTX,
  type Timer,
  WATCHED_CACHE_MS,
} from '@ashlar/core'
import { dependsOnPages } from './files.ts'
import type { Node } from './nodes.ts'
import type { BridgeState } from './state.ts'

/** The bricks of a volume come and go together, and one check serves them all. */
const GATHER_MS = 500
/** The pause before unreachable files are checked again. It doubles up to the regular interval. */
const RETRY_FIRST_MS = 3000
const PARALLEL_LOOKUPS = 16

export class OpenFileCheck {
  readonly #state: BridgeState
  #timer: Timer | undefined
  #dueAt = Number.POSITIVE_INFINITY
  /** When all files must be checked again. Until then, only those that were unreachable are. */
  #allDueAt = 0
  #unreachable = new Set<Node>()
  readonly #backoff = new Backoff(RETRY_FIRST_MS, WATCHED_CACHE_MS)
  #running = false
  #stopped = false

  constructor(state: BridgeState) {
    this.#state = state
  }

  /** Call when the mount begins to serve, and whenever it may have missed a notification. */
  request(): void {
    this.#allDueAt = 0
    this.#backoff.reset()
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
      if (this.#running) this.#schedule(GATHER_MS)
      else this.#run().catch(onBug(env, 'checking the open files'))
    })
  }

  async #run(): Promise<void> {
    const { env, files } = this.#state
    let nodes = this.#unreachable
    if (env.clock.monotonic() >= this.#allDueAt) {
      this.#allDueAt = env.clock.monotonic() + WATCHED_CACHE_MS
      nodes = new Set([...files].map(({ node }) => node))
    }
    this.#unreachable = new Set()
    this.#running = true
    await forEachConcurrently([...nodes], PARALLEL_LOOKUPS, async node => {
      if (!(await this.#check(node))) this.#unreachable.add(node)
    }).finally(() => (this.#running = false))
    this.#schedule(Math.max(GATHER_MS, this.#allDueAt - env.clock.monotonic()))
    if (this.#unreachable.size === 0) return
    this.#schedule(this.#backoff.next())
  }

  /** Returns false if the file's bricks cannot be reached. */
  async #check({ gfid, cache, inode, opened }: Node): Promise<boolean> {
    const { graph, handover, invalidations } = this.#state
    if (this.#stopped || opened === 0 || cache.stat?.isRegular !== true) return true
    if (handover !== undefined) return false
    const loc = { ...inodeLoc(graph.inodes.find(gfid) ?? graph.inodes.create()), gfid }
    const reply = await graph.top.lookup(ROOT_CTX, { loc })
    if (!reply.ok) return !isOutcomeUnknown('lookup', reply)
    const keepsPages = reply.stat.nlink === 0 && dependsOnPages(inode)
    if (!keepsPages && !this.#state.cache.confirmPages(cache, reply.stat)) invalidations.data(inode)
    return true
  }
}
