/**
 * SizeLock: the inodelk on a base file under which its size changes and its links are removed. All
 * fops of one client share it. It is held across a run of fops, and released on contention.
 */

import {
  assert,
  type Ctx,
  type Failure,
  type Inode,
  inodeLoc,
  LockCommand,
  LockType,
  onBug,
  type Reply,
  type Timer,
} from '@ashlar/core'
import { asRoot } from './calls.ts'
import type { Self } from './options.ts'

/** Longest time from acquiring the lock to releasing it, in case no brick reports contention. */
const HOLD_MS_MAX = 1000
const OWNER_BYTES = 8

/** One period of holding the lock. */
export interface Tenure {
  /** Set by the first fop that enlarges the file: the removal of bytes beyond the size. */
  trimmed: Promise<Failure | undefined> | undefined
}

interface Holding extends Tenure {
  readonly owner: Ctx
  acquired: Promise<Failure | undefined> | undefined
  users: number
  granted: boolean
  /** The size has been read under the lock. */
  current: boolean
  /** Admits no further user. */
  ending: boolean
  timer: Timer | undefined
  readonly released: Promise<void>
  readonly onReleased: () => void
}

export function newLockOwner(self: Self, ctx: Ctx): Ctx {
  return { ...asRoot(ctx), lkOwner: self.env.random.bytes(OWNER_BYTES).toString('latin1') }
}

export class SizeLock {
  readonly #self: Self
  readonly #inode: Inode
  #holding: Holding | undefined

  constructor(self: Self, inode: Inode) {
    this.#self = self
    this.#inode = inode
  }

  /** True while no other Ashlar client can change the cached size. */
  get protectsSize(): boolean {
    return this.#holding?.current === true
  }

  /** Runs `work` under the lock. `load` runs first if the lock had to be acquired. Not reentrant. */
  async run<R>(
    ctx: Ctx,
    load: () => Promise<Failure | undefined>,
    work: (tenure: Tenure) => Promise<R | Failure>,
  ): Promise<R | Failure> {
    while (this.#holding?.ending === true) await this.#holding.released
    const holding = (this.#holding ??= this.#begin(ctx))
    holding.users += 1
    try {
      return (await (holding.acquired ??= this.#acquire(holding, load))) ?? (await work(holding))
    } finally {
      holding.users -= 1
      if (holding.ending && holding.users === 0) this.#unlock(holding)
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
      owner: newLockOwner(this.#self, ctx),
      trimmed: undefined,
      acquired: undefined,
      users: 0,
      granted: false,
      current: false,
      ending: false,
      timer: undefined,
      released,
      onReleased,
    }
  }

  async #acquire(
    holding: Holding,
    load: () => Promise<Failure | undefined>,
  ): Promise<Failure | undefined> {
    const reply = await this.#inodelk(holding, LockCommand.SETLKW, LockType.WRLCK)
    holding.granted = reply.ok
    const failed = reply.ok ? await load() : reply
    holding.current = failed === undefined
    if (failed !== undefined) holding.ending = true
    else holding.timer = this.#self.env.clock.after(HOLD_MS_MAX, () => void this.release())
    return failed
  }

  #unlock(holding: Holding): void {
    assert(this.#holding === holding && holding.users === 0, 'the size lock outlasts its users')
    holding.timer?.cancel()
    holding.current = false
    const unlocked = holding.granted
      ? this.#inodelk(holding, LockCommand.SETLK, LockType.UNLCK)
      : Promise.resolve()
    unlocked
      .then(() => {
        this.#holding = undefined
        this.#self.inodes.unref(this.#inode)
        holding.onReleased()
      })
      .catch(onBug(this.#self.env, "releasing a sharded file's lock"))
  }

  #inodelk({ owner }: Holding, command: number, type: number): Promise<Reply<'inodelk'>> {
    const flock = { type, whence: 0, start: 0n, len: 0n, pid: owner.pid, lkOwner: owner.lkOwner }
    const { child, name: domain } = this.#self
    return child.inodelk(owner, { loc: inodeLoc(this.#inode), domain, command, flock })
  }
}
