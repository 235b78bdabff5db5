/** The layer of a heal index that feeds `NameRecords` from fops, and serves them to healers. */

import {
  claimsToHeal,
  type Ctx,
  type Dict,
  Errno,
  failure,
  ENTRY_FOPS,
  type FopArgs,
  type Fops,
  type Inode,
  parseGfid,
  type Reply,
  SpecialPid,
  targetOf,
  wrapFops,
  Xattrop,
  type Xlator,
} from '@ashlar/core'
import { changedNamesCall } from '@ashlar/formats'
import type { NameRecords } from './name-records.ts'
import type { RecordStore } from './record-store.ts'

/** Of limits.h. The brick rejects a longer name. */
const NAME_MAX = 255

export interface NamesDeps {
  readonly names: NameRecords
  readonly store: RecordStore
  /** Valid after a fop on the inode has succeeded. */
  readonly isDirectory: (inode: Inode) => boolean
  readonly custody: { readonly behind: boolean }
}

export function namesLayer(below: Fops, deps: NamesDeps): Xlator {
  const { names, store, isDirectory } = deps
  return {
    ...wrapFops<FopArgs[(typeof ENTRY_FOPS)[number]]>(
      below,
      ENTRY_FOPS,
      (call, fop) => (ctx, args) => {
        const locs =
          'loc' in args ? [args.loc] : fop === 'link' ? [args.newloc] : [args.newloc, args.oldloc]
        for (const { parent, pargfid, name } of locs)
          if (name.length <= NAME_MAX)
            names.changing(parent?.gfid ?? pargfid, name, claimsToHeal(ctx))
        const refused = store.refusal()
        return refused === undefined ? call(ctx, args) : Promise.resolve(refused)
      },
    ),
    ...wrapFops<FopArgs['xattrop' | 'fxattrop'], Reply<'xattrop'>>(
      below,
      ['xattrop', 'fxattrop'],
      call => async (ctx, args) => {
        const inode = targetOf(args)
        const reply = await call(ctx, args)
        if (!reply.ok || args.op === Xattrop.GET_AND_SET) names.discard(inode.gfid)
        else if (isDirectory(inode)) names.counted(inode, args.dict, reply.dict, claimsToHeal(ctx))
        return reply
      },
    ),
    ipc: (ctx, args) =>
      args.op === changedNamesCall.op
        ? Promise.resolve(serve(deps, ctx, args.xdata))
        : below.ipc(ctx, args),
  }
}

function serve({ names, custody }: NamesDeps, ctx: Ctx, xdata: Dict | undefined): Reply<'ipc'> {
  if (ctx.pid !== SpecialPid.SELF_HEALD) return failure(Errno.EPERM)
  const directory = parseGfid(changedNamesCall.requestIn(xdata)?.gfid ?? '')
  if (directory === undefined) return failure(Errno.EINVAL)
  if (custody.behind || names.isInDoubt(directory)) return failure(Errno.ESTALE)
  return changedNamesCall.reply(names.read(directory))
}
