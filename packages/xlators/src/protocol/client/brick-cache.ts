/** BrickCache: reports a brick's syncs, and the loss of its kernel's cache, to the keeper of the unsynced writes. */

import {
  type CacheLink,
  type CacheWatcher,
  type Dict,
  type Fops,
  mayLoseData,
  OWES_ERRORS,
  SYNC_WHOLE_BRICK,
} from '@ashlar/core'
import { isCommitting, LAST_CACHE_LOSS } from '@ashlar/formats'

type Syncs = Pick<Fops, 'fsync' | 'fsyncdir'>

export class BrickCache implements CacheLink {
  readonly place: () => string
  isConnected = false
  reportsLoss = false
  repliedAt = Number.NEGATIVE_INFINITY
  lastLoss: string | undefined
  #watcher: CacheWatcher | undefined
  /** The latest sync that the brick has announced on this connection. */
  #announced: { readonly number: number; readonly synced: (() => void) | undefined } | undefined

  constructor(place: () => string) {
    this.place = place
  }

  attach(watcher: CacheWatcher): void {
    this.#watcher = watcher
  }

  continueFrom(earlier: CacheLink): boolean {
    // A brick that has moved knows nothing of the losses at its former place.
    if (earlier.place() !== this.place()) return false
    this.lastLoss ??= earlier.lastLoss
    return this.lastLoss === earlier.lastLoss
  }

  /** `reply` is that of SETVOLUME. A brick that has been moved or restored has had no loss yet. */
  admitted(reply: Dict | undefined): void {
    const loss = reply?.getString(LAST_CACHE_LOSS)
    this.reportsLoss = loss !== undefined
    const isLost = loss !== undefined && loss !== '' && loss !== this.lastLoss
    this.lastLoss = loss ?? this.lastLoss ?? ''
    if (isLost) this.#watcher?.lost()
    this.#announced = undefined
    this.isConnected = true
  }

  syncBegun(number: number): void {
    this.#announced = { number, synced: this.#watcher?.syncing(undefined, true) }
  }

  syncDone(number: number): void {
    if (this.#announced?.number === number) this.#announced.synced?.()
  }

  /** Returns the syncs of `plain`, observed. Only a brick that echoes the key has synced everything. */
  observe(plain: Syncs): Syncs {
    const observed =
      <F extends keyof Syncs>(fop: F) =>
      async (...[ctx, args]: Parameters<Syncs[F]>) => {
        const isWhole = args.xdata?.has(SYNC_WHOLE_BRICK) === true
        const gfid = isWhole ? undefined : args.fd.inode.gfid
        const synced = this.#watcher?.syncing(
          gfid,
          isWhole || !args.datasync,
          isCommitting(args.xdata),
        )
        const reply = await plain[fop](ctx, args)
        const echo = reply.xdata?.getNumber(SYNC_WHOLE_BRICK)
        if (reply.ok && (!isWhole || (echo !== undefined && echo !== OWES_ERRORS))) synced?.()
        if (!reply.ok && fop === 'fsync' && gfid !== undefined && mayLoseData(fop, reply))
          this.#watcher?.syncFailed(gfid)
        return reply
      }
    return { fsync: observed('fsync'), fsyncdir: observed('fsyncdir') } as Syncs
  }
}
