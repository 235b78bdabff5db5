/** Decides what the damaged files of a snapshot mean for its restore. */

import type { SnapshotDamage } from '@ashlar/brick'
import type { CommandContext } from '../shared/command-context.ts'
import { type Found, omissionsText } from './lookup.ts'
import { setsOf, sourcesOfFiles } from './unhealed.ts'

const REASON = 'too few bricks have it intact, so the restore loses it'

type Report = SnapshotDamage & { readonly brick: string }

/** Returns the warnings. `lacking`: the ids of the bricks that do not have the snapshot. */
export async function assessDamage(
  context: CommandContext,
  found: Found,
  lacking: readonly string[],
  reports: readonly Report[],
): Promise<string[]> {
  const damaged = reports.filter(({ markedCount }) => markedCount > 0)
  const paths: string[] = []
  for (const set of setsOf(
    found,
    damaged.map(({ brick }) => brick),
  )) {
    const ofSet = damaged.filter(({ brick }) => set.bricks.includes(brick))
    const gfids = [...new Set(ofSet.flatMap(({ marked }) => marked.map(({ gfid }) => gfid)))]
    const holders = set.bricks.filter(id => !lacking.includes(id))
    const sources = await sourcesOfFiles(context, found, { set, holders }, gfids)
    paths.push(...lostFiles(ofSet, sources, set.fragments ?? 1))
  }
  if (paths.length === 0) return []
  const files = paths.map(path => ({ path, reason: REASON }))
  return [
    `Snapshot ${found.snapshot.name} is damaged. ${omissionsText({ count: files.length, files })}`,
  ]
}

/** The paths of one set's damaged files that have fewer intact `sources` than a read needs. */
export function lostFiles(
  reports: readonly Report[],
  sources: ReadonlyMap<string, readonly string[]>,
  needed: number,
): string[] {
  const isIntact = (id: string, gfid: string): boolean => {
    const { marked = [], markedCount = 0 } = reports.find(({ brick }) => brick === id) ?? {}
    // A truncated list may lack the file.
    return marked.length === markedCount && marked.every(file => file.gfid !== gfid)
  }
  const lost = reports
    .flatMap(({ marked }) => marked)
    .filter(
      ({ gfid }) => (sources.get(gfid) ?? []).filter(id => isIntact(id, gfid)).length < needed,
    )
  return [...new Map(lost.map(({ gfid, path }) => [gfid, path])).values()]
}
