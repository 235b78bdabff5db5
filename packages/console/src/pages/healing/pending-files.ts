/** Merges the heal indices of a volume's bricks into one list of files. */

import type { HealEntryView, HealInfoView } from '@ashlar/contract'
import { placeName } from '../../places.ts'

export interface PendingFile extends HealEntryView {
  /** Its path, or `gfid:UUID`: the forms that the split-brain route accepts. */
  readonly name: string
  /** The bricks whose indices list it. */
  readonly bricks: readonly string[]
}

const URGENCY = { 'split-brain': 0, healing: 1, pending: 2 }

/** Split-brains come first. A file takes the most urgent of the states that its bricks report. */
export function pendingFiles(info: HealInfoView): PendingFile[] {
  const entries = info.bricks
    .flatMap(brick => brick.entries.map(entry => ({ entry, brick: placeName(brick) })))
    .toSorted((a, b) => URGENCY[a.entry.state] - URGENCY[b.entry.state])
  const files = new Map<string, PendingFile>()
  for (const { entry, brick } of entries) {
    const name = entry.path ?? `gfid:${entry.gfid}`
    const known = files.get(name) ?? { ...entry, name, bricks: [] }
    files.set(name, { ...known, bricks: [...known.bricks, brick] })
  }
  return [...files.values()]
}

/**
 * The `file` of a split-brain request. It is the gfid unless the operator has entered another path:
 * a name that is not UTF-8 does not survive JSON.
 */
export function resolveTarget(file: Pick<PendingFile, 'name' | 'gfid'>, entered: string): string {
  return entered === file.name ? `gfid:${file.gfid}` : entered
}
