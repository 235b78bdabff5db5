/**
 * features/utime: stamps every change with the client's time, so that all replicas of a file get
 * the same times. The time travels in the caller's context, and from there in each request's
 * credential (rpc/rpc-lib/src/auth-glusterfs.c); the brick stores it.
 */

import {
  asWriteThenSetattr,
  type Ctx,
  defineOptions,
  defineXlator,
  type FopArgs,
  type FopName,
  MdataFlag,
  OpenFlag,
  type Reply,
  runSteps,
  SetAttr,
  stepsOf,
  type Subvolume,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'

const { CTIME, MTIME, ATIME, PAR_CTIME, PAR_MTIME } = MdataFlag
const MADE = ATIME | MTIME | CTIME | PAR_CTIME | PAR_MTIME
const CHANGED = MTIME | CTIME
const NAMED = CTIME | PAR_CTIME | PAR_MTIME

/** The times that each fop updates, on its inode and on the parent directory. */
const TOUCHES = {
  mknod: MADE,
  mkdir: MADE,
  symlink: MADE,
  create: MADE,
  link: NAMED,
  unlink: NAMED,
  rmdir: NAMED,
  rename: NAMED,
  writev: CHANGED,
  truncate: CHANGED,
  ftruncate: CHANGED,
  fallocate: CHANGED,
  discard: CHANGED,
  zerofill: CHANGED,
  copy_file_range: CHANGED,
  setxattr: CTIME,
  fsetxattr: CTIME,
  removexattr: CTIME,
  fremovexattr: CTIME,
  readv: ATIME,
  readlink: ATIME,
  readdir: ATIME,
  readdirp: ATIME,
} as const satisfies Partial<Record<FopName, number>>

/** Fops that update only the atime, which `noatime` suppresses. */
const READS: ReadonlySet<FopName> = new Set<FopName>(['readv', 'readlink', 'readdir', 'readdirp'])

const options = defineOptions({
  noatime: { kind: 'bool', default: 'on', since: 50000, doc: 'Do not update the atime on reads.' },
})

type Self = XlatorSelf<typeof options>

function stamped(self: Self, ctx: Ctx, flags: number): Ctx {
  // A time that the caller supplied (self-heal, geo-replication) is preserved.
  if (flags === 0 || ctx.time !== undefined) return ctx
  const { sec, nsec } = self.env.clock.wall()
  return { ...ctx, time: { flags, sec, nsec } }
}

function stamp<F extends keyof typeof TOUCHES>(
  self: Self,
  fop: F,
): (ctx: Ctx, args: FopArgs[F]) => Promise<Reply<F>> {
  const flags = TOUCHES[fop]
  const call = self.child[fop] as (ctx: Ctx, args: FopArgs[F]) => Promise<Reply<F>>
  // `noatime` can change while the graph runs.
  if (READS.has(fop))
    return (ctx, args) => call(self.options.noatime ? ctx : stamped(self, ctx, flags), args)
  return (ctx, args) => call(stamped(self, ctx, flags), args)
}

/** A change of attributes touches ctime; times set explicitly are in the request itself. */
function setattrFlags(valid: number): number {
  let flags = 0
  if ((valid & (SetAttr.MODE | SetAttr.UID | SetAttr.GID)) !== 0) flags |= CTIME
  if ((valid & SetAttr.SIZE) !== 0) flags |= CHANGED
  if ((valid & (SetAttr.ATIME | SetAttr.MTIME)) !== 0) flags |= CTIME
  return flags
}

/** An open touches the atime, because the kernel's page cache may serve all of its reads. */
function openFlags(self: Self, flags: number): number {
  if ((flags & OpenFlag.TRUNC) !== 0) return CHANGED
  return self.options.noatime || (flags & OpenFlag.NOATIME) !== 0 ? 0 : ATIME
}

function create(self: Self): Xlator {
  const child: Subvolume = self.child
  const fops: Record<string, unknown> = {
    setattr: (ctx: Ctx, args: FopArgs['setattr']) =>
      child.setattr(stamped(self, ctx, setattrFlags(args.valid)), args),
    open: (ctx: Ctx, args: FopArgs['open']) =>
      child.open(stamped(self, ctx, openFlags(self, args.flags)), args),
    fsetattr: (ctx: Ctx, args: FopArgs['fsetattr']) =>
      child.fsetattr(stamped(self, ctx, setattrFlags(args.valid)), args),
  }
  for (const fop of Object.keys(TOUCHES) as (keyof typeof TOUCHES)[]) fops[fop] = stamp(self, fop)
  const stamping = { ...child, ...fops } as Subvolume
  return {
    ...(fops as Xlator),
    compound(ctx, { steps }) {
      const pair = asWriteThenSetattr(ctx, steps)
      if (pair === undefined) return runSteps(stamping, ctx, steps)
      const { write, setattr } = pair
      return child.compound(ctx, {
        steps: stepsOf({
          write: { ...write, ctx: stamped(self, write.ctx, TOUCHES.writev) },
          setattr: {
            ...setattr,
            ctx: stamped(self, setattr.ctx, setattrFlags(setattr.args.valid)),
          },
        }),
      })
    },
  }
}

export const utime = defineXlator({ type: 'features/utime', options, create })
