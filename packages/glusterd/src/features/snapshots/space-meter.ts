/** SpaceMeter: measures what the snapshots on this server's bricks hold together, for commands and for health. */

import type { HeldSpace } from '@ashlar/brick'
import type { Capacity, SnapshotSpace } from '@ashlar/contract'
import { type Snapshot, snapshotsOf } from '../../model/definition/snapshot.ts'
import { dataBricksOfSet, inSets } from '../../model/volume/topology.ts'
import {
  type Brick,
  isArbiter,
  serversOf,
  setWidth,
  type Volume,
} from '../../model/volume/volume.ts'
import type { ReplyOf } from '../../pool/transport/procedure.ts'
import type { SnapshotHold } from '../inventory/procedures.ts'
import { SNAPSHOT_FILLING_PERCENT } from '../inventory/space-problems.ts'
import type { Disks } from '../inventory/surveyor.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { bestDeletion, freedUpTo } from './held-space.ts'
import { findVolume } from './lookup.ts'
import { POLL_REPLY_MS_MAX, SNAPSHOT_SPACE } from './procedures.ts'
import type { Tasks } from './tasks.ts'

/** How long a brick is crawled before the rest is extrapolated. A command polls twice for its result. */
const COMMAND_BUDGET_MS = 12_000
const HEALTH_BUDGET_MS = 120_000
/** Health's measurement is repeated after this pause, or after so many times its duration. */
const PAUSE_MS_MIN = 20_000
const PAUSE_FACTOR = 20

interface Measurement {
  /** The ids of the snapshots, joined. */
  readonly ids: string
  /** Infinity while it runs. */
  dueAt: number
  space: HeldSpace | undefined
}

interface Filling {
  readonly snapshots: readonly Snapshot[]
  readonly capacity: Pick<Capacity, 'usedBytes' | 'freeBytes'>
  readonly measurement: Measurement
  hold?: SnapshotHold | undefined
}

export class SpaceMeter {
  readonly #context: CommandContext
  readonly #tasks: Tasks
  /** By brick path. */
  readonly #filling = new Map<string, Filling>()

  constructor(context: CommandContext, tasks: Tasks) {
    this.#context = context
    this.#tasks = tasks
  }

  /** Asks the volume's servers. A set counts with the brick that holds the most. */
  async ofVolume(name: string): Promise<SnapshotSpace> {
    const context = this.#context
    const volume = findVolume(context, name)
    const snapshots = this.#snapshotsOf(volume)
    const ids = snapshots.map(({ id }) => id)
    const request = { position: context.pool.state.position, volume: name, ids }
    const servers = ids.length === 0 ? [] : serversOf(volume.bricks)
    const outcomes = await context.callAll(
      servers,
      SNAPSHOT_SPACE,
      () => request,
      POLL_REPLY_MS_MAX,
    )
    const measured = outcomes.flatMap(({ reply }) => reply?.bricks ?? [])
    const sets = inSets(volume.bricks, setWidth(volume)).map(set =>
      measured.filter(({ brick }) => set.some(({ id }) => id === brick)),
    )
    const freed = ids.map((_, n) => {
      if (sets.some(set => set.length === 0)) return null
      const ofSets = sets.map(set => Math.max(...set.map(({ freedBytes }) => freedBytes[n] ?? 0)))
      return ofSets.reduce((sum, bytes) => sum + bytes, 0) * dataBricksOfSet(volume)
    })
    return {
      volume: name,
      heldBytes: ids.length === 0 ? 0 : (freed.at(-1) ?? null),
      estimated: measured.some(({ exact }) => !exact),
      snapshots: snapshots.map((each, n) => ({ name: each.name, freedBytes: freed[n] ?? null })),
    }
  }

  /** Leaves out a brick whose disk fails or does not reply in time. */
  async ofLocalBricks(name: string, ids: string[]): Promise<ReplyOf<typeof SNAPSHOT_SPACE>> {
    const volume = findVolume(this.#context, name)
    const local = this.#context.pool.state.localBricks(volume)
    const measure = async ({ id: brick, path: brickPath }: Brick) => {
      const task = { kind: 'held', brickPath, ids, budgetMs: COMMAND_BUDGET_MS } as const
      const poll = () =>
        this.#tasks.poll(`held ${brickPath} ${ids.join()}`, signal => this.#tasks.run(task, signal))
      const { spans, exact = false } = ((await poll()) ?? (await poll()))?.value ?? {}
      return spans === undefined ? [] : [{ brick, freedBytes: freedUpTo(spans, ids.length), exact }]
    }
    const results = await Promise.allSettled(
      local.filter(brick => !isArbiter(volume, volume.bricks.indexOf(brick))).map(measure),
    )
    return { bricks: results.flatMap(each => (each.status === 'fulfilled' ? each.value : [])) }
  }

  /** For each pass of the watcher. It measures in the background, and only a brick that is filling. */
  follow(volume: Volume, { path }: Brick, capacity: Filling['capacity']): void {
    const snapshots = this.#snapshotsOf(volume)
    if (snapshots.length === 0 || !isFilling(capacity)) return void this.#filling.delete(path)
    const ids = snapshots.map(({ id }) => id)
    let measurement = this.#filling.get(path)?.measurement
    const isRunning = measurement?.dueAt === Infinity
    if (measurement === undefined || (!isRunning && measurement.ids !== ids.join()))
      measurement = { ids: ids.join(), dueAt: 0, space: undefined }
    this.#filling.set(path, { snapshots, capacity, measurement })
    if (this.#context.pool.env.clock.monotonic() >= measurement.dueAt)
      void this.#measure(path, ids, measurement)
  }

  forget({ path }: Brick): void {
    this.#filling.delete(path)
  }

  /**
   * By the paths of the bricks that are filling. A brick can fill between two passes of the watcher,
   * and an alert would then advise without regard to snapshots. `requestPass` prevents that.
   */
  holds(
    { filesystems, directories }: Disks,
    requestPass: () => void,
  ): Record<string, SnapshotHold> {
    const { state } = this.#context.pool
    const bricks = state
      .volumes()
      .flatMap(volume => state.localBricks(volume).map(({ path }) => ({ volume, path })))
    for (const path of this.#filling.keys())
      if (!bricks.some(each => each.path === path)) this.#filling.delete(path)
    const holds: Record<string, SnapshotHold> = {}
    for (const { volume, path } of bricks) {
      const filling = this.#filling.get(path)
      const capacity = filesystems.find(({ id }) => id === directories[path]?.filesystem)
      if (filling !== undefined) holds[path] = filling.hold ??= holdOf(filling)
      else if (capacity !== undefined && isFilling(capacity) && !directories[path]?.missing) {
        const count = this.#snapshotsOf(volume).length
        if (count === 0) continue
        holds[path] = { count }
        requestPass()
      }
    }
    return holds
  }

  async #measure(brickPath: string, ids: string[], measurement: Measurement): Promise<void> {
    const { clock, log } = this.#context.pool.env
    const startedAt = clock.monotonic()
    measurement.dueAt = Infinity
    try {
      const task = { kind: 'held', brickPath, ids, budgetMs: HEALTH_BUDGET_MS } as const
      measurement.space = await this.#tasks.run(task)
    } catch (error) {
      measurement.space = undefined
      log.warning('cannot measure the space of snapshots', { reason: (error as Error).message })
    }
    const now = clock.monotonic()
    measurement.dueAt = now + Math.max(PAUSE_MS_MIN, PAUSE_FACTOR * (now - startedAt))
    const filling = this.#filling.get(brickPath)
    if (filling !== undefined) filling.hold = undefined
  }

  #snapshotsOf(volume: Volume): Snapshot[] {
    return snapshotsOf(this.#context.pool.state.definition, volume).filter(
      ({ state }) => state === 'ready',
    )
  }
}

function isFilling({ usedBytes, freeBytes }: Filling['capacity']): boolean {
  return 100 * usedBytes >= SNAPSHOT_FILLING_PERCENT * (usedBytes + freeBytes)
}

function holdOf({ snapshots, capacity, measurement: { ids, space } }: Filling): SnapshotHold {
  const count = snapshots.length
  // Figures of other snapshots would make the advice name the wrong ones.
  if (space === undefined || ids !== snapshots.map(({ id }) => id).join()) return { count }
  const best = bestDeletion(space.spans, count, capacity, SNAPSHOT_FILLING_PERCENT)
  const names = best && snapshots.slice(best.first, best.last + 1).map(({ name }) => name)
  return {
    count,
    heldBytes: freedUpTo(space.spans, count).at(-1),
    estimated: !space.exact,
    deletion: best &&
      names && {
        first: names[0] ?? '',
        last: names.at(-1) ?? '',
        count: names.length,
        bytes: best.bytes,
      },
  }
}
