/** The control handlers (`Xlator.control`) of a brick's translators, by translator type. */

import type { Graph } from '@ashlar/core'
import type { IoStatsControl } from './debug/io-stats/index.ts'
import type { ChangelogControl } from './storage/journal/changelog.ts'
import type { ServerControl } from './protocol/server/serving.ts'
import type { BitrotControl } from './storage/bitrot/control.ts'
import type { PosixControl } from './storage/brick-move/index.ts'
import type { QuotaControl } from './storage/quota/control.ts'

export interface XlatorControls {
  'debug/io-stats': IoStatsControl
  'features/bitrot-stub': BitrotControl
  'features/changelog': ChangelogControl
  'features/quota': QuotaControl
  'protocol/server': ServerControl
  'storage/posix': PosixControl
}

/** The handlers of the topmost translator of this type; undefined if the graph has none. */
export function controlOf<T extends keyof XlatorControls>(
  graph: Graph | undefined,
  type: T,
): XlatorControls[T] | undefined {
  const node = [...(graph?.xlators() ?? [])].findLast(each => each.type === type)
  return node?.xlator.control as XlatorControls[T] | undefined
}
