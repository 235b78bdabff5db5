/** WholeInodeLock: an inodelk on all of one inode, as the translators above the sets take it. */

import {
  type Ctx,
  type Loc,
  LockCommand,
  LockHandle,
  LockType,
  type Reply,
  type Subvolume,
} from '@ashlar/core'

export class WholeInodeLock extends LockHandle {
  readonly #loc: Loc
  readonly #domain: string
  readonly #type: number
  #granters: Subvolume[] = []

  constructor(owner: Ctx, loc: Loc, domain: string, type: number = LockType.WRLCK) {
    super('volume', owner)
    this.#loc = loc
    this.#domain = domain
    this.#type = type
  }

  /** Can be called for several subvolumes. Without `waits` it fails with EAGAIN if another owner has the lock. */
  async take(on: Subvolume, waits = true): Promise<Reply<'inodelk'>> {
    const reply = await this.#send(on, waits ? LockCommand.SETLKW : LockCommand.SETLK, this.#type)
    if (reply.ok) this.#granters.push(on)
    return reply
  }

  async release(): Promise<void> {
    const granters = this.#granters
    this.#granters = []
    await Promise.all(granters.map(on => this.#send(on, LockCommand.SETLK, LockType.UNLCK)))
  }

  #send(on: Subvolume, command: number, type: number): Promise<Reply<'inodelk'>> {
    const { owner } = this
    const flock = { type, whence: 0, start: 0n, len: 0n, pid: owner.pid, lkOwner: owner.lkOwner }
    return on.inodelk(owner, { loc: this.#loc, domain: this.#domain, command, flock })
  }
}
