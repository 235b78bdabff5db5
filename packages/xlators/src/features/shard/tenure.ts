/**
 * Tenure: one period of holding a file's size lock, with the locks of the blocks that are changed under it.
 *
 * The bricks of the base file refuse a change whose sender has lost the size lock, but those of another
 * block cannot know. A change there that depends on the size therefore also locks that block, and then
 * confirms the size lock. The next holder locks the last block before it enlarges the file, and so waits
 * until a delayed change has arrived, or can no longer arrive.
 */

import {
  confirmGuard,
  type Ctx,
  type Failure,
  type Gfid,
  type Inode,
  inodeLoc,
  type LockHandle,
} from '@ashlar/core'
import type { LockTenure } from '../../cluster/shared/eager-inode-lock.ts'
import { WholeInodeLock } from '../../cluster/shared/whole-inode-lock.ts'
import { asRoot } from './calls.ts'
import type { Self } from './options.ts'

const OWNER_BYTES = 8

interface LockedBlock {
  readonly inode: Inode
  readonly lock: WholeInodeLock
  readonly locked: Promise<Failure | undefined>
  confirmed: Promise<Failure | undefined> | undefined
}

export function newLockOwner(self: Self, ctx: Ctx): Ctx {
  return { ...asRoot(ctx), lkOwner: self.env.random.bytes(OWNER_BYTES).toString('latin1') }
}

export class Tenure implements LockTenure {
  readonly lock: WholeInodeLock
  /** Set by the first fop that enlarges the file: the removal of bytes beyond the size. */
  trimmed: Promise<Failure | undefined> | undefined
  readonly #self: Self
  readonly #blocks = new Map<Gfid, LockedBlock>()
  #hasFailed = false

  constructor(self: Self, ctx: Ctx, base: Inode) {
    this.#self = self
    this.lock = new WholeInodeLock(newLockOwner(self, ctx), inodeLoc(base), self.name)
  }

  /** False once a brick has lost, lacks or has not confirmed one of the locks. A new tenure can then do better. */
  get isIntact(): boolean {
    const isWhole = (lock: LockHandle): boolean => lock.isIntact && !lock.hasRefused
    if (this.#hasFailed || !isWhole(this.lock)) return false
    for (const { lock } of this.#blocks.values()) if (!isWhole(lock)) return false
    return true
  }

  async take(): Promise<Failure | undefined> {
    const reply = await this.lock.take(this.#self.child)
    return reply.ok ? undefined : reply
  }

  /** Waits until no earlier holder of the size lock can change the block. */
  lockBlock(block: Inode): Promise<Failure | undefined> {
    return this.#locked(block).locked
  }

  /** Runs a change of the block that only the holder of the size lock may make. `ctx` is guarded by that lock. */
  async changeBlock<R>(
    ctx: Ctx,
    block: Inode,
    change: (guarded: Ctx) => Promise<R>,
  ): Promise<R | Failure> {
    const held = this.#locked(block)
    const failed = (await held.locked) ?? (await (held.confirmed ??= confirmGuard(ctx)))
    this.#hasFailed ||= failed !== undefined
    return failed ?? change(held.lock.guard(ctx))
  }

  async release(): Promise<void> {
    const blocks = [...this.#blocks.values()]
    await Promise.all([this.lock.release(), ...blocks.map(({ lock }) => lock.release())])
    for (const { inode } of blocks) this.#self.inodes.unref(inode)
  }

  #locked(block: Inode): LockedBlock {
    const known = this.#blocks.get(block.gfid)
    if (known !== undefined) return known
    const self = this.#self
    const lock = new WholeInodeLock(newLockOwner(self, this.lock.owner), inodeLoc(block), self.name)
    const locked = lock.take(self.child).then(reply => (reply.ok ? undefined : reply))
    const held = { inode: self.inodes.ref(block), lock, locked, confirmed: undefined }
    this.#blocks.set(block.gfid, held)
    return held
  }
}
