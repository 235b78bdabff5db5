/**
 * EagerInodeLock: an inodelk of a translator above the sets, which all fops of one client share. It is
 * held across a run of fops. The translator releases it on contention.
 */

import {
  assert,
  type Ctx,
  Errno,
  type Failure,
  type Inode,
  onBug,
  type Timer,
  type XlatorSelf,
} from '@ashlar/core'

/** Longest time from acquiring the lock to releasing it, in case no brick reports contention. */
const HOLD_MS_MAX = 1000
/** Runs of one fop whose lock is lost each time. Then it fails. */
const ATTEMPTS_MAX = 4

type Self = Pick<XlatorSelf, 'env' | 'inodes'>

/** One period of holding the lock. */
export interface LockTenure {
  /** False if a new tenure could do better. */
  readonly isIntact: boolean
  take(): Promise<Failure | undefined>
  release(): Promise<void>
}

export interface LockedWork<T, R> {
  /** Runs first if the lock had to be acquired. */
  readonly load?: () => Promise<Failure | undefined>
  readonly run: (tenure: T) => Promise<R | Failure>
  /** After a failure under a lock that was lost: whether `run` may be called again, under a new one. */
  readonly mayRepeat: () => boolean
}

interface Holding<T> {
  readonly tenure: T
  acquired: Promise<Failure | undefined> | undefined
  users: number
  /** The monotonic time at which `load` had run under the lock. */
  loadedAt: number | undefined
  /** Admits no further user. */
  ending: boolean
  timer: Timer | undefined
  readonly released: Promise<void>
  readonly onReleased: () => void
}

export class EagerInodeLock<T extends LockTenure> {
  readonly #self: Self
  readonly #inode: Inode
  readonly #newTenure: (ctx: Ctx) => T
  #holding: Holding<T> | undefined

  constructor(self: Self, inode: Inode, newTenure: (ctx: Ctx) => T) {
    this.#newTenure = newTenure
    this.#self = self
    this.#inode = inode
  }

  /** A tenure has loaded the state that the lock protects. Its fops rely on that, so only they may change it. */
  get isLoaded(): boolean {
    return this.#holding?.loadedAt !== undefined
  }

  /** True while no other Ashlar client can have changed that state. A brick waits longer for a silent holder. */
  get isCurrent(): boolean {
    const holding = this.#holding
    if (holding?.loadedAt === undefined || !holding.tenure.isIntact) return false
    return this.#self.env.clock.monotonic() - holding.loadedAt <= HOLD_MS_MAX
  }

  /** Not reentrant. */
  async run<R extends { readonly ok: true } | undefined>(
    ctx: Ctx,
    work: LockedWork<T, R>,
  ): Promise<R | Failure> {
    for (let attempt = 1; ; attempt++) {
      if (this.isLoaded && !this.isCurrent) void this.release()
      while (this.#holding?.ending === true) await this.#holding.released
      const holding = (this.#holding ??= this.#begin(ctx))
      assert(!holding.ending, 'a lock that is being released admits no user')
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

  #begin(ctx: Ctx): Holding<T> {
    const { promise: released, resolve: onReleased } = Promise.withResolvers<void>()
    this.#self.inodes.ref(this.#inode)
    return {
      tenure: this.#newTenure(ctx),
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
    holding: Holding<T>,
    { load }: Pick<LockedWork<T, unknown>, 'load'>,
  ): Promise<Failure | undefined> {
    const { env } = this.#self
    const failed = (await holding.tenure.take()) ?? (await load?.())
    if (failed !== undefined) holding.ending = true
    else {
      holding.loadedAt = env.clock.monotonic()
      holding.timer = env.clock.after(HOLD_MS_MAX, () => void this.release())
    }
    return failed
  }

  #unlock(holding: Holding<T>): void {
    assert(this.#holding === holding && holding.users === 0, 'an eager lock outlasts its users')
    holding.timer?.cancel()
    holding.loadedAt = undefined
    holding.tenure
      .release()
      .then(() => {
        this.#holding = undefined
        this.#self.inodes.unref(this.#inode)
        holding.onReleased()
      })
      .catch(onBug(this.#self.env, 'releasing an eager lock'))
  }
}

/** Disperse reports the refusal of too many bricks as EIO. */
function mayBeLockLoss(reply: { readonly ok: true } | Failure | undefined): boolean {
  return reply?.ok === false && (reply.errno === Errno.ENOTCONN || reply.errno === Errno.EIO)
}
