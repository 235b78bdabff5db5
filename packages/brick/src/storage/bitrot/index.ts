/**
 * features/bitrot-stub: invalidates signatures before a change, and keeps clients away from marked
 * files. It also hosts the brick's signer, scrubber and inspector (README.md beside this file).
 * Facts: xlators/features/bit-rot/src/stub/bit-rot-stub.c.
 */

import {
  callFop,
  type Ctx,
  defineOptions,
  defineXlator,
  Errno,
  failure,
  type FopArgs,
  type Gfid,
  gfidText,
  haltOnAssertion,
  type Inode,
  NULL_GFID,
  OpenFlag,
  type PlainFop,
  type Reply,
  SpecialPid,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import { HEAL_COMPLETE, inspectionCall, READ_SUSPECT } from '@ashlar/formats'
import { BrickServices } from '../../services.ts'
import { openTree } from '../posix/setup.ts'
import { BitrotControl } from './control.ts'
import { CopyGuard, isCopier } from './copy-guard.ts'
import { BAD_FILE_KEY } from './format.ts'
import { Inspector } from './inspector.ts'
import { openBitrot } from './parts.ts'
import { DAMAGED, readGuard } from './read-guard.ts'

const options = defineOptions({
  bitrot: { kind: 'bool', default: 'off', doc: 'Sign and scrub the files of the brick.' },
  'snapshot-directory': {
    kind: 'string',
    doc: 'The brick, if it is a snapshot that is served read-only.',
  },
})

/** Other processes mark and repair the files of a snapshot, so the marks are read from the disk. */
function createForSnapshot(self: XlatorSelf<typeof options>, directory: string): Xlator {
  const tree = openTree(directory)
  const guards = (): boolean => self.options.bitrot
  const isMarked = (gfid: Gfid): boolean =>
    guards() && typeof tree.xattrs.get(tree.handles.path(gfid), BAD_FILE_KEY) !== 'number'
  return { ...readGuard(self.child, guards, isMarked), stop: () => tree.close() }
}

function create(self: XlatorSelf<typeof options>, { storage }: BrickServices): Xlator {
  const snapshot = self.options['snapshot-directory']
  if (snapshot !== undefined) return createForSnapshot(self, snapshot)
  if (storage === undefined) return {}
  const { child } = self
  const parts = openBitrot(storage)
  const { brick, state, signatures, quarantine } = parts
  const control = new BitrotControl(parts, () => self.options.bitrot)
  const inspector = new Inspector(parts, () => self.options.bitrot)
  const guards = (): boolean => self.options.bitrot && !quarantine.isEmpty
  const isMarked = (gfid: Gfid): boolean => guards() && quarantine.isMarked(gfid)

  const copyGuard = new CopyGuard(parts)
  const guarded = readGuard(child, guards, isMarked)
  const verifies = (ctx: Ctx, { gfid }: Inode): boolean =>
    self.options.bitrot && isCopier(ctx) && !isMarked(gfid)
  storage.hooks.provide('features/bitrot-stub', {
    verify: async gfid => void (self.options.bitrot && (await copyGuard.verify(gfid))),
    isSigned: gfid => self.options.bitrot && copyGuard.isSigned(gfid),
  })

  async function verifiedRead(ctx: Ctx, args: FopArgs['readv']): Promise<Reply<'readv'>> {
    const refusal = await copyGuard.admit(args.fd.inode)
    const waived = refusal?.errno === Errno.EBADMSG && args.xdata?.has(READ_SUSPECT) === true
    return refusal === undefined || waived ? guarded.readv(ctx, args) : refusal
  }

  /**
   * A migration opens all replicas before it locks any data. Verifying them now holds up no client,
   * and keeps the migration from taking the size of a damaged replica.
   */
  function open(ctx: Ctx, args: FopArgs['open']): Promise<Reply<'open'>> {
    const { inode } = args.loc
    if ((args.flags & OpenFlag.TRUNC) !== 0) return change('open', ctx, args, inode)
    if (!verifies(ctx, inode) || ctx.pid !== SpecialPid.DEFRAG) return child.open(ctx, args)
    return copyGuard.admit(inode).then(() => child.open(ctx, args))
  }

  /** Only a heal may write to a marked file. */
  function change<F extends PlainFop>(
    fop: F,
    ctx: Ctx,
    args: FopArgs[F],
    inode: Inode | undefined,
  ): Promise<Reply<F>> {
    if (inode === undefined || !(state.exists || self.options.bitrot))
      return callFop(child, fop, ctx, args)
    if (ctx.pid !== SpecialPid.SELF_HEALD && isMarked(inode.gfid)) return DAMAGED
    return signatures.change(inode, () => callFop(child, fop, ctx, args))
  }

  function ftruncate(ctx: Ctx, args: FopArgs['ftruncate']): Promise<Reply<'ftruncate'>> {
    const { inode } = args.fd
    const empties = args.offset === 0 && isMarked(inode.gfid)
    const pending = change('ftruncate', ctx, args, inode)
    if (!empties) return pending
    return pending.then(reply => {
      if (reply.ok) quarantine.emptied(inode.gfid)
      return reply
    })
  }

  /** Frees a marked file that a heal has rewritten whole. Clients would otherwise count on a copy that they cannot read. */
  function fxattrop(ctx: Ctx, args: FopArgs['fxattrop']): Promise<Reply<'fxattrop'>> {
    const { gfid } = args.fd.inode
    const endsHeal = ctx.pid === SpecialPid.SELF_HEALD && args.xdata?.has(HEAL_COMPLETE) === true
    if (endsHeal && guards() && quarantine.isEmptied(gfid)) {
      try {
        quarantine.release(gfid, true)
        signatures.requestSigning(gfid)
      } catch (error) {
        haltOnAssertion(self.env, error)
        self.env.log.warning('a healed file stays marked', {
          gfid: gfidText(gfid),
          reason: String(error),
        })
        return Promise.resolve(failure(Errno.EIO))
      }
    }
    return child.fxattrop(ctx, args)
  }

  /** The existing file that a create would truncate. */
  function truncatedBy({ loc, flags }: FopArgs['create']): Inode | undefined {
    if ((flags & OpenFlag.TRUNC) === 0 || !(state.exists || self.options.bitrot)) return undefined
    const entry = brick.entry(loc)
    const gfid = typeof entry === 'number' ? NULL_GFID : brick.storedGfid(entry)
    return gfid === NULL_GFID ? undefined : self.inodes.obtain(gfid)
  }

  const reconfigure = (): void => {
    if (!self.options.bitrot) control.disable()
  }
  return {
    control,
    ...guarded,
    readv: (ctx, args) =>
      verifies(ctx, args.fd.inode) ? verifiedRead(ctx, args) : guarded.readv(ctx, args),
    // The empty write of rebalance's read fence must not invalidate the signature.
    writev: (ctx, args) =>
      change('writev', ctx, args, args.data.length === 0 ? undefined : args.fd.inode),
    truncate: (ctx, args) => change('truncate', ctx, args, args.loc.inode),
    ftruncate,
    fxattrop,
    fallocate: (ctx, args) => change('fallocate', ctx, args, args.fd.inode),
    discard: (ctx, args) => change('discard', ctx, args, args.fd.inode),
    zerofill: (ctx, args) => change('zerofill', ctx, args, args.fd.inode),
    create: (ctx, args) => change('create', ctx, args, truncatedBy(args)),
    open,
    copy_file_range: (ctx, args) =>
      isMarked(args.source.inode.gfid)
        ? DAMAGED
        : change('copy_file_range', ctx, args, args.target.inode),
    ipc: (ctx, args) =>
      args.op === inspectionCall.op ? inspector.ipc(args) : child.ipc(ctx, args),
    release: fd => signatures.released(fd),
    start: reconfigure,
    reconfigure,
    stop() {
      inspector.stop()
      copyGuard.stop()
      return control.stop()
    },
  }
}

export const bitrotStub = defineXlator({
  type: 'features/bitrot-stub',
  options,
  services: BrickServices,
  create,
})
