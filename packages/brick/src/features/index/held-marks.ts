/**
 * HeldMarks: the inodes whose dirty mark of cluster/disperse belongs to a change in progress.
 *
 * The counters and the lock count cannot show this. Readers take the same lock as writers, so a
 * crashed writer's mark under a reader's lock looks like a running write. The brick sees which
 * client raised the mark, and whether that client has unlocked or disconnected since.
 */

import { claimsToHeal, type Ctx, type Dict, type FopArgs, type Gfid, LockType } from '@ashlar/core'
import { isAboveSets } from '@ashlar/formats'

const COUNTER_BYTES = 8

export class HeldMarks {
  /** The client that raised each mark from zero. */
  readonly #holders = new Map<Gfid, string>()

  get size(): number {
    return this.#holders.size
  }

  has(gfid: Gfid): boolean {
    return this.#holders.has(gfid)
  }

  /** After an xattrop that has added the counters `added`, with the result `stored`. */
  changed(ctx: Ctx, gfid: Gfid, added: readonly bigint[], stored: readonly bigint[]): void {
    if (added.every(count => count === 0n)) return
    const wasClean = stored.every((count, i) => count === added[i])
    const own = wasClean || this.#holders.get(gfid) === ctx.client
    const single = stored.includes(1n) && stored.every(count => count === 0n || count === 1n)
    // A heal marks inodes without locking them, so no unlock would end its hold.
    if (own && single && !claimsToHeal(ctx)) this.#holders.set(gfid, ctx.client)
    else this.#holders.delete(gfid)
  }

  /** Before each inodelk. The layers above disperse release their locks while it keeps its own. */
  locking(client: string, gfid: Gfid, { domain, flock }: Omit<FopArgs['inodelk'], 'loc'>): void {
    if (flock.type !== LockType.UNLCK || isAboveSets(domain)) return
    if (this.#holders.get(gfid) === client) this.#holders.delete(gfid)
  }

  gone(gfid: Gfid): void {
    this.#holders.delete(gfid)
  }

  clientGone(client: string): void {
    for (const [gfid, holder] of this.#holders) if (holder === client) this.#holders.delete(gfid)
  }
}

/** The 64-bit counters of the xattr `key` in an xattrop's operand or result. */
export function countersIn(dict: Dict, key: string): bigint[] {
  const bytes = dict.getBytes(key) ?? Buffer.alloc(0)
  const length = Math.floor(bytes.length / COUNTER_BYTES)
  return Array.from({ length }, (_, i) => bytes.readBigInt64BE(i * COUNTER_BYTES))
}
