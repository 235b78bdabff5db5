/**
 * GlusterFS's features/shard adds up the sectors between the attributes before and after each change.
 * Changes that carry its key therefore run one at a time on an inode, or sectors would count twice.
 */

import { type Ctx, type Inode, Mutex, type OnFd } from '@ashlar/core'
import { UPDATE_ATOMIC } from '@ashlar/formats'

export class AtomicUpdates {
  readonly #mutexes = new WeakMap<Inode, Mutex>()

  wrap<A extends OnFd, R>(
    fop: (ctx: Ctx, args: A) => Promise<R>,
  ): (ctx: Ctx, args: A) => Promise<R> {
    return (ctx, args) => {
      if (args.xdata?.has(UPDATE_ATOMIC) !== true) return fop(ctx, args)
      const mutex = this.#mutexes.getOrInsertComputed(args.fd.inode, () => new Mutex())
      return mutex.run(() => fop(ctx, args))
    }
  }
}
