/** The trees of snapshots that this server is replacing by rebuilt ones. Nothing may read them meanwhile. */

import type { Pool } from '../../pool/pool.ts'
import type { CommandContext } from '../shared/command-context.ts'

/** By the path of the tree. */
const SWAPS = new WeakMap<Pool, Map<string, Promise<void>>>()

/** Resolves when the tree's replacement has ended. Undefined if none is running. */
export function swapOf({ pool }: CommandContext, tree: string): Promise<void> | undefined {
  return SWAPS.get(pool)?.get(tree)
}

/** The supervisor does not serve the tree during `work`, which begins after one of its passes. */
export async function duringSwap(
  { pool, supervisor }: CommandContext,
  tree: string,
  work: () => Promise<void>,
): Promise<void> {
  const swaps = SWAPS.getOrInsertComputed(pool, () => new Map())
  const { promise, resolve } = Promise.withResolvers<void>()
  swaps.set(tree, promise)
  try {
    await supervisor.run()
    await work()
  } finally {
    swaps.delete(tree)
    resolve()
    await supervisor.run()
  }
}
