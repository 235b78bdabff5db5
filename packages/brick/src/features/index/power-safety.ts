/** The layer that adds `History`, `Evidence` and `Standing` to a heal index. */

import {
  type FopArgs,
  type Reply,
  targetOf,
  wrapFops,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import { SURVIVOR } from '@ashlar/formats'
import { Evidence, type EvidenceDeps } from './evidence.ts'
import { History } from './history.ts'
import type { HistoryDirectory } from './history-directory.ts'
import { type BehindFlag, Standing } from './standing.ts'

export interface PowerSafetyDeps extends Omit<EvidenceDeps, 'history'> {
  readonly self: Omit<XlatorSelf, 'options'>
  readonly medium: HistoryDirectory
  readonly flag: BehindFlag
  /** The brick blames no other. */
  readonly isHealed: () => boolean
}

/** The index must not implement writev, copy_file_range, fsync, fsyncdir or ipc. */
export function powerSafety(index: Xlator, deps: PowerSafetyDeps): Xlator {
  const { self } = deps
  const history = new History(self.env, deps.medium, deps.isHealed)
  const evidence = new Evidence({ ...deps, history })
  const standing = new Standing(self, deps.flag, history)
  const inner = { ...self.child, ...index }
  return {
    start() {
      standing.start()
      return index.start?.()
    },
    stop() {
      evidence.stop()
      history.close()
      return index.stop?.()
    },
    clientGone(client) {
      standing.clientGone(client)
      index.clientGone?.(client)
    },
    ...wrapFops<FopArgs['mknod']>(inner, ['create', 'mknod', 'symlink'], call => (ctx, args) => {
      evidence.creating(ctx, args)
      return call(ctx, args)
    }),
    ...wrapFops<FopArgs['inodelk' | 'finodelk']>(
      inner,
      ['inodelk', 'finodelk'],
      call => (ctx, args) => {
        evidence.lockingInode(ctx, args)
        return call(ctx, args)
      },
    ),
    link(ctx, args) {
      evidence.relinked(ctx, args.oldloc.inode.gfid)
      return inner.link(ctx, args)
    },
    ...wrapFops(inner, ['unlink', 'rename'], call => async (ctx, args) => {
      const reply = await call(ctx, args)
      evidence.relinked(ctx, reply.xdata?.getGfid(SURVIVOR))
      return reply
    }),
    entrylk(ctx, args) {
      evidence.lockingEntry(ctx, args)
      return inner.entrylk(ctx, args)
    },
    ...wrapFops<FopArgs['xattrop' | 'fxattrop'], Reply<'xattrop'>>(
      inner,
      ['xattrop', 'fxattrop'],
      call => async (ctx, args) => {
        const reply = await call(ctx, args)
        if (reply.ok) evidence.counted(ctx, targetOf(args), args.dict, reply.dict)
        return reply
      },
    ),
    writev: (ctx, args) => evidence.writev(ctx, args),
    copy_file_range: (ctx, args) => evidence.copy(ctx, args),
    fsync: (ctx, args) => evidence.fsync(ctx, args),
    fsyncdir: (ctx, args) => evidence.fsyncdir(ctx, args),
    ipc: (ctx, args) => standing.ipc(ctx, args),
  }
}
