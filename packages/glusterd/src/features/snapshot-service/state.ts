/** What the snapshot commands need to know about the serving of a snapshot on this server. */

import type { Snapshot } from '../../model/definition/snapshot.ts'
import type { Brick } from '../../model/volume/volume.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { SnapshotBricks } from './bricks.ts'

export interface SnapshotBrickState {
  /** Its path is the snapshot's directory. */
  readonly brick: Brick
  /** It runs as the snapshot's state demands, and has signed in. */
  readonly online: boolean
  readonly pid: number | undefined
  readonly port: number | undefined
  /** Why its last start failed. */
  readonly failure: string | undefined
}

/** One for each brick of this server that has the snapshot. */
export function snapshotBrickStates(
  context: CommandContext,
  snapshot: Snapshot,
): SnapshotBrickState[] {
  const { launcher, portmap, supervisor } = context
  return new SnapshotBricks(context).instancesOf(snapshot).map(({ id, spec, brick }) => {
    const pid = launcher.running(spec)
    const port = pid === undefined ? undefined : portmap.port(brick.path)
    return {
      brick,
      online: port !== undefined,
      pid,
      port,
      failure: supervisor.failure(id)?.message,
    }
  })
}

/**
 * True while a graph on this server has a directory of the snapshot open. It does not wait for the
 * supervisor, so a feature's `follow` may call it. A pass closes the graphs that are no longer wanted.
 */
export function isSnapshotOpen(context: CommandContext, id: string): boolean {
  return new SnapshotBricks(context)
    .found()
    .some(each => each.id.startsWith(`${id}.`) && context.launcher.running(each.spec) !== undefined)
}
