/**
 * UnopenedFiles: the files that programs have open, but that an outage has kept the current graph from opening. No
 * descriptor holds them on the bricks that are up, so those would free a deleted one, and its set could never serve it again.
 */

import { forEachConcurrently } from './concurrency.ts'
import { delay, type Env, type Timer } from './env.ts'
import { onBug } from './bug.ts'
import { inodeLoc } from './loc.ts'
import { crossing, extensionKey } from './extension-keys.ts'
import { ROOT_CTX } from './fops.ts'
import type { Gfid } from './gfid.ts'
import type { Graph } from './graph.ts'
import { reopenXdata } from './open-lookup.ts'

/** In a lookup of a gfid, or in a migrator's fsync: for five minutes, the file outlives its last name without a descriptor. */
export const AWAIT_CLIENTS = extensionKey(
  'await-clients',
  crossing('all pieces of a file have the same gfid, links and descriptors'),
)

const RENEWAL_MS = 60_000
/** A brick that does not reply delays a graph switch or a handover by no more than this. */
const WAIT_MS_MAX = 2000
const LOOKUPS_AT_ONCE = 16

export class UnopenedFiles {
  readonly #env: Env
  readonly #graph: () => Graph
  readonly #list: () => Gfid[]
  #renewal: Timer | undefined

  /** `list` returns the files, or none when the client has ended. */
  constructor(env: Env, graph: () => Graph, list: () => Gfid[]) {
    this.#env = env
    this.#graph = graph
    this.#list = list
  }

  /** Asks the bricks to keep the files, now and until the list is empty. Call it before the previous graph stops. */
  async keep(): Promise<void> {
    const { clock } = this.#env
    const gfids = [...new Set(this.#list())]
    this.#renewal?.cancel()
    if (gfids.length === 0) return
    this.#renewal = clock.after(RENEWAL_MS, () => void this.keep())
    const graph = this.#graph()
    const asking = Promise.all(graph.info.leaves.map(name => askToKeep(graph, name, gfids)))
    await Promise.race([
      asking.catch(onBug(this.#env, 'a request to keep open files')),
      delay(clock, WAIT_MS_MAX),
    ])
  }
}

/** Bypasses the brick's set, which sends nothing without a quorum. The next renewal repeats a lookup that fails. */
async function askToKeep(graph: Graph, name: string, gfids: readonly Gfid[]): Promise<void> {
  const leaf = graph.xlator(name)
  await forEachConcurrently(gfids, LOOKUPS_AT_ONCE, async gfid => {
    if (leaf?.isConnected?.() !== true) return
    const loc = { ...inodeLoc(graph.inodes.create()), gfid }
    await leaf.lookup?.(ROOT_CTX, { loc, xdata: reopenXdata().setUint(AWAIT_CLIENTS, 1) })
  })
}
