/** Compares `heal info` with the blame that the bricks have on their disks. */

import { gfidText } from '@ashlar/core'
import type { SimulatedCluster } from './cluster.ts'
import type { Stage } from './stage.ts'
import { blamingObjects, pendingHeals } from './stored.ts'

/** The self-heal daemon may be paused, or be killed before its reply. */
const REPLY_MS_MAX = 1000
const POLL_MS = 20

export async function healInfo(
  cluster: SimulatedCluster,
): Promise<{ readonly gfid: string; readonly path: string | undefined }[]> {
  const infos = await Promise.all(cluster.healers.map(healer => healer.info()))
  return infos
    .flat()
    .flatMap(({ entries }) => ('ok' in entries ? [] : entries))
    .map(({ gfid, path }) => ({ gfid: gfidText(gfid), path }))
}

/** Call while one replica is down, and no other fault is active. No heal can clear its blame then. */
export async function checkHealInfo(stage: Stage): Promise<void> {
  const { cluster, history } = stage
  const up = cluster.bricks.filter(brick => brick.up)
  if (
    !cluster.healer.up ||
    !up.every(each => cluster.reaches(cluster.healer, cluster.bricks.indexOf(each)))
  )
    return
  const indexed = (): Set<string> =>
    new Set(
      up.flatMap(brick => blamingObjects(brick).filter(gfid => pendingHeals(brick).includes(gfid))),
    )
  const before = indexed()
  let listed: string[] | undefined
  void healInfo(cluster).then(entries => (listed = entries.map(({ gfid }) => gfid)))
  await stage.until(() => listed !== undefined, REPLY_MS_MAX, POLL_MS)
  for (const gfid of indexed()) {
    if (!before.has(gfid) || listed?.includes(gfid) !== false) continue
    const text = `${gfid} blames a replica, and is not listed`
    stage.findings.push({
      guarantee: 'heal-info',
      text,
      at: history.now(),
      subjects: [gfid.slice(-8)],
    })
  }
}
