/**
 * Observes the replies that carry a file's attributes, for translators that cache content. Once the
 * kernel has seen a new mtime, it caches what it reads until the next one. A translator must
 * therefore never serve content older than attributes that it has passed up (stale read).
 */

import {
  type Fop,
  type Iatt,
  type Inode,
  type Layer,
  NULL_GFID,
  type XlatorSelf,
} from '@ashlar/core'

type AttributeFop = 'lookup' | 'stat' | 'fstat' | 'link' | 'rename'

/** `seen` gets the attributes of each known file. */
export function passingAttributes(
  { child, inodes }: Pick<XlatorSelf, 'child' | 'inodes'>,
  seen: (inode: Inode, stat: Iatt) => void,
): Layer {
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
  return inner => {
    const below = { ...child, ...inner }
    return {
      lookup: observing<'lookup'>(below.lookup),
      stat: observing<'stat'>(below.stat),
      fstat: observing<'fstat'>(below.fstat),
      link: observing<'link'>(below.link),
      rename: observing<'rename'>(below.rename),
      readdirp: async (ctx, args) => {
        const reply = await below.readdirp(ctx, args)
        if (reply.ok) for (const { stat } of reply.entries) report(stat)
        return reply
      },
    }
  }
}
