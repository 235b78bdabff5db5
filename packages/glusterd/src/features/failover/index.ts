/** Failover: reports the bricks that clients drop. The other bricks of their sets keep the clients' reports. */

import type { HealthProblem } from '@ashlar/contract'
import type { Dropout } from '@ashlar/core'
import { lastReset } from '../../model/volume/brick-versions.ts'
import { inSets } from '../../model/volume/topology.ts'
import { type Brick, brickName, setWidth, type Volume } from '../../model/volume/volume.ts'
import { callBrick } from '../../system/brick-call.ts'
import { Periodic } from '../../system/periodic.ts'
import { type Occurrence, occurrence } from '../events/catalog.ts'
import { brickId } from '../inventory/brick-id.ts'
import { replaceCommand } from '../inventory/problems.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'

const POLL_MS = 10_000
const REPLY_MS = 2000
/** A server that fails is dropped once, and has a problem of its own. */
const UNSTABLE_DROPS = 2

interface Dropped extends Omit<Dropout, 'brick'> {
  readonly volume: Volume
  readonly brick: Brick
  /** The other bricks of its set. */
  readonly witnesses: readonly Brick[]
}

export function failoverFeature(
  context: CommandContext,
  record: (occurrences: readonly Occurrence[]) => void,
): Feature {
  /** By brick id. */
  let known = new Map<string, Dropped>()
  const poll = new Periodic(context.pool.env, 'reading the dropped bricks', POLL_MS, async () => {
    const { pool } = context
    const sets = pool.state
      .volumes()
      .filter(volume => setWidth(volume) > 1)
      .flatMap(volume => inSets(volume.bricks, setWidth(volume)).map(set => ({ volume, set })))
    const reports = await Promise.all(
      sets.map(({ volume, set }) => reportsIn(context, volume, set)),
    )
    // Only the leader of a brick's witnesses reports it, so that the pool has each event once.
    const found = new Map(
      reports
        .flat()
        .filter(({ drops, witnesses }) => drops > 0 && pool.leads(witnesses))
        .map(each => [brickId(each.volume, each.brick), each]),
    )
    for (const [id, { volume, brick, drops, latencyMs }] of found) {
      if (known.get(id)?.drops === drops) continue
      const values = {
        volume: volume.name,
        peer: brick.hostname,
        brick: brick.path,
        waited: String(latencyMs),
      }
      record([occurrence('BRICK_DROPPED', volume.name, values)])
    }
    known = found
  })
  return {
    routes: {},
    problems: () =>
      [...known.values()].filter(({ drops }) => drops >= UNSTABLE_DROPS).map(problemOf),
    start: () => poll.wake(POLL_MS),
    stop: () => poll.stop(),
  }
}

/** One for each brick of the set. It has no drops if this server's bricks have no report on it. */
async function reportsIn(
  { pool, portmap, bricks }: CommandContext,
  volume: Volume,
  set: readonly Brick[],
): Promise<Dropped[]> {
  const running = set.filter(
    ({ peer, path }) => peer === pool.state.serverId && portmap.port(path) !== undefined,
  )
  const directories = Object.fromEntries(set.map(brick => [brick.id, directoryOf(brick)]))
  const replies = await Promise.all(
    running.map(brick =>
      callBrick(pool.env, bricks.spec(volume, brick), { kind: 'dropouts', directories }, REPLY_MS),
    ),
  )
  const reports = replies
    .flatMap(reply => (reply.ok ? reply.result : []))
    .toSorted((a, b) => b.drops - a.drops)
  return set.map(brick => ({
    ...(reports.find(each => each.brick === brick.id) ?? {
      drops: 0,
      latencyMs: 0,
      setLatencyMs: 0,
    }),
    volume,
    brick,
    witnesses: set.filter(each => each !== brick),
  }))
}

/** Unlike the brick's id, this text changes when the brick is replaced or reset. */
export function directoryOf(brick: Brick): string {
  return `${brick.peer} ${lastReset(brick)} ${brick.path}`
}

function problemOf({ volume, brick, drops, latencyMs, setLatencyMs }: Dropped): HealthProblem {
  return {
    code: 'BRICK_UNSTABLE',
    severity: 'warning',
    reason:
      `Brick ${brickName(brick)} of volume ${volume.name} keeps dropping out: a client has gone on without it ${drops} times. ` +
      `It last kept the client waiting for ${latencyMs} ms, while its set replied in ${setLatencyMs} ms. Check its disk and network.`,
    remedy: replaceCommand(volume, brick),
    volume: volume.name,
    serverId: brick.peer,
    brickId: brickId(volume, brick),
  }
}
