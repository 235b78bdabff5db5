/**
 * Renders a scrape in Prometheus's text format. Names that begin with `gluster_` and their labels
 * are those of gluster-prometheus, even where promtool would choose another suffix.
 */

import type { InventoryBrick, InventoryVolume } from '@ashlar/contract'
import { type Metric, Registry } from 'prom-client'
import type { Snapshot } from '../inventory/snapshot.ts'
import type { MeteredBrick } from './brick-meters.ts'

export interface Scrape extends Snapshot {
  readonly ageMs: number
  readonly metered: readonly MeteredBrick[]
}

type Labels = Record<string, string>
/** An unknown value yields no sample. */
type Value = number | boolean | null | undefined
type Labelled<T> = readonly (readonly [T, Labels])[]
type Family<T> = readonly [name: string, help: string, value: (subject: T) => Value]

const HEALTH = { ok: 0, warning: 1, critical: 2 } as const
const HEALTH_HELP = '0 ok, 1 warning, 2 critical.'

export function renderScrape(scrape: Scrape): Promise<string> {
  const registry = new Registry()
  addPool(registry, scrape)
  addVolumes(registry, scrape.volumes)
  addBricks(registry, scrape.volumes)
  addProblems(registry, scrape)
  addMeters(registry, scrape.metered)
  addFigures(registry, scrape)
  return registry.metrics()
}

function addPool(registry: Registry, { pool, servers, ageMs }: Scrape): void {
  add(
    registry,
    [[pool, {}]],
    [
      ['ashlar_pool_health', HEALTH_HELP, ({ health }) => HEALTH[health.state]],
      ['ashlar_pool_quorum', '1 if the pool can commit changes.', ({ quorum }) => quorum],
      ['ashlar_inventory_age_seconds', 'Age of the pool-wide figures.', () => ageMs / 1000],
    ],
  )
  const labelled = servers.map(
    each => [each, { hostname: each.hostname, peer_id: each.id }] as const,
  )
  add(registry, labelled, [
    ['ashlar_server_up', '1 if the scraped server reaches this one.', each => each.connected],
    ['ashlar_server_maintenance', '1 while a server is in maintenance.', each => each.maintenance],
  ])
}

function addVolumes(registry: Registry, volumes: readonly InventoryVolume[]): void {
  const all = volumes.map(volume => [volume, { volume: volume.name }] as const)
  add(
    registry,
    [[volumes, {}]],
    [
      ['gluster_volume_total_count', 'Volumes.', each => each.length],
      ['gluster_volume_started_count', 'Started volumes.', each => each.filter(isStarted).length],
    ],
  )
  add(registry, all, [
    ['gluster_volume_up', '1 if the volume is started.', isStarted],
    ['gluster_volume_brick_count', 'Bricks.', each => each.sets.flatMap(set => set.bricks).length],
    [
      'gluster_volume_split_brain_heal_count',
      'Entries in split-brain at the latest sweeps.',
      each => each.splitBrains,
    ],
    [
      'ashlar_volume_available',
      '1 if every set of a started volume has enough bricks for reads and writes.',
      each => (isStarted(each) ? each.sets.every(set => set.available) : null),
    ],
    ['ashlar_volume_health', HEALTH_HELP, each => HEALTH[each.health.state]],
    ['ashlar_volume_size_bytes', 'Usable space.', each => each.capacity?.totalBytes],
    ['ashlar_volume_used_bytes', 'Usable space in use.', each => each.capacity?.usedBytes],
  ])
  const sets = volumes.flatMap(({ name: volume, sets: each }) =>
    each.map(set => [set.capacity, { volume, subvolume: set.name }] as const),
  )
  add(registry, sets, [
    ['gluster_subvol_capacity_total_bytes', 'Usable space of a set.', each => each?.totalBytes],
    ['gluster_subvol_capacity_used_bytes', 'Used space of a set.', each => each?.usedBytes],
  ])
}

function addBricks(registry: Registry, volumes: readonly InventoryVolume[]): void {
  const labelled = (
    labels: (brick: InventoryBrick, set: string) => Labels,
  ): Labelled<InventoryBrick> =>
    volumes.flatMap(({ name: volume, sets }) =>
      sets.flatMap(set =>
        set.bricks.map(
          brick => [brick, { volume, brick_path: brick.path, ...labels(brick, set.name) }] as const,
        ),
      ),
    )
  add(
    registry,
    labelled(({ host }) => ({ hostname: host })),
    [
      [
        'gluster_brick_up',
        '1 if a brick of a started volume is online.',
        ({ state }) => (state === 'stopped' ? null : state === 'online'),
      ],
    ],
  )
  add(
    registry,
    labelled(({ host }, subvolume) => ({ host, subvolume })),
    [
      [
        'gluster_brick_capacity_bytes_total',
        'Size of its file system.',
        b => b.capacity?.totalBytes,
      ],
      ['gluster_brick_capacity_used_bytes', 'Used in its file system.', b => b.capacity?.usedBytes],
      ['gluster_brick_capacity_free_bytes', 'Free in its file system.', b => b.capacity?.freeBytes],
    ],
  )
  add(
    registry,
    labelled(({ host }) => ({ host })),
    [
      ['gluster_volume_heal_count', "Entries in a brick's heal index.", b => b.pendingHeals],
      ['ashlar_brick_refill_files', 'Files that a refill has copied.', b => b.refill?.files],
      ['ashlar_brick_refill_bytes', 'Bytes that a refill has copied.', b => b.refill?.bytes],
      ['ashlar_brick_refill_left_files', 'Files left to copy.', b => b.refill?.filesLeft],
      ['ashlar_brick_refill_left_bytes', 'Bytes left to copy.', b => b.refill?.bytesLeft],
      ['ashlar_brick_refill_left_seconds', 'Estimated time left.', b => b.refill?.secondsLeft],
    ],
  )
}

function addProblems(registry: Registry, { pool, volumes }: Scrape): void {
  const byCode = ({ problems }: InventoryVolume['health'], labels: Labels): Labelled<number> =>
    [...new Set(problems.map(({ code }) => code))].map(code => [
      problems.filter(each => each.code === code).length,
      { ...labels, code },
    ])
  const help = 'The problems that health lists, by code.'
  const ofVolumes = volumes.flatMap(({ health, name }) => byCode(health, { volume: name }))
  add(registry, byCode(pool.health, {}), [['ashlar_pool_problems', help, Number]])
  add(registry, ofVolumes, [['ashlar_volume_problems', help, Number]])
}

function addMeters(registry: Registry, metered: readonly MeteredBrick[]): void {
  const bricks = metered.map(({ volume, brick, reading }) => {
    return [reading, { volume: volume.name, host: brick.hostname, brick_path: brick.path }] as const
  })
  const fops = bricks.flatMap(([{ fops: each, boundsSeconds }, labels]) =>
    each.map(
      fop =>
        [
          { boundsSeconds, ...fop },
          { fop: fop.name, ...labels },
        ] as const,
    ),
  )
  add(
    registry,
    bricks,
    [
      ['ashlar_brick_read_bytes_total', 'Bytes read from the brick.', each => each.bytesRead],
      [
        'ashlar_brick_written_bytes_total',
        'Bytes written to the brick.',
        each => each.bytesWritten,
      ],
    ],
    'counter',
  )
  add(
    registry,
    fops,
    [['ashlar_brick_fop_errors_total', 'Fops that returned an errno.', each => each.failures]],
    'counter',
  )
  const name = 'ashlar_brick_fop_duration_seconds'
  const values = fops.flatMap(([{ boundsSeconds, buckets, seconds }, labels]) => {
    let calls = 0
    const cumulative = buckets.map((count, n) => ({
      metricName: `${name}_bucket`,
      labels: { le: boundsSeconds[n] ?? '+Inf', ...labels },
      value: (calls += count),
    }))
    return [
      ...cumulative,
      { metricName: `${name}_sum`, labels, value: seconds },
      { metricName: `${name}_count`, labels, value: calls },
    ]
  })
  register(registry, { name, help: 'Time of a fop on the brick.', type: 'histogram', values })
}

function addFigures(registry: Registry, { survey }: Scrape): void {
  const figures = [...survey.values()].flatMap(
    ({ current, report }) => (current ? report?.figures : undefined) ?? [],
  )
  for (const [name, help] of new Map(figures.map(each => [each.name, each.help]))) {
    const values = figures.filter(each => each.name === name)
    register(registry, { name, help, type: name.endsWith('_total') ? 'counter' : 'gauge', values })
  }
}

/** Adds families that have one sample for each subject. */
function add<T>(
  registry: Registry,
  subjects: Labelled<T>,
  families: readonly Family<T>[],
  type: 'gauge' | 'counter' = 'gauge',
): void {
  for (const [name, help, valueOf] of families) {
    const values = subjects.flatMap(([subject, labels]) => {
      const value = valueOf(subject)
      return value === null || value === undefined ? [] : [{ labels, value: Number(value) }]
    })
    register(registry, { name, help, type, values })
  }
}

/**
 * Registers samples that are complete already. prom-client's Histogram takes only single
 * observations, and its Gauge would validate and hash the labels of every sample.
 */
function register(
  registry: Registry,
  family: { name: string; help: string; type: string; values: readonly object[] },
): void {
  if (family.values.length === 0) return
  registry.registerMetric({ name: family.name, get: () => family } as unknown as Metric)
}

function isStarted({ status }: InventoryVolume): boolean {
  return status === 'started'
}
