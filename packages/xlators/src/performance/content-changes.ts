/**
 * Wraps the fops that modify a file's content, for translators that cache content. Each runs inside
 * `changing`, which must invalidate the cache and store nothing until the fop has completed.
 */

import { type Inode, type Layer, OpenFlag, type Subvolume } from '@ashlar/core'

/** Runs a change of an inode's content. */
export type Changing = <R>(inode: Inode, change: () => Promise<R>) => Promise<R>

export function contentChanges(child: Subvolume, changing: Changing): Layer {
  return ({ open = child.open }) => ({
    open: (ctx, args) =>
      (args.flags & OpenFlag.TRUNC) === 0
        ? open(ctx, args)
        : changing(args.loc.inode, () => open(ctx, args)),
    writev: (ctx, args) => changing(args.fd.inode, () => child.writev(ctx, args)),
    truncate: (ctx, args) => changing(args.loc.inode, () => child.truncate(ctx, args)),
    ftruncate: (ctx, args) => changing(args.fd.inode, () => child.ftruncate(ctx, args)),
    fallocate: (ctx, args) => changing(args.fd.inode, () => child.fallocate(ctx, args)),
    discard: (ctx, args) => changing(args.fd.inode, () => child.discard(ctx, args)),
    zerofill: (ctx, args) => changing(args.fd.inode, () => child.zerofill(ctx, args)),
    copy_file_range: (ctx, args) =>
      changing(args.target.inode, () => child.copy_file_range(ctx, args)),
    // setattr can set the mtime back, which would hide a change of content.
    setattr: (ctx, args) => changing(args.loc.inode, () => child.setattr(ctx, args)),
    fsetattr: (ctx, args) => changing(args.fd.inode, () => child.fsetattr(ctx, args)),
  })
}
