/**
 * SizeLock: the inodelk on a base file under which its size changes and its links are removed. All
 * fops of one client share it. It is held across a run of fops, and released on contention.
 */

import { assert, type Ctx, Errno, type Failure, type Inode, onBug, type Timer } from '@ashlar/core'
import type { Self } from './options.ts'
import { Tenure } from './tenure.ts'

/** Longest time from acquiring the lock to releasing it, in case no brick reports contention. */
const HOLD_MS_MAX = 1000
/** Runs of one fop whose lock is lost each time. Then it fails. */
const ATTEMPTS_MAX = 4

export interface LockedWork<R> {
  /** Runs first if the lock had to be acquired. */
  readonly load: () => Promise<Failure | undefined>
  readonly run: (tenure: Tenure) => Promise<R | Failure>
  /** After a failure under a lock that was lost: whether `run` may be called again, under a new one. */
  readonly mayRepeat: () => boolean
}

interface Holding {
  readonly tenure: Tenure
  acquired: Promise<Failure | undefined> | undefined
  users: number
  /** The monotonic time at which the size was read under the lock. */
  loadedAt: number | undefined
  /** Admits no further user. */
  ending: boolean
  timer: Timer | undefined
  readonly released: Promise<void>
  readonly onReleased: () => void
}

export class SizeLock {
  readonly #self: Self
  readonly #inode: Inode
  #holding: Holding | undefined

  constructor(self: Self, inode: Inode) {
    this.#self = self
    this.#inode = inode
  }

  /** The cached size is that of a tenure. Its fops rely on it, so only they may change it. */
  get ownsSize(): boolean {
    return this.#holding?.loadedAt !== undefined
  }

  /** True while no other Ashlar client can have changed the cached size. A brick waits longer for a silent holder. */
  get protectsSize(): boolean {
    const holding = this.#holding
    if (holding?.loadedAt === undefined || !holding.tenure.isIntact) return false
    return this.#self.env.clock.monotonic() - holding.loadedAt <= HOLD_MS_MAX
  }

  /** Not reentrant. */
  async run<R extends { readonly ok: true } | undefined>(
    ctx: Ctx,
    work: LockedWork<R>,
  ): Promise<R | Failure> {
    for (let attempt = 1; ; attempt++) {
      if (this.ownsSize && !this.protectsSize) void this.release()
      while (this.#holding?.ending === true) await this.#holding.released
      const holding = (this.#holding ??= this.#begin(ctx))
      holding.users += 1
      try {
        const refused = await (holding.acquired ??= this.#acquire(holding, work))
        const reply = refused ?? (await work.run(holding.tenure))
        if (holding.tenure.isIntact) return reply
        holding.ending = true
        if (!mayBeLockLoss(reply) || attempt === ATTEMPTS_MAX || !work.mayRepeat()) return reply
      } finally {
        holding.users -= 1
        if (holding.ending && holding.users === 0) this.#unlock(holding)
      }
    }
  }

  /** Releases the lock when its current users have finished, and resolves after that. */
  release(): Promise<void> {
    const holding = this.#holding
    if (holding === undefined) return Promise.resolve()
    if (!holding.ending && holding.users === 0) this.#unlock(holding)
    holding.ending = true
    return holding.released
  }

  #begin(ctx: Ctx): Holding {
    let onReleased = (): void => {}
    const released = new Promise<void>(resolve => {
      onReleased = resolve
    })
    this.#self.inodes.ref(this.#inode)
    return {
      tenure: new Tenure(this.#self, ctx, this.#inode),
      acquired: undefined,
      users: 0,
      loadedAt: undefined,
      ending: false,
      timer: undefined,
      released,
      onReleased,
    }
  }

  async #acquire(
    holding: Holding,
    { load }: Pick<LockedWork<unknown>, 'load'>,
  ): Promise<Failure | undefined> {
    const { child, env } = this.#self
    const reply = await holding.tenure.lock.take(child)
    const failed = reply.ok ? await load() : reply
    if (failed !== undefined) holding.ending = true
    else {
      holding.loadedAt = env.clock.monotonic()
      holding.timer = env.clock.after(HOLD_MS_MAX, () => void this.release())
    }
    return failed
  }

  #unlock(holding: Holding): void {
    assert(this.#holding === holding && holding.users === 0, 'the size lock outlasts its users')
    holding.timer?.cancel()
    holding.loadedAt = undefined
    holding.tenure
      .release()
      .then(() => {
        this.#holding = undefined
        this.#self.inodes.unref(this.#inode)
        holding.onReleased()
      })
      .catch(onBug(this.#self.env, "releasing a sharded file's lock"))
  }
}

/** Disperse reports the refusal of too many bricks as EIO. */
function mayBeLockLoss(reply: { readonly ok: true } | Failure | undefined): boolean {
  return reply?.ok === false && (reply.errno === Errno.ENOTCONN || reply.errno === Errno.EIO)
}
