// The cost of each long test file, in seconds on two idle cores. `npm run test:share` prints measured costs.
//
// A row is a number, a reason why no share runs the file, or the parts of a file that is too slow for one
// share. A part is a regular expression for test titles. `rest` is every test that no other part matches.

import { readdirSync } from 'node:fs'

/** No budget is likely to hold a larger part. */
export const PART_SECONDS_MAX = 240

const IN_EVERY_RUN = 'every CI run has it'

const SIMULATOR = 'packages/testkit/src/simulation'
const SIMULATIONS = readdirSync(new URL(`../${SIMULATOR}`, import.meta.url))
  .filter(name => name.endsWith('.long.test.ts'))
  .map(name => `${SIMULATOR}/${name}`)

// biome-ignore format: one line for each file or part
export const LONG_COSTS = {
  'e2e/alert-rules.long.test.ts': '.ci/run does not install Prometheus',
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
  'e2e/integrity.long.test.ts': { 'is repaired or reported': 90, rest: 60 },
  'e2e/kernel-cache.long.test.ts': { 'every change is seen': 130, 'changes are seen': 100, rest: 90 },
  'e2e/kernels.long.test.ts': 'it downloads kernels, and emulates a machine for longer than a share lasts',
  'e2e/growing.long.test.ts': 110,
  'e2e/known-issues.long.test.ts': 15,
  'e2e/kubernetes.long.test.ts': '.ci/run does not install Kubernetes',
  'e2e/late-client.long.test.ts': 40,
  'e2e/lock-faults.long.test.ts': { 'and a deleted file': 140, 'that another machine': 80, rest: 170 },
  'e2e/moving-locks.long.test.ts': 100,
  'e2e/quota-edges.long.test.ts': 40,
  'e2e/rare-remedies.long.test.ts': { 'on one server': 60, rest: 200 },
  'e2e/remedies.long.test.ts': 230,
  'e2e/report.long.test.ts': 50,
  'e2e/manageiq.long.test.ts': 55,
  'e2e/manual.long.test.ts': 120,
  'e2e/multiplex.long.test.ts': 50,
  'e2e/needed-brick.long.test.ts': 60,
  'e2e/npm-package.long.test.ts': { 'tarball': IN_EVERY_RUN, 'git URL a global': 100, rest: 100 },
  'e2e/operator-input.long.test.ts': 50,
  'e2e/overview.long.test.ts': 50,
  'e2e/package-upgrade.long.test.ts': 'it bootstraps Debian, with tools that .ci/run does not install',
  'e2e/peer-changes.long.test.ts': 80,
  'e2e/pool-crashes.long.test.ts': {
    'server1 during the first probe': 90,
    'server2 during the first probe': 70,
    'server1 during the detach': 140,
    'server3 during the detach': 110,
    'server1 during create': 90,
    'server2 during create': 70,
    'server1 of 1': 50,
    'server1 of 2': 110,
    rest: 90,
  },
  'e2e/pool-faults.long.test.ts': {
    'of 3 servers': 80,
    'of 5 servers': 110,
    'server quorum|reports no success': 90,
    'replaces (an etcd|server)': 130,
    'a recovery': 100,
    rest: 50,
  },
  'e2e/power-heals.long.test.ts': { 'on xfs': 70, 'on ext4': 60, 'on btrfs': 90, 'fdatasync': 70, rest: 70 },
  'e2e/power-entries.long.test.ts': { 'on xfs': 70, rest: 70 },
  'e2e/absent-brick.long.test.ts': 25,
  'e2e/hasty-reboots.long.test.ts': { 'on replica': 70, 'on arbiter': 70, 'on disperse': 80, rest: 70 },
  'e2e/power-stripes.long.test.ts': { 'on xfs': 40, rest: 40 },
  'e2e/power.long.test.ts': 60,
  'e2e/prometheus.long.test.ts': '.ci/run does not install Prometheus',
  'e2e/protect.long.test.ts': 70,
  'e2e/protection.long.test.ts': 100,
  'e2e/provisioning.long.test.ts': 80,
  'e2e/refill.long.test.ts': 70,
  'e2e/rebalance.long.test.ts': {
    'shrinks a (distributed|replicated)': 140,
    'shrinks a (dispersed|striped)': 150,
    'killed during migrations': 120,
    'only current replica': 100,
    rest: 80,
  },
  'e2e/reboots.long.test.ts': 'it bootstraps Debian, with tools that .ci/run does not install',
  'e2e/replace-brick.long.test.ts': {
    'distributed.*: moves a brick': 140,
    "moves '?(replicated|dispersed|striped).*: moves a brick": 110,
    'survives the death': 90,
    rest: 80,
  },
  'e2e/round-trips.long.test.ts': 25,
  'e2e/secure.long.test.ts': 130,
  'e2e/server-identity.long.test.ts': 110,
  'e2e/shapes.long.test.ts': 25,
  'e2e/short-upgrade.long.test.ts': 90,
  'e2e/snapshot-crashes.long.test.ts': { 'during create$': 140, 'during delete': 80, 'during restore': 120, 'during clone': 120, rest: 115 },
  'e2e/snapshot-directory.long.test.ts': 70,
  'e2e/snapshot-heal.long.test.ts': { 'outlive all': 200, 'being written': 70, rest: 150 },
  'e2e/snapshot-jobs.long.test.ts': { 'has grown|need force': 120, rest: 90 },
  'e2e/snapshots.long.test.ts': { 'of the type (distribute|replicate|disperse|stripe|sharded) ': 80, 'of the type \\w+-': 120, 'running database|lacks are healed': 130, rest: 80 },
  'e2e/stalls.long.test.ts': { 'on replica': 100, 'on disperse': 100, rest: 100 },
  'e2e/stored-features.long.test.ts': { 'release 0.2.0': 70, rest: 70 },
  'e2e/striped.long.test.ts': 100,
  'e2e/surviving-mounts.long.test.ts': { 'handovers on replica': 190, 'handovers on disperse': 240, '50 kills': 70, '20 kills': 50, 'volume changes': 120, rest: 140 },
  'e2e/share-access.long.test.ts': 110,
  'e2e/shares.long.test.ts': { 'an SMB share': 60, 'an NFS share': 80, rest: 60 },
  'e2e/system-packages.long.test.ts': 'it bootstraps Debian, with tools that .ci/run does not install',
  'e2e/torture-shares.long.test.ts': 200,
  'e2e/torture.long.test.ts': 320,
  'e2e/units.long.test.ts': 5,
  'e2e/upgrade.long.test.ts': 'it builds the previous release from git history, in about 300 s',
  'e2e/withdrawal.long.test.ts': 180,
  'interop/ansible.long.test.ts': '.ci/run does not install Ansible',
  'interop/bitrot.long.test.ts': 50,
  'interop/command-lines.long.test.ts': 120,
  'interop/disperse.long.test.ts': { 'is shared': 60, rest: 100 },
  'interop/eleven.long.test.ts': 'it bootstraps Debian, with tools that .ci/run does not install',
  'interop/gateways.long.test.ts': { 'Samba': 40, rest: 50 },
  'interop/known-issues.long.test.ts': 20,
  'interop/package.long.test.ts': 70,
  'interop/pool.long.test.ts': { 'in cleartext': 130, 'with TLS': 130, 'a secure volume': 60, rest: 70 },
  'interop/quota.long.test.ts': { 'goes from GlusterFS': 60, 'has limits on type': 150, rest: 130 },
  'interop/rebalance.long.test.ts': 110,
  'interop/shard.long.test.ts': { 'goes from GlusterFS': 50, rest: 90 },
  ...Object.fromEntries(SIMULATIONS.map(file => [file, IN_EVERY_RUN])),
}

/** A quick file with `longOnly` or `longCases` tests is a part too. This is its cost unless it has a row. */
export const CASES_SECONDS_DEFAULT = 60

/** Estimates. Such a file runs whole, because its tests share a cluster. */
export const CASES_COSTS = {
  'e2e/pool.test.ts': 120,
  'e2e/posix.test.ts': 150,
  'e2e/quick-start.test.ts': 150,
  'e2e/replicated.test.ts': 120,
  'e2e/server-state.test.ts': 150,
  'interop/adoption.test.ts': 120,
  'interop/handover.test.ts': 120,
  'interop/mounts.test.ts': 200,
  'interop/programs.test.ts': 120,
  'interop/replicate.test.ts': 240,
  'packages/testkit/src/simulation/simulate.test.ts': 150,
}
