/** Snapshots: their commands and schedules, restores and clones (README.md beside this file). */

import { ManagementError, type SnapshotConfig, type SnapshotConfigChange } from '@ashlar/contract'
import type { Definition } from '../../model/definition/definition.ts'
import type { Position } from '../../model/definition/epoch.ts'
import { restoreOf } from '../../model/definition/restore.ts'
import { checkSnapshotLoss, withoutSnapshotsOf } from '../../model/definition/snapshot-loss.ts'
import { type Caller, handle } from '../../pool/transport/procedure.ts'
import { occurrence } from '../events/catalog.ts'
import type { SnapshotHold } from '../inventory/procedures.ts'
import type { Disks } from '../inventory/surveyor.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { activateSnapshot, deactivateSnapshot } from './activation.ts'
import { cloneSnapshot } from './clone.ts'
import { Creator } from './creator.ts'
import { Healer } from './healer.ts'
import { SnapshotJobs } from './jobs.ts'
import { allowanceOf, settingsOf, withConfigChange } from './limits.ts'
import { listSnapshots, snapshotStatus, volumesNamed } from './listing.ts'
import { LocalBricks } from './local-bricks.ts'
import { findVolume, type RecordEvents } from './lookup.ts'
import {
  SNAPSHOT_CALL,
  SNAPSHOT_CHECK,
  SNAPSHOT_CLONE,
  SNAPSHOT_FREE,
  SNAPSHOT_INSPECT,
  SNAPSHOT_JOBS,
  SNAPSHOT_MARK,
  SNAPSHOT_RETAINED,
  SNAPSHOT_SPACE,
  SNAPSHOT_UNHEALED,
} from './procedures.ts'
import { Remover } from './remover.ts'
import { restoreSnapshot } from './restore.ts'
import { Restorer } from './restorer.ts'
import { limitWarnings } from './schedule-room.ts'
import { Scheduler } from './scheduler.ts'
import { SpaceMeter } from './space-meter.ts'
import { Tasks } from './tasks.ts'
import { Watcher } from './watcher.ts'

export interface SnapshotsFeature extends Feature {
  /** For other features. `create` resolves when the snapshot is ready. */
  readonly commands: Pick<Creator, 'create'> & Pick<Remover, 'delete'>
  /** For health. */
  readonly holds: (disks: Disks) => Record<string, SnapshotHold>
}

export function snapshotsFeature(context: CommandContext, record: RecordEvents): SnapshotsFeature {
  const tasks = new Tasks(context.pool)
  const jobs = new SnapshotJobs(context)
  context.jobs.sources.push(jobs)
  const healer = new Healer(context, jobs, tasks, record)
  const local = new LocalBricks(context, jobs, tasks)
  const creator = new Creator(context, jobs, record)
  const remover = new Remover(context, creator, record)
  const scheduler = new Scheduler(context, creator, record)
  const meter = new SpaceMeter(context, tasks)
  const watcher = new Watcher(context, tasks, meter)
  const duties = [remover, scheduler, watcher, healer, new Restorer(context, jobs, tasks, record)]
  const wake = (): void => {
    for (const duty of duties) duty.wake()
  }
  const config = (volume: string | undefined): SnapshotConfig => {
    const { definition } = context.pool.state
    const volumes = volumesNamed(context, volume).map(each => allowanceOf(definition, each))
    return { ...settingsOf(definition), volumes }
  }
  const reconfigured = (definition: Definition, change: SnapshotConfigChange): Definition => {
    if (change.volume === undefined) return withConfigChange(definition, undefined, change)
    context.requireIdle(definition, change.volume)
    return withConfigChange(definition, findVolume(context, change.volume), change)
  }
  const caughtUp =
    <R extends { position: Position }, T>(run: (request: R) => Promise<T>) =>
    async (request: R, caller: Caller): Promise<T> => {
      await context.catchUp(request.position, caller)
      return run(request)
    }
  return {
    commands: {
      create: (volume, order) => creator.create(volume, order),
      delete: name => remover.delete(name),
    },
    holds: disks => meter.holds(disks, () => watcher.wake()),
    routes: {
      listSnapshots: ({ query }) => listSnapshots(context, query.volume),
      getSnapshotStatus: ({ snapshot }) => snapshotStatus(context, jobs, snapshot),
      getSnapshotSpace: ({ name }) => meter.ofVolume(name),
      createSnapshot: ({ name, body }) => creator.create(name, body),
      activateSnapshot: ({ snapshot, body }) =>
        activateSnapshot(context, record, snapshot, body.force),
      deactivateSnapshot: ({ snapshot }) => deactivateSnapshot(context, record, snapshot),
      restoreSnapshot: ({ snapshot, query }) =>
        restoreSnapshot(context, jobs, snapshot, query.force),
      cloneSnapshot: ({ snapshot, body }) => cloneSnapshot(context, jobs, record, snapshot, body),
      deleteSnapshot: ({ snapshot }) => remover.delete(snapshot),
      getSnapshotConfig: ({ query }) => config(query.volume),
      planSnapshotConfig: ({ body }) => {
        const { definition } = context.pool.state
        return { warnings: limitWarnings(definition, reconfigured(definition, body)) }
      },
      setSnapshotConfig: ({ body }) =>
        context.change(async () => {
          const { volume } = body
          await context.pool.store.update(definition => reconfigured(definition, body))
          const settings = Object.entries(body).flat().join(' ')
          record([occurrence('SNAPSHOT_CONFIG_UPDATED', volume, { settings })])
          await context.apply()
          return config(volume)
        }),
      listSnapshotSchedules: ({ query }) => scheduler.list(volumesNamed(context, query.volume)),
      setSnapshotSchedule: ({ name, body }) => scheduler.set(name, body.keep),
      planSnapshotSchedule: ({ name, body }) => scheduler.preview(name, body.keep),
      deleteSnapshotSchedule: ({ name }) => scheduler.delete(name),
    },
    procedures: [
      handle(SNAPSHOT_CALL, async (request, caller) => {
        // Later requests are sent while writers wait.
        if (request.action === 'prepare') await context.catchUp(request.position, caller)
        return { report: await local.call(request) }
      }),
      handle(
        SNAPSHOT_INSPECT,
        caughtUp(async ({ snapshot, measure }) => ({
          directories: await local.inspect(snapshot, measure),
        })),
      ),
      handle(
        SNAPSHOT_FREE,
        caughtUp(async ({ snapshot }) => ({ done: await local.free(snapshot) })),
      ),
      handle(
        SNAPSHOT_RETAINED,
        caughtUp(({ snapshot, search }) => local.retainedFile(snapshot, search)),
      ),
      handle(
        SNAPSHOT_CLONE,
        caughtUp(async request => ({ done: await local.clone(request) })),
      ),
      handle(
        SNAPSHOT_CHECK,
        caughtUp(request => local.check(request)),
      ),
      handle(
        SNAPSHOT_UNHEALED,
        caughtUp(request => local.unhealed(request)),
      ),
      handle(
        SNAPSHOT_MARK,
        caughtUp(request => local.mark(request)),
      ),
      handle(
        SNAPSHOT_SPACE,
        caughtUp(({ volume, ids }) => meter.ofLocalBricks(volume, ids)),
      ),
      handle(SNAPSHOT_JOBS, () => ({ shares: jobs.own() })),
    ],
    vetoBricks: (...change) => checkSnapshotLoss(context.pool.state.definition, ...change),
    veto(command, volume, force) {
      const restore = restoreOf(context.pool.state.definition, volume)
      if (command !== 'start' || force || restore === undefined) return
      const message = `Volume ${volume.name} is being restored. 'gluster pool health' shows on which servers.`
      throw new ManagementError('BUSY', message)
    },
    dropRecords: withoutSnapshotsOf,
    problems: () => [...watcher.problems(), ...healer.problems()],
    figures: () => watcher.figures(),
    provide: async () =>
      void (await Promise.all([local.stopUndoneClones(), healer.stopUnwanted()])),
    async applied({ volume: name = '' }) {
      const volume = context.pool.state.volume(name)
      if (volume !== undefined) healer.retry(volume)
    },
    follow: async () => wake(),
    start() {
      // The scheduler waits for `follow`: after a reboot, a due snapshot would find the bricks down.
      for (const duty of duties) if (duty !== scheduler) duty.wake()
    },
    async stop() {
      const stopped = duties.map(duty => duty.stop())
      creator.stop()
      tasks.stop()
      await Promise.all(stopped)
    },
  }
}
