/** AttachedService: a service whose instances are all attached to one shared process, and restart when they die. */

import { basename, join } from 'node:path'
import { inMaintenance } from '../../model/definition/maintenance.ts'
import type { Definition } from '../../model/definition/definition.ts'
import { type BrickSpec, servedSpec } from '../../services/bricks/spec.ts'
import type { Instance, Service } from '../../services/service.ts'
import type { CommandContext } from '../shared/command-context.ts'

export interface AttachedInstance extends Instance {
  readonly spec: BrickSpec
}

export abstract class AttachedService<Wanted extends AttachedInstance> implements Service<Wanted> {
  abstract readonly title: string
  readonly restart = { healthyMs: 10_000, pauseMsMin: 500, pauseMsMax: 60_000 }
  readonly admitsClients = true
  protected readonly context: CommandContext
  /** Names the process, its log, and the directory of the instances' pid files. */
  readonly #name: string
  /** The supervisor asks every second. */
  #wanted: { definition: Definition; instances: Wanted[] } | undefined

  constructor(context: CommandContext, name: string) {
    this.context = context
    this.#name = name
  }

  protected abstract wantedBy(definition: Definition): Wanted[]

  wanted(): Wanted[] {
    const { definition, serverId } = this.context.pool.state
    if (inMaintenance(definition, serverId)) return []
    if (this.#wanted?.definition !== definition)
      this.#wanted = { definition, instances: this.wantedBy(definition) }
    return this.#wanted.instances
  }

  found(): Instance[] {
    return this.context.bricks.launcher.found(this.#directory).map(found => {
      const spec: BrickSpec = { ...found, volume: '', host: '' }
      return { id: basename(found.pidFile, '.pid'), volumes: [], spec }
    })
  }

  /** The definition may have changed since the pass began, and a snapshot may be about to be removed. */
  mayStart({ id }: Wanted): boolean {
    return this.wanted().some(each => each.id === id)
  }

  start(instance: Wanted): Promise<void> {
    const group = { name: this.#name, bricksMax: Number.MAX_SAFE_INTEGER }
    return this.context.bricks.launcher.launch(() => instance.spec, group)
  }

  requestExit({ spec }: Instance): Promise<boolean> {
    return this.context.bricks.launcher.requestExit(spec as BrickSpec)
  }

  cleanUp({ spec }: Instance): void {
    this.context.bricks.launcher.cleanUp(spec as BrickSpec)
  }

  /** `id` becomes a file name. */
  protected instance(
    id: string,
    place: Pick<BrickSpec, 'volume' | 'host' | 'path'>,
    volfileId: string,
  ): AttachedInstance {
    const { settings, state } = this.context.pool
    const pidFile = join(this.#directory, `${id}.pid`)
    const socket = join(settings.runDirectory, this.context.nameSocket(pidFile))
    const brick = {
      ...place,
      pidFile,
      socket,
      logFile: join(settings.logDirectory, `${this.#name}.log`),
    }
    return {
      id,
      volumes: [place.volume],
      // It holds the port, which can change.
      get spec() {
        return servedSpec(settings, state.serverId, brick, {
          volfileId,
          port: state.port(place.path),
        })
      },
    }
  }

  get #directory(): string {
    return join(this.context.pool.settings.runDirectory, this.#name)
  }
}
