/**
 * Allocation: counts the sectors that fops add to blocks. The attributes before and after concurrent
 * writes to one block overlap, so their differences cannot simply be added.
 */

import type { ChangeReply, Failure, Inode } from '@ashlar/core'

/** A period in which a block always has a fop in flight. */
interface Burst {
  running: number
  least: number
  most: number
}

export class Allocation {
  readonly #bursts = new Map<Inode, Burst>()

  /** Runs a fop that can only allocate, and reports the sectors that no other fop has reported. */
  async count<R extends ChangeReply>(
    block: Inode,
    call: () => Promise<R | Failure>,
    report: (sectors: number) => void,
  ): Promise<R | Failure> {
    const burst = this.#bursts.getOrInsert(block, { running: 0, least: Infinity, most: 0 })
    burst.running += 1
    const reply = await call()
    burst.running -= 1
    if (burst.running === 0) this.#bursts.delete(block)
    if (!reply.ok || reply.prestat.isEmpty || reply.poststat.isEmpty) return reply
    const reported = Math.max(0, burst.most - burst.least)
    burst.least = Math.min(burst.least, reply.prestat.blocks)
    burst.most = Math.max(burst.most, reply.poststat.blocks)
    report(Math.max(0, burst.most - burst.least) - reported)
    return reply
  }
}
