/** The serving of snapshots. It has no commands: it follows the records of `features/snapshots`. */

import type { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { SnapshotBricks } from './bricks.ts'
import { SnapshotDaemon } from './daemon.ts'

export * from './state.ts'
export * from './tree-swaps.ts'

export function snapshotServiceFeature(context: CommandContext): Feature {
  return { routes: {}, services: [new SnapshotBricks(context), new SnapshotDaemon(context)] }
}
