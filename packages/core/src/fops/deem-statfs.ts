/**
 * Statfs below a quota limit. Such a reply describes the limit on the whole volume, so cluster
 * translators pick one instead of adding them up. Facts: `quota_statfs_cbk`, `dht_statfs_cbk`.
 */

import type { Reply, StatfsReply } from './fops.ts'

/** In a reply's xdata: the figures are those of a limit. */
export const DEEM_STATFS = 'quota-deem-statfs'
/** In a request's xdata: report the disk, whatever the limits. */
export const IGNORE_DEEM_STATFS = 'ignore-deem-statfs'

/** Of the replies that describe a limit, the one with the highest usage. */
export function fullestDeemed(
  replies: readonly (Reply<'statfs'> | undefined)[],
): StatfsReply | undefined {
  const used = ({ statfs }: StatfsReply): number => (statfs.blocks - statfs.bfree) * statfs.frsize
  let fullest: StatfsReply | undefined
  for (const reply of replies) {
    if (reply?.ok !== true || reply.xdata?.getNumber(DEEM_STATFS) !== 1) continue
    if (fullest === undefined || used(reply) > used(fullest)) fullest = reply
  }
  return fullest
}
