/**
 * What each fop changes, and the hook by which a brick translator subscribes to changes.
 *
 * A description comes from the arguments alone, so it is known before the fop runs. A failed fop may
 * have applied its change in part.
 */

import type { Dict } from '../base/dict.ts'
import { Errno } from '../base/errno.ts'
import {
  type Ctx,
  type Failure,
  failure,
  FOP_NAMES,
  type FopArgs,
  type FopName,
  type Fops,
  type OnFd,
  type OnLoc,
  OpenFlag,
  type PlainFop,
} from './fops.ts'
import type { Iatt } from '../base/iatt.ts'
import type { Inode } from './inode.ts'
import type { Loc } from './loc.ts'

export type Change = Readonly<
  /** `length` is Infinity if everything from `offset` on changes. An append ignores `offset`. */
  | { kind: 'data'; inode: Inode; offset: number; length: number }
  /** `valid` has `SetAttr` bits. */
  | { kind: 'attributes'; inode: Inode; valid: number }
  /** `counters`: an xattrop, whose `dict` has the operands. */
  | { kind: 'xattrs' | 'counters'; inode: Inode; dict: Dict }
  | { kind: 'removed-xattrs'; inode: Inode; names: readonly string[] }
  /** The fop `create` may open and truncate an existing file instead. */
  | { kind: 'create'; loc: Loc }
  | { kind: 'remove'; loc: Loc }
  /** `loc` is the new entry. A rename replaces the object that is there. */
  | { kind: 'link'; loc: Loc; inode: Inode }
  | { kind: 'rename'; loc: Loc; oldloc: Loc }
>

type OnInode = OnLoc | OnFd
type Reported = 'stat' | 'prestat' | 'poststat' | 'postparent' | 'postoldparent' | 'postnewparent'
/** The reply of any fop that has a `Change`, with the attributes that the fop returns. */
export type ChangeOutcome = Failure | ({ readonly ok: true } & { readonly [K in Reported]?: Iatt })

/** FALLOC_FL_COLLAPSE_RANGE and FALLOC_FL_INSERT_RANGE, which move all later data. */
const SHIFTS_DATA = 0x08 | 0x20
const TO_END = Number.POSITIVE_INFINITY

/** The inode on which a fop or its `f…` variant acts. */
export function targetOf(args: OnInode): Inode {
  return 'fd' in args ? args.fd.inode : args.loc.inode
}

function data(inode: Inode, offset: number, length: number): Change {
  return { kind: 'data', inode, offset, length }
}

function truncated(args: FopArgs['truncate' | 'ftruncate']): Change {
  return data(targetOf(args), args.offset, TO_END)
}

function attributes(args: FopArgs['setattr' | 'fsetattr']): Change {
  return { kind: 'attributes', inode: targetOf(args), valid: args.valid }
}

function xattrs(args: FopArgs['setxattr' | 'fsetxattr']): Change {
  return { kind: 'xattrs', inode: targetOf(args), dict: args.dict }
}

function counters(args: FopArgs['xattrop' | 'fxattrop']): Change {
  return { kind: 'counters', inode: targetOf(args), dict: args.dict }
}

/** In a bulk removal the names are the keys of xdata. */
function removedXattrs(args: FopArgs['removexattr' | 'fremovexattr']): Change {
  const names = args.name === '' ? [...(args.xdata?.keys() ?? [])] : [args.name]
  return { kind: 'removed-xattrs', inode: targetOf(args), names }
}

const created = ({ loc }: OnLoc): Change => ({ kind: 'create', loc })
const removed = ({ loc }: OnLoc): Change => ({ kind: 'remove', loc })

/** Every fop needs a row. Null: it changes no data, attribute or entry. */
const CHANGES: { readonly [F in PlainFop]: ((args: FopArgs[F]) => Change | undefined) | null } = {
  mknod: created,
  mkdir: created,
  symlink: created,
  create: created,
  link: ({ oldloc, newloc }) => ({ kind: 'link', loc: newloc, inode: oldloc.inode }),
  unlink: removed,
  rmdir: removed,
  rename: ({ oldloc, newloc }) => ({ kind: 'rename', loc: newloc, oldloc }),
  open: ({ loc, flags }) =>
    (flags & OpenFlag.TRUNC) === 0 ? undefined : data(loc.inode, 0, TO_END),
  writev: args => data(args.fd.inode, args.offset, args.data.length),
  truncate: truncated,
  ftruncate: truncated,
  fallocate: ({ fd, flags, offset, length }) =>
    data(fd.inode, offset, (flags & SHIFTS_DATA) === 0 ? length : TO_END),
  discard: ({ fd, offset, length }) => data(fd.inode, offset, length),
  zerofill: ({ fd, offset, length }) => data(fd.inode, offset, length),
  copy_file_range: ({ target, targetOffset, length }) => data(target.inode, targetOffset, length),
  setattr: attributes,
  fsetattr: attributes,
  setxattr: xattrs,
  fsetxattr: xattrs,
  removexattr: removedXattrs,
  fremovexattr: removedXattrs,
  xattrop: counters,
  fxattrop: counters,
  lookup: null,
  stat: null,
  fstat: null,
  access: null,
  readlink: null,
  opendir: null,
  readv: null,
  flush: null,
  fsync: null,
  fsyncdir: null,
  statfs: null,
  getxattr: null,
  fgetxattr: null,
  readdir: null,
  readdirp: null,
  lk: null,
  inodelk: null,
  finodelk: null,
  entrylk: null,
  fentrylk: null,
  rchecksum: null,
  seek: null,
  ipc: null,
  lease: null,
  getactivelk: null,
  setactivelk: null,
}

/** Fops that always change data, attributes or entries. A read-only volume rejects them. */
export const MODIFYING_FOPS: ReadonlySet<FopName> = new Set(
  FOP_NAMES.filter(fop => CHANGES[fop] !== null && fop !== 'open'),
)

/** Undefined if the call changes nothing. */
export function changesOf<F extends PlainFop>(fop: F, args: FopArgs[F]): Change | undefined {
  return CHANGES[fop]?.(args)
}

/** Called when the fop has ended. A fop that throws is reported as EIO. */
export type ChangeListener = (outcome: ChangeOutcome) => void

/** Called before a fop changes anything. Returning a promise delays the fop; it must not reject. */
export type ChangeSubscriber = (
  ctx: Ctx,
  change: Change,
  fop: PlainFop,
) => ChangeListener | Promise<ChangeListener> | undefined

type ChangingFop = (ctx: Ctx, args: FopArgs[PlainFop]) => Promise<ChangeOutcome>
const THROWN = failure(Errno.EIO)

/**
 * Wraps those fops of `below` that can change something. The subscribers are called in order before
 * the fop, and their listeners in reverse order before the reply is passed up.
 */
export function subscribedFops(
  below: Fops,
  subscribers: readonly ChangeSubscriber[],
): Partial<Fops> {
  const fops: Record<string, unknown> = {}
  for (const fop of FOP_NAMES) {
    const describe = CHANGES[fop] as ((args: FopArgs[PlainFop]) => Change | undefined) | null
    if (describe === null) continue
    const call = below[fop] as ChangingFop
    const run = async (ctx: Ctx, args: FopArgs[PlainFop], change: Change): Promise<unknown> => {
      const listeners: ChangeListener[] = []
      let outcome: ChangeOutcome = THROWN
      try {
        for (const subscriber of subscribers) {
          const listener = subscriber(ctx, change, fop)
          if (listener === undefined) continue
          listeners.push(typeof listener === 'function' ? listener : await listener)
        }
        outcome = await call(ctx, args)
        return outcome
      } finally {
        while (listeners.length > 0) listeners.pop()?.(outcome)
      }
    }
    fops[fop] = (ctx: Ctx, args: FopArgs[PlainFop]) => {
      const change = describe(args)
      return change === undefined ? call(ctx, args) : run(ctx, args, change)
    }
  }
  return fops
}

/** The fops that change a directory's entries. */
export const ENTRY_FOPS = [
  'create',
  'mknod',
  'symlink',
  'link',
  'unlink',
  'mkdir',
  'rmdir',
  'rename',
] as const
