/** A file's link count is metadata, although the locks and changelogs of entry operations are its directories'. */

import type { Dict, Gfid, Iatt } from '@ashlar/core'
import { type ChildMask, first, groupBy, size, SURVIVOR } from '@ashlar/formats'

/** The reason of a heal that leaves a sink outdated. */
export const LINKS_DIFFER = 'the link counts differ: its directories are to be healed first'

/** The files that have lost a link on some brick, and still exist there. */
export function survivorsIn(
  replies: readonly ({ readonly xdata?: Dict | undefined } | undefined)[],
): Gfid[] {
  return [...new Set(replies.flatMap(reply => reply?.xdata?.getGfid(SURVIVOR) ?? []))]
}

/** A directory's count depends on the brick's file system. */
export function linksDiffer(stats: readonly Iatt[]): boolean {
  return stats.some(({ nlink, isDirectory }) => !isDirectory && nlink !== stats[0]?.nlink)
}

/**
 * Those of the current `members` whose link count is most likely right: the most common one, and then the latest.
 * GlusterFS's clients record no missed link, and an entry heal replays a rename as a link and an unlink.
 */
export function withLikeliestLinks(members: ChildMask, statOf: (index: number) => Iatt): ChildMask {
  const [likeliest = members] = groupBy(members, index => statOf(index).nlink).sort(
    (one, other) => {
      const [a, b] = [statOf(first(one)), statOf(first(other))]
      return size(other) - size(one) || b.ctime - a.ctime || b.ctimeNsec - a.ctimeNsec
    },
  )
  return likeliest
}
