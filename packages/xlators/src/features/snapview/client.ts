/**
 * features/snapview-client: sends the fops on the entry point (`.snaps`) and below it to its second
 * child, the snapshot daemon, and all others unchanged to its first. Events and failures of the daemon
 * never reach the live volume's users. Facts: xlators/features/snapview-client/src/snapview-client.c.
 */

import {
  callFop,
  type Ctx,
  defineOptions,
  defineXlator,
  Dict,
  type DirentPlus,
  direntType,
  EMPTY_IATT,
  entryLoc,
  Errno,
  failure,
  type Fd,
  FOP_NAMES,
  type FopArgs,
  gfidInode,
  type Inode,
  inodeLoc,
  isSnapshotGfid,
  type Loc,
  MODIFYING_FOPS,
  OpenFlag,
  type PlainFop,
  type Reply,
  runSteps,
  S_IFDIR,
  type Subvolume,
  type Timer,
  type Xlator,
  type XlatorSelf,
  type Fops,
} from '@ashlar/core'
import { entryPointGfid } from './nodes.ts'

const options = defineOptions({
  'snapshot-directory': {
    kind: 'string',
    default: '.snaps',
    doc: 'Name of the directory that leads to the snapshots.',
  },
  'show-snapshot-directory': {
    kind: 'bool',
    default: 'off',
    doc: 'List the snapshot directory in the root of a mount.',
  },
})

/** How long after the start of the graph a request waits for the first connection to the daemon. */
const CONNECT_MS_MAX = 5000
/** The offset after the listed entry point, which comes first. No brick is likely to use it. */
const AFTER_ENTRY_POINT = 0x7fff_fff0_0000_0001n
/** In the xdata of a lookup: the parent is a live directory. GlusterFS's daemon needs it. */
const ENTRY_POINT_KEY = 'entry-point'
const X_OK = 1
const READ_ONLY = failure(Errno.EROFS)

/** The members by which the arguments of any fop name its objects. */
interface Subjects {
  readonly loc?: Loc
  readonly fd?: Fd
  readonly oldloc?: Loc
  readonly newloc?: Loc
  readonly source?: Fd
  readonly target?: Fd | string
}
type AnyFop = (ctx: Ctx, args: Subjects) => Promise<Reply<PlainFop>>
type Page = Reply<'readdir'>

function create(self: XlatorSelf<typeof options>): Xlator {
  const [live, snapd] = self.children as [Subvolume, Subvolume]
  if (self.children.length !== 2) throw new Error(`${self.type} needs two subvolumes`)
  /** GlusterFS's daemon gives out ordinary gfids, so its inodes are marked. */
  const marked = self.contextKey<true>()
  let timer: Timer | undefined
  const { promise: firstConnection, resolve: endWait } = Promise.withResolvers<void>()

  const isVirtual = (inode: Inode): boolean =>
    isSnapshotGfid(inode.gfid) || marked.get(inode) === true

  function isVirtualLoc({ name, parent, inode, gfid }: Loc): boolean {
    if (name !== '')
      return (
        name === self.options['snapshot-directory'] || (parent !== undefined && isVirtual(parent))
      )
    // An inode from a listing has had no lookup of its own.
    const above = inode.firstDentry?.parent
    return isSnapshotGfid(gfid) || isVirtual(inode) || (above !== undefined && isVirtual(above))
  }

  function concernsSnapshots({ loc, fd, oldloc, newloc, source, target }: Subjects): boolean {
    if (loc !== undefined) return isVirtualLoc(loc)
    if (fd !== undefined) return isVirtual(fd.inode)
    if (oldloc !== undefined) return isVirtualLoc(oldloc) || isVirtualLoc(newloc as Loc)
    return source !== undefined && (isVirtual(source.inode) || isVirtual((target as Fd).inode))
  }

  async function lookUp(ctx: Ctx, { loc, xdata }: FopArgs['lookup']): Promise<Reply<'lookup'>> {
    const { parent } = loc
    const enters = loc.name !== '' && parent !== undefined && !isVirtual(parent)
    const keys = enters ? (xdata?.clone() ?? new Dict()).setString(ENTRY_POINT_KEY, 'true') : xdata
    const [reply, search] = await Promise.all([
      snapd.lookup(ctx, { loc, xdata: keys }),
      // The daemon does not know the live directory's permissions.
      enters && ctx.uid !== 0 ? live.access(ctx, { loc: inodeLoc(parent), mask: X_OK }) : undefined,
    ])
    if (search?.ok === false && search.errno === Errno.EACCES) return search
    const inode = reply.ok ? (self.inodes.find(reply.stat.gfid) ?? loc.inode) : undefined
    if (reply.ok && inode !== undefined && (!inode.linked || inode.gfid === reply.stat.gfid))
      marked.set(inode, true)
    return reply
  }

  /** A daemon that has restarted knows no gfid. Returns true if it has learned the inode's again. */
  async function reintroduce(ctx: Ctx, inode: Inode): Promise<boolean> {
    const dentry = inode.firstDentry
    if (dentry === undefined || !isVirtual(inode)) return false
    const reply = await toSnapd('lookup', ctx, { loc: entryLoc(dentry.parent, dentry.name, inode) })
    return reply.ok && (reply as Extract<Reply<'lookup'>, { ok: true }>).stat.gfid === inode.gfid
  }

  async function toSnapd(fop: PlainFop, ctx: Ctx, args: Subjects): Promise<Reply<PlainFop>> {
    const { loc } = args
    const send = (): Promise<Reply<PlainFop>> =>
      fop === 'lookup'
        ? lookUp(ctx, args as FopArgs['lookup'])
        : callFop(snapd, fop, ctx, args as never)
    await firstConnection
    const reply = await send()
    if (reply.ok || reply.errno !== Errno.ESTALE || loc === undefined) return reply
    const subject = fop === 'lookup' && loc.name !== '' ? loc.parent : loc.inode
    return subject !== undefined && (await reintroduce(ctx, subject)) ? send() : reply
  }

  function onSnapshots(fop: PlainFop): AnyFop {
    if (fop === 'statfs') return ctx => live.statfs(ctx, { loc: inodeLoc(self.inodes.root) })
    // After EXDEV the caller reads and writes instead.
    if (fop === 'copy_file_range')
      return async (_, { target }) =>
        isVirtual((target as Fd).inode) ? READ_ONLY : failure(Errno.EXDEV)
    if (MODIFYING_FOPS.has(fop)) return async () => READ_ONLY
    return async (ctx, args) => {
      const flags = fop === 'open' ? (args as FopArgs['open']).flags : 0
      if ((flags & (OpenFlag.ACCMODE | OpenFlag.TRUNC)) !== 0) return READ_ONLY
      return toSnapd(fop, ctx, args)
    }
  }

  /** Leaves out a real entry that has the entry point's name, and lists the entry point if asked to. */
  function listLive(
    fop: 'readdir' | 'readdirp',
    ctx: Ctx,
    args: FopArgs['readdir'],
  ): Promise<Page> {
    const name = self.options['snapshot-directory']
    const { gfid, isRoot } = args.fd.inode
    if (args.offset === 0n && isRoot && self.options['show-snapshot-directory']) {
      const ino = gfidInode(entryPointGfid(gfid))
      const entry: DirentPlus = {
        name,
        ino,
        offset: AFTER_ENTRY_POINT,
        type: direntType(S_IFDIR),
        stat: EMPTY_IATT,
      }
      return Promise.resolve({ ok: true, entries: [entry], eof: false })
    }
    const asked = args.offset === AFTER_ENTRY_POINT ? { ...args, offset: 0n } : args
    return live[fop](ctx, asked).then((page: Page) => {
      const hidden = page.ok ? page.entries.find(entry => entry.name === name) : undefined
      if (!page.ok || hidden === undefined) return page
      // An empty page would end the listing.
      if (page.entries.length === 1 && !page.eof)
        return listLive(fop, ctx, { ...args, offset: hidden.offset })
      return { ...page, entries: page.entries.filter(entry => entry !== hidden) }
    })
  }

  const fops: Record<string, AnyFop> = {}
  for (const fop of FOP_NAMES) {
    const virtual = onSnapshots(fop)
    const direct =
      fop === 'readdir' || fop === 'readdirp'
        ? (ctx: Ctx, args: Subjects) => listLive(fop, ctx, args as FopArgs['readdir'])
        : (live[fop] as AnyFop)
    fops[fop] = (ctx, args) => (concernsSnapshots(args) ? virtual(ctx, args) : direct(ctx, args))
  }
  const plain = fops as unknown as Fops
  return {
    ...plain,
    compound: (ctx, args) =>
      args.steps.some(
        step => step.fop.startsWith('readdir') || concernsSnapshots(step.args as Subjects),
      )
        ? runSteps(plain, ctx, args.steps)
        : live.compound(ctx, args),
    capabilities: () => live.capabilities(),
    notify(event, from) {
      if (from.index === live.index) self.notify(event)
      else if (event.kind === 'child-up') endWait()
    },
    start() {
      timer = self.env.clock.after(CONNECT_MS_MAX, endWait)
    },
    stop() {
      timer?.cancel()
      endWait()
    },
  }
}

export const snapviewClient = defineXlator({ type: 'features/snapview-client', options, create })
