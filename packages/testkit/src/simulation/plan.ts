/** Plan: the volume type, options, clients and faults that a seed selects. */

import { SeededRandom } from '../seeded-random.ts'

/** Kinds of volumes that are simulated. */
export const SHAPES = ['replica-2', 'replica-2-quorum', 'replica-3', 'arbiter', 'two-sets'] as const
/**
 * Shapes that run only on request, so that existing seeds keep their shapes.
 *
 * - `crowd`: replica 3; many clients rename entries of one directory over each other while one
 *   brick is killed repeatedly.
 * - `replaced`: replica 3 or arbiter; an empty brick replaces one before any other fault.
 * - `returned`: replica 3, arbiter or a disperse set; a brick is taken offline, and returns with its
 *   old files as in `reset-brick`.
 * - `degraded`: replica 3 or arbiter; a brick that has missed changes, or is empty, must be healed
 *   while another is down. The heal source then goes down, and the absent brick returns.
 * - `blackout`: replica 3 or arbiter; all bricks and clients are killed at the same moment.
 * - `power-cut`: the same, and the bricks lose power.
 * - `server`: replica 3 or arbiter; a machine with one brick and the clients loses power.
 * - `striped`: a stripe of two or three replica sets. `striped-distributed`: two such stripes.
 * - `dispersed`: one or two disperse sets, in each of which as many bricks fail as the redundancy
 *   allows.
 * - `dispersed-crash`: one disperse set whose clients crash, alone or with brick processes.
 * - `dispersed-power`: one disperse set with a synced undo log. The clients lose power together with
 *   all bricks, or with as many as the redundancy allows.
 * - `migration`: two replica sets, between which rebalance jobs move all files back and forth.
 */
export const ASKED_SHAPES = [
  'replica-4',
  'replica-5',
  'crowd',
  'replaced',
  'returned',
  'degraded',
  'blackout',
  'power-cut',
  'server',
  'striped',
  'striped-distributed',
  'dispersed',
  'dispersed-crash',
  'dispersed-power',
  'migration',
] as const
export type Shape = (typeof SHAPES)[number] | (typeof ASKED_SHAPES)[number]

/** The kinds of fault. A seed selects some of them. */
export const TROUBLES = [
  'kill',
  'power',
  'partition',
  'silence',
  'full',
  'eio',
  'slow',
  'client',
] as const
/** Faults that only a timeout reveals. They have their own random numbers, so that seeds keep their plans. */
const STALLS = ['one-way', 'paused-client', 'paused-brick', 'hung-disk'] as const
export type Trouble = (typeof TROUBLES)[number] | (typeof STALLS)[number]

function stallsOf(seed: number): Trouble[] {
  const rng = new SeededRandom(seed, 'stalls')
  return STALLS.filter(() => rng.chance(0.3))
}

export interface StripePlan {
  /** Sets under one stripe translator. */
  readonly count: number
  readonly coalesce: boolean
}

export interface DispersePlan {
  readonly redundancy: number
  /** The only bricks that fail, other than by being slow. */
  readonly fallible: readonly number[]
  readonly undoLog: 'on' | 'sync'
  /** Writers die, and no read, write or truncation may fail with EIO. */
  readonly crashes: boolean
}

export interface Plan {
  readonly seed: number
  readonly shape: Shape
  readonly clients: number
  /** Operations of each client, about. */
  readonly operations: number
  readonly troubles: readonly Trouble[]
  /** The number of faults. */
  readonly incidents: number
  /** Bricks of each set. */
  readonly setSize: number
  readonly sets: number
  readonly stripe: StripePlan | undefined
  readonly disperse: DispersePlan | undefined
  /** How often each block of the workload is repeated in a file. */
  readonly repeat: number
  readonly arbiter: boolean
  readonly quorum: boolean
  readonly crowded: boolean
  /** How clients work (workload.ts). */
  readonly manner: 'calm' | 'hasty' | 'writing' | 'crowded'
  readonly replaced: boolean
  readonly blackout: boolean
  /** Options of protocol/client. */
  readonly timeouts: Readonly<Record<string, string>>
  /** Options of cluster/replicate or cluster/disperse. */
  readonly options: Readonly<Record<string, string>>
}

/** Overrides of the seed's choices. */
export interface PlanWishes {
  readonly shape?: Shape | undefined
  readonly troubles?: readonly Trouble[] | undefined
}

/** Bricks of a set, by the kind of volume. */
const SET_SIZES: Readonly<Record<Exclude<Shape, `dispersed${string}`>, number>> = {
  'replica-2': 2,
  'replica-2-quorum': 2,
  'replica-3': 3,
  arbiter: 3,
  'two-sets': 3,
  'replica-4': 4,
  'replica-5': 5,
  crowd: 3,
  replaced: 3,
  returned: 3,
  degraded: 3,
  blackout: 3,
  'power-cut': 3,
  server: 3,
  striped: 3,
  'striped-distributed': 3,
  migration: 3,
}

/** Kinds of which the seed does not choose the troubles. */
const OWN_TROUBLES: Partial<Record<Shape, readonly Trouble[]>> = {
  blackout: [],
  'power-cut': [],
  crowd: ['kill'],
  degraded: [],
  server: ['power'],
}

/** Short, so that histories are. */
function timeoutsOf(seed: number): Plan['timeouts'] {
  return { 'ping-timeout': '5', 'failover-timeout': seed % 2 === 0 ? '1' : '3' }
}

export function makePlan(seed: number, wishes: PlanWishes = {}): Plan {
  const rng = new SeededRandom(seed, 'plan')
  const shape = wishes.shape ?? rng.pick(SHAPES)
  const dispersedReturn = shape === 'returned' && rng.chance(0.3)
  if (
    shape === 'dispersed' ||
    shape === 'dispersed-crash' ||
    shape === 'dispersed-power' ||
    dispersedReturn
  )
    return dispersedPlan(seed, shape, rng, wishes)
  const setSize = SET_SIZES[shape]
  const quorum = shape !== 'replica-2'
  const crowded = shape === 'crowd'
  const replaced = shape === 'replaced'
  const blackout = shape === 'blackout' || shape === 'power-cut'
  const staged = replaced || blackout || shape === 'returned' || shape === 'degraded'
  const granular = rng.chance(0.7)
  const options: Record<string, string> = {
    // With more than two replicas, quorum is the default.
    ...(setSize > 2 ? {} : { 'quorum-type': quorum ? 'auto' : 'none' }),
    'granular-entry-heal': granular ? 'yes' : 'no',
    'use-anonymous-inode': rng.chance(0.8) ? 'yes' : 'no',
    'heal-timeout': '60',
    'read-hash-mode': String(rng.integer(4)),
  }
  if (rng.chance(crowded ? 0.7 : 0.2)) options['eager-lock'] = 'off'
  if (rng.chance(0.2)) {
    options['data-self-heal'] = 'on'
    options['metadata-self-heal'] = 'on'
    options['entry-self-heal'] = 'on'
  }
  const stripe = shape.startsWith('striped')
    ? { count: rng.chance(0.8) ? 2 : 3, coalesce: rng.chance(0.7) }
    : undefined
  const arbiter =
    shape === 'arbiter' ||
    ((staged || shape === 'server' || stripe !== undefined) && rng.chance(0.4))
  if (arbiter) options['arbiter-count'] = '1'
  // Half of an even set can acknowledge a write, and none of that half may then lose it.
  const sturdy = setSize % 2 === 1 && !staged
  const possible = TROUBLES.filter(each => each !== 'power' || sturdy)
  const usual = OWN_TROUBLES[shape] ?? [
    ...possible.filter(() => rng.chance(0.45)),
    ...stallsOf(seed),
  ]
  const chosen = wishes.troubles ?? usual
  // Both together are for `server`.
  // Beside an arbiter, any fault of the other data brick leaves the only copy of unsynced writes.
  const troubles = chosen.filter(
    each => !chosen.includes('power') || (arbiter ? each === 'power' : each !== 'client'),
  )
  return {
    seed,
    shape,
    clients: (crowded || blackout ? 4 : 1) + rng.integer(3),
    operations:
      (crowded ? 200 : staged || shape === 'server' ? 60 : shape === 'migration' ? 35 : 10) +
      rng.integer(40),
    troubles,
    incidents: troubles.length === 0 ? 0 : (crowded ? 5 : 1) + rng.integer(6),
    setSize,
    sets:
      (['two-sets', 'striped-distributed', 'migration'].includes(shape) ? 2 : 1) *
      (stripe?.count ?? 1),
    stripe,
    disperse: undefined,
    repeat: 1,
    arbiter,
    quorum,
    crowded,
    manner: crowded ? 'crowded' : blackout || shape === 'server' ? 'hasty' : 'calm',
    replaced,
    blackout,
    timeouts: timeoutsOf(seed),
    options,
  }
}

function dispersedPlan(seed: number, shape: Shape, rng: SeededRandom, wishes: PlanWishes): Plan {
  const [setSize, redundancy] = rng.pick([
    [3, 1],
    [5, 2],
    [6, 2],
    [6, 2],
  ] as const)
  const power = shape === 'dispersed-power'
  const crashes = shape === 'dispersed-crash' || power
  const sets = !crashes && rng.chance(0.2) ? 2 : 1
  const start = rng.integer(setSize)
  const fallible = Array.from({ length: sets * setSize }, (_, brick) => brick).filter(
    brick => (start + brick) % setSize < redundancy,
  )
  const usual = TROUBLES.filter(each => each !== 'client' && rng.chance(0.45))
  const crashing: readonly Trouble[] = power
    ? ['power', 'power', 'client']
    : ['client', 'client', ...usual.filter(each => each === 'kill')]
  const troubles = wishes.troubles ?? (crashes ? crashing : [...usual, ...stallsOf(seed)])
  const options: Record<string, string> = { redundancy: String(redundancy), 'heal-timeout': '60' }
  if (rng.chance(0.2)) options['eager-lock'] = 'off'
  if (rng.chance(0.2)) options['other-eager-lock'] = 'off'
  if (rng.chance(0.5)) options['read-policy'] = 'round-robin'
  return {
    seed,
    shape,
    clients: 1 + rng.integer(3),
    operations: crashes ? 10 + rng.integer(20) : 20 + rng.integer(50),
    troubles,
    incidents: troubles.length === 0 ? 0 : 1 + rng.integer(6),
    setSize,
    sets,
    stripe: undefined,
    disperse: { redundancy, fallible, crashes, undoLog: power || rng.chance(0.2) ? 'sync' : 'on' },
    // Files span several stripes, and most writes cover part of one. A power failure may tear an
    // unsynced write between two stripes, so no block may then span two.
    repeat: rng.pick(power ? [1, 2, 4] : [1, 7, 16]),
    arbiter: false,
    quorum: true,
    crowded: false,
    manner: crashes ? 'writing' : rng.chance(0.4) ? 'hasty' : 'calm',
    replaced: shape === 'dispersed' && rng.chance(0.2),
    blackout: false,
    timeouts: timeoutsOf(seed),
    options,
  }
}

/** One line for people. */
export function planText(plan: Plan): string {
  const options = Object.entries(plan.options).map(([key, value]) => `${key}=${value}`)
  if (plan.stripe !== undefined)
    options.push(`stripe-count=${plan.stripe.count}`, `coalesce=${plan.stripe.coalesce}`)
  if (plan.disperse !== undefined)
    options.push(`bricks=${plan.sets}x${plan.setSize}`, `undo-log=${plan.disperse.undoLog}`)
  return `${plan.shape}, ${plan.clients} clients, ~${plan.operations} operations each, ${plan.incidents} incidents of ${plan.troubles.join('+') || 'nothing'}; ${options.join(' ')}`
}
