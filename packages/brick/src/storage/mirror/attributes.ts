/** Reads an object's attributes and xattrs on the source, and stores them on the destination. */

import * as sys from '@ashlar/sys'
import { isSymlink, type Located, must, PERMISSION_BITS } from '../disk.ts'
import type { Tree } from '../posix/tree.ts'
import { NAME_RECORD_PREFIX } from '../posix/xattr-space.ts'
import { xattrNamesOf } from '../xattr-names.ts'
import type { Attributes } from './commands.ts'

/** Belongs to the server, not to the file. */
const SELINUX_LABEL = 'security.selinux'

export function readAttributes(tree: Tree, { path, stat }: Located): Attributes {
  const xattrs = xattrNamesOf(tree, path).names.map(name => {
    const value = must(tree.xattrs.get(path, name), `read the xattr ${name} of ${path}`)
    return [name, value.toString('base64')] as const
  })
  const { mode, uid, gid, atime, atimeNsec, mtime, mtimeNsec } = stat
  return { mode, uid, gid, atime, atimeNsec, mtime, mtimeNsec, xattrs }
}

/** The owner comes first, because chown clears set-id bits and file capabilities. The xattr `kept` stays as it is. */
export function writeAttributes(
  tree: Tree,
  { path, stat }: Located,
  wanted: Attributes,
  kept?: string,
): void {
  const { xattrs } = tree
  if (stat.uid !== wanted.uid || stat.gid !== wanted.gid) {
    must(sys.fchownat(sys.AT_FDCWD, path, wanted.uid, wanted.gid), 'set an owner')
  }
  const values = new Map(wanted.xattrs.filter(([name]) => name !== kept))
  for (const name of xattrNamesOf(tree, path).names) {
    if (values.has(name) || name === kept || name === SELINUX_LABEL) continue
    must(xattrs.remove(path, name), `remove the xattr ${name}`)
  }
  for (const [name, value] of values) {
    const result = xattrs.set(path, name, Buffer.from(value, 'base64'), 0)
    // Name records are hints, and ext4 has room for fewer of them than XFS.
    const optional = name === SELINUX_LABEL || name.startsWith(NAME_RECORD_PREFIX)
    if (!optional) must(result, `set the xattr ${name}`)
  }
  if (!isSymlink(stat.mode)) {
    must(sys.fchmodat(sys.AT_FDCWD, path, wanted.mode & PERMISSION_BITS), 'set a mode')
  }
  must(sys.utimensat(sys.AT_FDCWD, path, wanted), 'set times')
}
