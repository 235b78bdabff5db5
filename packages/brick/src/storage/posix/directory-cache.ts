/** DirectoryCache: a brick's open directory descriptors. The bricks of a process share one budget. */

import type { Gfid } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { LRUCache } from 'lru-cache'

/** Descriptors of one brick; directories beyond it are reopened on demand. */
const DIRECTORIES_MAX = 4096
/** All caches take at most this fraction of the process's descriptor limit; clients' files need the rest. */
const DESCRIPTOR_SHARE = 1 / 8
/** One fop uses a few directories at the same time. */
const DIRECTORIES_MIN = 16

const caches = new Set<LRUCache<Gfid, number>>()
let descriptors = 0

export class DirectoryCache {
  readonly #budget = Math.floor(sys.openFilesMax() * DESCRIPTOR_SHARE)
  #cache: LRUCache<Gfid, number> | undefined

  get(gfid: Gfid): number | undefined {
    return this.#cache?.get(gfid)
  }

  /** Takes over `fd`. Beyond the budget, the largest cache of the process closes its oldest. */
  set(gfid: Gfid, fd: number): void {
    this.#cache ??= createCache()
    this.#cache.set(gfid, fd)
    descriptors += 1
    if (descriptors <= this.#budget) return
    let largest = this.#cache
    for (const cache of caches) if (cache.size > largest.size) largest = cache
    if (largest.size > DIRECTORIES_MIN) largest.pop()
  }

  delete(gfid: Gfid): void {
    this.#cache?.delete(gfid)
  }

  clear(): void {
    this.#cache?.clear()
  }

  close(): void {
    if (this.#cache === undefined) return
    this.#cache.clear()
    caches.delete(this.#cache)
    this.#cache = undefined
  }
}

function createCache(): LRUCache<Gfid, number> {
  const cache = new LRUCache<Gfid, number>({
    // With `max` the cache would allocate its whole capacity, and wipe it whenever it becomes empty.
    maxSize: DIRECTORIES_MAX,
    sizeCalculation: () => 1,
    dispose: fd => {
      sys.close(fd)
      descriptors -= 1
    },
  })
  caches.add(cache)
  return cache
}
