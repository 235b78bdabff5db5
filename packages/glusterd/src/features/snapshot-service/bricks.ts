/** SnapshotBricks: serves this server's bricks of all settling and active snapshots, in one process. */

import { type DiskFailure, readDiskFailure } from '@ashlar/host'
import type { Definition } from '../../model/definition/definition.ts'
import {
  originOf,
  servingOf,
  type Snapshot,
  snapshotRecords,
  snapshotVolume,
} from '../../model/definition/snapshot.ts'
import type { Brick, Volume } from '../../model/volume/volume.ts'
import { requirePlace } from '../../services/bricks/place.ts'
import { snapshotBrickVolfileId } from '../../store/snapshot-volfiles.ts'
import { mountOf } from '../../system/filesystem.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { type AttachedInstance, AttachedService } from './attached-service.ts'
import { swapOf } from './tree-swaps.ts'

export interface SnapshotBrickInstance extends AttachedInstance {
  /** Its path is the snapshot's directory. */
  readonly brick: Brick
  readonly origin: Volume
}

export class SnapshotBricks extends AttachedService<SnapshotBrickInstance> {
  readonly title = 'snapshot brick'

  constructor(context: CommandContext) {
    super(context, 'snapshots')
  }

  /** One for each brick of this server that has the snapshot. */
  instancesOf(snapshot: Snapshot): SnapshotBrickInstance[] {
    const { definition, serverId } = this.context.pool.state
    const origin = originOf(definition, snapshot)
    if (origin === undefined) return []
    return snapshotVolume(origin, snapshot).bricks.flatMap((brick, index) => {
      if (brick.peer !== serverId || brick.offline === true) return []
      // A settling brick has another graph than an active one, and a renamed volume other translators.
      const id = `${snapshot.id}.${index}.${origin.name}.${servingOf(snapshot)}`
      const place = { volume: origin.name, host: brick.hostname, path: brick.path }
      return Object.assign(this.instance(id, place, snapshotBrickVolfileId(snapshot, index)), {
        brick,
        origin,
      })
    })
  }

  /** The open files of a snapshot would keep a failed disk from being unmounted. */
  override wanted(): SnapshotBrickInstance[] {
    const failed = new Map<Brick, boolean>()
    return super.wanted().filter(({ origin, brick }) => {
      if (swapOf(this.context, brick.path) !== undefined) return false
      const live = origin.bricks.find(({ id }) => id === brick.id)
      if (live === undefined) return true
      if (!failed.has(live)) failed.set(live, this.#hasFailedDisk(origin, live))
      return failed.get(live) === false
    })
  }

  /** The brick of a stopped volume checks no disk, so the other bricks on its disk decide. */
  #hasFailedDisk(origin: Volume, live: Brick): boolean {
    const { pool, bricks } = this.context
    const failureOf = (volume: Volume, brick: Brick): DiskFailure | undefined =>
      readDiskFailure(bricks.spec(volume, brick).socket)
    if (failureOf(origin, live) !== undefined) return true
    if (origin.status === 'started') return false
    return pool.state
      .volumes()
      .flatMap(volume =>
        pool.state.localBricks(volume).flatMap(brick => failureOf(volume, brick) ?? []),
      )
      .some(({ disk }) => disk.endsWith(` at ${mountOf(live.realPath || live.path)?.path}`))
  }

  /** Another brick's disk has a snapshot with the same id, but with that brick's files. */
  override async start(instance: SnapshotBrickInstance): Promise<void> {
    const { origin, brick } = instance
    const live = origin.bricks.find(({ id }) => id === brick.id)
    if (live !== undefined) requirePlace(origin, live)
    await super.start(instance)
  }

  protected wantedBy(definition: Definition): SnapshotBrickInstance[] {
    const served = snapshotRecords(definition).filter(each => servingOf(each) !== 'none')
    return served.flatMap(each => this.instancesOf(each))
  }
}
