/** The control handlers (`Xlator.control`) of a brick's translators, by translator type. */

import type {
  BitrotControl,
  ChangelogControl,
  IndexControl,
  PairControl,
  PosixControl,
  QuotaControl,
  ServerControl,
} from '@ashlar/brick'
import type { Graph } from '@ashlar/core'
import type { IoStatsControl } from '@ashlar/xlators'

export interface XlatorControls {
  'debug/io-stats': IoStatsControl
  'features/bitrot-stub': BitrotControl
  'features/changelog': ChangelogControl
  'features/index': IndexControl & PairControl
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
