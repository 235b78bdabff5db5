/**
 * What a client must not do while the volume has subvolumes that its graph lacks. Such a call is
 * refused before it changes anything, or can run twice. Mounts and the library repeat it on the next graph.
 */

import {
  type Ctx,
  Dict,
  Errno,
  type Failure,
  type FopArgs,
  type FopName,
  type Inode,
  inodeLoc,
  isAppend,
  isGone,
  type Layer,
  type Loc,
  refusedUntilNextGraph,
  type Reply,
  type Subvolume,
  UNLINKED_LOOKUP,
  wrapFops,
} from '@ashlar/core'
import { isRefusedAsOutgrown, ONLY_SUBVOLUME, ONLY_SUBVOLUME_FOPS } from '@ashlar/formats'
import { viewDirectory } from './directories/directory-view.ts'
import { acquire } from './locks/held-locks.ts'
import { rangeLookup } from './directories/layout-check.ts'
import { layoutReadLock } from './locks/locks.ts'
import { UNKNOWN_DESTINATION } from './migration/migration-target.ts'
import { type Distribution, internalCtx } from './volume.ts'

/** These run under `withLayout`. A link uses `unlessOutgrown`, because its migration lock must precede that of a layout. */
const UNDER_LAYOUT: readonly FopName[] = ['create', 'mknod', 'symlink', 'mkdir', 'rename', 'unlink']
/** These are checked before they run. */
const GUARDED: readonly FopName[] = [...ONLY_SUBVOLUME_FOPS, 'opendir']

/** These fail with ESTALE if their open file has migrated to an unknown subvolume. */
const ON_OPEN_FILES: readonly FopName[] = [
  'fstat',
  'readv',
  'seek',
  'writev',
  'ftruncate',
  'fallocate',
  'discard',
  'zerofill',
  'fsetattr',
  'fsync',
  'finodelk',
]
/** These can run again if their file is being copied to an unknown subvolume. */
const ON_FILES: readonly FopName[] = [...ON_OPEN_FILES, 'stat', 'open', 'truncate', 'setattr']

const XATTR_CHANGES: readonly FopName[] = ['setxattr', 'fsetxattr', 'removexattr', 'fremovexattr']

type InodeArgs = Partial<Record<'loc' | 'fd', { readonly inode: Inode }>>
type EntryArgs = Partial<Record<'loc' | 'oldloc' | 'newloc', Loc>>

export function whileOutgrown(volume: Distribution): Layer {
  return inner => ({
    ...wrapFops<EntryArgs>(inner, GUARDED, (call, fop) => (ctx, args) => {
      if (!volume.isOutgrown) return call(ctx, args)
      const run = async (): Promise<Reply<FopName>> =>
        (await refusal(volume, ctx, fop, args)) ?? call(ctx, args)
      const parent = (args.newloc ?? args.loc)?.parent
      const needsLock = volume.single && parent !== undefined && UNDER_LAYOUT.includes(fop)
      return needsLock ? withLayout(volume, ctx, parent, run) : run()
    }),
    ...wrapFops<InodeArgs>(inner, XATTR_CHANGES, call => (ctx, args) => {
      // A new subvolume would keep the old value, such as an ACL, and no heal would notice.
      const isRefused =
        volume.isOutgrown && ctx.pid >= 0 && (args.loc ?? args.fd)?.inode.isDirectory === true
      return isRefused ? Promise.resolve(refusedUntilNextGraph()) : call(ctx, args)
    }),
    ...wrapFops<FopArgs['lookup']>(inner, ['lookup'], call => async (ctx, args) => {
      const reply = await call(ctx, args)
      // An unknown subvolume may have the file. The caller would give it up, or delete its shards.
      if (
        volume.isOutgrown &&
        !reply.ok &&
        isGone(reply) &&
        args.xdata?.has(UNLINKED_LOOKUP) === true
      )
        return refusedUntilNextGraph()
      // A linkto file that leads to an unknown subvolume causes ENOTCONN.
      const isMissing =
        !reply.ok && (reply.errno === Errno.ENOENT || reply.errno === Errno.ENOTCONN)
      return isMissing && volume.isOutgrown ? checked(volume, ctx, args.loc.parent, reply) : reply
    }),
    ...wrapFops(inner, ON_FILES, (call, fop) => (ctx, args) => {
      // The migration may have copied an append already.
      if (!volume.isOutgrown || (fop === 'writev' && isAppend(args as FopArgs['writev'])))
        return call(ctx, args)
      return call(ctx, args).then(reply => {
        if (reply.ok) return reply
        const hasLeft = reply.errno === Errno.ESTALE && ON_OPEN_FILES.includes(fop)
        return hasLeft || reply === UNKNOWN_DESTINATION ? refusedUntilNextGraph(reply.errno) : reply
      })
    }),
    ...wrapFops<FopArgs['readdir']>(inner, ['readdir', 'readdirp'], call => async (ctx, args) => {
      const reply = await call(ctx, args)
      return reply.ok && volume.isOutgrown ? checked(volume, ctx, args.fd.inode, reply) : reply
    }),
  })
}

/**
 * A call can begin before the first add-brick, and reach the bricks after its directory has got a new layout. Only
 * they can refuse it then, so each request that changes a name tells them that this graph has one subvolume.
 */
export function declaringOnlySubvolume(volume: Distribution): Layer {
  const fops: readonly FopName[] = volume.single ? ONLY_SUBVOLUME_FOPS : []
  return inner =>
    wrapFops<{ xdata?: Dict | undefined }>(inner, fops, call => async (ctx, args) => {
      const { growth } = volume.self.graph
      const xdata = (args.xdata?.clone() ?? new Dict()).setUint(ONLY_SUBVOLUME, growth)
      const reply = await call(ctx, { ...args, xdata })
      const isRefused = !reply.ok && volume.isOutgrown && isRefusedAsOutgrown(reply)
      return isRefused ? refusedUntilNextGraph() : reply
    })
}

/**
 * Keeps the directory's layout from changing during `run`, which GlusterFS's bricks do not verify.
 * An entry that followed the change would be hidden, and another client could create its name on
 * a new subvolume.
 */
async function withLayout<R>(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode,
  run: () => Promise<R>,
): Promise<R | Failure> {
  const request = layoutReadLock(volume.children[0] as Subvolume, inodeLoc(directory))
  const locks = await acquire(volume, ctx, [request])
  return locks.ok ? run().finally(() => locks.release()) : locks
}

/** Runs `add`, which gives the only subvolume a name, unless an unknown subvolume may have that name. */
export function unlessOutgrown<R>(
  volume: Distribution,
  ctx: Ctx,
  { parent }: Loc,
  add: () => Promise<R>,
): Promise<R | Failure> {
  if (!volume.isOutgrown || parent === undefined) return add()
  return withLayout(volume, ctx, parent, async () =>
    (await reachesBeyond(volume, ctx, parent)) ? refusedUntilNextGraph() : add(),
  )
}

async function refusal(
  volume: Distribution,
  ctx: Ctx,
  fop: FopName,
  { loc, oldloc, newloc }: EntryArgs,
): Promise<Failure | undefined> {
  // The directory would come back from the new subvolumes.
  if (fop === 'rmdir' || (fop === 'rename' && oldloc?.inode.isDirectory === true))
    return refusedUntilNextGraph()
  const directories =
    fop === 'opendir' ? [loc?.inode] : [loc?.parent, oldloc?.parent, newloc?.parent]
  for (const directory of directories)
    if (await reachesBeyond(volume, ctx, directory)) return refusedUntilNextGraph()
  return undefined
}

/** Returns `reply`, unless entries of the directory may be missing from it. */
async function checked(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode | undefined,
  reply: Reply<FopName>,
): Promise<Reply<FopName>> {
  return (await reachesBeyond(volume, ctx, directory)) ? refusedUntilNextGraph() : reply
}

/** True if an unknown subvolume may have files of the directory: its range is a hole to this graph. */
async function reachesBeyond(
  volume: Distribution,
  ctx: Ctx,
  directory: Inode | undefined,
): Promise<boolean> {
  if (directory === undefined) return false
  const { args } = rangeLookup(volume, directory)
  const answers = await Promise.all(
    volume.children.map(async child => ({
      child,
      reply: await child.lookup(internalCtx(ctx), args),
    })),
  )
  const { holes, noLayout, missing } = viewDirectory(
    volume,
    answers,
    directory.gfid,
  ).layout.anomalies()
  // The root of a volume with one subvolume has no layout, and a removed directory has none.
  return holes > 0 && noLayout + missing < volume.children.length
}
