/** Decides what the damaged files of a snapshot mean for its restore. */

import type { SnapshotDamage } from '@ashlar/brick'
import { isComplete, setOf, snapshotRefused } from '../../model/definition/snapshot-loss.ts'
import { type Brick, brickName } from '../../model/volume/volume.ts'
import { type Found, omissionsText } from './lookup.ts'

const REASON = 'too few bricks have it intact, so it is unreadable after the restore'

/**
 * Returns the warnings, and the ids of the bricks that must be left to self-heal besides the
 * `missing` ones. Throws SNAPSHOT_REFUSED if their sets cannot heal them.
 */
export function assessDamage(
  { origin, snapshot }: Found,
  missing: readonly string[],
  reports: readonly (SnapshotDamage & { readonly brick: string })[],
): { emptied: string[]; warnings: string[] } {
  const emptied: string[] = []
  const warnings: string[] = []
  for (const { brick, unreadable } of reports) {
    if (unreadable === null) continue
    const name = brickName(origin.bricks.find(({ id }) => id === brick) as Brick)
    const cause = `The disk of ${name} cannot read ${unreadable} in ${snapshot.name}`
    emptied.push(brick)
    if (!isComplete(origin, snapshot, [...missing, ...emptied]))
      throw snapshotRefused(`${cause}, and too few other bricks can read the whole snapshot.`)
    warnings.push(`${cause}, so the restore empties that brick and leaves it to self-heal.`)
  }
  const isIntact = (id: string, gfid: string): boolean => {
    if (missing.includes(id) || emptied.includes(id)) return false
    const { marked = [], markedCount = 0 } = reports.find(({ brick }) => brick === id) ?? {}
    // A truncated list may lack the file.
    return marked.length === markedCount && marked.every(file => file.gfid !== gfid)
  }
  const lost = new Map<string, string>()
  for (const { brick, marked } of reports) {
    const { bricks, arbiter, fragments = 1 } = setOf(origin, snapshot, brick)
    for (const { gfid, path } of marked)
      if (bricks.filter(id => id !== arbiter && isIntact(id, gfid)).length < fragments)
        lost.set(gfid, path)
  }
  const files = [...lost.values()].map(path => ({ path, reason: REASON }))
  if (files.length > 0)
    warnings.push(
      `Snapshot ${snapshot.name} is damaged. ${omissionsText({ count: files.length, files })}`,
    )
  return { emptied, warnings }
}
