/**
 * UnopenedFiles: the files that programs have open, but that an outage has kept the current graph from opening. No
 * descriptor holds them on the bricks that are up, so those would free a deleted one, and its set could never serve it again.
 */

import { forEachConcurrently } from '../base/concurrency.ts'
import type { Env, Timer } from '../env/env.ts'
import { onBug } from '../env/bug.ts'
import { inodeLoc } from '../fops/loc.ts'
import type { Dict } from '../base/dict.ts'
import { crossing, extensionKey } from '../base/extension-keys.ts'
import { ROOT_CTX } from '../fops/fops.ts'
import type { Gfid } from '../base/gfid.ts'
import type { Graph } from '../graph.ts'
import { reopenXdata } from './open-lookup.ts'

/** In a lookup of a gfid, or in a migrator's fsync: for five minutes, the file outlives its last name without a descriptor. */
export const AWAIT_CLIENTS = extensionKey(
  'await-clients',
  crossing('all pieces of a file have the same gfid, links and descriptors'),
)

/** The xdata of a lookup that asks a brick to keep a file. */
export function awaitingXdata(): Dict {
  return reopenXdata().setUint(AWAIT_CLIENTS, 1)
}

const RENEWAL_MS = 60_000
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

  /**
   * Asks the bricks to keep the files, now and until the list is empty. The old descriptors must stay open until this
   * resolves. `previous` is their graph, which may reach a brick that the current one does not.
   */
  async keep(previous?: Graph): Promise<void> {
    const gfids = [...new Set(this.#list())]
    this.#renewal?.cancel()
    if (gfids.length === 0) return
    this.#renewal = this.#env.clock.after(RENEWAL_MS, () => void this.keep())
    const graphs = previous === undefined ? [this.#graph()] : [previous, this.#graph()]
    await Promise.all(
      graphs.flatMap(graph => graph.info.leaves.map(name => askToKeep(graph, name, gfids))),
    ).catch(onBug(this.#env, 'a request to keep open files'))
  }
}

/** Bypasses the brick's set, which sends nothing without a quorum. A brick keeps the file even if its disk fails the lookup. */
async function askToKeep(graph: Graph, name: string, gfids: readonly Gfid[]): Promise<void> {
  const leaf = graph.xlator(name)
  await forEachConcurrently(gfids, LOOKUPS_AT_ONCE, async gfid => {
    if (leaf?.isConnected?.() !== true) return
    const loc = { ...inodeLoc(graph.inodes.create()), gfid }
    await leaf.lookup?.(ROOT_CTX, { loc, xdata: awaitingXdata() })
  })
}
