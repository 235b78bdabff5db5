/** Whether the limits of snapshots let a volume keep the snapshots of its schedule. */

import type { Definition } from '../../model/definition/definition.ts'
import { scheduleOf } from '../../model/definition/snapshot-schedule.ts'
import { snapshotsOf } from '../../model/definition/snapshot.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { allowanceOf, settingsOf } from './limits.ts'

/** Why the schedule cannot work. Undefined if it can, or if the volume has none. */
export function scheduleShortage(definition: Definition, volume: Volume): string | undefined {
  const keep = scheduleOf(definition, volume.id)?.keep
  if (keep === undefined) return undefined
  const kept = Object.values(keep).reduce((sum, count) => sum + count, 0)
  const { effectiveHardLimit: hard, effectiveSoftLimit: soft } = allowanceOf(definition, volume)
  const manual = snapshotsOf(definition, volume).filter(({ due }) => due === undefined).length
  const { autoDelete } = settingsOf(definition)
  // A new snapshot is taken before the oldest expires. Auto-delete acts only after a creation.
  const needed = (autoDelete ? Math.max(kept, manual) : kept + manual) + 1
  if (needed > hard)
    return `The schedule of ${volume.name} needs a limit of ${needed} snapshots. With ${hard}, scheduled snapshots will be refused.`
  if (autoDelete && kept > soft)
    return `The schedule of ${volume.name} keeps ${kept} snapshots, but above the soft limit of ${soft} the oldest is deleted.`
  return undefined
}

/** The harm that a change of the settings does to the volumes. */
export function limitWarnings(before: Definition, after: Definition): string[] {
  const warningsOf = (definition: Definition): string[] =>
    [...definition.volumes.values()].flatMap(
      volume => scheduleShortage(definition, volume) ?? excess(definition, volume) ?? [],
    )
  const known = new Set(warningsOf(before))
  return warningsOf(after).filter(warning => !known.has(warning))
}

function excess(definition: Definition, volume: Volume): string | undefined {
  const { count, effectiveHardLimit, effectiveSoftLimit } = allowanceOf(definition, volume)
  if (count >= effectiveHardLimit)
    return `Volume ${volume.name} is at or above the limit of ${effectiveHardLimit} snapshots, so new ones will be refused.`
  if (count > 0 && count >= effectiveSoftLimit && settingsOf(definition).autoDelete)
    return `Volume ${volume.name} is at or above the soft limit of ${effectiveSoftLimit} snapshots, so each new one will delete the oldest.`
  return undefined
}
