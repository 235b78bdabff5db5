/** Healer: rebuilds the snapshots that this server's bricks lack in full or in part, and repairs damaged ones. */

import { readdir } from 'node:fs/promises'
import { type HealthProblem, quoted } from '@ashlar/contract'
import { parseGfid } from '@ashlar/core'
import { DAMAGE_LISTS, type Omitted, type RebuildOutcome, snapshotPath } from '@ashlar/brick'
import { inMaintenance } from '../../model/definition/maintenance.ts'
import { restoreOf } from '../../model/definition/restore.ts'
import { liveBrick, snapshotsOf, withSnapshot } from '../../model/definition/snapshot.ts'
import {
  bricksToRebuild,
  namesOf,
  setOf,
  sourcesOf,
  useOf,
} from '../../model/definition/snapshot-loss.ts'
import { isOn } from '../../model/volgen/switches.ts'
import { lastReset } from '../../model/volume/brick-versions.ts'
import { healIsEnabled } from '../../model/volume/healing.ts'
import { type Brick, brickName, type Volume } from '../../model/volume/volume.ts'
import { requirePlace } from '../../services/bricks/place.ts'
import { Periodic } from '../../system/periodic.ts'
import { ownHost } from '../../system/settings.ts'
import { withTimeLimit } from '../../system/time-limit.ts'
import { brickId } from '../inventory/brick-id.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { duringSwap, snapshotBrickStates } from '../snapshot-service/index.ts'
import { newJobId } from '../../system/job-id.ts'
import type { JobShare } from './job-share.ts'
import type { SnapshotJobs } from './jobs.ts'
import { PARALLEL_TASKS } from './local-bricks.ts'
import {
  findAgain,
  type Found,
  foundById,
  NAMED_FILES_MAX,
  omissionsText,
  type RecordEvents,
  snapshotEvent,
} from './lookup.ts'
import { STALL_MS_MAX, type Tasks } from './tasks.ts'

const INTERVAL_MS = 3_000
const DISK_MS_MAX = 2_000
/** The pause after an attempt doubles up to a limit. A failed attempt may have read the whole snapshot. */
const WAIT_MS_MAX = 20_000
const RETRY_MS_MAX = 6 * 3_600_000
/** The least pause after a rebuild that has left out files. The next one writes the whole tree again. */
const PARTIAL_MS_MIN = 600_000

interface Need extends Found {
  readonly brick: Brick
  /** The damaged files of the tree. 0 if the brick lacks the tree, or has stale files in it. */
  readonly damaged: number
}

interface Setback {
  readonly reason: string
  readonly pauseMs: number
  /** Monotonic. */
  readonly until: number
}

export class Healer {
  readonly #context: CommandContext
  readonly #jobs: SnapshotJobs
  readonly #tasks: Tasks
  readonly #record: RecordEvents
  readonly #periodic: Periodic
  /** By brick path. */
  readonly #running = new Map<
    string,
    { need: Need; abort: AbortController; ended: Promise<void> }
  >()
  /** By the path of a tree that has failed, or of a brick that waits for its set. */
  readonly #setbacks = new Map<string, Setback>()
  /** By brick path. A disk that hangs gets no second request, which would take another thread. */
  readonly #searches = new Map<string, Promise<Need[]>>()
  /** By brick path: the pending heals that its rebuilds wait for, and when their number last changed (monotonic). */
  readonly #backlogs = new Map<string, { pending: number; since: number }>()
  /** The paths of the trees whose last rebuild has run while a holder was down. */
  readonly #partial = new Set<string>()
  #damaged: Need[] = []

  constructor(context: CommandContext, jobs: SnapshotJobs, tasks: Tasks, record: RecordEvents) {
    this.#context = context
    this.#jobs = jobs
    this.#tasks = tasks
    this.#record = record
    this.#periodic = new Periodic(context.pool.env, 'healing snapshots', INTERVAL_MS, () =>
      this.#run(),
    )
  }

  wake(): void {
    this.#periodic.wake()
  }

  async stop(): Promise<void> {
    await this.#periodic.stop()
    await this.#cancel(() => true)
  }

  /** Ends the pauses of the volume's bricks, after a command that may have removed their cause. */
  retry(volume: Volume): void {
    for (const key of this.#setbacks.keys())
      if (volume.bricks.some(({ path }) => key.startsWith(path))) this.#setbacks.delete(key)
    this.wake()
  }

  /** Resolves when no task writes to a snapshot that was deleted, or to a brick that has stopped. */
  stopUnwanted(): Promise<void> {
    return this.#cancel(({ snapshot, brick }) => {
      const origin = foundById(this.#context.pool.state.definition, snapshot.id)?.origin
      const live = origin && liveBrick(origin, brick)
      return (
        origin === undefined || live === undefined || this.#obstacle(origin, live) !== undefined
      )
    })
  }

  problems(): HealthProblem[] {
    const { serverId } = this.#context.pool.state
    const all = [...this.#lacking(), ...this.#damaged]
    const groupOf = ({ brick, damaged }: Need): string => `${damaged > 0} ${brick.path}`
    return [...new Map(all.map(need => [groupOf(need), need]))].map(
      ([group, { origin, brick, damaged }]) => {
        const needs = all.filter(need => groupOf(need) === group)
        const names = namesOf(needs.map(({ snapshot }) => snapshot))
        const setback = [...needs.map(treeOf), brick.path]
          .map(key => this.#setbacks.get(key))
          .find(Boolean)
        const state =
          this.#obstacle(origin, brick) ?? setback?.reason ?? 'They are being healed from its set.'
        const count = needs.reduce((sum, need) => sum + need.damaged, 0)
        return {
          code: damaged > 0 ? 'SNAPSHOT_DAMAGED' : 'SNAPSHOT_DEGRADED',
          severity: 'warning',
          reason:
            damaged > 0
              ? `Brick ${brickName(brick)} has ${count} damaged files in these snapshots: ${names}. ${state}`
              : `Brick ${brickName(brick)} lacks these snapshots or files of them, which have lost redundancy: ${names}. ${state}`,
          remedy: `gluster snapshot status volume ${quoted(origin.name)}`,
          volume: origin.name,
          serverId,
          brickId: brickId(origin, brick),
        }
      },
    )
  }

  async #cancel(matches: (need: Need) => boolean): Promise<void> {
    const chosen = [...this.#running.values()].filter(({ need }) => matches(need))
    if (chosen.length === 0) return
    for (const { abort } of chosen) abort.abort()
    await withTimeLimit(
      this.#context.pool.env.clock,
      DISK_MS_MAX,
      Promise.all(chosen.map(({ ended }) => ended)),
      [],
    )
  }

  #obstacle(origin: Volume, brick: Brick): string | undefined {
    const { pool, portmap } = this.#context
    const { definition } = pool.state
    const isUp =
      origin.status === 'started' &&
      brick.offline !== true &&
      !inMaintenance(definition, brick.peer) &&
      portmap.port(brick.path) !== undefined
    if (!isUp || restoreOf(definition, origin) !== undefined)
      return 'The heal waits for the brick to run.'
    return healIsEnabled(origin) ? undefined : 'Self-heal is disabled.'
  }

  /** Newest first: that snapshot has most in common with the brick, and each with the next. */
  #lacking(): Need[] {
    const { state } = this.#context.pool
    return state.volumes().flatMap(origin =>
      snapshotsOf(state.definition, origin)
        .reverse()
        .flatMap(snapshot =>
          bricksToRebuild(origin, snapshot)
            .filter(({ peer }) => peer === state.serverId)
            .map(brick => ({ origin, snapshot, brick, damaged: 0 })),
        ),
    )
  }

  async #damagedOn(origin: Volume, brick: Brick): Promise<Need[]> {
    const needs: Need[] = []
    for (const snapshot of snapshotsOf(this.#context.pool.state.definition, origin)) {
      if (snapshot.state !== 'ready' || !Object.hasOwn(snapshot.methods, brick.id)) continue
      // The brick's own health reports a disk that cannot be read.
      const lists = DAMAGE_LISTS.map(list =>
        readdir(`${snapshotPath(brick.path, snapshot.id)}/${list}`).catch(() => []),
      )
      const damaged = new Set((await Promise.all(lists)).flat().filter(name => parseGfid(name)))
        .size
      if (damaged > 0) needs.push({ origin, snapshot, brick, damaged })
    }
    return needs
  }

  async #run(): Promise<void> {
    const { env, state, links } = this.#context.pool
    await links.settled()
    const wereBusy = [...this.#running.keys()]
    const searches = state
      .volumes()
      .filter(({ options }) => isOn(options, 'features.bitrot'))
      .flatMap(origin =>
        state.localBricks(origin).map(brick => {
          const search = this.#searches.getOrInsertComputed(brick.path, () =>
            this.#damagedOn(origin, brick).finally(() => this.#searches.delete(brick.path)),
          )
          return withTimeLimit(
            env.clock,
            DISK_MS_MAX,
            search,
            this.#damaged.filter(need => need.brick.path === brick.path),
          )
        }),
      )
    this.#damaged = (await Promise.all(searches)).flat()
    const needs = [...this.#damaged, ...this.#lacking()]
    const keys = new Set(needs.flatMap(need => [treeOf(need), need.brick.path]))
    for (const key of this.#setbacks.keys()) if (!keys.has(key)) this.#setbacks.delete(key)
    for (const key of this.#backlogs.keys()) if (!keys.has(key)) this.#backlogs.delete(key)
    for (const key of this.#partial) if (!keys.has(key)) this.#partial.delete(key)
    for (const need of needs) {
      const { path } = need.brick
      const pauses = [treeOf(need), path].some(
        key => (this.#setbacks.get(key)?.until ?? 0) > env.clock.monotonic(),
      )
      const isBusy =
        wereBusy.includes(path) || this.#running.has(path) || this.#running.size === PARALLEL_TASKS
      if (pauses || isBusy || state.frozen || this.#obstacle(need.origin, need.brick) !== undefined)
        continue
      const abort = new AbortController()
      const ended = this.#attempt(need, abort.signal).finally(() => {
        this.#running.delete(path)
        this.wake()
      })
      this.#running.set(path, { need, abort, ended })
    }
  }

  async #attempt(need: Need, signal: AbortSignal): Promise<void> {
    const { env, settings } = this.#context.pool
    const { origin, snapshot, brick, damaged } = need
    const values = { brick: brickName(brick) }
    // An attempt that only waits is no job.
    let share: JobShare | undefined
    let pauseMsMin = INTERVAL_MS
    try {
      const holders = sourcesOf(origin, snapshot, brick.id)
      const replaces = damaged === 0 && holders.includes(brick.id)
      if (damaged === 0 && !replaces) await this.#commit(need, undefined)
      requirePlace(origin, brick)
      const backlog = this.#backlogs.get(brick.path)
      const now = env.clock.monotonic()
      const task = {
        kind: 'heal',
        brickPath: brick.path,
        id: snapshot.id,
        brick: brick.id,
        volume: origin.name,
        volfileServer: { host: ownHost(settings), port: settings.port },
        set: setOf(origin, snapshot, brick.id),
        holders: holders.filter(id => replaces || id !== brick.id),
        judged: snapshot.judged,
        needsAll: this.#partial.has(treeOf(need)),
        cut: damaged > 0 ? null : Date.parse(snapshot.created) / 1000,
        stuck: backlog !== undefined && now - backlog.since >= STALL_MS_MAX ? backlog.pending : 0,
      } as const
      const result = await this.#tasks.run(task, signal, progress => {
        this.#setbacks.delete(brick.path)
        share ??= this.#jobs.begin({
          ...need,
          id: newJobId(env),
          kind: 'snapshot-heal',
          step: 'copy',
        })
        share.reporter(brick)(progress)
      })
      if ('waitsFor' in result) {
        const { pending = 0 } = result
        if (pending !== backlog?.pending) this.#backlogs.set(brick.path, { pending, since: now })
        return this.#pause(brick.path, `The heal waits for ${result.waitsFor}.`, WAIT_MS_MAX)
      }
      share?.omit(result.failed)
      if ('method' in result) {
        share?.omit(result.lost)
        if (replaces) await this.#replaceTree(need, signal)
        await this.#commit(need, result)
        if (result.absent > 0) this.#partial.add(treeOf(need))
        else pauseMsMin = PARTIAL_MS_MIN
        if (replaces) await this.#tasks.run({ kind: 'purge', brickPath: brick.path }, signal)
      }
      if (result.failed.count > 0) throw new Error(omissionsText(result.failed))
      if (!('method' in result && result.staysBlamed))
        this.#record([snapshotEvent('SNAPSHOT_HEALED', need, values)])
      share?.end()
    } catch (thrown) {
      const error = signal.aborted ? 'it was stopped' : (thrown as Error).message
      share?.end(error)
      if (signal.aborted) return
      if (!this.#setbacks.has(treeOf(need)))
        this.#record([snapshotEvent('SNAPSHOT_HEAL_FAILED', need, { ...values, error })])
      const reason = `The heal of ${snapshot.name} has failed: ${error}`
      this.#pause(treeOf(need), reason, RETRY_MS_MAX, pauseMsMin)
    }
  }

  /** Puts the rebuilt tree in the place of the stale one, which no process may read meanwhile. */
  async #replaceTree(need: Need, signal: AbortSignal): Promise<void> {
    const context = this.#context
    const { snapshot, brick } = need
    await duringSwap(context, treeOf(need), async () => {
      // A clone that begins later waits for the swap.
      const use = useOf(context.pool.state.definition, snapshot)
      if (use !== undefined) throw new Error(`the snapshot is being ${use}`)
      const { snapshot: latest } = findAgain(context.pool.state.definition, snapshot.id)
      const served = snapshotBrickStates(context, latest).find(each => each.brick.id === brick.id)
      if (served?.online === true) throw new Error('its stale tree is still being served')
      await this.#tasks.run({ kind: 'publish', brickPath: brick.path, id: snapshot.id }, signal)
    })
  }

  #pause(key: string, reason: string, msMax: number, msMin = INTERVAL_MS): void {
    const pauseMs = Math.min(msMax, Math.max(msMin, 2 * (this.#setbacks.get(key)?.pauseMs ?? 0)))
    this.#setbacks.set(key, {
      reason,
      pauseMs,
      until: this.#context.pool.env.clock.monotonic() + pauseMs,
    })
  }

  /** The brick enters the layout before its tree is begun, so that a deletion finds the tree. Once `rebuilt`, it is a holder. */
  async #commit(
    { snapshot: { id }, brick }: Need,
    rebuilt: RebuildOutcome | undefined,
  ): Promise<void> {
    const { method, lost, failed, staysBlamed } = rebuilt ?? {}
    const stale = staysBlamed === true || (failed?.count ?? 0) > 0 ? [brick.id] : []
    await this.#context.pool.store.update(definition => {
      const { snapshot, origin } = findAgain(definition, id)
      const live = liveBrick(origin, brick)
      if (live === undefined || lastReset(live) !== lastReset(brick))
        throw new Error('the brick was replaced meanwhile')
      const {
        layout,
        methods: { [brick.id]: _, ...others },
      } = snapshot
      if (method === undefined && layout.bricks.some(each => liveBrick(origin, each) === live))
        return undefined
      const { peer, hostname, path } = live
      return withSnapshot(definition, {
        ...snapshot,
        ...(lost !== undefined && lost.count > 0 && { omitted: merged(snapshot.omitted, lost) }),
        stale: [...(snapshot.stale ?? []).filter(each => each !== brick.id), ...stale],
        layout: {
          ...layout,
          bricks: layout.bricks.map(each =>
            each.id === brick.id ? { ...each, peer, hostname, path } : each,
          ),
        },
        methods: method === undefined ? others : { ...others, [brick.id]: method },
        missing: snapshot.missing?.filter(each => each !== brick.id),
      })
    })
  }
}

function merged(
  earlier: Omitted | undefined,
  added: Omitted,
): { count: number; files: Omitted['files'][number][] } {
  const all = [...(earlier?.files ?? []), ...added.files]
  const files = [...new Map(all.map(file => [file.path, file])).values()]
  const count = (earlier?.count ?? 0) + added.count - (all.length - files.length)
  return { count, files: files.slice(0, NAMED_FILES_MAX) }
}

function treeOf({ brick, snapshot }: Need): string {
  return snapshotPath(brick.path, snapshot.id)
}
