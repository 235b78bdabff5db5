/** What each fop changes, and what each of its replies claims. Any other errno is a failure of the volume. */

import {
  Errno,
  type Failure,
  type FopArgs,
  type Iatt,
  KEEP_SIZE,
  type Loc,
  LockCommand,
  LockType,
  NULL_GFID,
  OpenFlag,
  type Reply,
  Seek,
  SetAttr,
  valueText,
} from '@ashlar/core'
import { type Cells, CELLS_MAX, EMPTY } from './cells.ts'
import {
  attributeClaims,
  entryOf,
  hasData,
  hasEntries,
  hasOnly,
  hasSize,
  idOf,
  is,
  isDeleted,
  isRepeated,
  isTaken,
  MIGRATE_DATA,
  ownerOf,
  Register,
  XATTR,
  YES,
} from './claims.ts'
import type { Call, Claim, History } from './history.ts'
import { ANY, COPY_OF, type View } from './registers.ts'

export interface Context {
  readonly call: Call
  readonly cells: Cells
  readonly history: History
}

interface Meaning<F extends keyof FopArgs> {
  /** Describes the call, and lists its writes. */
  request?(context: Context, args: FopArgs[F]): void
  success?(context: Context, args: FopArgs[F], reply: Exclude<Reply<F>, Failure>): Claim[]
  /** Undefined if the errno never describes this request. */
  failure?(context: Context, args: FopArgs[F], errno: number): Claim | undefined
}

/** A condition that the bricks check before a change. */
const precondition = (claim: Claim): Claim => ({ ...claim, fresh: true, before: true })

export const ANYTHING: Claim = { guarantee: 'errno', refute: () => undefined }

const creation: Meaning<'create' | 'mkdir' | 'symlink'> = {
  request({ call, history }, args) {
    const id = idOf(args.xdata?.getGfid('gfid-req') ?? NULL_GFID)
    call.gfid = id
    call.text += ` ${id}`
    call.writes.set(entryOf(args.loc), id)
    call.writes.set(Register.owner(id), '0:0')
    if ('target' in args) call.writes.set(Register.target(id), args.target)
    else call.writes.set(Register.mode(id), (args.mode & 0o7777).toString(8))
    if ('flags' in args && (args.flags & OpenFlag.APPEND) !== 0) history.logs.add(id)
  },
  success(context, args, { stat }) {
    const { call } = context
    const entry = entryOf(args.loc)
    const isExclusive = !('flags' in args) || (args.flags & OpenFlag.EXCL) !== 0
    if (isExclusive || idOf(stat.gfid) === call.gfid)
      return [wasFree(args.loc), ...attributes(context, stat)]
    // It has opened the file that another client has just created.
    call.writes.clear()
    call.gfid = idOf(stat.gfid)
    return [is('entries', entry, call.gfid), ...attributes(context, stat)]
  },
  failure: (_, { loc }, errno) =>
    errno === Errno.EEXIST ? precondition(isTaken(entryOf(loc))) : stale(errno, parentOf(loc)),
}

const inspection: Meaning<'stat' | 'fstat'> = {
  success: (context, _, { stat }) => attributes(context, stat),
}

const modeChange: Meaning<'setattr' | 'fsetattr'> = {
  request({ call }, { stat, valid }) {
    if ((valid & SetAttr.UID) !== 0) {
      call.text += ` owner ${ownerOf(stat)}`
      call.writes.set(Register.owner(call.gfid as string), ownerOf(stat))
    }
    if ((valid & SetAttr.MODE) === 0) return
    const mode = (stat.mode & 0o7777).toString(8)
    call.text += ` mode ${mode}`
    call.writes.set(Register.mode(call.gfid as string), mode)
  },
  success: (context, _, { poststat }) => attributes(context, poststat),
}

const truncation: Meaning<'truncate' | 'ftruncate'> = {
  request: ({ call, cells }, { offset }) => truncate(call, offset / cells.bytes),
  success: (context, _, { poststat }) => attributes(context, poststat),
}

function truncate(call: Call, size: number): void {
  const id = call.gfid as string
  call.text += ` to ${size} cells`
  for (let n = 0; n < CELLS_MAX; n++) {
    call.writes.set(Register.reach(id, n), n < size ? YES : EMPTY)
    if (n >= size) call.writes.set(Register.cell(id, n), EMPTY)
  }
}

/** Sets the writes of a call that copies `bytes`. */
function copy({ call, cells }: Context, args: FopArgs['copy_file_range'], bytes: number): void {
  const [source, target] = [idOf(args.source.inode.gfid), call.gfid as string]
  const [from, to] = [args.sourceOffset / cells.bytes, args.targetOffset / cells.bytes]
  call.writes.clear()
  for (let n = 0; bytes > 0 && n < to + bytes / cells.bytes; n++) {
    call.writes.set(Register.reach(target, n), YES)
    if (n >= to)
      call.writes.set(Register.cell(target, n), COPY_OF + Register.cell(source, from + n - to))
  }
}

/** A volume type may lack a fop, which has then no effect. */
function unsupported({ call }: Context, errno: number): Claim | undefined {
  if (errno !== Errno.EOPNOTSUPP) return undefined
  call.writes.clear()
  return ANYTHING
}

const allocation: Meaning<'fallocate' | 'discard' | 'zerofill'> = {
  request({ call, cells }, args) {
    const id = call.gfid as string
    const [first, end] = [args.offset / cells.bytes, (args.offset + args.length) / cells.bytes]
    const keepsSize = call.fop === 'fallocate' && 'flags' in args && (args.flags & KEEP_SIZE) !== 0
    call.text += ` cells ${first} to ${end}${keepsSize ? ', keeping the size' : ''}`
    for (let n = 0; n < end; n++) {
      if (call.fop !== 'discard' && !keepsSize) call.writes.set(Register.reach(id, n), YES)
      if (call.fop !== 'fallocate' && n >= first) call.writes.set(Register.cell(id, n), EMPTY)
    }
  },
  success: (context, _, { poststat }) => attributes(context, poststat),
  failure: (context, _, errno) => unsupported(context, errno),
}

const xattrOf = ({ call }: Context, name: string): string =>
  Register.xattr(call.gfid as string, name)

const xattrChange: Meaning<'setxattr' | 'fsetxattr'> = {
  request(context, { dict }) {
    const { call, history } = context
    for (const name of dict.keys()) {
      const value = dict.getBytes(name)?.toString() ?? EMPTY
      call.text += ` ${name}=${value}`
      if (name === MIGRATE_DATA)
        call.finish = history.disturb('migration', undefined, { spares: id => id !== call.gfid })
      else call.writes.set(xattrOf(context, name), value)
    }
  },
  // A migration can be refused for many reasons.
  failure: (_, args, errno) =>
    args.dict.has(MIGRATE_DATA) ? ANYTHING : defaultFailure(args, errno),
}

const xattrRemoval: Meaning<'removexattr' | 'fremovexattr'> = {
  request: (context, { name }) => void context.call.writes.set(xattrOf(context, name), EMPTY),
  failure: (context, args, errno) =>
    errno === Errno.ENODATA
      ? precondition(is('attributes', xattrOf(context, args.name), EMPTY))
      : defaultFailure(args, errno),
}

const xattrQuery: Meaning<'getxattr' | 'fgetxattr'> = {
  success(context, { name }, { dict }) {
    // A listing has the values too.
    if (name !== '' && name !== XATTR) return []
    const entry = dict.get(XATTR)
    const value = (entry && valueText(entry)) ?? EMPTY
    context.call.text += ` = ${value}`
    return [is('attributes', xattrOf(context, XATTR), value)]
  },
  failure: (context, args, errno) =>
    errno === Errno.ENODATA && args.name === XATTR
      ? is('attributes', xattrOf(context, XATTR), EMPTY)
      : defaultFailure(args, errno),
}

export const SEMANTICS: { readonly [F in keyof FopArgs]?: Meaning<F> } = {
  create: creation,
  mkdir: creation,
  symlink: creation,
  truncate: truncation,
  ftruncate: truncation,
  fallocate: allocation,
  discard: allocation,
  zerofill: allocation,
  setxattr: xattrChange,
  fsetxattr: xattrChange,
  removexattr: xattrRemoval,
  fremovexattr: xattrRemoval,
  getxattr: xattrQuery,
  fgetxattr: xattrQuery,
  statfs: {},
  access: {},
  fsyncdir: {
    failure: ({ call }, _, errno) => stale(errno, view => isDeleted(view, call.gfid as string)),
  },
  stat: inspection,
  fstat: inspection,
  setattr: modeChange,
  fsetattr: modeChange,
  open: {
    request({ call }, { flags }) {
      if ((flags & OpenFlag.TRUNC) !== 0) truncate(call, 0)
    },
  },
  opendir: {},
  flush: {},
  fsync: {
    request({ call }, { datasync }) {
      call.datasync = datasync
      if (datasync) call.text += ' data only'
    },
    success: (context, _, { poststat }) => attributes(context, poststat),
  },

  lookup: {
    success: (context, { loc }, { stat }) => [
      ...(loc.name === '' ? [] : [is('entries', entryOf(loc), idOf(stat.gfid))]),
      ...attributes(context, stat),
    ],
    failure: (_, { loc }, errno) =>
      errno === Errno.ENOENT && !loc.inode.linked && loc.name !== ''
        ? { ...is('entries', entryOf(loc), EMPTY), fresh: true, absence: 'lookup' }
        : stale(errno, outdated(loc)),
  },

  link: {
    request({ call }, { oldloc, newloc }) {
      call.gfid = idOf(oldloc.inode.gfid)
      call.text = `${call.gfid} ${entryOf(newloc)}`
      call.writes.set(entryOf(newloc), call.gfid)
    },
    success: (context, { newloc }, { stat }) => [wasFree(newloc), ...attributes(context, stat)],
    failure: (_, { oldloc, newloc }, errno) =>
      errno === Errno.EEXIST
        ? precondition(isTaken(entryOf(newloc)))
        : stale(errno, outdated(oldloc), parentOf(newloc)),
  },

  unlink: {
    request: ({ call }, { loc }) => void call.writes.set(entryOf(loc), EMPTY),
    success: (_, { loc }) => [precondition(isTaken(entryOf(loc)))],
  },

  rmdir: {
    request: ({ call }, { loc }) => void call.writes.set(entryOf(loc), EMPTY),
    success: (_, { loc }) => [precondition(isTaken(entryOf(loc))), ifCurrent(loc, wasEmpty(loc))],
    failure: (_, { loc }, errno) =>
      errno === Errno.ENOTEMPTY ? wasNotEmpty(loc) : stale(errno, outdated(loc)),
  },

  rename: {
    request({ call }, { oldloc, newloc }) {
      call.gfid = idOf(oldloc.inode.gfid)
      call.text = `${entryOf(oldloc)} ${entryOf(newloc)} ${call.gfid}`
      call.writes.set(entryOf(oldloc), EMPTY).set(entryOf(newloc), ANY)
    },
    success(context, { oldloc, newloc }, { stat }) {
      // Shard withholds the attributes if the source has become another file.
      const id = stat.gfid === NULL_GFID ? ANY : idOf(stat.gfid)
      context.call.writes.set(entryOf(newloc), id)
      // If both names are links of one file nothing is renamed, and the reply does not show that.
      if (!stat.isDirectory && stat.nlink !== 1) context.call.doubtful.add(entryOf(oldloc))
      return [
        precondition(id === ANY ? isTaken(entryOf(oldloc)) : is('entries', entryOf(oldloc), id)),
        ...(newloc.inode.isDirectory ? [ifCurrent(newloc, wasEmpty(newloc))] : []),
        ...attributes(context, stat),
      ]
    },
    failure({ call }, { oldloc, newloc }, errno) {
      const isOccupied = errno === Errno.ENOTEMPTY || errno === Errno.EEXIST
      const claim = isOccupied
        ? wasNotEmpty(newloc)
        : stale(errno, outdated(oldloc), outdated(newloc))
      if (claim !== undefined) call.writes.set(entryOf(newloc), call.gfid as string)
      return claim
    },
  },

  writev: {
    request({ call, cells, history }, { data, offset }) {
      const id = call.gfid as string
      const labels = cells.decode(data)
      const first = offset / cells.bytes
      call.text += ` ${labels[0]} (${labels.length} cells)`
      if (history.logs.has(id)) {
        for (const label of labels) call.writes.set(Register.record(id, label), YES)
        return
      }
      for (const [n, label] of labels.entries())
        call.writes.set(Register.cell(id, first + n), label)
      for (let n = 0; n < first + labels.length; n++) call.writes.set(Register.reach(id, n), YES)
    },
    success(context, { data }, { written, poststat }) {
      const { call } = context
      if (written < data.length)
        for (const register of call.writes.keys()) call.doubtful.add(register)
      return attributes(context, poststat)
    },
  },

  copy_file_range: {
    request(context, args) {
      const { bytes } = context.cells
      context.call.text += ` at ${args.targetOffset / bytes}, ${args.length / bytes} cells of ${idOf(args.source.inode.gfid)} from ${args.sourceOffset / bytes}`
      copy(context, args, args.length)
    },
    success(context, args, { copied, poststat }) {
      const last = (args.sourceOffset + copied) / context.cells.bytes - 1
      context.call.text += `, ${copied / context.cells.bytes} copied`
      copy(context, args, copied)
      const reached = is('size', Register.reach(idOf(args.source.inode.gfid), last), YES)
      return [...(copied > 0 ? [reached] : []), ...attributes(context, poststat)]
    },
    // After EXDEV, as after any failure, the copy may have taken effect.
    failure: (context, _, errno) =>
      errno === Errno.EXDEV ? ANYTHING : unsupported(context, errno),
  },

  readv: {
    success({ call, cells }, { offset, size }, { data, eof }) {
      const id = call.gfid as string
      const [first, labels] = [offset / cells.bytes, cells.decode(data)]
      const toEnd = eof || data.length < size
      call.text += ` from ${first} = ${runsOf(labels)}`
      const showsSize = toEnd && (first === 0 || data.length > 0)
      return [
        hasData(id, first, labels, toEnd),
        ...(showsSize ? [hasSize(id, first + labels.length)] : []),
      ]
    },
  },

  /** Only the holes are certain: a file system may report zeros as data. */
  seek: {
    success({ call, cells }, { offset, what }, reply) {
      const first = offset / cells.bytes
      const skipped = what === Seek.DATA ? Math.floor(reply.offset / cells.bytes) - first : 0
      call.text += ` from ${first} = ${reply.offset / cells.bytes}`
      return [hasData(call.gfid as string, first, Array(Math.max(0, skipped)).fill(EMPTY), false)]
    },
    failure: (context, { offset }, errno) =>
      errno === Errno.ENXIO
        ? hasData(context.call.gfid as string, offset / context.cells.bytes, [], true)
        : unsupported(context, errno),
  },

  readlink: {
    success: ({ call }, _, { target }) => [
      is('data', Register.target(call.gfid as string), target),
    ],
  },

  readdirp: {
    success({ call, cells }, { offset }, { entries, eof }) {
      const directory = call.gfid as string
      const { listed, at } = call.open as NonNullable<Call['open']>
      const claims: Claim[] = []
      call.since = at
      if (offset === 0n) listed.clear()
      for (const { name, stat } of entries) {
        if (name === '.' || name === '..') continue
        const entry = Register.entry(directory, name)
        call.text += stat.isEmpty ? ` ${name}` : ` ${name}=${idOf(stat.gfid)}`
        if (listed.has(entry)) claims.push(isRepeated(entry))
        listed.add(entry)
        claims.push(stat.isEmpty ? isTaken(entry) : is('entries', entry, idOf(stat.gfid)))
        claims.push(...attributeClaims(stat, cells))
      }
      if (eof || entries.length === 0)
        claims.push({ ...hasOnly(directory, listed), absence: 'listing' })
      return claims
    },
    failure({ call }, _, errno) {
      // The last call of a listing reports a subvolume that an earlier one has skipped.
      if (errno === Errno.ENOTCONN) call.since = call.open?.at ?? call.since
      return stale(errno, view => isDeleted(view, call.gfid as string))
    },
  },

  lk: {
    request({ call }, { command, flock }) {
      const kind = { [LockType.RDLCK]: 'shared', [LockType.WRLCK]: 'exclusive' }[flock.type]
      const waits = command === LockCommand.SETLKW
      call.text += ` ${kind ?? 'unlock'} ${flock.start}+${flock.len} by ${flock.lkOwner}${waits ? ', waiting' : ''}`
      if (command === LockCommand.GETLK) call.query = { flock, isFree: false }
      else call.lock = { flock, waits }
    },
    success({ call }, _, { flock }) {
      if (call.query === undefined) return []
      call.query.isFree = flock.type === LockType.UNLCK
      call.text += `, query = ${call.query.isFree ? 'free' : 'taken'}`
      return []
    },
    // locks.ts judges these.
    failure: (_, __, errno) =>
      errno === Errno.EAGAIN || errno === Errno.EDEADLK
        ? { guarantee: 'free-lock', refute: () => undefined }
        : undefined,
  },
}

/** The claim of a failure for which a fop has no rule of its own. */
export function defaultFailure(args: object, errno: number): Claim | undefined {
  return 'loc' in args ? stale(errno, outdated(args.loc as Loc)) : undefined
}

function attributes({ call, cells }: Context, stat: Iatt): Claim[] {
  if (!stat.isEmpty) {
    const size = stat.isRegular ? ` size ${stat.size / cells.bytes} links ${stat.nlink}` : ''
    call.text += ` = ${idOf(stat.gfid)} mode ${(stat.mode & 0o7777).toString(8)} owner ${ownerOf(stat)}${size}`
  }
  return attributeClaims(stat, cells)
}

type Cause = (view: View) => boolean

/** ENOENT and ESTALE claim that the client's knowledge is outdated in one of these ways. */
function stale(errno: number, ...causes: Cause[]): Claim | undefined {
  if (errno !== Errno.ENOENT && errno !== Errno.ESTALE) return undefined
  const refute = (view: View): string | undefined =>
    causes.some(cause => cause(view))
      ? undefined
      : 'nothing that it names has been removed or replaced'
  return { guarantee: 'errno', before: true, absence: 'listing', refute }
}

function parentOf({ pargfid }: Loc): Cause {
  return view => isDeleted(view, idOf(pargfid))
}

function outdated(loc: Loc): Cause {
  const id = loc.inode.linked ? idOf(loc.inode.gfid) : undefined
  if (loc.name === '') return view => isDeleted(view, id ?? idOf(loc.gfid))
  const entry = entryOf(loc)
  return view => parentOf(loc)(view) || !view.mustBe(entry, id ?? EMPTY)
}

function wasFree(loc: Loc): Claim {
  return { ...precondition(is('entries', entryOf(loc), EMPTY)), absence: 'lookup' }
}

function wasEmpty({ inode }: Loc): Claim {
  return precondition(hasOnly(idOf(inode.gfid), new Set()))
}

function wasNotEmpty(loc: Loc): Claim {
  return ifCurrent(loc, { ...hasEntries(idOf(loc.inode.gfid)), before: true })
}

/** The bricks act on the name, which may lead to another directory by now. */
function ifCurrent(loc: Loc, claim: Claim): Claim {
  return { ...claim, refute: view => (outdated(loc)(view) ? undefined : claim.refute(view)) }
}

/** `a@0 a@1 -` becomes `a*2 -`. */
function runsOf(labels: readonly string[]): string {
  const runs: [string, number][] = []
  for (const label of labels.map(each => each.split('@')[0] as string)) {
    const last = runs.at(-1)
    if (last?.[0] === label) last[1] += 1
    else runs.push([label, 1])
  }
  return runs.map(([label, count]) => (count === 1 ? label : `${label}*${count}`)).join(' ')
}
