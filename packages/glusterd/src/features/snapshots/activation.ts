/** `snapshot activate` and `deactivate`. Each server's supervisor serves what the record says. */

import type { SnapshotView } from '@ashlar/contract'
import { snapshotVolume, withSnapshot } from '../../model/definition/snapshot.ts'
import { isReadable, snapshotRefused } from '../../model/definition/snapshot-loss.ts'
import { brickName } from '../../model/volume/volume.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { findReady, type RecordEvents, snapshotEvent, snapshotViewOf } from './lookup.ts'
import { inspectDirectories } from './servers.ts'

export function activateSnapshot(
  context: CommandContext,
  record: RecordEvents,
  name: string,
  force: boolean,
): Promise<SnapshotView> {
  return context.change(async () => {
    if (findReady(context, name).snapshot.active && !force)
      throw snapshotRefused(`Snapshot ${name} is already activated.`)
    await setActive(context, name, true)
    const found = findReady(context, name)
    const directories = await inspectDirectories(context, found)
    const down = snapshotVolume(found.origin, found.snapshot).bricks.filter(
      ({ id }) => (directories.get(id)?.pid ?? null) === null,
    )
    const unserved = down.map(({ id }) => id)
    if (!force && !isReadable(found.origin, found.snapshot, unserved)) {
      await setActive(context, name, false)
      throw snapshotRefused(
        `Some files of ${name} would be unavailable, because these bricks cannot be served: ` +
          `${down.map(brickName).join(', ')}. Use force to activate the others.`,
      )
    }
    record([snapshotEvent('SNAPSHOT_ACTIVATED', found)])
    return snapshotViewOf(
      found,
      down.map(brick => `${brickName(brick)} is not served.`),
    )
  })
}

export function deactivateSnapshot(
  context: CommandContext,
  record: RecordEvents,
  name: string,
): Promise<SnapshotView> {
  return context.change(async () => {
    if (!findReady(context, name).snapshot.active)
      throw snapshotRefused(`Snapshot ${name} is already deactivated.`)
    const warnings = await setActive(context, name, false)
    const found = findReady(context, name)
    record([snapshotEvent('SNAPSHOT_DEACTIVATED', found)])
    return snapshotViewOf(found, warnings)
  })
}

async function setActive(
  context: CommandContext,
  name: string,
  active: boolean,
): Promise<readonly string[]> {
  await context.pool.store.update(definition =>
    withSnapshot(definition, { ...findReady(context, name).snapshot, active }),
  )
  return (await context.apply()).warnings
}
