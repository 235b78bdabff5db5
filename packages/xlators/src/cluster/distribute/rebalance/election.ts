/**
 * Election: one server of a job plans the layouts, and the others wait for its plan. The planner holds a
 * lock on the root of one subvolume, and stores the plan in an xattr there, or on the next that has room.
 * If it dies, another server gets the lock. Two planners at a time can only cause needless migrations:
 * the layout locks and `settleLayout` keep all files reachable.
 */

import { type Ctx, delay, Dict, Errno, inodeLoc, internalFop, type Subvolume } from '@ashlar/core'
import { acquire, type HeldLocks } from '../locks/held-locks.ts'
import type { JobDeps, Plan } from './job.ts'
import { JobEnded } from './retry.ts'
import { MigrationError, stepError, syncBricks, together } from './steps.ts'

const PLANNER_DOMAIN = 'ashlar.rebalance.plan'
/** The pause between two polls grows from the first to the second value. */
const POLL_MS_MIN = 200
const POLL_MS_MAX = 5000
/** ext4 has 4 KiB for all xattrs of the root. Further servers take the counts of others as estimates. */
const STORED_COUNTS_MAX = 64

export class Election {
  readonly #deps: JobDeps
  /** The subvolumes that may store the plan, and the first of them, which has the lock. */
  readonly #stores: readonly Subvolume[]
  readonly #on: Subvolume
  readonly #key: string
  /** Distinguishes the plan from that of an earlier job. */
  readonly #prefix: string
  #held: { readonly locks: HeldLocks; readonly outages: number } | undefined

  constructor(deps: JobDeps) {
    const { children, decommissioned, layoutKey } = deps.volume
    this.#deps = deps
    // The newest subvolume is the least likely to be full.
    this.#stores = children.filter(({ name }) => !decommissioned.has(name)).toReversed()
    this.#on = this.#stores[0] as Subvolume
    this.#key = `${layoutKey}.plan`
    this.#prefix = `${deps.job.commitHash} `
  }

  /** Returns another server's plan, or undefined when this server is the planner. Throws JobEnded. */
  async wait(): Promise<Plan | undefined> {
    const { volume, signal } = this.#deps
    const { clock, random } = volume.self.env
    // A brick that has disconnected has released the lock.
    if (this.#held?.outages === volume.outages) return undefined
    for (let ms = POLL_MS_MIN; ; ms = Math.min(POLL_MS_MAX, 1.1 * ms)) {
      const plan = await this.#attempt(async ctx => {
        await this.#tryLock(ctx)
        const first = await this.#read(ctx, this.#on)
        if (first !== undefined || this.#held === undefined) return first
        const others = await together(this.#stores.slice(1).map(on => this.#read(ctx, on)))
        return others.find(each => each !== undefined)
      })
      if (plan !== undefined || this.#held !== undefined) return plan
      // Servers that poll together could each lock one replica, and all fail.
      await delay(clock, ms * (0.5 + random.bytes(1).readUInt8() / 512), signal)
    }
  }

  async publish({ found, ...scope }: Plan): Promise<void> {
    const plan: Plan = { ...scope, found: found.slice(0, STORED_COUNTS_MAX) }
    const dict = new Dict().setBytes(this.#key, Buffer.from(this.#prefix + JSON.stringify(plan)))
    const loc = inodeLoc(this.#deps.volume.self.inodes.root)
    await this.#attempt(async ctx => {
      for (const on of this.#stores) {
        const reply = await on.setxattr(ctx, { loc, dict, flags: 0, xdata: internalFop() })
        // A second plan after a power failure could divide the directories differently.
        if (reply.ok) return syncBricks(this.#deps, on, loc)
        if (reply.errno !== Errno.ENOSPC && reply.errno !== Errno.EDQUOT)
          throw stepError(`setxattr on ${on.name}`, reply)
      }
      throw new MigrationError('failed', 'no subvolume has room for an xattr on its root')
    })
  }

  release(): void {
    this.#held?.locks.release()
    this.#held = undefined
  }

  async #tryLock(ctx: Ctx): Promise<void> {
    this.release()
    const { volume } = this.#deps
    const { outages } = volume
    const loc = inodeLoc(volume.self.inodes.root)
    const lock = { kind: 'inode', on: this.#on, loc, domain: PLANNER_DOMAIN, write: true } as const
    const locks = await acquire(volume, ctx, [lock], { wait: false })
    if (locks.ok) this.#held = { locks, outages }
    else if (locks.errno !== Errno.EAGAIN) throw stepError(`locking on ${this.#on.name}`, locks)
  }

  async #read(ctx: Ctx, on: Subvolume): Promise<Plan | undefined> {
    const loc = inodeLoc(this.#deps.volume.self.inodes.root)
    const reply = await on.getxattr(ctx, { loc, name: this.#key })
    if (!reply.ok && reply.errno !== Errno.ENODATA) throw stepError(`getxattr on ${on.name}`, reply)
    const text = reply.ok ? reply.dict.getBytes(this.#key)?.toString() : undefined
    return text?.startsWith(this.#prefix) ? parsePlan(text.slice(this.#prefix.length)) : undefined
  }

  async #attempt<T>(step: (ctx: Ctx) => Promise<T>): Promise<T> {
    const result = await this.#deps.retrier.run(() => step(this.#deps.ctx))
    if (!(result instanceof MigrationError)) return result
    throw new JobEnded(`cannot share the plan: ${result.message}`)
  }
}

/** Returns undefined for a damaged plan, which the next planner replaces. */
function parsePlan(text: string): Plan | undefined {
  try {
    const { shared, evensOut, found } = JSON.parse(text) as Plan
    const numbers = [...(shared === 'all' ? [] : shared), ...found.flatMap(([a, b]) => [a, b])]
    return numbers.every(Number.isFinite) ? { shared, evensOut, found } : undefined
  } catch {
    return undefined
  }
}
