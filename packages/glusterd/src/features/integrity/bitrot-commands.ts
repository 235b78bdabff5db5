/** `volume bitrot`. */

import { type BitrotChange, type BitrotView, ManagementError } from '@ashlar/contract'
import { withOptions } from '../../model/changes/with-options.ts'
import { withVolume } from '../../model/definition/definition.ts'
import { brickName, isArbiter, serversOf, type Volume } from '../../model/volume/volume.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { changedBitrot, hasBitrot, notEnabled, refused, settingsOf } from './bitrot-settings.ts'
import { SCRUB } from './procedures.ts'

/** Covers a brick that has not fetched its volfile yet, and one that does not reply. */
const SCRUB_MS_MAX = 8_000

export function changeBitrot(
  context: CommandContext,
  name: string,
  change: BitrotChange,
): Promise<BitrotView> {
  return context.change(async () => {
    if (change.enabled === true) requireStarted(context.find(name))
    await context.pool.store.update(definition => {
      context.requireIdle(definition, name)
      const volume = context.find(name)
      return withVolume(definition, withOptions(volume, changedBitrot(volume, change)))
    })
    await context.apply({ volume: name })
    return bitrotStatus(context, name)
  })
}

export async function startScrub(context: CommandContext, name: string): Promise<BitrotView> {
  const volume = context.find(name)
  if (!hasBitrot(volume)) throw notEnabled(volume)
  requireStarted(volume)
  const { paused, bricks } = await bitrotStatus(context, name)
  if (paused || bricks.some(({ scrubbing }) => scrubbing))
    throw refused('Scrubber is in Pause/Inactive/Running state')
  const started = await bitrotStatus(context, name, true)
  if (started.bricks.length > 0) return started
  throw refused(`No brick of volume ${name} has started a scrub. Check gluster volume status.`)
}

export async function bitrotStatus(
  context: CommandContext,
  name: string,
  start = false,
): Promise<BitrotView> {
  const { pool } = context
  const volume = context.find(name)
  const running = hasBitrot(volume) && volume.status === 'started'
  const wanted = running ? volume.bricks.filter((_, index) => !isArbiter(volume, index)) : []
  await pool.links.settled()
  const request = { volume: name, start }
  const outcomes = await context.callAll(serversOf(wanted), SCRUB, () => request, SCRUB_MS_MAX)
  const warnings: string[] = []
  const bricks = wanted.flatMap(brick => {
    const reported = outcomes.find(({ server }) => server === brick.peer)?.reply?.bricks
    const found = reported?.find(({ path }) => path === brick.path)
    if (found === undefined)
      warnings.push(`Brick ${brickName(brick)} does not report on its scrub.`)
    return found === undefined ? [] : [{ ...found, server: pool.nameOf(brick.peer) }]
  })
  return { volume: name, ...settingsOf(volume), bricks, ...(warnings.length > 0 && { warnings }) }
}

export function requireStarted({ name, status }: Volume): void {
  if (status === 'started') return
  throw new ManagementError('VOLUME_NOT_STARTED', `Volume ${name} is not started`)
}
