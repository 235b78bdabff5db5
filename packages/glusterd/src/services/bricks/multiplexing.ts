/**
 * Which bricks share a process under `cluster.brick-multiplex`: those of one file system. A brick makes
 * synchronous system calls, so a stalled disk stalls its whole process, and must not have others' bricks in it.
 */

import { parseBoolean } from '@ashlar/core'
import type { Mounted } from '@ashlar/sys'
import { dashed } from '../../model/volume/volume.ts'
import type { ProcessGroup } from './shared-processes.ts'

/** Applies if cluster.max-bricks-per-process is not set, or is 0. */
const BRICKS_MAX_DEFAULT = 250
/** A group's name becomes a file name. */
const NAME_LENGTH_MAX = 200

/** `options` are the pool's, and `mount` holds the brick. Undefined: the brick gets a process of its own. */
export function processGroup(
  options: ReadonlyMap<string, string>,
  mount: Mounted | undefined,
): ProcessGroup | undefined {
  if (mount === undefined || parseBoolean(options.get('cluster.brick-multiplex') ?? 'off') !== true)
    return undefined
  // Bind mounts and btrfs subvolumes have their file system's device. `tmpfs` and the like name none.
  const filesystem = mount.device.startsWith('/') ? mount.device : mount.path
  const name = `bricks-${dashed(filesystem).replace(/[^\w.-]/g, '_') || 'root'}`.slice(
    0,
    NAME_LENGTH_MAX,
  )
  return {
    name,
    bricksMax: Number(options.get('cluster.max-bricks-per-process')) || BRICKS_MAX_DEFAULT,
  }
}
