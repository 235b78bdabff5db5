/**
 * What each key of `volume set` does in Ashlar. A key either works, or is stored without effect
 * (with a notice), or promises a missing behaviour (and is refused). support.test.ts checks these
 * lists against the translators' option schemas.
 */

import type { OptionSetting } from '@ashlar/contract'
import { parseBoolean } from '@ashlar/core'
import { completeKey, rowsOf } from './lookup.ts'

export type Support = 'works' | 'no-effect' | 'missing'

interface MissingFeature {
  readonly feature: string
  /** The value that requests nothing and is accepted; `off` unless given. */
  readonly neutral?: string
}

const MISSING: ReadonlyMap<string, MissingFeature> = new Map(
  Object.entries({
    'changelog.changelog': { feature: 'The changelog translator' },
    'cluster.enable-shared-storage': { feature: 'The shared storage volume' },
    'cluster.halo-enabled': { feature: 'Halo replication' },
    'cluster.nufa': { feature: 'NUFA placement' },
    'cluster.switch': { feature: 'Placement by pattern' },
    'config.gfproxyd': { feature: 'The gfproxy daemon' },
    'debug.delay-gen': { feature: 'Delay injection' },
    'debug.error-gen': { feature: 'Error injection' },
    'debug.trace': { feature: 'Fop tracing' },
    'diagnostics.brick-logger': { feature: 'Logging to syslog', neutral: 'gluster-log' },
    'diagnostics.client-logger': { feature: 'Logging to syslog', neutral: 'gluster-log' },
    'diagnostics.dump-fd-stats': { feature: 'Logging of statistics per file' },
    'diagnostics.fop-sample-interval': { feature: 'Fop sampling', neutral: '0' },
    'feature.simple-quota-pass-through': { feature: 'Simple quota', neutral: 'true' },
    'features.cloudsync': { feature: 'Cloudsync' },
    'features.enforce-mandatory-lock': { feature: 'Mandatory locking' },
    'features.leases': { feature: 'The leases translator' },
    'features.limit-usage': { feature: 'Setting limits through an option' },
    'features.locks-monkey-unlocking': { feature: 'Dropping of unlock requests' },
    'features.locks-revocation-max-blocked': { feature: 'Lock revocation', neutral: '0' },
    'features.locks-revocation-secs': { feature: 'Lock revocation', neutral: '0' },
    'features.trash': { feature: 'The trash translator' },
    'ganesha.enable': { feature: 'Export through NFS-Ganesha' },
    'geo-replication.ignore-pid-check': { feature: 'Geo-replication' },
    'geo-replication.indexing': { feature: 'Geo-replication' },
    'locks.mandatory-locking': { feature: 'Mandatory locking' },
    'locks.trace': { feature: 'Lock tracing' },
    'network.compression': { feature: 'Compression' },
    'nfs.disable': { feature: "Gluster's NFS server", neutral: 'on' },
    'performance.resync-failed-syncs-after-fsync': { feature: 'Resending of failed writes' },
  }),
)

/** Translators that Ashlar lacks. Apart from a switch in `MISSING`, their keys only tune them. */
const ABSENT_TRANSLATORS: ReadonlySet<string> = new Set([
  'cluster/nufa',
  'cluster/switch',
  'debug/delay-gen',
  'debug/error-gen',
  'debug/trace',
  'features/cdc',
  'features/changelog',
  'features/cloudsync',
  'features/leases',
  'features/namespace',
  'features/quiesce',
  'features/sdfs',
  'features/selinux',
  'features/simple-quota',
  'features/trash',
  'nfs/server',
  'performance/io-cache',
  'performance/io-threads',
  'performance/nl-cache',
  'performance/read-ahead',
  'performance/readdir-ahead',
])

/** Keys of glusterd and of existing translators that tune something Ashlar does differently. */
const NO_EFFECT: ReadonlySet<string> = new Set(
  `client.event-threads client.own-thread client.ta-brick-port
  cluster.brick-graceful-cleanup cluster.consistent-metadata
  cluster.daemon-log-level cluster.data-change-log cluster.entry-change-log
  cluster.force-migration cluster.full-lock cluster.halo-max-latency cluster.halo-max-replicas
  cluster.halo-min-replicas cluster.halo-nfsd-max-latency cluster.halo-shd-max-latency
  cluster.localtime-logging cluster.lock-migration cluster.locking-scheme
  cluster.metadata-change-log cluster.quorum-reads
  cluster.readdir-failover cluster.readdir-optimize cluster.rebalance-stats
  cluster.self-heal-readdir-size cluster.shd-wait-qlength cluster.strict-readdir
  cluster.use-compound-fops
  config.brick-threads config.client-threads config.global-threading config.memory-accounting
  config.transport dht.force-readdirp
  diagnostics.brick-log-buf-size diagnostics.brick-log-flush-timeout diagnostics.brick-log-format
  diagnostics.brick-sys-log-level diagnostics.client-log-buf-size
  diagnostics.client-log-flush-timeout diagnostics.client-log-format
  diagnostics.client-sys-log-level diagnostics.fop-sample-buf-size
  diagnostics.stats-dnscache-ttl-sec diagnostics.stats-dump-format
  disperse.background-heals disperse.cpu-extensions disperse.heal-wait-qlength
  disperse.optimistic-change-log disperse.shd-wait-qlength
  features.locks-revocation-clear-all glusterd.vol_count_per_thread
  network.remote-dio network.tcp-window-size
  performance.md-cache-statfs performance.nfs.io-cache performance.nfs.quick-read
  performance.nfs.stat-prefetch performance.nfs.write-behind
  rebalance.ensure-durability server.event-threads server.own-thread
  storage.batch-fsync-delay-usec storage.batch-fsync-mode storage.health-check-timeout
  storage.linux-aio storage.linux-io_uring storage.xattr-user-namespace-mode
  transport.keepalive transport.listen-backlog`.split(/\s+/),
)

/** `key` is a full key of the option table. */
export function supportOf(key: string): Support {
  if (MISSING.has(key)) return 'missing'
  const absent = rowsOf(key).every(row => ABSENT_TRANSLATORS.has(row.xlator))
  return absent || NO_EFFECT.has(key) ? 'no-effect' : 'works'
}

/** Why the setting must be refused; undefined unless it requests a missing behaviour. */
export function missingFeature(key: string, value: string): string | undefined {
  const { feature, neutral = 'off' } = MISSING.get(key) ?? {}
  if (feature === undefined || value === neutral) return undefined
  const wanted = parseBoolean(value)
  if (wanted !== undefined && wanted === parseBoolean(neutral)) return undefined
  return `${feature} is not available: ${key} stays ${neutral}`
}

/** What the operator should know about settings that `volume set` has accepted. */
export function noticesFor(settings: readonly OptionSetting[]): string[] {
  return settings.flatMap(
    ({ key, value }) => sambaNotice(key, value) ?? noticeFor(completeKey(key), value) ?? [],
  )
}

/** GlusterFS's hook scripts act on these keys, and an operator may have kept the scripts. */
function sambaNotice(key: string, value: string): string | undefined {
  if (!/^user\.(smb|cifs)$/.test(key) || parseBoolean(value) === false) return undefined
  return `${key} is stored for hook scripts, but shares nothing: use 'gluster volume share VOLUME smb on'`
}

function noticeFor(key: string | undefined, value: string): string | undefined {
  if (key === undefined) return undefined
  const off = parseBoolean(value) === false
  if (key === 'config.transport')
    return value.includes('rdma') ? 'RDMA is not available: TCP is used' : undefined
  if (key === 'features.acl') {
    const hazard = off ? ', and then bricks check no permissions, also not of squashed users' : ''
    return `features.acl takes effect when the bricks restart${hazard}`
  }
  if (key === 'cluster.brick-multiplex' || key === 'cluster.max-bricks-per-process')
    return `${key} takes effect when the bricks restart`
  if (key === 'server.allow-insecure' && off)
    return 'only root can connect now; GlusterFS clients also need client.bind-insecure off'
  // Switching an absent translator off has the requested result.
  if (supportOf(key) !== 'no-effect' || (off && rowsOf(key)[0]?.toggle === true)) return undefined
  return `${key} is stored, but has no effect in Ashlar`
}
