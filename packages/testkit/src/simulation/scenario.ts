/**
 * Scenario: everything that a seed decides in advance. Each seed takes only a few kinds of operation,
 * fault and command, and uses them heavily: a mix of all would rarely repeat any one often enough.
 */

import { SeededRandom } from '../seeded-random.ts'
import {
  type MountHabits,
  mountHabitsOf,
  type MountPlan,
  mountPlanOf,
  type Via,
  viaOf,
} from './mount/habits.ts'
import { XATTR } from './oracle/claims.ts'
import { makePlan, type Plan, planText, someOf, UNFLUSHED } from './plan.ts'
import { mountShapeOf, type Shape, type ShapeRow, SHAPES } from './shapes.ts'
import { shrinkLimits } from './shrunk-limits.ts'
import {
  COMMAND_NAMES,
  type CommandName,
  COMMON_OPERATIONS,
  type Course,
  FAULT_NAMES,
  type FaultName,
  HABIT_NAMES,
  type HabitName,
  type OperationName,
} from './vocabulary.ts'

export interface Scenario {
  readonly plan: Plan
  /** Undefined if the programs use the library. */
  readonly mount: (MountPlan & MountHabits) | undefined
  /** One for each round. The volume heals between two rounds. */
  readonly courses: readonly Course[]
  readonly faults: readonly FaultName[]
  readonly commands: readonly CommandName[]
  /** The favoured operations. */
  readonly operations: readonly OperationName[]
  readonly habits: readonly HabitName[]
  /** The self-heal daemon is down while faults strike one brick, which therefore stays stale. */
  readonly healsLate: boolean
  /** The first files are older than the bricks' histories of changes, so no catch-up compares them. */
  readonly isAged: boolean
  /** The longest durations of a fault, of which each fault takes one. */
  readonly durationsMs: readonly number[]
  /** The programs work on many sparse files, and little after a blackout, so that few calls cover up its damage. */
  readonly isSpread: boolean
  /** The first files are clean and on the disks before any fault, and no fault replaces a disk. */
  readonly isSettled?: boolean
  /** The first files are empty, and a round has only a few operations, so that faults meet the first use of a feature. */
  readonly isYoung?: boolean
  /** A new reader opens files by their names before it lists anything, because a listing repairs directories. */
  readonly opensFirst: boolean
  /** The programs of each client. */
  readonly threads: number
  /** A blackout leaves the clients running. */
  readonly sparesClients: boolean
  /** It takes one client nevertheless, whose locks the bricks then wait for. */
  readonly takesOneClient: boolean
  /** What a connection holds of data that its peer has not read. */
  readonly socketBytes: number
  /** The unit of the workload's writes. */
  readonly cellBytes: number
  /** Where the workload works; '' is the root. */
  readonly directories: readonly string[]
  /** The file names that it uses in each. */
  readonly names: readonly string[]
}

const SMALL_CELL_BYTES = 256
/** Files then exceed the limits of quick-read, and take a heal several steps. */
const LARGE_CELL_BYTES = 16 * 1024
const CELLS_PER_BLOCK = 8
const HABIT_SHARE = 0.45
const SPREAD_SHARE = 0.2
const OUTSIDER_SHARE = 0.4
/** None that a client notices, one within its timeouts, or beyond them. */
const SHORT_MS = [30, 1000, 4000, 9000]
/** Beyond the brick's timeouts for a silent client, and the grace periods. */
const MEDIUM_MS = [9000, 20_000, 20_000]
/** Beyond the ping timeout, the retention of a client's files, and the wait for an absent brick. */
const LONG_MS = [20_000, 70_000, 150_000, 700_000]
const SOCKET_BYTES = [512, 4096, 65_536]

const FEATURES = [
  { 'features.shard': 'on' },
  { 'features.bitrot': 'on' },
  { 'features.cache-invalidation': 'on', 'performance.cache-invalidation': 'on' },
  { 'performance.read-ahead': 'on' },
  { 'performance.io-cache': 'on' },
  { 'performance.xattr-cache-list': XATTR },
  { 'cluster.lookup-optimize': 'off' },
  // Limits that are options.
  { 'server.outstanding-rpc-limit': '4' },
  { 'network.inode-lru-limit': '2' },
]

export function scenarioOf(seed: number, shape?: Shape, via: Via = viaOf(seed)): Scenario {
  const bare = makePlan(seed, {
    shape: shape ?? (via === 'bridge' ? mountShapeOf(seed) : undefined),
  })
  const row: ShapeRow = SHAPES[bare.shape]
  const rng = new SeededRandom(seed, 'scenario')
  const few = <T>(all: readonly T[], most: number): T[] =>
    rng.shuffled(all).slice(0, 1 + rng.integer(most))
  const course = (): Course =>
    row.courses === undefined
      ? rng.weighted({
          calm: 1,
          'one-brick': 6,
          rolling: 3,
          overlapping: 1,
          blackout: 1,
          'mid-heal': 1,
          'double-loss': 1,
        })
      : rng.pick(row.courses)
  const rounds = rng.pick(row.courses?.includes('storm') === true ? [1] : [1, 1, 2])
  const courses = Array.from({ length: rounds }, course)
  const faults = row.faults ?? few([...FAULT_NAMES, 'kill', 'power'] as const, 3)
  // A power failure can tear a cell that is larger than a sector.
  const tears =
    faults.includes('power') || faults.includes('server') || courses.includes('double-loss')
  const cellBytes = !tears && rng.chance(0.08) ? LARGE_CELL_BYTES : SMALL_CELL_BYTES
  const commands = row.commands ?? (rng.chance(0.35) ? few(COMMAND_NAMES, 2) : [])
  // A command's daemons poll, which makes a long outage expensive.
  const length =
    row.outages ?? rng.weighted({ short: 8, medium: 1, long: commands.length === 0 ? 1.5 : 0 })
  const hasDefaultPing = length !== 'short' && row.socketBytes === undefined && rng.chance(0.6)
  const drawn = {
    mount:
      via === 'bridge'
        ? { ...mountPlanOf(seed, cellBytes), ...mountHabitsOf(seed), ...row.mount }
        : undefined,
    durationsMs: { short: SHORT_MS, medium: MEDIUM_MS, long: LONG_MS }[length],
    sparesClients: rng.chance(0.5),
    socketBytes:
      row.socketBytes ?? (rng.chance(0.35) ? rng.pick(SOCKET_BYTES) : Number.POSITIVE_INFINITY),
    plan: {
      ...bare,
      timeouts: { ...bare.timeouts, ...(hasDefaultPing && { 'ping-timeout': '42' }) },
      clients: row.clients ?? bare.clients,
      blockBytes: (row.blockCells ?? CELLS_PER_BLOCK) * cellBytes,
      volumeOptions: {
        ...(rng.chance(0.25) && bare.volumeOptions),
        ...someOf(rng, FEATURES),
        ...(new SeededRandom(seed, 'flush').chance(0.5) && UNFLUSHED),
        ...row.volumeOptions,
      },
      notifications: rng.chance(0.6),
      quota: rng.chance(0.15),
      limits: shrinkLimits(seed, cellBytes, row.limits),
    },
    courses,
    faults,
    commands,
    healsLate:
      row.healsLate ??
      (bare.setSize > 1 &&
        commands.length === 0 &&
        courses.includes('one-brick') &&
        rng.chance(0.4)),
    operations: row.operations ?? few(COMMON_OPERATIONS, 5),
    habits: HABIT_NAMES.filter(name => rng.chance(HABIT_SHARE) || row.habits?.includes(name)),
    cellBytes,
    directories: rng.pick([[''], ['', '/p'], ['', '/p', '/q'], ['/p', '/p/r', '/q/r']]),
    names: ['a', 'b', 'c', 'd'].slice(0, 1 + rng.integer(4)),
    isAged: bare.setSize > 1 && tears && rng.chance(courses.includes('mid-heal') ? 0.7 : 0.2),
  }
  const isSpread = rng.chance(SPREAD_SHARE) && row.habits?.includes('focused') !== true
  const threads = drawn.habits.includes('threaded') ? rng.pick([2, 2, 6]) : 1
  const takesOneClient = drawn.plan.clients > 1 && rng.chance(0.3)
  const remounts = tears && rng.chance(0.3)
  const isImpatient = bare.setSize > 1 && length !== 'short' && rng.chance(0.3)
  const options = { ...bare.options, ...(isImpatient && { 'absent-brick-timeout': '15' }) }
  const hasOutsiders = new SeededRandom(seed, 'outsiders').chance(OUTSIDER_SHARE)
  const plan = { ...drawn.plan, options, remounts, hasOutsiders }
  const opensFirst = row.traits?.isYoung === true || rng.chance(0.25)
  return { ...drawn, plan, opensFirst, isSpread, threads, takesOneClient, ...row.traits }
}

export function scenarioText(scenario: Scenario): string {
  const { plan, courses, faults, commands, operations, habits } = scenario
  const lists = Object.entries({ rounds: courses, faults, commands, operations, habits })
  const texts = lists.map(([title, names]) => `${title}: ${names.join(' ') || 'none'}`)
  const traits = [
    scenario.mount && `mounts with ${JSON.stringify(scenario.mount).replaceAll('"', '')}`,
    scenario.isAged && 'aged',
    scenario.isYoung === true && 'young',
    scenario.isSpread && 'spread',
    scenario.threads > 1 && `${scenario.threads} threads`,
    Number.isFinite(scenario.socketBytes) && `sockets of ${scenario.socketBytes} bytes`,
    `faults of up to ${Math.max(...scenario.durationsMs) / 1000} s`,
  ]
  return [[planText(plan), ...traits.filter(Boolean)].join(', '), ...texts].join('; ')
}
