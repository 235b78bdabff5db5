/** features/read-only: fails users' changes with EROFS; internal clients (heal, rebalance) pass. */

import {
  type Ctx,
  defineOptions,
  defineXlator,
  Errno,
  failure,
  type FopArgs,
  type FopName,
  isUserPid,
  LOCK_INFO,
  MODIFYING_FOPS,
  OpenFlag,
  type Reply,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'

const options = defineOptions({
  'read-only': { kind: 'bool', default: 'off', since: 1, doc: 'Refuse every change.' },
})

const REFUSED = Promise.resolve(failure(Errno.EROFS))

type AnyFop = (ctx: Ctx, args: FopArgs[FopName]) => Promise<Reply<FopName>>

function create(self: XlatorSelf<typeof options>): Xlator {
  const refuses = (ctx: Ctx): boolean => self.options['read-only'] && isUserPid(ctx.pid)
  const fops: Record<string, unknown> = {
    open: (ctx: Ctx, args: FopArgs['open']): Promise<Reply<'open'>> => {
      const writes =
        (args.flags & OpenFlag.ACCMODE) !== OpenFlag.RDONLY || (args.flags & OpenFlag.TRUNC) !== 0
      return writes && refuses(ctx) ? REFUSED : self.child.open(ctx, args)
    },
  }
  for (const fop of MODIFYING_FOPS) {
    // Changelog updates are not changes by a user.
    if (fop === 'xattrop' || fop === 'fxattrop') continue
    const child = self.child[fop] as AnyFop
    fops[fop] = (ctx: Ctx, args: FopArgs[FopName]) => (refuses(ctx) ? REFUSED : child(ctx, args))
  }
  // A claim of locks changes no file.
  fops['fsetxattr'] = (ctx: Ctx, args: FopArgs['fsetxattr']) =>
    refuses(ctx) && !(args.dict.size === 1 && args.dict.has(LOCK_INFO))
      ? REFUSED
      : self.child.fsetxattr(ctx, args)
  return fops as Xlator
}

export const readOnly = defineXlator({ type: 'features/read-only', options, create })
