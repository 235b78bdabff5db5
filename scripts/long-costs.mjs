// The expected cost of each long test file, in seconds on two idle cores. Most are estimates;
// `npm run test:long -- --status` prints the measured times beside them.
//
// A row is a number, the reason why the file is a release test, or the parts of a file that takes more than
// four minutes. A part is a regular expression for test titles. `rest` is every test that no other part matches.

import { readdirSync } from 'node:fs'

const SIMULATION_SECONDS = 10

const SIMULATOR = 'packages/testkit/src/simulation'
const SIMULATIONS = readdirSync(new URL(`../${SIMULATOR}`, import.meta.url), {
  recursive: true,
  encoding: 'utf8',
})
  .filter(name => name.endsWith('.long.test.ts'))
  .map(name => `${SIMULATOR}/${name}`)

// biome-ignore format: one line for each file or part
export const LONG_COSTS = {
  'e2e/integrations/alert-rules.long.test.ts': 'it needs Prometheus',
  'e2e/management/alerts.long.test.ts': 170,
  'e2e/management/alerts-partition.long.test.ts': 200,
  'e2e/management/api.long.test.ts': 60,
  'e2e/pool/bad-week.long.test.ts': { 'Friday': 150, rest: 170 },
  'e2e/bricks/brick-place.long.test.ts': { 'wrong place': 40, rest: 80 },
  'e2e/management/console.long.test.ts': 115,
  'e2e/management/console-previews.long.test.ts': 110,
  'e2e/integrations/csi.long.test.ts': 60,
  'e2e/management/diagnostics.long.test.ts': 45,
  'e2e/bricks/empty-brick.long.test.ts': 30,
  'e2e/management/events.long.test.ts': 70,
  'e2e/replicate/pairs.long.test.ts': 120,
  'e2e/durability/unmount.long.test.ts': 45,
  'e2e/mount/export.long.test.ts': 70,
  'e2e/geo-replication/failback.long.test.ts': 35,
  'e2e/durability/failing-disk.long.test.ts': { 'that dies|that loses': 90, rest: 110 },
  'e2e/management/feature-pairs.long.test.ts': { 'sharding first|WORM last': 90, 'WORM first|a secondary first': 100, rest: 100 },
  'e2e/geo-replication/geo-replication.long.test.ts': { 'survives': 80, rest: 110 },
  'e2e/geo-replication/glusterfind.long.test.ts': 40,
  'e2e/bricks/integrity.long.test.ts': 100,
  'e2e/mount/kernel-cache.long.test.ts': 180,
  'e2e/mount/kernels.long.test.ts': 'it downloads kernels, and emulates a machine',
  'e2e/distribute/growing.long.test.ts': 110,
  'e2e/bricks/leaving-brick.long.test.ts': 60,
  'e2e/replicate/link-counts.long.test.ts': 15,
  'e2e/integrations/kubernetes.long.test.ts': 'it needs Kubernetes',
  'e2e/distribute/late-client.long.test.ts': 40,
  'e2e/locks/lock-faults.long.test.ts': { 'and a deleted file|that another machine': 110, rest: 170 },
  'e2e/locks/moving-locks.long.test.ts': 55,
  'e2e/bricks/quota-edges.long.test.ts': 40,
  'e2e/management/rare-remedies.long.test.ts': { 'on one server': 60, rest: 200 },
  'e2e/management/remedies.long.test.ts': 230,
  'e2e/management/report.long.test.ts': 50,
  'e2e/integrations/manageiq.long.test.ts': 55,
  'e2e/manual/manual.long.test.ts': 120,
  'e2e/bricks/multiplex.long.test.ts': 50,
  'e2e/bricks/needed-brick.long.test.ts': 130,
  'e2e/installation/npm-package.long.test.ts': { 'tarball': 40, 'git URL > a global': 100, rest: 100 },
  'e2e/management/operator-input.long.test.ts': 50,
  'e2e/manual/overview.long.test.ts': 50,
  'e2e/upgrades/package-upgrade.long.test.ts': 'it bootstraps Debian',
  'e2e/pool/peer-changes.long.test.ts': 80,
  'e2e/pool/pool-crashes.long.test.ts': { 'the first probe': 50, 'the detach': 90, 'during create': 50, rest: 100 },
  'e2e/pool/pool-faults.long.test.ts': { 'survives outages': 110, 'server quorum|reports no success': 100, 'replaces (an etcd|server)': 130, 'a recovery': 100, rest: 50 },
  'e2e/durability/power-heals.long.test.ts': { 'on btrfs': 90, rest: 150 },
  'e2e/durability/power-entries.long.test.ts': 110,
  'e2e/failover/absent-brick.long.test.ts': 25,
  'e2e/failover/hasty-reboots.long.test.ts': 210,
  'e2e/disperse/power-stripes.long.test.ts': 40,
  'e2e/durability/power.long.test.ts': 60,
  'e2e/integrations/prometheus.long.test.ts': 'it needs Prometheus',
  'e2e/management/protect.long.test.ts': 70,
  'e2e/manual/protection.long.test.ts': 100,
  'e2e/management/provisioning.long.test.ts': 80,
  'e2e/replicate/refill.long.test.ts': 70,
  'e2e/distribute/rebalance.long.test.ts': { 'shrinks a': 75, 'killed during migrations': 120, 'only current replica': 100, rest: 80 },
  'e2e/failover/reboots.long.test.ts': 'it bootstraps Debian',
  'e2e/bricks/replace-brick.long.test.ts': { 'moves a brick': 75, rest: 170 },
  'e2e/costs/round-trips.long.test.ts': 25,
  'e2e/security/default-access.long.test.ts': 70,
  'e2e/security/secure.long.test.ts': 130,
  'e2e/pool/server-identity.long.test.ts': 110,
  'e2e/costs/shapes.long.test.ts': 25,
  'e2e/upgrades/short-upgrade.long.test.ts': 90,
  'e2e/snapshots/snapshot-crashes.long.test.ts': { 'during (create|delete)$': 180, 'during (restore|clone)': 160, rest: 90 },
  'e2e/snapshots/snapshot-directory.long.test.ts': 70,
  'e2e/snapshots/snapshot-heal.long.test.ts': { 'outlive all': 200, 'being written': 70, rest: 150 },
  'e2e/snapshots/snapshot-jobs.long.test.ts': 160,
  'e2e/snapshots/snapshots.long.test.ts': { 'of the type': 65, rest: 170 },
  'e2e/snapshots/stale-files.long.test.ts': 110,
  'e2e/failover/stalls.long.test.ts': 200,
  'e2e/upgrades/stored-features.long.test.ts': { 'release 0.2.0': 70, 'release 0.3.0': 70, 'release 0.4.0': 70, rest: 70 },
  'e2e/stripe/striped.long.test.ts': 75,
  'e2e/mount/surviving-mounts.long.test.ts': { 'in handovers|in kills': 130, 'volume changes': 60, rest: 140 },
  'e2e/integrations/share-access.long.test.ts': 110,
  'e2e/integrations/shares.long.test.ts': { 'an SMB share': 60, 'an NFS share': 80, rest: 60 },
  'e2e/installation/system-packages.long.test.ts': 'it bootstraps Debian',
  'e2e/seeds/torture-shares.long.test.ts': 200,
  'e2e/seeds/torture.long.test.ts': { 'seed 12': 90, rest: 230 },
  'e2e/installation/units.long.test.ts': 5,
  'e2e/upgrades/upgrade.long.test.ts': 120,
  'e2e/upgrades/unsupported-release.long.test.ts': 120,
  'e2e/security/withdrawal.long.test.ts': 180,
  'interop/ansible.long.test.ts': 'it needs Ansible and its Gluster modules',
  'interop/bitrot.long.test.ts': 50,
  'interop/command-lines.long.test.ts': 120,
  'interop/default-access.long.test.ts': 15,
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
  'interop/stale-replica.long.test.ts': 30,
  'interop/shard.long.test.ts': { 'passes fsx': 'it needs ASHLAR_FSX', rest: 140 },
  ...Object.fromEntries(SIMULATIONS.map(file => [file, SIMULATION_SECONDS])),
}

/** The `longOnly` and `longCases` tests of a quick file are a part too. This is its cost unless it has a row. */
export const CASES_SECONDS_DEFAULT = 25

export const CASES_COSTS = {
  'e2e/pool/pool.test.ts': 80,
  'e2e/mount/posix.test.ts': 50,
  'e2e/manual/quick-start.test.ts': 120,
  'e2e/replicate/replicated.test.ts': 80,
  'e2e/upgrades/server-state.test.ts': 120,
  'packages/brick/src/features/index/pair/rules.test.ts': 80,
  'interop/adoption.test.ts': 60,
  'interop/handover.test.ts': 60,
  'interop/mounts.test.ts': 70,
  'interop/programs.test.ts': 90,
  'interop/replicate.test.ts': 200,
}

/** The long cases of these files continue from the state that their quick tests leave, so both run. */
export const ORDERED_FILES = [
  'e2e/disperse/dispersed.test.ts',
  'e2e/locks/locks.test.ts',
  'e2e/pool/pool.test.ts',
  'e2e/replicate/replicated.test.ts',
  'interop/definitions.test.ts',
]
