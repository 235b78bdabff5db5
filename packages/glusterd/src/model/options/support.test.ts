// Keeps the classification of options true against the translators that exist.
import { optionProblem, parseOptions, parseVolfile, silentLog, type OptionSpec } from '@ashlar/core'
import { definitionsFor, xlators } from '@ashlar/host'
import { describe, expect, it } from 'vitest'
import { volumeVolfiles } from '../volgen/files.ts'
import type { Volume } from '../volume/volume.ts'
import { changedOptions, resetOptions } from '../changes/options.ts'
import { GROUP_PROFILES } from './groups.ts'
import { optionHelp } from './help.ts'
import { rowsOf } from './lookup.ts'
import { schemaOf } from './row.ts'
import { noticesFor, supportOf } from './support.ts'
import { OPTION_TABLE } from './table.ts'

const KEYS = [...new Set(OPTION_TABLE.map(row => row.key))]

/** Keys that glusterd or volgen act on, so that no schema has them under the table's name. */
const WITHOUT_SCHEMA = `auth.allow auth.reject auth.ssl-allow
  cluster.brick-multiplex cluster.max-bricks-per-process cluster.max-op-version cluster.op-version
  cluster.server-quorum-ratio cluster.server-quorum-type diagnostics.brick-log-level
  diagnostics.client-log-level features.acl features.bitrot features.expiry-time
  features.inode-quota features.quota features.scrub
  features.scrub-freq features.scrub-throttle features.shard features.signer-threads features.uss
  performance.open-behind
  performance.quick-read performance.stat-prefetch performance.write-behind
  ssl.ca-list ssl.certificate-depth ssl.cipher-list ssl.crl-path ssl.dh-param ssl.ec-curve
  ssl.own-cert ssl.private-key transport.address-family`.split(/\s+/)
/** Keys that a schema declares only to accept or refuse a volfile. */
const DECLARED_ONLY = `cluster.consistent-metadata cluster.shd-wait-qlength
  dht.force-readdirp locks.trace performance.cache-max-file-size performance.cache-min-file-size
  performance.cache-priority performance.cache-refresh-timeout performance.io-cache-pass-through
  performance.io-cache-size performance.read-ahead-page-count performance.read-ahead-pass-through
  performance.resync-failed-syncs-after-fsync`.split(/\s+/)

const inSchema = (key: string) =>
  rowsOf(key).some(row => xlators.get(row.xlator)?.options[row.option] !== undefined)

function volume(options: Record<string, string> = {}) {
  const bricks = [0, 1].map(n => ({
    id: `v-client-${n}`,
    hostname: 'server1',
    path: `/b${n}`,
    extra: [],
  }))
  const counts = { replicaCount: 2, arbiterCount: 0, quotaVersion: 0 }
  const ids = { name: 'v', id: 'id', username: 'u', password: 'p', transport: 'tcp' }
  const state = { kind: 'replicate', status: 'created', options: new Map(Object.entries(options)) }
  return { ...ids, ...counts, ...state, bricks } as unknown as Volume
}

function accepted(key: string, value: string) {
  try {
    return changedOptions(volume(), [{ key, value }])
  } catch {
    return undefined
  }
}

describe('the classification', () => {
  it('calls a key working only if a translator or glusterd acts on it', () => {
    const unexplained = KEYS.filter(key => supportOf(key) === 'works' && !inSchema(key))
    expect(unexplained.sort()).toEqual(WITHOUT_SCHEMA)
  })

  it('calls every key working that a translator implements', () => {
    expect(KEYS.filter(key => supportOf(key) !== 'works' && inSchema(key)).sort()).toEqual(
      DECLARED_ONLY,
    )
  })

  it('accepts no switch that makes a brick or a client unusable', () => {
    const switched = KEYS.flatMap(key => accepted(key, 'on') ?? [])
    expect(switched.length).toBeGreaterThan(100)
    for (const options of switched) {
      const files = volumeVolfiles({ ...volume(), options }, { workDirectory: '/w', peer: '' })
      for (const render of files.values()) definitionsFor(parseVolfile(render()), silentLog)
    }
  })

  it('has help for every documented key', () => {
    expect(
      optionHelp()
        .filter(entry => entry.description === '')
        .map(entry => entry.key),
    ).toEqual([])
  })
})

/** Throws if a translator rejects an option in one of the volume's volfiles. */
function parseVolfiles(options: Map<string, string>) {
  const files = volumeVolfiles({ ...volume(), options }, { workDirectory: '/w', peer: '' })
  for (const { type, options } of [...files.values()].flatMap(
    render => parseVolfile(render()).nodes,
  ))
    parseOptions(xlators.get(type)?.options ?? {}, options)
}

describe('volume set', () => {
  it.each(['abc', '-1', '0', '99999999999'])('accepts %s only where the translators do', value => {
    const keys = KEYS.filter(key => inSchema(key) && accepted(key, value) !== undefined)
    expect(keys.length).toBeGreaterThan(0)
    const rejects = (spec: OptionSpec) => optionProblem('option', value, spec) !== undefined
    const specsOf = (key: string) => rowsOf(key).flatMap(row => schemaOf(row) ?? [])
    expect(keys.filter(key => specsOf(key).every(rejects))).toEqual([])
  })

  it.each([
    ['performance.qr-cache-timeout', '600'],
    ['server.keepalive-time', 'abc'],
    ['client.tcp-user-timeout', '-1'],
    ['performance.io-cache-size', 'abc'],
  ])('refuses %s %s, and serves a volume that has stored it', (key, value) => {
    expect(accepted(key, value)).toBeUndefined()
    const stored = volume({ [key]: value, 'performance.io-cache': 'on' })
    parseVolfiles(changedOptions(stored, [{ key: 'auth.allow', value: '10.0.0.1' }]))
  })

  it('does not replace an invalid access switch by its default', () => {
    expect(() => parseVolfiles(new Map([['server.root-squash', 'abc']]))).toThrow(/not a valid/)
  })

  it.each(['trash', 'network.compression'])('refuses %s on', key => {
    expect(() => changedOptions(volume(), [{ key, value: 'enable' }])).toThrow(/is not available/)
    expect(accepted(key, 'disable')).toBeDefined()
  })

  it.each(['distributed-virt', 'gluster-block', 'virt'])('accepts the group %s', name => {
    const settings = (GROUP_PROFILES[name] ?? []).map(([key, value]) => ({ key, value }))
    expect(changedOptions(volume(), settings).get('features.shard')).toBe('on')
  })

  it('gives a notice for keys without effect only', () => {
    const settings = Object.entries({
      'io-thread-count': '8',
      'server.root-squash': 'on',
      'performance.readdir-ahead': 'off',
      'user.note': 'a',
      'config.transport': 'tcp,rdma',
    })
    expect(noticesFor(settings.map(([key, value]) => ({ key, value })))).toEqual([
      'performance.io-thread-count is stored, but has no effect in Ashlar',
      'RDMA is not available: TCP is used',
    ])
  })

  it('can change and reset a volume that has refused options stored', () => {
    const adopted = volume({ 'features.worm': 'on', 'geo-replication.indexing': 'on' })
    const changed = changedOptions(adopted, [{ key: 'server.root-squash', value: 'on' }])
    expect(changed.get('server.root-squash')).toBe('on')
    expect(resetOptions(adopted, 'features.worm', false).options.has('features.worm')).toBe(false)
    expect(resetOptions(adopted, 'all', true).options.has('geo-replication.indexing')).toBe(false)
  })
})

it('a reset leaves df showing the limits of a volume with quota', () => {
  const key = 'features.quota-deem-statfs'
  const limited = volume({ 'features.quota': 'on', [key]: 'on' })
  for (const word of ['all', key])
    expect(resetOptions(limited, word, true).options.get(key)).toBe('on')
  expect(resetOptions(volume({ [key]: 'on' }), 'all', true).options.has(key)).toBe(false)
})
