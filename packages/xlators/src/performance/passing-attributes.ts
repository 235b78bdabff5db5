/**
 * Observes the replies that carry a file's attributes, for translators that cache content. Once the
 * kernel has seen a new mtime, it caches what it reads until the next one. A translator must
 * therefore never serve content older than attributes that it has passed up (stale read).
 */

import {
  type Fop,
  type Iatt,
  type Inode,
  type InodeTable,
  NULL_GFID,
  type Subvolume,
  type Xlator,
} from '@ashlar/core'

type AttributeFop = 'lookup' | 'stat' | 'fstat' | 'link' | 'rename'

/** Returns fops to assign to a translator. `seen` gets the attributes of each known file. */
export function passingAttributes(
  child: Subvolume,
  inodes: InodeTable,
  seen: (inode: Inode, stat: Iatt) => void,
): Xlator & Required<Pick<Xlator, AttributeFop | 'readdirp'>> {
  const report = (stat: Iatt): void => {
    const inode = stat.isRegular && stat.gfid !== NULL_GFID ? inodes.find(stat.gfid) : undefined
    if (inode !== undefined) seen(inode, stat)
  }
  const observing = <F extends AttributeFop>(fop: Fop<F>): Fop<F> => {
    return async (ctx, args) => {
      const reply = await fop(ctx, args)
      if (reply.ok) report(reply.stat)
      return reply
    }
  }
  return {
    lookup: observing<'lookup'>((ctx, args) => child.lookup(ctx, args)),
    stat: observing<'stat'>((ctx, args) => child.stat(ctx, args)),
    fstat: observing<'fstat'>((ctx, args) => child.fstat(ctx, args)),
    link: observing<'link'>((ctx, args) => child.link(ctx, args)),
    rename: observing<'rename'>((ctx, args) => child.rename(ctx, args)),
    readdirp: async (ctx, args) => {
      const reply = await child.readdirp(ctx, args)
      if (reply.ok) for (const { stat } of reply.entries) report(stat)
      return reply
    },
  }
}
