/** `volume protect`. Each step is an existing command, so a repetition completes an interrupted run. */

import {
  ManagementError,
  type ProtectPlan,
  type ProtectRequest,
  type ProtectStep,
  quoted,
} from '@ashlar/contract'
import { isSecure } from '../../model/definition/client-access.ts'
import { scheduleOf } from '../../model/definition/snapshot-schedule.ts'
import { brickName, serversOf, type Volume } from '../../model/volume/volume.ts'
import { requireStarted } from '../integrity/bitrot-commands.ts'
import { settingsOf } from '../integrity/bitrot-settings.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { allowanceOf } from '../snapshots/limits.ts'
import { dataBricks } from './assessment.ts'
import type { Invoke } from './invoke.ts'
import { COPYING_BRICKS } from './procedures.ts'

const KEEP = { hourly: 24, daily: 7 } as const
const PROBE_MS_MAX = 30_000

export async function planProtection(
  context: CommandContext,
  name: string,
  { secure }: ProtectRequest,
): Promise<ProtectPlan> {
  const { state, links } = context.pool
  await links.settled()
  const volume = context.find(name)
  requireStarted(volume)
  const steps: ProtectStep[] = []
  const add = (
    step: ProtectStep['name'],
    kept: string | false,
    summary: string,
    cost: string,
  ): void =>
    void steps.push(
      kept === false
        ? { name: step, action: 'change', summary, cost }
        : { name: step, action: 'keep', summary: kept },
    )
  const setting = (key: string): string | false =>
    volume.options.has(key) && `${key} is ${volume.options.get(key)}.`
  // First, so that a refusal because of connected clients leaves the volume unchanged.
  if (secure)
    add(
      'secure',
      isSecure(state.clientAccess, volume) && 'The volume is secure.',
      'Encrypt the traffic, and admit only clients with credentials.',
      "Each client needs a file from 'gluster client create'. Encryption takes CPU time.",
    )
  add(
    'scrub',
    setting('features.bitrot'),
    `Sign files, and scrub them ${settingsOf(volume).frequency}.`,
    'The bricks read all files now and in each scrub, and a file again after it has changed.',
  )
  const scheduled = scheduleOf(state.definition, volume.id) !== undefined
  const obstacle = scheduled ? undefined : await snapshotObstacle(context, volume)
  if (obstacle !== undefined) {
    const summary = `Snapshots are not scheduled: ${obstacle}`
    return {
      volume: name,
      steps: [...steps, { name: 'snapshot-schedule', action: 'omit', summary }],
    }
  }
  // Before the schedule, whose first snapshot is activated only with this option.
  add(
    'snapshot-directory',
    setting('features.uss'),
    'Show the snapshots to users in .snaps.',
    'Two more processes on each server. Users can read old files with the permissions of that time.',
  )
  add(
    'snapshot-schedule',
    scheduled && 'The volume has a snapshot schedule.',
    `Take a snapshot now and every hour, and keep ${KEEP.hourly} hourly and ${KEEP.daily} daily ones.`,
    `Deleted and overwritten data keeps its space for ${KEEP.daily} days. Each snapshot pauses writes briefly, and on XFS takes about 1 KiB for each file.`,
  )
  return { volume: name, steps }
}

async function snapshotObstacle(
  context: CommandContext,
  volume: Volume,
): Promise<string | undefined> {
  const own = `For a schedule of your own: gluster snapshot schedule ${quoted(volume.name)} daily COUNT`
  // Above the soft limit, auto-delete would remove the operator's snapshots.
  const { count, effectiveSoftLimit } = allowanceOf(context.pool.state.definition, volume)
  const needed = KEEP.hourly + KEEP.daily + 1
  if (count + needed > effectiveSoftLimit)
    return `the soft limit of ${effectiveSoftLimit} has no room for ${needed} more. ${own}`
  const bricks = dataBricks(volume)
  const request = { volume: volume.name }
  const outcomes = await context.callAll(
    serversOf(bricks),
    COPYING_BRICKS,
    () => request,
    PROBE_MS_MAX,
  )
  const copying = bricks.find(({ peer, path }) =>
    outcomes.some(({ server, reply }) => server === peer && reply?.paths.includes(path)),
  )
  if (copying !== undefined) return `each would be a full copy of ${brickName(copying)}. ${own}`
  const failed = outcomes.find(({ error }) => error !== undefined)
  return (
    failed &&
    `the file systems of ${context.pool.nameOf(failed.server)} are unknown (${failed.error?.message}). Repeat the command later.`
  )
}

/** Returns the warnings of the steps. */
export async function applyPlan(
  invoke: Invoke,
  { volume: name, steps }: ProtectPlan,
  force: boolean,
): Promise<string[]> {
  type Reply = Promise<{ warnings?: string[] | undefined }>
  const set = (key: string, value: string): Reply =>
    invoke('setVolumeOptions', { name, body: { options: [{ key, value }] } })
  const commands: Record<ProtectStep['name'], () => Reply> = {
    secure: () => invoke('secureVolume', { name, body: { secure: true, force } }),
    scrub: () => invoke('setBitrot', { name, body: { enabled: true } }),
    'snapshot-directory': () => set('features.uss', 'on'),
    'snapshot-schedule': () => invoke('setSnapshotSchedule', { name, body: { keep: KEEP } }),
  }
  const warnings: string[] = []
  const done: string[] = []
  for (const step of steps.filter(({ action }) => action === 'change')) {
    try {
      warnings.push(...((await commands[step.name]()).warnings ?? []))
      done.push(step.name)
    } catch (error) {
      if (!(error instanceof ManagementError) || done.length === 0) throw error
      throw new ManagementError(
        error.code,
        `${error.message}\nThese steps are done: ${done.join(', ')}. Repeat the command for the others.`,
      )
    }
  }
  return [...new Set(warnings)]
}
