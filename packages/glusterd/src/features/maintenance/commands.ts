/** `peer maintenance`: takes the bricks of one server out of service, and back in. */

import { type MaintenanceView, ManagementError } from '@ashlar/contract'
import { forEachConcurrently } from '@ashlar/core'
import { inMaintenance, MAINTENANCE } from '../../model/definition/maintenance.ts'
import { updateSection } from '../../pool/sections.ts'
import type { BrickFailure } from '../../services/bricks/failure.ts'
import { HealCommands } from '../heal/commands.ts'
import { CommandContext } from '../shared/command-context.ts'
import { memberNamed } from '../shared/placement.ts'
import { brickConditions, jobObstacle } from './conditions.ts'
import { type BrickFilter, obstacleToRecovery, obstacleToStop } from './outage.ts'
import { isRestarting } from './restart-job.ts'

/** `heal info` of this many volumes is collected at a time. */
const CONCURRENT_VOLUMES = 4

export class MaintenanceCommands {
  readonly #context: CommandContext
  readonly #heal: HealCommands

  constructor(context: CommandContext, heal: HealCommands) {
    this.#context = context
    this.#heal = heal
  }

  async status(host: string): Promise<MaintenanceView> {
    const context = this.#context
    const { state } = context.pool
    const uuid = await memberNamed(host, context.pool)
    const maintenance = inMaintenance(state.definition, uuid)
    const view: MaintenanceView = { host, uuid, maintenance, obstacles: [], recovering: [] }
    if (maintenance) return view
    const isOwn: BrickFilter = ({ peer }) => peer === uuid
    const volumes = state
      .volumes()
      .filter(({ status, bricks }) => status === 'started' && bricks.some(isOwn))
    await forEachConcurrently(volumes, CONCURRENT_VOLUMES, async volume => {
      const conditions = await brickConditions(context, this.#heal, volume)
      const obstacle =
        (await jobObstacle(context, volume)) ?? obstacleToStop(volume, conditions, isOwn)
      const recovering = obstacleToRecovery(volume, conditions, isOwn)
      if (obstacle !== undefined) view.obstacles.push(obstacle)
      if (recovering !== undefined) view.recovering.push(recovering)
    })
    return view
  }

  begin(host: string, force: boolean): Promise<MaintenanceView> {
    const context = this.#context
    const { pool } = context
    return context.change(async () => {
      const before = MAINTENANCE.read(pool.state.definition).join()
      const { uuid, obstacles } = force
        ? { uuid: await memberNamed(host, pool), obstacles: [] }
        : await this.status(host)
      if (obstacles.length > 0) {
        const advice = obstacles.every(({ temporary }) => temporary)
          ? "Try again with '--wait'."
          : "'force' stops the bricks anyway."
        throw new ManagementError(
          'OUTAGE_UNSAFE',
          [...obstacles.map(({ reason }) => reason), advice].join('\n'),
        )
      }
      await updateSection(pool, MAINTENANCE, (servers, definition) => {
        // Either would stop bricks that the check above has counted on.
        if (servers.join() !== before || (!force && isRestarting(definition))) {
          throw new ManagementError(
            'BUSY',
            'Another server is being taken out of service, or the pool is restarting. Please try again later.',
          )
        }
        return [...new Set([...servers, uuid])]
      })
      return this.#applied(host, uuid, 'BRICK_STOP_FAILED')
    })
  }

  /** It works without server quorum, which the server's bricks need before they start. */
  end(host: string): Promise<MaintenanceView> {
    const context = this.#context
    const { pool } = context
    return context.change(
      async () => {
        const uuid = await memberNamed(host, pool)
        if (inMaintenance(pool.state.definition, uuid)) {
          await updateSection(pool, MAINTENANCE, servers => servers.filter(each => each !== uuid))
        }
        return this.#applied(host, uuid, 'BRICK_START_FAILED')
      },
      { serverQuorum: false },
    )
  }

  async #applied(host: string, uuid: string, code: BrickFailure['code']): Promise<MaintenanceView> {
    const context = this.#context
    const { failures, warnings } = await context.apply({ allFailures: true })
    context.throwFailures(
      failures.filter(({ server }) => server === uuid),
      code,
    )
    return { ...(await this.status(host)), ...(warnings.length > 0 && { warnings: [...warnings] }) }
  }
}
