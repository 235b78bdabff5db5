// The long tests of a CI run. They are the same for every commit; a faster machine gets further in the list.
import { namedParts } from './long-parts.mjs'

/** For the simulator and the other fault tests together. */
const FAULT_SECONDS = 900
/** A run must end within 30 minutes, even if its last part takes longer than expected. */
const RUN_SECONDS_MAX = 1680

export const [UPGRADE, TORTURE] = namedParts([
  'e2e/upgrades/short-upgrade.long.test.ts',
  'e2e/seeds/torture.long.test.ts (rest)',
])

/** Faults of glusterd, mounts and real disks, which the simulator lacks. */
const FAULT_PARTS = namedParts([
  'e2e/seeds/torture.long.test.ts (seed 12)',
  'e2e/pool/pool-faults.long.test.ts (server quorum',
  'e2e/pool/pool-crashes',
  'e2e/disperse/power-stripes',
  'e2e/durability/power-entries',
  'e2e/bricks/empty-brick',
  'e2e/failover/absent-brick',
  'e2e/snapshots/snapshot-crashes.long.test.ts (during (restore',
])

/** Yields each part when it is due. `elapsed` returns the seconds since the start of the run. */
export function* ciShare(simulatedSeconds, elapsed) {
  yield UPGRADE
  const end = elapsed() + FAULT_SECONDS - simulatedSeconds
  yield TORTURE
  for (const part of FAULT_PARTS)
    if (elapsed() < end && elapsed() + part.seconds <= RUN_SECONDS_MAX) yield part
}
