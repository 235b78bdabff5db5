/** `volume check`: start, status and stop. */

import { type CheckView, ManagementError } from '@ashlar/contract'
import { jobsOf } from '../../model/definition/definition.ts'
import { inSets } from '../../model/volume/topology.ts'
import { type Brick, brickName, setWidth, type Volume } from '../../model/volume/volume.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { newJobId } from '../../system/job-id.ts'
import { collectProgress, commitJob, requireNoConflict } from '../shared/jobs.ts'
import { volumeProcesses } from '../shared/status.ts'
import { requireStarted } from './bitrot-commands.ts'
import { brickIds, isCheck, type StoredCheck } from './check-job.ts'
import { CHECK_FINDINGS } from './procedures.ts'

const FINDINGS_MS_MAX = 5_000

export function startCheck(
  context: CommandContext,
  name: string,
  repair: boolean,
): Promise<CheckView> {
  return context.change(async () => {
    const volume = context.find(name)
    requireStarted(volume)
    const busy = `A check of volume ${name} is running. See gluster volume check ${name} status.`
    const replaced = await requireNoConflict(context, volume, 'check', busy)
    await requireAllBricks(context, volume)
    const servers = inSets(volume.bricks, setWidth(volume)).map(
      (set, index) => (set[index % set.length] as Brick).peer,
    )
    const job: StoredCheck = {
      id: newJobId(context.pool.env),
      kind: 'check',
      volume: name,
      stopped: false,
      workers: [...new Set(servers)],
      parameters: { repair, servers, bricks: brickIds(volume) },
    }
    await commitJob(context, { volume, replaced, job })
    await context.apply({ volume: name })
    return viewOf(context, volume, job)
  })
}

export function checkStatus(context: CommandContext, name: string): Promise<CheckView> {
  return viewOf(context, context.find(name), checkOf(context, name))
}

export function stopCheck(context: CommandContext, name: string): Promise<CheckView> {
  return context.change(async () => {
    const volume = context.find(name)
    const job = checkOf(context, name)
    const stopped = { ...job, stopped: true }
    await commitJob(context, { volume, replaced: [job], job: stopped })
    await context.apply({ volume: name })
    return viewOf(context, volume, stopped)
  })
}

async function requireAllBricks(context: CommandContext, volume: Volume): Promise<void> {
  const { bricks } = await volumeProcesses(context, volume, {})
  const down = bricks.find(({ online }) => !online)
  if (down === undefined) return
  const brick = brickName({ hostname: down.host, path: down.path })
  throw new ManagementError(
    'HEAL_UNAVAILABLE',
    `Brick ${brick} is offline. A check needs all bricks.`,
  )
}

function checkOf(context: CommandContext, name: string): StoredCheck {
  const job = jobsOf(context.pool.state.definition, name).find(isCheck)
  if (job !== undefined) return job
  throw new ManagementError('JOB_NOT_FOUND', `Volume ${name} has not been checked`)
}

/** The findings are read last, so that those of an ended check are complete. */
async function viewOf(
  context: CommandContext,
  volume: Volume,
  job: StoredCheck,
): Promise<CheckView> {
  const view = await collectProgress(context, volume, job)
  const request = { volume: job.volume, id: job.id }
  const servers = view.servers.map(({ uuid }) => uuid)
  const outcomes = await context.callAll(servers, CHECK_FINDINGS, () => request, FINDINGS_MS_MAX)
  const findings = outcomes.flatMap(({ reply }) => reply?.findings ?? [])
  findings.sort((a, b) => Number(a.path > b.path) - Number(a.path < b.path))
  return { ...view, repair: job.parameters.repair, findings }
}
