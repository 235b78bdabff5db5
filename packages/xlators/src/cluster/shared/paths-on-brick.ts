/** Finds an inode's path on one brick. Until it is healed, the path may differ from the other bricks'. */

import {
  type Ctx,
  decodeName,
  Dict,
  entryLoc,
  Errno,
  failure,
  type Failure,
  type Gfid,
  type Inode,
  inodeLoc,
  parseGfid,
  ROOT_GFID,
  S_IFDIR,
  type Subvolume,
} from '@ashlar/core'

const PATHINFO = 'trusted.glusterfs.pathinfo'
const GFID_TO_PATH = 'glusterfs.gfidtopath'
/** A name of the file that has it, as `<gfid of the directory>/<name>`. */
const RECORD_PREFIX = 'trusted.gfid2path.'
const GFID_LENGTH = 36

/** Names that lead from a brick's root to the inode, as the brick has it; undefined: it does not tell. */
export async function namesOn(
  child: Subvolume,
  ctx: Ctx,
  inode: Inode,
): Promise<readonly string[] | undefined> {
  const loc = inodeLoc(inode)
  const info = await child.getxattr(ctx, { loc, name: PATHINFO })
  const names = info.ok ? pathOnBrick(info.dict.getString(PATHINFO) ?? '') : undefined
  if (names !== undefined) return names
  // To who knows only a gfid GlusterFS's pathinfo names the handle.
  const xdata = new Dict().setInt(`${RECORD_PREFIX}*`, 0)
  const found = await child.lookup(ctx, { loc, xdata })
  if (!found.ok) return undefined
  if (!found.stat.isDirectory) return recordedNames(child, ctx, inode, found.xdata)
  return directoryNames(child, ctx, inode)
}

/** The same of a directory, which may be asked of a whole set of bricks. */
export async function directoryNames(
  child: Subvolume,
  ctx: Ctx,
  directory: Inode,
): Promise<readonly string[] | undefined> {
  if (directory.isRoot) return []
  const named = await child.getxattr(ctx, { loc: inodeLoc(directory), name: GFID_TO_PATH })
  const path = named.ok ? named.dict.getString(GFID_TO_PATH) : undefined
  return path === undefined || path === '' ? undefined : path.split('/').slice(1)
}

/** A name in a directory. */
export interface Place {
  readonly parent: Gfid
  readonly name: string
}

/** Walks down `names` to the last, which must be that of `inode`. EIO: the brick did not tell any. */
export async function placeByNames(
  child: Subvolume,
  ctx: Ctx,
  inode: Inode,
  names: readonly string[] = [],
): Promise<Place | Failure> {
  const { table } = inode
  let parent: Gfid = ROOT_GFID
  for (const [depth, name] of names.entries()) {
    const directory = table.ref(table.link(table.create(), { gfid: parent, type: S_IFDIR }))
    const found = await child.lookup(ctx, { loc: entryLoc(directory, name, table.create()) })
    table.unref(directory)
    if (!found.ok) return found
    if (depth === names.length - 1)
      return found.stat.gfid === inode.gfid ? { parent, name } : failure(Errno.ESTALE)
    parent = found.stat.gfid
  }
  return failure(Errno.EIO)
}

/**
 * The same of a file, by the records of its names. GlusterFS's brick must not be asked to make paths of them: a
 * rename over one of several names leaves its record, and if that one's directory is gone the brick dies of it
 * (posix_get_gfid2path).
 */
async function recordedNames(
  child: Subvolume,
  ctx: Ctx,
  file: Inode,
  records: Dict | undefined,
): Promise<readonly string[] | undefined> {
  const { table } = file
  for (const key of records?.keys() ?? []) {
    const record = key.startsWith(RECORD_PREFIX) ? records?.getBytes(key) : undefined
    const gfid = parseGfid(record?.latin1Slice(0, GFID_LENGTH) ?? '')
    if (record === undefined || gfid === undefined) continue
    const name = decodeName(record.subarray(GFID_LENGTH + 1))
    const parent = table.ref(table.link(table.create(), { gfid, type: S_IFDIR }))
    try {
      const there = await child.lookup(ctx, { loc: entryLoc(parent, name, table.create()) })
      if (!there.ok || there.stat.gfid !== file.gfid) continue
      const names = await namesOn(child, ctx, parent)
      if (names !== undefined) return [...names, name]
    } finally {
      table.unref(parent)
    }
  }
  return undefined
}

/** Names from the brick's root, of `<POSIX(/brick):host:/brick/a/b>`. */
function pathOnBrick(pathinfo: string): string[] | undefined {
  const match = /<POSIX\((?<root>[^)]*)\):[^:>]*:(?<path>.*)>/.exec(pathinfo)
  const { root, path } = match?.groups ?? {}
  if (root === undefined || path === undefined || !path.startsWith(root)) return undefined
  const names = path
    .slice(root.length)
    .split('/')
    .filter(name => name !== '')
  return names[0] === '.glusterfs' ? undefined : names
}

/**
 * On the brick `inner` lies somewhere in `outer`, which thus cannot be moved there. GlusterFS's brick must not
 * even be asked to: it gives up the gfid handle of the directory first (posix_rename), and whoever looks for it
 * by its gfid afterwards finds nothing and makes it anew.
 */
export async function isWithin(
  child: Subvolume,
  ctx: Ctx,
  inner: Inode,
  outer: Inode,
): Promise<boolean> {
  if (inner.isRoot) return false
  const [around, path] = await Promise.all([namesOn(child, ctx, outer), namesOn(child, ctx, inner)])
  return around !== undefined && path !== undefined && around.every((name, i) => path[i] === name)
}
