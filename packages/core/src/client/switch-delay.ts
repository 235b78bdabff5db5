/**
 * Postpones a graph switch while open files need an absent brick. The switch holds all calls until it has
 * synced and reopened each file, whereas the old graph can serve the other files meanwhile.
 */

import { BRICK_WAIT_TICK_MS } from './brick-waits.ts'
import { delay, type Env } from '../env/env.ts'
import type { Graph } from '../graph.ts'

/** A graph with other bricks cannot wait: a rebalance depends on it. */
export function mayDelaySwitch({ info: old }: Graph, { info: next }: Graph): boolean {
  return (
    old.outgrownLeaves.size === 0 &&
    old.brickCount === next.brickCount &&
    [...old.absentLeaves].some(leaf => next.absentLeaves.has(leaf))
  )
}

/** `probe` uses each open file on `old` as the switch would. `absent-brick-timeout` limits the wait. */
export async function delaySwitch(
  { clock, log }: Env,
  old: Graph,
  next: Graph,
  probe: () => Promise<unknown>,
): Promise<void> {
  const { brickWaits } = old.info
  await brickWaits.unlessStalled(probe())
  if (brickWaits.isActive)
    log.info('the graph switch waits, because calls need a brick that is down')
  while (brickWaits.isActive && mayDelaySwitch(old, next)) await delay(clock, BRICK_WAIT_TICK_MS)
}
