/**
 * UpperLocks: the inodelks of the translators above distribute. An inodelk does not migrate, so it is
 * requested again on each subvolume to which a change under it follows its file.
 */

import {
  confirmGuard,
  type Ctx,
  type Failure,
  type FopArgs,
  type Inode,
  LockCommand,
  type LockHandle,
  ownHandle,
  type Reply,
  type Subvolume,
} from '@ashlar/core'

type LockArgs = FopArgs['inodelk']

interface Granted {
  readonly args: LockArgs
  readonly granter: Subvolume
  /** The other subvolumes on which it has been requested. */
  readonly extensions: Map<Subvolume, Promise<Failure | undefined>>
}

export class UpperLocks {
  readonly #granted = new Map<string, Granted>()
  readonly #byHandle = new WeakMap<LockHandle, Granted>()

  has(ctx: Ctx, args: LockArgs): boolean {
    return this.#granted.has(keyOf(ctx, args))
  }

  granted(ctx: Ctx, args: LockArgs, granter: Subvolume): void {
    const granted = { args, granter, extensions: new Map() }
    this.#granted.set(keyOf(ctx, args), granted)
    const lock = ownHandle(ctx)
    if (lock !== undefined) this.#byHandle.set(lock, granted)
  }

  /**
   * Unlocks where the lock was granted, and returns undefined if that is unknown. Rebalance could
   * otherwise never remove the stub, because a brick delays that until the lock is released.
   */
  release(ctx: Ctx, args: LockArgs): Promise<Reply<'inodelk'>> | undefined {
    const key = keyOf(ctx, args)
    const granted = this.#granted.get(key)
    if (granted === undefined) return undefined
    this.#granted.delete(key)
    const others = [...granted.extensions.keys()].map(child => child.inodelk(ctx, args))
    return Promise.all([granted.granter.inodelk(ctx, args), ...others]).then(([reply]) => reply)
  }

  /**
   * Call before a guarded change of `inode` goes to `child`. Without the lock there, a delayed request
   * could overwrite the change of the lock's next holder.
   */
  async extend(ctx: Ctx, inode: Inode, child: Subvolume): Promise<Failure | undefined> {
    for (let guard = ctx.guard; guard !== undefined; guard = guard.outer) {
      const granted = this.#byHandle.get(guard.lock)
      if (granted?.args.loc.inode.gfid !== inode.gfid || granted.granter === child) continue
      const extending =
        granted.extensions.get(child) ?? lockOn(child, guard.lock, granted.args, ctx)
      granted.extensions.set(child, extending)
      const failed = await extending
      if (failed !== undefined) return failed
    }
    return undefined
  }
}

async function lockOn(
  child: Subvolume,
  lock: LockHandle,
  args: LockArgs,
  ctx: Ctx,
): Promise<Failure | undefined> {
  const reply = await child.inodelk(lock.owner, { ...args, command: LockCommand.SETLKW })
  return reply.ok ? confirmGuard(ctx) : reply
}

function keyOf({ lkOwner }: Ctx, { loc, domain, flock }: LockArgs): string {
  return [loc.inode.gfid, domain, lkOwner, flock.start, flock.len].join()
}
