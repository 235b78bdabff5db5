/**
 * Lets a file be found, removed and renamed while its data needs an absent brick (`Ctx.entryOnly`). The kernel
 * locks the directory during these calls. Only distribute sees the provisional attributes of their steps.
 */

import { type Ctx, type Fops, Iatt, type Layer } from '@ashlar/core'
import type { Distribution } from './volume.ts'

export function needingOnlyEntries({ self, children }: Distribution): Layer {
  // Stripe would cache provisional sizes.
  const isStriped = children.some(({ type }) => type === 'cluster/stripe')
  const entryOnly = (ctx: Ctx): Ctx =>
    isStriped || self.graph.absentLeaves.size === 0
      ? ctx
      : { entryOnly: { isProvisional: false }, ...ctx }
  return inner => {
    const { lookup, unlink, rename } = inner as Fops
    return {
      lookUpEntry: (ctx, args) => lookup(entryOnly(ctx), args),
      unlink: (ctx, args) => unlink(entryOnly(ctx), args),
      rename: (caller, args) => {
        const ctx = args.oldloc.inode.isDirectory ? caller : entryOnly(caller)
        if (ctx === caller) return rename(ctx, args)
        return rename(ctx, args).then(reply =>
          reply.ok && ctx.entryOnly?.isProvisional === true
            ? { ...reply, stat: Object.assign(new Iatt(), { gfid: reply.stat.gfid }) }
            : reply,
        )
      },
    }
  }
}
