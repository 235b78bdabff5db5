/**
 * SnapshotBricks: serves this server's bricks of all settling and active snapshots, in one shared
 * process. A brick that has died is started again.
 */

import { basename, join } from 'node:path'
import { inMaintenance } from '../../model/definition/maintenance.ts'
import {
  originOf,
  servingOf,
  type Snapshot,
  snapshotRecords,
  snapshotVolume,
} from '../../model/definition/snapshot.ts'
import type { Definition } from '../../model/definition/definition.ts'
import type { Brick } from '../../model/volume/volume.ts'
import type { ProcessGroup } from '../../services/bricks/shared-processes.ts'
import { type BrickSpec, servedSpec } from '../../services/bricks/spec.ts'
import type { Instance, Service } from '../../services/service.ts'
import { snapshotBrickVolfileId } from '../../store/snapshot-volfiles.ts'
import type { CommandContext } from '../shared/command-context.ts'

const GROUP: ProcessGroup = { name: 'snapshots', bricksMax: Number.MAX_SAFE_INTEGER }

export interface SnapshotBrickInstance extends Instance {
  readonly spec: BrickSpec
  readonly snapshot: Snapshot
  /** Its path is the snapshot's directory. */
  readonly brick: Brick
}

export class SnapshotBricks implements Service<SnapshotBrickInstance> {
  readonly title = 'snapshot brick'
  readonly restart = { healthyMs: 10_000, pauseMsMin: 500, pauseMsMax: 60_000 }
  readonly #context: CommandContext
  /** The supervisor asks every second. */
  #wanted: { definition: Definition; instances: SnapshotBrickInstance[] } | undefined

  constructor(context: CommandContext) {
    this.#context = context
  }

  wanted(): SnapshotBrickInstance[] {
    const { definition, serverId } = this.#context.pool.state
    if (inMaintenance(definition, serverId)) return []
    if (this.#wanted?.definition !== definition) {
      const served = snapshotRecords(definition).filter(each => servingOf(each) !== 'none')
      this.#wanted = { definition, instances: served.flatMap(each => this.instancesOf(each)) }
    }
    return this.#wanted.instances
  }

  /** One for each brick of this server that has the snapshot. */
  instancesOf(snapshot: Snapshot): SnapshotBrickInstance[] {
    const { pool, nameSocket } = this.#context
    const { settings, state } = pool
    const origin = originOf(state.definition, snapshot)
    if (origin === undefined) return []
    return snapshotVolume(origin, snapshot).bricks.flatMap((brick, index) => {
      if (brick.peer !== state.serverId || brick.offline === true) return []
      // A settling brick has another graph than an active one, and so is another instance.
      const id = `${snapshot.id}.${index}.${servingOf(snapshot)}`
      const pidFile = join(this.#directory, `${id}.pid`)
      const files = {
        pidFile,
        socket: join(settings.runDirectory, nameSocket(pidFile)),
        logFile: join(settings.logDirectory, `${GROUP.name}.log`),
      }
      const place = { volume: origin.name, host: brick.hostname, path: brick.path, ...files }
      const volfileId = snapshotBrickVolfileId(snapshot, index)
      return {
        id,
        volumes: [origin.name],
        snapshot,
        brick,
        // It holds the port, which can change.
        get spec() {
          return servedSpec(settings, state.serverId, place, {
            volfileId,
            port: state.port(brick.path),
          })
        },
      }
    })
  }

  found(): Instance[] {
    return this.#context.bricks.launcher.found(this.#directory).map(found => {
      const spec: BrickSpec = { ...found, volume: '', host: '' }
      return { id: basename(found.pidFile, '.pid'), volumes: [], spec }
    })
  }

  /** The definition may have changed since the pass began, and the directory may be about to be removed. */
  mayStart({ id }: SnapshotBrickInstance): boolean {
    return this.wanted().some(each => each.id === id)
  }

  start(instance: SnapshotBrickInstance): Promise<void> {
    return this.#context.bricks.launcher.launch(() => instance.spec, GROUP)
  }

  requestExit({ spec }: Instance): Promise<boolean> {
    return this.#context.bricks.launcher.requestExit(spec as BrickSpec)
  }

  cleanUp({ spec }: Instance): void {
    this.#context.bricks.launcher.cleanUp(spec as BrickSpec)
  }

  get #directory(): string {
    return join(this.#context.pool.settings.runDirectory, GROUP.name)
  }
}
