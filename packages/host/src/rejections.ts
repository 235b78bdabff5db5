/** The volfiles that a process has rejected, as keys of its reply to NODE_STATUS. */

import type { Dict } from '@ashlar/core'

const KEY_PREFIX = 'rejected-volfile:'

/** The reason for each volume. A brick has one volume, and reports it under the empty name. */
export type Rejections = ReadonlyMap<string, string>

/** Adds a key to `output` unless `reason` is undefined. */
export function addRejection(output: Dict, volume: string, reason: string | undefined): Dict {
  return reason === undefined ? output : output.setString(`${KEY_PREFIX}${volume}`, reason)
}

export function rejectionsOf(output: Dict): Rejections {
  const keys = [...output.keys()].filter(key => key.startsWith(KEY_PREFIX))
  return new Map(keys.map(key => [key.slice(KEY_PREFIX.length), output.getString(key) ?? '']))
}
