/**
 * The options of debug/io-stats that have separate keys for bricks and clients: log levels, logger
 * and thread count.
 */

import { LOG_FILE_OPTION } from '@ashlar/host'
import { chosenLogFile } from '../options/log-options.ts'
import type { Brick } from '../volume/volume.ts'
import type { NodeDraft } from './draft.ts'

/** [key after `diagnostics.SIDE-`, default] in the order in which they are written. */
const LOGGING: readonly (readonly [string, string | undefined])[] = [
  ['log-level', 'INFO'],
  ['sys-log-level', undefined],
  ['logger', undefined],
  ['log-format', undefined],
  ['log-buf-size', undefined],
  ['log-flush-timeout', undefined],
]

/** Sets logging and threads for `side` on an io-stats translator. */
export function setIoStats(
  node: NodeDraft,
  side: 'brick' | 'client',
  options: ReadonlyMap<string, string>,
): void {
  for (const [name, fallback] of LOGGING) {
    const value = options.get(`diagnostics.${side}-${name}`) ?? fallback
    if (value !== undefined) node.set(name, value)
  }
  node.set('threads', options.get(`config.${side}-threads`) ?? '16')
}

/** Names the log file that `volume log filename` has chosen for the brick, if any. */
export function setBrickLogFile(
  node: NodeDraft,
  options: ReadonlyMap<string, string>,
  brick: Brick,
): void {
  const file = chosenLogFile(options, brick)
  if (file === undefined) return
  node.set(LOG_FILE_OPTION, encodeURIComponent(file.toWellFormed()).replaceAll('%2F', '/'))
}
