/** The brick's side of formats/src/entry-watch.ts. The names are only in memory. */

import {
  type Ctx,
  Errno,
  failure,
  type FopArgs,
  type Fops,
  type Gfid,
  type Loc,
  parseGfid,
  type Reply,
  SpecialPid,
  wrapFops,
  type Xlator,
} from '@ashlar/core'
import { entryWatchCall, WATCHED_NAMES_MAX, WATCHED_NAMES_PER_REPLY } from '@ashlar/formats'

/** Directories that are watched at a time. */
const WATCHES_MAX = 64
/** Of limits.h. The brick rejects a longer name. */
const NAME_MAX = 255

interface Watch {
  readonly client: string
  readonly names: Set<string>
}

export class EntryWatches {
  /** The self-heal lock admits one healer to a directory. */
  readonly #watches = new Map<Gfid, Watch>()

  record(ctx: Ctx, { parent, pargfid, name }: Loc): void {
    if (this.#watches.size === 0) return
    const directory = parent?.gfid ?? pargfid
    const watch = this.#watches.get(directory)
    if (watch === undefined || name.length > NAME_MAX) return
    if (ctx.client === watch.client && ctx.pid === SpecialPid.SELF_HEALD) return
    if (watch.names.add(name).size > WATCHED_NAMES_MAX) this.#watches.delete(directory)
  }

  ipc({ client, pid }: Ctx, { xdata }: FopArgs['ipc']): Reply<'ipc'> {
    // protocol/server lets only trusted clients claim this pid.
    if (pid !== SpecialPid.SELF_HEALD) return failure(Errno.EPERM)
    const request = entryWatchCall.requestIn(xdata)
    const directory = parseGfid(request?.directory ?? '')
    if (request === undefined || directory === undefined) return failure(Errno.EINVAL)
    const watch = this.#watches.get(directory)
    const taken: string[] = []
    if (request.action === 'begin') {
      if (watch === undefined && this.#watches.size >= WATCHES_MAX) return failure(Errno.EBUSY)
      this.#watches.set(directory, { client, names: new Set() })
    } else if (watch?.client !== client) return failure(Errno.ESTALE)
    else if (request.action === 'end') this.#watches.delete(directory)
    else {
      for (const name of watch.names) {
        watch.names.delete(name)
        if (taken.push(name) === WATCHED_NAMES_PER_REPLY) break
      }
    }
    return entryWatchCall.reply(taken)
  }

  clientGone(client: string): void {
    for (const [directory, watch] of this.#watches)
      if (watch.client === client) this.#watches.delete(directory)
  }
}

/** The layer that adds the watches to a heal index. */
export function entryWatches(child: Fops, index: Xlator): Xlator {
  const watches = new EntryWatches()
  const below = { ...child, ...index }
  const { link, rename, ipc } = below
  const named = ['create', 'mknod', 'mkdir', 'symlink', 'unlink', 'rmdir'] as const
  return {
    ...wrapFops<{ readonly loc: Loc }>(below, named, call => (ctx, args) => {
      watches.record(ctx, args.loc)
      return call(ctx, args)
    }),
    link(ctx, args) {
      watches.record(ctx, args.newloc)
      return link(ctx, args)
    },
    rename(ctx, args) {
      watches.record(ctx, args.newloc)
      watches.record(ctx, args.oldloc)
      return rename(ctx, args)
    },
    ipc: (ctx, args) =>
      args.op === entryWatchCall.op ? Promise.resolve(watches.ipc(ctx, args)) : ipc(ctx, args),
    clientGone(client) {
      watches.clientGone(client)
      index.clientGone?.(client)
    },
  }
}
