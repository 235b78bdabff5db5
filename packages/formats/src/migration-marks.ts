/**
 * The mode bits by which rebalance marks a file on its source subvolume, beside a linkto xattr that
 * names the destination:
 *
 *   copying (phase 1)  sticky and setgid are added; the source is still authoritative
 *   moved   (phase 2)  the mode is exactly 01000; the source is an empty stub, soon unlinked
 *
 * A user can set either mode with chmod, so only the xattr proves a migration.
 * Facts: xlators/cluster/dht/src/dht-rebalance.c.
 */

import { COPYING_BITS, hasLinktoMode, type Iatt, S_IFMT, S_IFREG } from '@ashlar/core'

export type MigrationPhase = 'copying' | 'moved'

/** The phase that the mode suggests, if any. */
export function markedPhase(stat: { readonly mode: number }): MigrationPhase | undefined {
  if (hasLinktoMode(stat)) return 'moved'
  return (stat.mode & (S_IFMT | COPYING_BITS)) === (S_IFREG | COPYING_BITS) ? 'copying' : undefined
}

/** Clears the phase 1 bits of a file that is known to be migrating. */
export function hideMarks(stat: Iatt): void {
  if (markedPhase(stat) === 'copying') stat.mode &= ~COPYING_BITS
}
