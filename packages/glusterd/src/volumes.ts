/** A volume's definition and its volfiles, without the daemon. The simulator builds its graphs from these. */

export { blameOf } from './features/snapshots/blame.ts'
export { newVolume } from './features/volumes/shape.ts'
export { withRootLimit } from './model/changes/quota.ts'
export { brickVolfile } from './model/volgen/brick.ts'
export {
  clientVolfile,
  healVolfile,
  rebalanceVolfile,
  uncachedGraph,
} from './model/volgen/client.ts'
export { grown, widened } from './model/volume/brick-versions.ts'
export { inSets, isAvailable } from './model/volume/topology.ts'
export {
  type Brick,
  changed,
  distributeCount,
  isArbiter,
  leafCount,
  setWidth,
  type Volume,
} from './model/volume/volume.ts'
