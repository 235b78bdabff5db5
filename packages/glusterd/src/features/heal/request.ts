/**
 * Builds a request to the self-heal daemon: the operation, and the number of each set.
 */

import { Dict } from '@ashlar/core'
import { setWidth, translatorPrefix, type Volume } from '../../model/volume/volume.ts'

/** The input of XLATOR_OP for all sets of the volume. `paths`: INFO also resolves paths. */
export function healRequest(volume: Volume, operation: number, paths = true): Dict {
  const sets = volume.bricks.length / setWidth(volume)
  const type = volume.kind === 'disperse' ? 'disperse' : 'replicate'
  const input = new Dict()
    .setString('volname', volume.name)
    .setInt('heal-op', operation)
    .setInt('xl-op', operation)
    .setInt('count', sets)
    .setInt('paths', paths ? 1 : 0)
  for (let set = 0; set < sets; set++) {
    const translator = `${translatorPrefix(volume)}-${type}-${set}`
    input.setString(`xl-${set}`, translator).setInt(translator, set)
  }
  return input
}
