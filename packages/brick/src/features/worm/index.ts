/**
 * features/worm: write once, read many, for a whole volume or for single files with a retention
 * period (docs/retention.md). Each brick decides alone, and fails a forbidden change with EROFS.
 */

import {
  BrickRules,
  changesOf,
  type Ctx,
  defineXlator,
  type Fd,
  type FopArgs,
  type Inode,
  LockType,
  MIGRATE_DOMAIN,
  MODIFYING_FOPS,
  OpenFlag,
  type PlainFop,
  type Reply,
  ROOT_CTX,
  SpecialPid,
  type Xlator,
} from '@ashlar/core'
import { REOPENS_CREATED } from '@ashlar/formats'
import { BrickServices } from '../../services.ts'
import { Files, isReceiver } from './files.ts'
import { DATA, FILE_TIMES, Guard, keepingTimes, RELINK } from './guard.ts'
import { healChange, type Run } from './healing.ts'
import { options, type Self } from './options.ts'
import { Receiving } from './receiving.ts'

/**
 * The daemons that copy and delete replicas. protocol/server accepts these pids only from a client
 * with the volume's password. Any other negative pid, such as no-root-squash's, is a user's.
 */
const EXEMPT_PIDS: ReadonlySet<number> = new Set([
  SpecialPid.DEFRAG,
  SpecialPid.SELF_HEALD,
  SpecialPid.GLFS_HEAL,
  SpecialPid.ADD_REPLICA_MOUNT,
])

function create(self: Self, { clients }: BrickServices): Xlator {
  const { child, inodes } = self
  const files = new Files(self)
  const guard = new Guard(self, files, clients)
  const receiving = new Receiving(self, files)
  const closing = new Set<Promise<unknown>>()
  let stopped = false
  const enabled = (): boolean => self.options.worm || self.options['worm-file-level']
  const guards = (ctx: Ctx): boolean => enabled() && !EXEMPT_PIDS.has(ctx.pid)
  const setsTimes = ({ time }: Ctx): boolean =>
    self.options['worm-file-level'] && time !== undefined && (time.flags & FILE_TIMES) !== 0

  /** With `features.noatime off` a read sets the atime, which would end the retention. */
  async function reading<F extends 'open' | 'readv'>(
    ctx: Ctx,
    inode: Inode,
    run: (ctx: Ctx) => Promise<Reply<F>>,
  ): Promise<Reply<F>> {
    return files.activity(inode).mutex.run(async () => {
      const file = await files.read(inode)
      return file?.ok === false ? file : run(keepingTimes(ctx, file))
    })
  }

  const xlator: Xlator = {
    // Refusing the open reports the error before write-behind can acknowledge a write.
    open(ctx: Ctx, args: FopArgs['open']): Promise<Reply<'open'>> {
      const { inode } = args.loc
      if ((args.flags & (OpenFlag.ACCMODE | OpenFlag.TRUNC)) !== 0 && guards(ctx)) {
        if (args.xdata?.has(REOPENS_CREATED) === true) return guard.reopenCreated(ctx, args)
        return guard.refuse(ctx, inode, DATA).then(refused => refused ?? child.open(ctx, args))
      }
      if (!setsTimes(ctx)) return child.open(ctx, args)
      return reading<'open'>(ctx, inode, own => child.open(own, args))
    },

    readv(ctx: Ctx, args: FopArgs['readv']): Promise<Reply<'readv'>> {
      if (!setsTimes(ctx)) return child.readv(ctx, args)
      return reading<'readv'>(ctx, args.fd.inode, own => child.readv(own, args))
    },

    // GlusterFS's distribute takes this lock on both files of a rename, and later ignores a refused
    // unlink of the target, which leaves two files with one name. Ashlar's, which locks without
    // the caller's pid, rolls the rename back.
    inodelk(ctx: Ctx, args: FopArgs['inodelk']): Promise<Reply<'inodelk'>> {
      const renames = args.domain === MIGRATE_DOMAIN && args.flock.type === LockType.WRLCK
      if (!renames || ctx.pid <= 0 || !enabled()) return child.inodelk(ctx, args)
      const refusing = guard.refuse(ctx, args.loc.inode, RELINK)
      return refusing.then(refused => refused ?? child.inodelk(ctx, args))
    },

    release(fd: Fd): void {
      const { inode } = fd
      const activity = files.activities.get(inode)
      if (activity?.creator?.fd !== fd) return
      activity.creator = undefined
      if (stopped || !self.options['worm-file-level']) return
      // A commit that fails here is repeated by the next change.
      inodes.ref(inode)
      const evaluating = activity.mutex
        .run(() => files.evaluate(ROOT_CTX, inode))
        .finally(() => {
          inodes.unref(inode)
          closing.delete(evaluating)
        })
      closing.add(evaluating)
    },

    async stop(): Promise<void> {
      stopped = true
      await Promise.all(closing)
    },
  }

  const changing: Record<string, Run> = {}
  for (const fop of MODIFYING_FOPS as ReadonlySet<PlainFop>) {
    const run = child[fop] as Run
    changing[fop] = (ctx, args) => {
      const change = enabled() ? changesOf(fop, args) : undefined
      if (change === undefined || ctx.pid === SpecialPid.DEFRAG) return run(ctx, args)
      if (EXEMPT_PIDS.has(ctx.pid)) return healChange(files, ctx, args, change, run)
      const received = isReceiver(ctx) ? receiving.change(fop, ctx, args, change, run) : undefined
      return received ?? guard.change(fop, ctx, args, change, run)
    }
  }
  const reportRule = (): void => {
    if (enabled()) self.notify({ kind: 'brick-rule', rule: BrickRules.SETATTR })
  }
  return { ...changing, ...xlator, start: reportRule, reconfigure: reportRule }
}

export const worm = defineXlator({
  type: 'features/worm',
  options,
  services: BrickServices,
  create,
})
