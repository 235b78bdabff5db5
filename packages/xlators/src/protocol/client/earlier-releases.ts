/** The capabilities of a brick, including one of a release that did not list them yet. */

import {
  type Capabilities,
  CAPABILITIES_KEY,
  capabilitiesNamed,
  type Capability,
  type Dict,
  NO_CAPABILITIES,
} from '@ashlar/core'
import { compoundProgram, compoundProgram2 } from '@ashlar/wire'

/** True if the brick has listed the program in its reply to DUMP. */
export type Serves = (program: { readonly number: number; readonly version: number }) => boolean

/** These two lists describe releases up to 0.3.0, and never change. */
const WITH_COMPOUNDS: readonly Capability[] = [
  ...(['compounds', 'implicitPreOp', 'reportsEntryContention', 'syncsWholeBrick'] as const),
  ...(['conditionalUnlink', 'removesLockedFiles', 'mkdirMovesDirectory', 'stableHandles'] as const),
  ...(['listsPaths', 'listsGfids', 'clientMovesLocks', 'flushOnlyUnlocks'] as const),
  ...(['writesInPlace', 'honoursDelegation'] as const),
  // The oldest of them fail these requests, which their callers expect.
  ...(['changeWatches', 'entryWatches', 'catchUp', 'inspection'] as const),
]
const WITH_COMPOUNDS_2: readonly Capability[] = [
  'stepsAfterWrite',
  'checksRmdirFirst',
  'reportsSetattrRule',
]

/** `reply` is that of SETVOLUME. Every Ashlar brick serves compounds, and no GlusterFS brick does. */
export function capabilitiesOf(reply: Dict | undefined, serves: Serves): Capabilities {
  if (!serves(compoundProgram)) return NO_CAPABILITIES
  const listed = reply?.getString(CAPABILITIES_KEY)
  if (listed !== undefined) return capabilitiesNamed(listed.split(','))
  return capabilitiesNamed([
    ...WITH_COMPOUNDS,
    ...(serves(compoundProgram2) ? WITH_COMPOUNDS_2 : []),
  ])
}
