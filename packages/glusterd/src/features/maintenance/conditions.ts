/** Collects the condition of a volume's bricks from all servers. */

import { DAEMONS, type OutageObstacle } from '@ashlar/contract'
import { PARTNER_PROCESS } from '@ashlar/formats'
import { CHECK_PROCESS, REBALANCE_PROCESS } from '@ashlar/host'
import { inMaintenance } from '../../model/definition/maintenance.ts'
import { canHeal } from '../../model/volume/healing.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { HealCommands } from '../heal/commands.ts'
import { CommandContext } from '../shared/command-context.ts'
import { isActive, volumeJob } from '../shared/jobs.ts'
import { volumeProcesses } from '../shared/status.ts'
import type { BrickCondition } from './outage.ts'

/** The pool's own clients come and go. Only a brick of GlusterFS or of 0.5.0 lists its partner. */
const INTERNAL_CLIENTS: ReadonlySet<string> = new Set([
  DAEMONS.selfHeal.process,
  'glfsheal',
  REBALANCE_PROCESS,
  CHECK_PROCESS,
  PARTNER_PROCESS,
])

/** In the order of the volume's bricks. No set can rely on a brick whose state cannot be read. */
export async function brickConditions(
  context: CommandContext,
  heal: HealCommands,
  volume: Volume,
): Promise<BrickCondition[]> {
  const { bricks, warnings = [] } = await volumeProcesses(context, volume, { detail: 'clients' })
  const anyUp = bricks.some(({ online }) => online)
  const indices =
    canHeal(volume) && anyUp ? (await heal.info(volume.name, false)).bricks : undefined
  return volume.bricks.map((brick, n) => {
    const { online = false, clients } = bricks[n] ?? {}
    const index = indices?.find(({ host, path }) => host === brick.hostname && path === brick.path)
    const entries = index?.entries ?? []
    const resting = inMaintenance(context.pool.state.definition, brick.peer)
    return {
      brick,
      up:
        online &&
        clients !== undefined &&
        !resting &&
        (indices === undefined || index?.connected === true),
      unknown: !resting && (online || warnings.length > 0),
      pending: entries.length,
      splitBrain: entries.some(({ state }) => state === 'split-brain'),
      clients: clients?.filter(({ name }) => !INTERNAL_CLIENTS.has(name)).length ?? 0,
    }
  })
}

/** A migration would fail on some files, and a brick move would begin again. */
export async function jobObstacle(
  context: CommandContext,
  volume: Volume,
): Promise<OutageObstacle | undefined> {
  const job = await volumeJob(context, volume)
  if (job === undefined || !(isActive(job) || job.kind === 'replace-brick')) return undefined
  return {
    volume: volume.name,
    reason: `Volume ${volume.name}: a ${job.kind} job is under way.`,
    temporary: false,
  }
}
