/** Keeps an empty brick from passing for a good member of its set while the others are down. */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Env } from '@ashlar/core'
import { beginRefill, markForEmptyBricks } from '@ashlar/brick'
import { type Brick, setWidth, type Volume } from '../../model/volume/volume.ts'
import { createHandles } from '../../system/brick-directory.ts'
import { newJobId } from '../../system/job-id.ts'
import { hasId } from './place.ts'

/**
 * Call before a start. A brick that joins a set (`joins`), or whose directory was wiped without a
 * command, gets a pending heal of its root. No other brick knows of the second case.
 */
export async function markIfEmpty(
  env: Env,
  volume: Volume,
  brick: Brick,
  joins: boolean,
): Promise<void> {
  const { id, hostname: host, path } = brick
  // A claim creates `.glusterfs`, and the first start creates the root's handle.
  const evidence = joins ? '.glusterfs/00' : '.glusterfs'
  if (setWidth(volume) === 1 || existsSync(join(path, evidence)) || !hasId(brick, volume.id)) return
  if (!joins) env.log.warning('a brick has lost its contents, and is healed from its set', { path })
  createHandles({ host, path })
  beginRefill(path, newJobId(env))
  await markForEmptyBricks(
    env,
    path,
    volume.kind === 'disperse' ? { kind: 'disperse' } : { kind: 'replicate', children: [id] },
  )
}
