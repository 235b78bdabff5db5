/** Has a brick keep a copy of a replica that a heal is about to destroy, although no blame proves it stale or no better one is left. */

import { Errno, errnoText, type Gfid, gfidText } from '@ashlar/core'
import { inspectBrick } from '../../shared/heal/inspect-brick.ts'
import { type HealJob, type Unhealed, unhealed } from './job.ts'

export async function setAside(
  job: HealJob,
  file: Gfid,
  on: number,
): Promise<'kept' | 'unsupported' | Unhealed> {
  const { set } = job
  if (!set.isAshlar(on)) return 'unsupported'
  const [gfid, brick] = [gfidText(file), job.brick(on)]
  const result = await inspectBrick(set.child(on), 'copyAside', { gfid })
  if ('error' in result) return unhealed(Errno.EIO, `${brick}: ${result.error}`)
  if ('ok' in result)
    return result.errno === Errno.EOPNOTSUPP
      ? 'unsupported'
      : unhealed(result.errno, `${brick} cannot set it aside: ${errnoText(result.errno)}`)
  if (typeof result.value === 'string')
    set.env.log.warning('a replica is set aside', { gfid, brick, kept: result.value })
  return 'kept'
}
