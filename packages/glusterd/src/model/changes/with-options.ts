/**
 * The next version of a volume after a change of its options.
 */

import { updateOpVersions } from './op-version.ts'
import { changed, type Volume } from '../volume/volume.ts'

/** The op-versions that the volume requires follow its options. */
export function withOptions(volume: Volume, options: Map<string, string>): Volume {
  const next = changed(volume, { options })
  updateOpVersions(next)
  return next
}
