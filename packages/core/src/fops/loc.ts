/**
 * Loc: where a fop acts. Identity is the gfid; a name is only a name inside a parent.
 * Source: libglusterfs/src/glusterfs/xlator.h (`loc_t`).
 */

import { NULL_GFID, type Gfid } from '../base/gfid.ts'
import type { Inode } from './inode.ts'

/**
 * `gfid` identifies the object (NULL_GFID if only its name is known); `pargfid` and `name` identify
 * the entry (`name` is '' for a fop on the inode alone). `inode` and `parent` are set if the inode
 * table has them. On a brick, an entry that has not been looked up has a provisional inode, so
 * store state on `inodes.obtain(reply.stat.gfid)`. `path` is only for logs and layouts, and may
 * start with `<gfid:…>`.
 */
export interface Loc {
  readonly gfid: Gfid
  readonly pargfid: Gfid
  readonly name: string
  readonly path: string
  readonly inode: Inode
  readonly parent: Inode | undefined
}

/** A loc that names an inode alone. */
export function inodeLoc(inode: Inode): Loc {
  return {
    gfid: inode.gfid,
    pargfid: NULL_GFID,
    name: '',
    path: inode.path(),
    inode,
    parent: undefined,
  }
}

/** The loc of entry `name` in `parent`. `inode` is the known object, or a new inode. */
export function entryLoc(parent: Inode, name: string, inode: Inode): Loc {
  const directory = parent.path()
  return {
    gfid: inode.gfid,
    pargfid: parent.gfid,
    name,
    path: directory === '/' ? `/${name}` : `${directory}/${name}`,
    inode,
    parent,
  }
}
