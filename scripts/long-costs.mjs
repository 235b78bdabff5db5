// The expected cost of each long test file, in seconds on two idle cores. Most are estimates;
// `npm run test:long -- --status` prints the measured times beside them.
//
// A row is a number, the reason why the file is a release test, or the parts of a file that takes more than
// four minutes. A part is a regular expression for test titles. `rest` is every test that no other part matches.

import { readdirSync } from 'node:fs'

const SIMULATION_SECONDS = 10

const SIMULATOR = 'packages/testkit/src/simulation'
const SIMULATIONS = readdirSync(new URL(`../${SIMULATOR}`, import.meta.url), { recursive: true })
  .filter(name => name.endsWith('.long.test.ts'))
  .map(name => `${SIMULATOR}/${name}`)

// biome-ignore format: one line for each file or part
export const LONG_COSTS = {
  'e2e/alert-rules.long.test.ts': 'it needs Prometheus',
  'e2e/alerts.long.test.ts': 170,
  'e2e/alerts-partition.long.test.ts': 200,
  'e2e/api.long.test.ts': 60,
  'e2e/bad-week.long.test.ts': { 'Friday': 150, rest: 170 },
  'e2e/brick-place.long.test.ts': { 'wrong place': 40, rest: 80 },
  'e2e/console.long.test.ts': 115,
  'e2e/csi.long.test.ts': 60,
  'e2e/diagnostics.long.test.ts': 45,
  'e2e/empty-brick.long.test.ts': 30,
  'e2e/events.long.test.ts': 70,
  'e2e/export.long.test.ts': 70,
  'e2e/failback.long.test.ts': 35,
  'e2e/failing-disk.long.test.ts': { 'that dies|that loses': 90, rest: 110 },
  'e2e/feature-pairs.long.test.ts': { 'sharding first|WORM last': 90, 'WORM first|a secondary first': 100, rest: 100 },
  'e2e/geo-replication.long.test.ts': { 'survives': 80, rest: 110 },
  'e2e/glusterfind.long.test.ts': 40,
  'e2e/integrity.long.test.ts': 100,
  'e2e/kernel-cache.long.test.ts': 180,
  'e2e/kernels.long.test.ts': 'it downloads kernels, and emulates a machine',
  'e2e/growing.long.test.ts': 110,
  'e2e/leaving-brick.long.test.ts': 90,
  'e2e/link-counts.long.test.ts': 15,
  'e2e/kubernetes.long.test.ts': 'it needs Kubernetes',
  'e2e/late-client.long.test.ts': 40,
  'e2e/lock-faults.long.test.ts': { 'and a deleted file|that another machine': 110, rest: 170 },
  'e2e/moving-locks.long.test.ts': 55,
  'e2e/quota-edges.long.test.ts': 40,
  'e2e/rare-remedies.long.test.ts': { 'on one server': 60, rest: 200 },
  'e2e/remedies.long.test.ts': 230,
  'e2e/report.long.test.ts': 50,
  'e2e/manageiq.long.test.ts': 55,
  'e2e/manual.long.test.ts': 120,
  'e2e/multiplex.long.test.ts': 50,
  'e2e/needed-brick.long.test.ts': 130,
  'e2e/npm-package.long.test.ts': { 'tarball': 40, 'git URL > a global': 100, rest: 100 },
  'e2e/operator-input.long.test.ts': 50,
  'e2e/overview.long.test.ts': 50,
  'e2e/package-upgrade.long.test.ts': 'it bootstraps Debian',
  'e2e/peer-changes.long.test.ts': 80,
  'e2e/pool-crashes.long.test.ts': { 'the first probe': 50, 'the detach': 90, 'during create': 50, rest: 100 },
  'e2e/pool-faults.long.test.ts': { 'survives outages': 110, 'server quorum|reports no success': 100, 'replaces (an etcd|server)': 130, 'a recovery': 100, rest: 50 },
  'e2e/power-heals.long.test.ts': { 'on btrfs': 90, rest: 150 },
  'e2e/power-entries.long.test.ts': 110,
  'e2e/absent-brick.long.test.ts': 25,
  'e2e/hasty-reboots.long.test.ts': 210,
  'e2e/power-stripes.long.test.ts': 40,
  'e2e/power.long.test.ts': 60,
  'e2e/prometheus.long.test.ts': 'it needs Prometheus',
  'e2e/protect.long.test.ts': 70,
  'e2e/protection.long.test.ts': 100,
  'e2e/provisioning.long.test.ts': 80,
  'e2e/refill.long.test.ts': 70,
  'e2e/mixed-rebalance.long.test.ts': 60,
  'e2e/rebalance.long.test.ts': { 'shrinks a': 75, 'killed during migrations': 120, 'only current replica': 100, rest: 80 },
  'e2e/reboots.long.test.ts': 'it bootstraps Debian',
  'e2e/replace-brick.long.test.ts': { 'moves a brick': 75, rest: 170 },
  'e2e/round-trips.long.test.ts': 25,
  'e2e/secure.long.test.ts': 130,
  'e2e/server-identity.long.test.ts': 110,
  'e2e/shapes.long.test.ts': 25,
  'e2e/short-upgrade.long.test.ts': { 'last release': 90, rest: 90 },
  'e2e/snapshot-crashes.long.test.ts': { 'during (create|delete)$': 180, 'during (restore|clone)': 160, rest: 90 },
  'e2e/snapshot-directory.long.test.ts': 70,
  'e2e/snapshot-heal.long.test.ts': { 'outlive all': 200, 'being written': 70, rest: 150 },
  'e2e/snapshot-jobs.long.test.ts': 160,
  'e2e/snapshots.long.test.ts': { 'of the type': 65, rest: 170 },
  'e2e/stalls.long.test.ts': 200,
  'e2e/stored-features.long.test.ts': { 'release 0.2.0': 70, 'release 0.3.0': 70, rest: 70 },
  'e2e/striped.long.test.ts': 75,
  'e2e/surviving-mounts.long.test.ts': { 'in handovers|in kills': 130, 'volume changes': 60, rest: 140 },
  'e2e/share-access.long.test.ts': 110,
  'e2e/shares.long.test.ts': { 'an SMB share': 60, 'an NFS share': 80, rest: 60 },
  'e2e/system-packages.long.test.ts': 'it bootstraps Debian',
  'e2e/torture-shares.long.test.ts': 200,
  'e2e/torture.long.test.ts': { 'seed 12': 90, rest: 230 },
  'e2e/units.long.test.ts': 5,
  'e2e/upgrade.long.test.ts': 'it builds an early release from the git history',
  'e2e/withdrawal.long.test.ts': 180,
  'interop/ansible.long.test.ts': 'it needs Ansible and its Gluster modules',
  'interop/bitrot.long.test.ts': 50,
  'interop/command-lines.long.test.ts': 120,
  'interop/disperse.long.test.ts': { 'is shared': 60, rest: 100 },
  'interop/eleven.long.test.ts': 'it bootstraps Debian',
  'interop/gateways.long.test.ts': { 'Samba': 40, rest: 50 },
  'interop/known-issues.long.test.ts': 20,
  'interop/missed-ranges.long.test.ts': { 'on disperse': 150, rest: 130 },
  'interop/package.long.test.ts': 70,
  'interop/pool.long.test.ts': { 'taken over': 130, rest: 130 },
  'interop/quota.long.test.ts': { 'goes from GlusterFS|has limits on type': 110, rest: 130 },
  'interop/growth.long.test.ts': 200,
  'interop/hand-back.long.test.ts': 20,
  'interop/rebalance.long.test.ts': 110,
  'interop/shard.long.test.ts': { 'passes fsx': 'it needs ASHLAR_FSX', rest: 140 },
  ...Object.fromEntries(SIMULATIONS.map(file => [file, SIMULATION_SECONDS])),
}

/** The `longOnly` and `longCases` tests of a quick file are a part too. This is its cost unless it has a row. */
export const CASES_SECONDS_DEFAULT = 25

export const CASES_COSTS = {
  'e2e/pool.test.ts': 80,
  'e2e/posix.test.ts': 50,
  'e2e/quick-start.test.ts': 120,
  'e2e/replicated.test.ts': 80,
  'e2e/server-state.test.ts': 120,
  'interop/adoption.test.ts': 60,
  'interop/handover.test.ts': 60,
  'interop/mounts.test.ts': 70,
  'interop/programs.test.ts': 90,
  'interop/replicate.test.ts': 200,
}

/** The long cases of these files continue from the state that their quick tests leave, so both run. */
export const ORDERED_FILES = [
  'e2e/dispersed.test.ts',
  'e2e/locks.test.ts',
  'e2e/pool.test.ts',
  'e2e/replicated.test.ts',
  'interop/definitions.test.ts',
]
