/** The layer of a heal index that feeds `FileRecords` from fops, and serves them to healers. */

import {
  type Change,
  changesOf,
  claimsToHeal,
  type Ctx,
  type Dict,
  Errno,
  type Failure,
  failure,
  type FopArgs,
  type Fops,
  type Gfid,
  type Inode,
  type InodeTable,
  isOutcomeUnknown,
  LOCK_CLEAN,
  mayLoseData,
  parseGfid,
  type Reply,
  SetAttr,
  SpecialPid,
  targetOf,
  wrapFops,
  Xattrop,
  type Xlator,
} from '@ashlar/core'
import { changedRangesCall, decodeState, KEEPS_RECORD, HEAL_COMPLETE } from '@ashlar/formats'
import type { FileRecords } from './file-records.ts'
import type { HealProgress } from './heal-progress.ts'
import type { RecordStore } from './record-store.ts'
import { dataMarksIn, hasDataBlame, type RoleOf } from './stored-file.ts'

/** The fops for which `dataChangeOf` can return a change. */
const DATA_FOPS = [
  'open',
  'writev',
  'truncate',
  'ftruncate',
  'fallocate',
  'discard',
  'zerofill',
  'copy_file_range',
  'setattr',
  'fsetattr',
] as const
type DataFop = (typeof DATA_FOPS)[number]
const XATTR_FOPS = ['setxattr', 'fsetxattr', 'removexattr', 'fremovexattr'] as const
type XattrFop = (typeof XATTR_FOPS)[number]
type XattropArgs = FopArgs['xattrop' | 'fxattrop']

export interface RangesDeps {
  readonly inodes: InodeTable
  readonly store: RecordStore
  readonly files: FileRecords
  readonly progress: HealProgress
  readonly roleOf: RoleOf
  readonly isDispersed: boolean
  readonly isSigned: (gfid: Gfid) => boolean
  readonly hasLostPower: boolean
}

export function rangesLayer(below: Fops, deps: RangesDeps): Xlator {
  const { files } = deps
  return {
    ...followData(below, deps),
    ...followMarks(below, deps),
    ...wrapFops<FopArgs['mknod'], Reply<'mknod'>>(
      below,
      ['create', 'mknod'],
      call => async (ctx, args) => {
        const reply = await call(ctx, args)
        if (!reply.ok || reply.stat.size > 0) return reply
        // The gfid may have been here before, and a create may have truncated an existing file.
        const { gfid } = reply.stat
        files.discard(gfid)
        // The empty sink of a heal must not pass for a new file.
        if (!claimsToHeal(ctx) && gfid === args.xdata?.getGfid('gfid-req'))
          files.admit(deps.inodes.find(gfid) ?? args.loc.inode)
        return reply
      },
    ),
    ipc: (ctx, args) =>
      args.op === changedRangesCall.op ? serve(deps, ctx, args.xdata) : below.ipc(ctx, args),
  }
}

/** A setattr with a size truncates the file. */
function dataChangeOf(fop: DataFop, args: FopArgs[DataFop]): Change | undefined {
  if (!('valid' in args)) return changesOf(fop, args)
  if ((args.valid & SetAttr.SIZE) === 0) return undefined
  const length = Number.POSITIVE_INFINITY
  return { kind: 'data', inode: targetOf(args), offset: args.stat.size, length }
}

function followData(below: Fops, { files, store, isDispersed }: RangesDeps): Xlator {
  /** A disk that fails may have lost more than the changed bytes. */
  function watched<R extends { readonly ok: true } | Failure>(
    inode: Inode,
    call: Promise<R>,
    isLoss: (failed: Failure) => boolean,
  ): Promise<R> {
    if (!files.follows(inode)) return call
    return call.then(reply => {
      if (!reply.ok && isLoss(reply)) files.discard(inode.gfid)
      return reply
    })
  }

  return {
    ...wrapFops<FopArgs[DataFop], Reply<DataFop>>(below, DATA_FOPS, (call, name) => {
      const fop = name as DataFop
      const isLoss = (failed: Failure): boolean => isOutcomeUnknown(fop, failed)
      return (ctx, args) => {
        const change = dataChangeOf(fop, args)
        if (change?.kind !== 'data') return call(ctx, args)
        const { inode, offset, length } = change
        // Disperse removes the mark of a change only if every brick is current. Replicate also does so on a stale one.
        if (isDispersed) files.admit(inode)
        files.changing(inode, offset, length, claimsToHeal(ctx))
        const refused = store.refusal()
        return refused === undefined
          ? watched(inode, call(ctx, args), isLoss)
          : Promise.resolve(refused)
      }
    }),
    fsync: (ctx, args) =>
      watched(args.fd.inode, below.fsync(ctx, args), failed => mayLoseData('fsync', failed)),
  }
}

function followMarks(below: Fops, deps: RangesDeps): Xlator {
  const { files, store, progress, roleOf } = deps
  return {
    async inodelk(ctx, args) {
      const reply = await below.inodelk(ctx, args)
      if (reply.ok && args.xdata?.has(LOCK_CLEAN) === true) files.unmarked(args.loc.inode)
      return reply
    },
    ...wrapFops<XattropArgs, Reply<'xattrop'>>(
      below,
      ['xattrop', 'fxattrop'],
      call => async (ctx, args) => {
        const inode = targetOf(args)
        if (reportsDamage(deps, ctx, args)) {
          files.discard(inode.gfid)
          return store.refusal() ?? call(ctx, args)
        }
        const pins = needsHeal(deps, ctx, args)
        if (pins) files.pin(inode)
        const reply = await call(ctx, args)
        // The file may become clean without a blame that only the arbiter has stored.
        if (!reply.ok) files.discard(inode.gfid)
        // A heal may have ended while the xattrop was queued.
        else if (pins) files.pin(inode)
        else if (claimsToHeal(ctx) && args.xdata?.has(HEAL_COMPLETE) === true) {
          progress.report(inode, undefined)
          files.healed(inode)
        } else if (
          files.follows(inode) &&
          dataMarksIn(args.dict, roleOf).some(amount => amount < 0)
        )
          files.unmarked(inode)
        return reply
      },
    ),
    ...wrapFops<FopArgs[XattrFop]>(below, XATTR_FOPS, (call, fop) => (ctx, args) => {
      const change = changesOf(fop as XattrFop, args)
      const keys =
        'dict' in args
          ? [...args.dict.keys()]
          : change?.kind === 'removed-xattrs'
            ? change.names
            : []
      if (keys.some(key => roleOf(key) !== undefined)) files.discard(targetOf(args).gfid)
      return call(ctx, args)
    }),
  }
}

/**
 * True if the replicas may differ after this xattrop, whatever their changelogs show later. To resolve a split-brain,
 * GlusterFS's clients and administrators clear the loser's changelog before any data is copied.
 */
function needsHeal(
  { isDispersed, roleOf }: RangesDeps,
  ctx: Ctx,
  { dict, xdata }: XattropArgs,
): boolean {
  if (isDispersed) return false
  if (!claimsToHeal(ctx)) return hasDataBlame(dict, roleOf)
  return (
    xdata?.has(HEAL_COMPLETE) !== true && dataMarksIn(dict, roleOf).some(amount => amount !== 0)
  )
}

/** True if the xattrop requests a heal for another reason than a missed change, such as bitrot or a new disk. */
function reportsDamage(
  { isDispersed, roleOf }: RangesDeps,
  ctx: Ctx,
  { op, dict, xdata }: XattropArgs,
): boolean {
  if (!claimsToHeal(ctx) || xdata?.has(KEEPS_RECORD) === true) return false
  if (!isDispersed) return dataMarksIn(dict, roleOf).some(amount => amount > 0)
  const { healing, version } = decodeState(dict)
  return op === Xattrop.GET_AND_SET || (healing && version[0] >= 0)
}

async function serve(
  { inodes, files, progress, isSigned, hasLostPower }: RangesDeps,
  ctx: Ctx,
  xdata: Dict | undefined,
): Promise<Reply<'ipc'>> {
  // protocol/server lets only trusted clients claim a healer's pid.
  if (ctx.pid !== SpecialPid.SELF_HEALD) return failure(Errno.EPERM)
  const request = changedRangesCall.requestIn(xdata)
  const gfid = parseGfid(request?.gfid ?? '')
  if (request === undefined || gfid === undefined) return failure(Errno.EINVAL)
  // The caller has just locked the file, or looked it up.
  const inode = inodes.find(gfid)
  if (inode === undefined) return changedRangesCall.reply({})
  if (request.action === 'progress') {
    progress.report(inode, request.bytesLeft)
    return changedRangesCall.reply({})
  }
  const ranges = request.action === 'read' ? await files.read(inode) : files.peek(inode)
  const record = ranges?.bytes.toString('base64')
  return changedRangesCall.reply({
    record,
    bytesLeft: progress.bytesLeft(inode),
    isSigned: isSigned(gfid),
    hasLostPower,
  })
}
