/** The shapes of `--shape`: the volumes that a seed chooses among, and the faults that it favours. */

import type { LimitName } from '@ashlar/core'
import { SeededRandom } from '../seeded-random.ts'
import type { MountHabits } from './mount/habits.ts'
import type { CommandName, Course, FaultName, HabitName, OperationName } from './vocabulary.ts'

export interface Layout {
  readonly setSize: number
  /** Of distribute. */
  readonly subvolumes?: number
  readonly arbiter?: boolean
  /** Client quorum on replica 2, where it is not the default. */
  readonly quorum?: boolean
  readonly stripeCount?: number
  readonly redundancy?: number
  readonly undoLog?: 'sync'
}

/** The seed chooses whatever a shape leaves open. */
export interface ShapeRow {
  /** How often a seed has this shape without `--shape`. */
  readonly weight: number
  /** In place of a weight: the share of the seeds that it takes from all others, which leaves the rest as they are. */
  readonly share?: number
  /** It is slow, so only `--shape` selects it. */
  readonly onRequest?: boolean
  readonly layouts: readonly Layout[]
  readonly courses?: readonly Course[]
  readonly faults?: readonly FaultName[]
  readonly commands?: readonly CommandName[]
  readonly operations?: readonly OperationName[]
  readonly clients?: number
  readonly healsLate?: boolean
  readonly habits?: readonly HabitName[]
  /** Those that it always shrinks. */
  readonly limits?: readonly LimitName[]
  /** Its clients also have a short ping timeout, so that they close connections whose sockets are full. */
  readonly socketBytes?: number
  /** The cells in a block of shard. */
  readonly blockCells?: number
  readonly outages?: 'medium' | 'long'
  readonly volumeOptions?: Readonly<Record<string, string>>
  readonly mount?: Partial<MountHabits>
  /** As in `Scenario`. */
  readonly traits?: {
    readonly isSpread?: boolean
    readonly isSettled?: boolean
    readonly isYoung?: boolean
    readonly sparesClients?: boolean
  }
}

const PAIR = { setSize: 2 }
const REPLICA_3 = { setSize: 3 }
const ARBITER = { setSize: 3, arbiter: true }
const THREE = [REPLICA_3, REPLICA_3, ARBITER]
const DISPERSE_3 = { setSize: 3, redundancy: 1 }
const DISPERSE = [
  DISPERSE_3,
  DISPERSE_3,
  { setSize: 5, redundancy: 2 },
  { setSize: 6, redundancy: 2 },
]
const STRIPED = [REPLICA_3, ARBITER].map(set => ({ ...set, stripeCount: 2 }))
const STRIPES = [2, 3].map(stripeCount => ({ setSize: 1, stripeCount }))
const DISTRIBUTE = [2, 3].map(subvolumes => ({ setSize: 1, subvolumes }))
const twice = (layouts: readonly Layout[]): Layout[] =>
  layouts.map(layout => ({ ...layout, subvolumes: 2 }))
const SHARDED = { 'features.shard': 'on' }
const RECORDING = ['unrecordedFileBytes', 'changedRangeBytes', 'healWindowUnitBytes'] as const
const WRITING = ['write', 'truncate', 'fsync', 'read'] as const

// biome-ignore format: a table
export const SHAPES = {
  distribute: { weight: 4, layouts: DISTRIBUTE },
  stripe: { weight: 2, layouts: STRIPES },
  'distributed-stripe': { weight: 1, layouts: twice(STRIPES) },
  'replica-2': { weight: 1, layouts: [PAIR] },
  'replica-2-quorum': { weight: 1, layouts: [{ setSize: 2, quorum: true }] },
  'replica-3': { weight: 10, layouts: [REPLICA_3] },
  arbiter: { weight: 4, layouts: [ARBITER] },
  'replica-4': { weight: 0.5, layouts: [{ setSize: 4 }] },
  'replica-5': { weight: 0.5, layouts: [{ setSize: 5 }] },
  'two-sets': { weight: 3, layouts: twice(THREE) },
  striped: { weight: 1, layouts: STRIPED },
  'striped-distributed': { weight: 0.5, layouts: twice(STRIPED) },
  dispersed: { weight: 8, layouts: DISPERSE },
  'distributed-dispersed': { weight: 2, layouts: twice([DISPERSE_3]) },
  busy: { weight: 8, layouts: [...DISTRIBUTE, ...THREE], courses: ['calm'], commands: [], clients: 2, operations: ['write', 'truncate', 'read', 'stat', 'lock', 'rename', 'unlink', 'create'] },
  locks: { weight: 6, layouts: [...THREE, DISPERSE_3, ...DISTRIBUTE], courses: ['calm', 'one-brick', 'one-brick'], commands: [], clients: 3, faults: ['isolation', 'isolation', 'partition', 'kill', 'cut'], operations: ['lock'] },
  images: { weight: 2, layouts: [...THREE, DISPERSE_3, ...DISTRIBUTE], courses: ['one-brick'], commands: [], clients: 2, faults: ['isolation', 'isolation', 'partition'], outages: 'medium', operations: ['lock'], habits: ['narrow', 'focused', 'querying', 'holding'] },
  'locks-blackout': { weight: 2, layouts: [...THREE, DISPERSE_3, ...DISTRIBUTE], courses: ['blackout'], commands: [], clients: 3, faults: ['power', 'power', 'kill'], operations: ['lock', 'create'], habits: ['holding'] },
  'cut-off': { weight: 3, layouts: [...DISTRIBUTE, ...STRIPES, ...twice([REPLICA_3])], courses: ['one-brick'], commands: [], clients: 2, faults: ['partition'], outages: 'medium', operations: ['append', 'write', 'truncate'], volumeOptions: SHARDED },
  stalls: { weight: 2, layouts: [...DISTRIBUTE, REPLICA_3, DISPERSE_3], courses: ['one-brick', 'overlapping'], commands: [], faults: ['pause', 'pause', 'late-message'], outages: 'medium', socketBytes: 512, operations: ['write', 'scratch'] },
  'sparse-power': { weight: 2, layouts: [...DISTRIBUTE, ...DISTRIBUTE, REPLICA_3, DISPERSE_3], courses: ['blackout'], commands: [], faults: ['power'], operations: ['write', 'write', 'truncate'], habits: ['narrow', 'phased'], volumeOptions: SHARDED, traits: { isSpread: true, sparesClients: true } },
  'sparse-cut': { weight: 2, layouts: [...THREE, DISPERSE_3, ...twice([REPLICA_3])], courses: ['storm'], commands: [], clients: 2, faults: ['cut', 'cut', 'full'], operations: ['write', 'truncate', 'read'], habits: ['narrow', 'focused'], volumeOptions: SHARDED, blockCells: 4 },
  crowd: { weight: 1, layouts: [REPLICA_3], clients: 5, faults: ['kill'], operations: ['create', 'rename', 'mkdir'] },
  replaced: { weight: 1, layouts: [...THREE, DISPERSE_3], commands: ['replace-brick'] },
  returned: { weight: 1, layouts: [...THREE, DISPERSE_3], commands: ['reset-brick'] },
  degraded: { weight: 3, layouts: THREE, courses: ['rolling'], faults: ['kill'], commands: [] },
  'heal-race': { weight: 2, layouts: [REPLICA_3, REPLICA_3, ARBITER, DISPERSE_3], courses: ['overlapping', 'rolling'], faults: ['late-return'], outages: 'medium', commands: [], clients: 1, operations: ['write', 'read'], habits: ['narrow', 'focused', 'syncing', 'racing'], limits: ['healWindowUnitBytes'] },
  'missed-ranges': { weight: 3, layouts: [...THREE, DISPERSE_3, ...DISPERSE], courses: ['one-brick', 'one-brick', 'rolling', 'mid-heal', 'mid-heal'], faults: ['kill', 'kill', 'kill', 'stop', 'cut', 'one-way', 'client-crash', 'daemon-crash'], commands: [], operations: ['write', 'write', 'write', 'allocate'], habits: ['narrow'], traits: { isSpread: true, isSettled: true }, blockCells: 16, limits: RECORDING },
  'ranges-power': { weight: 1, layouts: [REPLICA_3, ARBITER, DISPERSE_3], courses: ['mid-heal', 'overlapping', 'blackout'], faults: ['power'], commands: [], operations: ['write'], habits: ['narrow'], traits: { isSpread: true, isSettled: true }, blockCells: 16, limits: RECORDING },
  reboots: { weight: 2, layouts: [...THREE, DISPERSE_3, DISPERSE_3, ...twice([REPLICA_3, DISPERSE_3])], courses: ['reboots'], faults: ['stop'], commands: [] },
  blackout: { weight: 1, layouts: THREE, courses: ['blackout'], faults: ['kill'], commands: [] },
  'power-cut': { weight: 2, layouts: [...THREE, ...DISTRIBUTE, ...STRIPES], courses: ['blackout'], faults: ['power'] },
  'double-loss': { weight: 2, layouts: [...THREE, DISPERSE_3, ...DISTRIBUTE], courses: ['double-loss'], faults: ['power'], commands: [], operations: [...WRITING, 'append', 'replace'] },
  relapse: { weight: 3, layouts: THREE, courses: ['aftershock', 'aftershock', 'rolling'], faults: ['power'], commands: [] },
  refill: { weight: 3, layouts: [...THREE, DISPERSE_3], courses: ['mid-heal'], faults: ['power', 'power', 'power', 'kill'], commands: [], operations: ['archive'], limits: ['batchBytes'] },
  'bad-disk': { weight: 2, layouts: [...THREE, DISPERSE_3], courses: ['one-brick'], faults: ['full', 'bad-inodes'], commands: [], operations: ['create', 'unlink', 'rename', 'mkdir', 'link'] },
  'full-subvolume': { weight: 1, layouts: DISTRIBUTE, courses: ['one-brick'], faults: ['full'], commands: [], operations: ['mkdir', 'rmdir', 'rename', 'rename'], habits: ['narrow'] },
  'dying-writers': { weight: 2, layouts: [DISPERSE_3, DISPERSE_3, REPLICA_3, ...DISTRIBUTE], courses: ['storm'], faults: ['client-crash'], commands: [], clients: 1, operations: ['write', 'archive'], habits: ['narrow', 'threaded'], limits: ['undoLogSharedBytes'] },
  flicker: { weight: 1, layouts: THREE, courses: ['storm'], faults: ['power'], commands: [], clients: 1, operations: ['archive', 'create'], habits: ['narrow'] },
  stale: { weight: 2, layouts: [REPLICA_3, ARBITER, DISPERSE_3, DISPERSE_3], courses: ['one-brick'], faults: ['kill'], commands: [], healsLate: true, operations: ['rename', 'truncate'] },
  'grown-power': { weight: 2, layouts: DISTRIBUTE, courses: ['blackout'], faults: ['power'], commands: ['add-brick', 'remove-brick'], operations: ['replace', 'rename', 'migrate'] },
  partitioned: { weight: 3, layouts: [...STRIPED, ...twice([REPLICA_3])], courses: ['one-brick'], faults: ['cut'], clients: 3, operations: ['append', 'write', 'migrate', 'rename'] },
  server: { weight: 1, layouts: THREE, courses: ['one-brick'], faults: ['server'] },
  'dispersed-crash': { weight: 2, layouts: DISPERSE, faults: ['client-crash', 'kill'], operations: WRITING, limits: ['undoLogSharedBytes', 'undoWindowBytes'] },
  'dispersed-power': { weight: 2, layouts: DISPERSE.map(set => ({ ...set, undoLog: 'sync' as const })), courses: ['blackout', 'one-brick'], faults: ['power', 'server'], operations: [...WRITING, 'create', 'append'] },
  snapshots: { weight: 2, layouts: [...THREE, DISPERSE_3, ...DISTRIBUTE], courses: ['calm', 'one-brick'], commands: ['snapshot'] },
  moved: { weight: 1, layouts: [...THREE, DISPERSE_3, ...DISTRIBUTE], courses: ['calm', 'one-brick'], commands: ['move-brick'] },
  recycled: { weight: 1, layouts: [...DISTRIBUTE, REPLICA_3], courses: ['blackout'], faults: ['power'], commands: ['scheduled-snapshot'], operations: ['overwrite'], habits: ['narrow'] },
  'moved-power': { weight: 1, layouts: DISTRIBUTE, courses: ['one-brick'], faults: ['power'], commands: ['move-brick'], operations: ['overwrite'], habits: ['narrow'] },
  renames: { weight: 5, layouts: [...DISTRIBUTE, ...twice([REPLICA_3])], faults: ['kill', 'cut', 'full', 'client-crash'], operations: ['rename', 'link', 'mkdir', 'migrate'] },
  'busy-migration': { weight: 6, layouts: [...DISTRIBUTE, ...twice([REPLICA_3])], faults: ['daemon-crash', 'slow', 'kill', 'power'], commands: ['remove-brick'], operations: [...WRITING, 'lock', 'link', 'setxattr'], limits: ['migrationBlockBytes', 'migrationWindowBlocks'] },
  migration: { weight: 3, layouts: [...twice([REPLICA_3, DISPERSE_3]), ...DISTRIBUTE], commands: ['add-brick', 'remove-brick'] },
  'small-files': { weight: 0, share: 0.04, layouts: [...DISPERSE, ...twice([DISPERSE_3])], clients: 2, operations: ['scan', 'overwrite', 'archive', 'rmdir', 'mkdir'], volumeOptions: { 'performance.quick-read': 'on' } },
  copies: { weight: 0, share: 0.04, layouts: [...THREE, ARBITER, ...twice([REPLICA_3])], clients: 2, operations: ['copy', 'copy', 'overwrite', 'read'], limits: ['clientCopyBytes'] },
  young: { weight: 0, share: 0.02, layouts: [...DISTRIBUTE, { setSize: 1, subvolumes: 5 }, ...twice([REPLICA_3])], courses: ['blackout'], faults: ['power'], commands: [], operations: ['write', 'write', 'create', 'unlink'], habits: ['narrow', 'syncing'], volumeOptions: SHARDED, traits: { isYoung: true, isSettled: true, isSpread: false } },
  'replaced-early': { weight: 0, share: 0.01, layouts: [REPLICA_3, ARBITER, DISPERSE_3], courses: ['hasty-replacement'], faults: ['kill'], commands: [], healsLate: true },
  burnout: { weight: 0, share: 0.02, layouts: [REPLICA_3, ARBITER, ...DISPERSE.map(set => ({ ...set, undoLog: 'sync' as const }))], courses: ['burnout'], faults: ['power'], commands: [] },
  'pair-in-turn': { weight: 0, share: 0.02, layouts: [PAIR, PAIR, ...twice([PAIR])], courses: ['rolling', 'rolling', 'overlapping', 'reboots', 'mid-heal'], faults: ['kill', 'stop', 'power', 'pause', 'cut', 'full'], commands: [] },
  'pair-split': { weight: 0, share: 0.005, layouts: [PAIR], courses: ['one-brick'], faults: ['split'], commands: [], clients: 2 },
  'dispersed-relapse': { weight: 0, onRequest: true, layouts: [{ ...DISPERSE_3, undoLog: 'sync' }], courses: ['aftershock', 'rolling', 'rolling'], faults: ['power'], commands: [] },
  wide: { weight: 0, onRequest: true, layouts: [{ setSize: 1, subvolumes: 100 }], courses: ['calm', 'one-brick'], faults: ['kill', 'daemon-crash'], commands: ['add-brick', 'remove-brick'], clients: 1 },
  // Only seeds with mounts choose these; see `mountShapeOf`.
  'absent-brick': { weight: 0, layouts: [ARBITER, DISPERSE_3, DISPERSE_3], courses: ['absence'], faults: ['kill'], outages: 'long', commands: [], healsLate: true, operations: ['read', 'stat', 'read', 'write'], habits: ['narrow', 'threaded'] },
  cached: { weight: 0, layouts: [...DISTRIBUTE, REPLICA_3], courses: ['one-brick'], faults: ['daemon-pause', 'daemon-pause', 'cut', 'silence', 'client-pause'], outages: 'medium', commands: [], clients: 2, operations: ['read', 'stat', 'list'] },
  'switched-locks': { weight: 0, layouts: [...DISTRIBUTE, REPLICA_3, DISPERSE_3], courses: ['one-brick', 'blackout'], faults: ['power', 'hung-disk', 'late-message'], outages: 'medium', commands: [], clients: 3, operations: ['lock'], habits: ['narrow', 'focused', 'holding'], mount: { switches: 3 } },
  'switched-writes': { weight: 0, layouts: [...DISTRIBUTE, ...STRIPES], courses: ['one-brick'], faults: ['full', 'bad-sectors', 'kill', 'late-message'], outages: 'medium', commands: [], operations: ['write', 'fsync'], mount: { switches: 3, forkShare: 0.4 } },
  'failed-writes': { weight: 0, layouts: DISTRIBUTE, courses: ['one-brick'], faults: ['full'], commands: [], clients: 1, operations: ['write'], habits: ['narrow'], mount: { forkShare: 0.4 }, traits: { isSpread: true } },
} as const satisfies Readonly<Record<string, ShapeRow>>

export type Shape = keyof typeof SHAPES
export const SHAPE_NAMES = Object.keys(SHAPES) as Shape[]

/** Some seeds with mounts take a shape that is meant for the bridge. Undefined for the others. */
export function mountShapeOf(seed: number): Shape | undefined {
  const rng = new SeededRandom(seed, 'mount shape')
  return rng.chance(0.2)
    ? rng.pick(
        SHAPE_NAMES.filter(
          name =>
            SHAPES[name].weight === 0 &&
            !('onRequest' in SHAPES[name]) &&
            !('share' in SHAPES[name]),
        ),
      )
    : undefined
}

export function shapeOf(seed: number): Shape {
  const taker = SHAPE_NAMES.find(name => {
    const { share }: ShapeRow = SHAPES[name]
    return share !== undefined && new SeededRandom(seed, name).chance(share)
  })
  if (taker !== undefined) return taker
  const weights = Object.fromEntries(SHAPE_NAMES.map(name => [name, SHAPES[name].weight]))
  return new SeededRandom(seed, 'shape').weighted(weights as Record<Shape, number>)
}
