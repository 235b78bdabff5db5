/** Adds `History`, `Evidence` and `Standing` to a heal index. The simulator's index gets them too. */

import { type Fops, targetOf, type Xlator, type XlatorSelf } from '@ashlar/core'
import { Evidence, type EvidenceDeps } from './evidence.ts'
import { History, type HistoryMedium } from './history.ts'
import { type BehindFlag, Standing } from './standing.ts'

export interface PowerSafetyDeps extends Pick<EvidenceDeps, 'roleOf' | 'syncIndex'> {
  readonly self: Omit<XlatorSelf, 'options'>
  readonly medium: HistoryMedium
  readonly flag: BehindFlag
  /** The brick blames no other. */
  readonly isHealed: () => boolean
}

/** Changes `index` in place, and returns it. It must not implement writev, fsync, fsyncdir or ipc. */
export function withPowerSafety(index: Xlator, deps: PowerSafetyDeps): Xlator {
  const { self } = deps
  const history = new History(self.env, deps.medium, deps.isHealed)
  const evidence = new Evidence({ ...deps, history })
  const standing = new Standing(self, deps.flag, history)
  const inner = <F extends keyof Fops>(fop: F): Fops[F] =>
    (index[fop]?.bind(index) ?? self.child[fop]) as Fops[F]
  const [inodelk, finodelk, entrylk] = [inner('inodelk'), inner('finodelk'), inner('entrylk')]
  const [xattrop, fxattrop] = [inner('xattrop'), inner('fxattrop')]
  const [start, stop, clientGone] = [
    index.start?.bind(index),
    index.stop?.bind(index),
    index.clientGone?.bind(index),
  ]
  return Object.assign(index, {
    start() {
      standing.start()
      return start?.()
    },
    stop() {
      evidence.stop()
      history.close()
      return stop?.()
    },
    clientGone(client) {
      standing.clientGone(client)
      clientGone?.(client)
    },
    inodelk(ctx, args) {
      evidence.lockingInode(ctx, args)
      return inodelk(ctx, args)
    },
    finodelk(ctx, args) {
      evidence.lockingInode(ctx, args)
      return finodelk(ctx, args)
    },
    entrylk(ctx, args) {
      evidence.lockingEntry(ctx, args)
      return entrylk(ctx, args)
    },
    async xattrop(ctx, args) {
      const reply = await xattrop(ctx, args)
      if (reply.ok) evidence.counted(ctx, targetOf(args), args.dict, reply.dict)
      return reply
    },
    async fxattrop(ctx, args) {
      const reply = await fxattrop(ctx, args)
      if (reply.ok) evidence.counted(ctx, targetOf(args), args.dict, reply.dict)
      return reply
    },
    writev: (ctx, args) => evidence.writev(ctx, args),
    fsync: (ctx, args) => evidence.fsync(ctx, args),
    fsyncdir: (ctx, args) => evidence.fsyncdir(ctx, args),
    ipc: (ctx, args) => standing.ipc(ctx, args),
  } satisfies Xlator)
}
