/**
 * Finds an inode's path on one brick. Until it is healed, the path may differ from the other
 * bricks'.
 */

import {
  type Ctx,
  decodeName,
  Dict,
  entryLoc,
  Errno,
  failure,
  type Failure,
  type Gfid,
  GFID_TO_PATH,
  type Inode,
  inodeLoc,
  isBrickEntry,
  parseGfid,
  ROOT_GFID,
  S_IFDIR,
  type Subvolume,
} from '@ashlar/core'

const PATHINFO = 'trusted.glusterfs.pathinfo'
/** One xattr for each hard link of a file, with the value `<parent gfid>/<name>`. */
const RECORD_PREFIX = 'trusted.gfid2path.'
const GFID_LENGTH = 36

/** The components of the inode's path on the brick; undefined if the brick does not report one. */
export async function namesOn(
  child: Subvolume,
  ctx: Ctx,
  inode: Inode,
): Promise<readonly string[] | undefined> {
  const loc = inodeLoc(inode)
  const info = await child.getxattr(ctx, { loc, name: PATHINFO })
  const names = info.ok ? pathOnBrick(info.dict.getString(PATHINFO) ?? '') : undefined
  if (names !== undefined) return names
  // For a loc with only a gfid, GlusterFS's pathinfo returns the gfid handle, not the path.
  const xdata = new Dict().setInt(`${RECORD_PREFIX}*`, 0)
  const found = await child.lookup(ctx, { loc, xdata })
  if (!found.ok) return undefined
  if (!found.stat.isDirectory) return recordedNames(child, ctx, inode, found.xdata)
  return directoryNames(child, ctx, inode)
}

/** The same for a directory. `child` may also be a cluster translator. */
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

/** Resolves the path `names`, which must lead to `inode`, to its last entry. EIO if it is empty. */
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
 * The same for a file, from its gfid2path xattrs. A GlusterFS brick must not be asked to resolve
 * them: a rename over one of several hard links leaves a stale xattr, and the brick crashes if that
 * parent has been deleted (posix_get_gfid2path).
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
    using parent = table.ref(table.link(table.create(), { gfid, type: S_IFDIR }))
    const there = await child.lookup(ctx, { loc: entryLoc(parent, name, table.create()) })
    if (!there.ok || there.stat.gfid !== file.gfid) continue
    const names = await namesOn(child, ctx, parent)
    if (names !== undefined) return [...names, name]
  }
  return undefined
}

/** The path components below the brick's root in `<POSIX(/brick):host:/brick/a/b>`. */
function pathOnBrick(pathinfo: string): string[] | undefined {
  const match = /<POSIX\((?<root>[^)]*)\):[^:>]*:(?<path>.*)>/.exec(pathinfo)
  const { root, path } = match?.groups ?? {}
  if (root === undefined || path === undefined || !path.startsWith(root)) return undefined
  const names = path
    .slice(root.length)
    .split('/')
    .filter(name => name !== '')
  return isBrickEntry(ROOT_GFID, names[0] ?? '') ? undefined : names
}

/**
 * True if `inner` is a descendant of `outer` on the brick, so that `outer` cannot be renamed into
 * it. A GlusterFS brick must not even get that rename: it removes the directory's gfid handle first
 * (posix_rename), after which a heal does not find the gfid and creates a duplicate.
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
