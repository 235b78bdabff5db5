/** Plan: the volume of a simulation, with its type and options. */

import { FILE_SYSTEMS, type FileSystemType } from '@ashlar/sys/model'
import { SeededRandom } from '../seeded-random.ts'
import { type Layout, type Shape, SHAPES, shapeOf } from './shapes.ts'
import type { ShrunkLimits } from './shrunk-limits.ts'

type Options = Readonly<Record<string, string>>

export interface Plan {
  readonly seed: number
  readonly shape: Shape
  /** Those that start with the volume. */
  readonly clients: number
  /** Bricks of a replica set or disperse set; 1 without redundancy. */
  readonly setSize: number
  readonly sets: number
  readonly arbiter: boolean
  /** `count`: the sets under one stripe translator. */
  readonly stripe: { readonly count: number; readonly coalesce: boolean } | undefined
  readonly disperse: { readonly redundancy: number; readonly undoLog: 'on' | 'sync' } | undefined
  readonly fileSystem: FileSystemType
  /** The block size of stripe and shard. Files of a few KiB must have several blocks. */
  readonly blockBytes: number
  /** As `volume set` takes them. */
  readonly volumeOptions: Options
  /** Options of protocol/client. */
  readonly timeouts: Options
  /** Options of cluster/replicate or cluster/disperse. */
  readonly options: Options
  /** Clients subscribe to the bricks' change notifications, as mounts do. */
  readonly notifications: boolean
  readonly quota: boolean
  readonly limits?: ShrunkLimits
  /** A power failure strikes only the disk, which is then mounted again. */
  readonly remounts?: boolean
  /** The clients are outside the pool, so the bricks ignore their special pids. */
  readonly hasOutsiders?: boolean
}

/** The translators of a default volume that serve or acknowledge a call without the bricks. */
export const CACHES = [
  'performance.write-behind',
  'performance.open-behind',
  'performance.quick-read',
  'performance.stat-prefetch',
] as const

/** Changes stay unsynced until the kernel writes them back, as they would beside a very slow flush. */
export const UNFLUSHED: Options = { 'storage.flush-interval': '0' }

/**
 * A volume for a directed test: it has no caches, so that each call reaches the bricks, no flush, so
 * that the test decides what a power failure loses, and no optional feature. scenario.ts adds those.
 */
export function makePlan(seed: number, wishes: { readonly shape?: Shape | undefined } = {}): Plan {
  const shape = wishes.shape ?? shapeOf(seed)
  const rng = new SeededRandom(seed, 'plan')
  const layout: Layout = rng.pick<Layout>(SHAPES[shape].layouts)
  const { setSize, redundancy, stripeCount, subvolumes = 1 } = layout
  const undoLog = layout.undoLog ?? (rng.chance(0.8) ? 'sync' : 'on')
  return {
    seed,
    shape,
    clients: 1 + rng.integer(3),
    setSize,
    sets: subvolumes * (stripeCount ?? 1),
    arbiter: layout.arbiter === true,
    stripe: stripeCount ? { count: stripeCount, coalesce: rng.chance(0.7) } : undefined,
    disperse: redundancy ? { redundancy, undoLog } : undefined,
    fileSystem: rng.pick(FILE_SYSTEMS),
    blockBytes: 2048,
    volumeOptions: { ...Object.fromEntries(CACHES.map(key => [key, 'off'])), ...UNFLUSHED },
    // Short, so that histories are.
    timeouts: { 'ping-timeout': '5', 'failover-timeout': rng.pick(['1', '3']) },
    options: {
      'heal-timeout': '60',
      ...(layout.quorum === true && { 'quorum-type': 'auto' }),
      ...(setSize > 1 && someOf(rng, redundancy ? DISPERSE_OPTIONS : REPLICATE_OPTIONS)),
    },
    notifications: false,
    quota: false,
  }
}

/** Settings other than the defaults. */
const REPLICATE_OPTIONS: readonly Options[] = [
  { 'granular-entry-heal': 'no' },
  { 'use-anonymous-inode': 'no' },
  { 'eager-lock': 'off' },
  { 'read-hash-mode': '0' },
  { 'read-hash-mode': '2' },
  { 'read-hash-mode': '3' },
  { 'read-hash-mode': '5' },
  { 'data-self-heal': 'on', 'metadata-self-heal': 'on', 'entry-self-heal': 'on' },
]
const DISPERSE_OPTIONS: readonly Options[] = [
  { 'eager-lock': 'off' },
  { 'other-eager-lock': 'off' },
  { 'read-policy': 'round-robin' },
]

export function someOf(rng: SeededRandom, settings: readonly Options[]): Options {
  return Object.fromEntries(settings.filter(() => rng.chance(0.15)).flatMap(Object.entries))
}

export function planText(plan: Plan): string {
  const { disperse, stripe, sets, setSize } = plan
  const options = Object.entries({
    ...plan.volumeOptions,
    ...plan.options,
    ...plan.timeouts,
    ...plan.limits,
  })
  return [
    `${plan.shape}, ${sets} x ${setSize} bricks on ${plan.fileSystem}`,
    plan.arbiter && 'arbiter',
    stripe && `stripe ${stripe.count}${stripe.coalesce ? ' coalesced' : ''}`,
    disperse && `redundancy ${disperse.redundancy}, undo log ${disperse.undoLog}`,
    plan.notifications && 'notifications',
    plan.quota && 'quota',
    plan.remounts && 'remounts',
    `${plan.clients} ${plan.hasOutsiders === true ? 'untrusted ' : ''}clients`,
    options.map(([key, value]) => `${key}=${value}`).join(' '),
  ]
    .filter(Boolean)
    .join(', ')
}
