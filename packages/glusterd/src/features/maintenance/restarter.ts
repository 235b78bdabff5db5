/**
 * Restarter: this server's turn in `pool restart`. It restarts its daemons, and then one brick of a
 * volume at a time, each when its set can spare it. After a crash of glusterd the turn begins again.
 */

import type { JobProblem, JobProgress, OutageObstacle } from '@ashlar/contract'
import { delay, forEachConcurrently } from '@ashlar/core'
import { withJob } from '../../model/definition/definition.ts'
import type { Job } from '../../model/definition/job.ts'
import type { Brick, Volume } from '../../model/volume/volume.ts'
import type { WantedBrick } from '../../services/bricks/service.ts'
import type { Instance, Service } from '../../services/service.ts'
import type { ProcessState } from '../../services/supervisor.ts'
import { Periodic } from '../../system/periodic.ts'
import { HealCommands } from '../heal/commands.ts'
import { CommandContext } from '../shared/command-context.ts'
import { NO_PROGRESS } from '../shared/job-kind.ts'
import { brickConditions, jobObstacle } from './conditions.ts'
import {
  type BrickCondition,
  type BrickFilter,
  obstacleToRecovery,
  obstacleToStop,
} from './outage.ts'
import { currentServer, type RestartJob, restartJobOf, type RestartResult } from './restart-job.ts'

const POLL_MS = 500
/** Interval of the check whether a turn has failed to record its result. */
const RETRY_MS = 5_000
const CONCURRENT_VOLUMES = 4

/** The turn that is under way. */
interface Turn {
  readonly job: RestartJob
  readonly startedAt: number
  restarted: number
  readonly leftOut: JobProblem[]
  /** What each volume is waiting for. */
  readonly waits: Map<string, string>
  result?: RestartResult
}

export class Restarter {
  readonly #context: CommandContext
  readonly #heal: HealCommands
  readonly #task: Periodic
  #turn: Turn | undefined
  #stopped = false

  constructor(context: CommandContext, heal: HealCommands) {
    this.#context = context
    this.#heal = heal
    this.#task = new Periodic(context.pool.env, 'restarting the pool', RETRY_MS, () => this.#run())
  }

  wake(): void {
    this.#task.wake()
  }

  /** Resolves after the brick that is restarting. */
  stop(): Promise<void> {
    this.#stopped = true
    return this.#task.stop()
  }

  progress(id: string): JobProgress {
    const { state, env } = this.#context.pool
    const job = restartJobOf(state.definition)
    const result = job?.id === id ? job.parameters.results[state.serverId] : undefined
    const turn = this.#turn?.job.id === id ? this.#turn : undefined
    const { restarted = 0, leftOut = [] } = result ?? turn ?? {}
    const counts = {
      ...NO_PROGRESS,
      files: restarted,
      skipped: leftOut.length,
      problems: [...leftOut],
    }
    if (result === undefined) {
      const [reason] = turn?.waits.values() ?? []
      const seconds = turn === undefined ? 0 : (env.clock.monotonic() - turn.startedAt) / 1000
      return { ...counts, seconds, ...(reason !== undefined && { reason }) }
    }
    const { seconds, failure } = result
    if (failure === undefined) return { ...counts, seconds, state: 'completed' }
    return { ...counts, seconds, state: 'failed', failures: 1, reason: failure }
  }

  async #run(): Promise<void> {
    const { state, store, env } = this.#context.pool
    const job = restartJobOf(state.definition)
    if (job === undefined || !this.#isDue(job)) return
    if (this.#turn?.job.id !== job.id) {
      this.#turn = {
        job,
        startedAt: env.clock.monotonic(),
        restarted: 0,
        leftOut: [],
        waits: new Map(),
      }
    }
    const turn = this.#turn
    const result = (turn.result ??= await this.#take(turn))
    if (this.#stopped) return
    await store.update(definition => {
      const latest = restartJobOf(definition)
      if (latest?.id !== job.id || latest.stopped) return undefined
      const results = { ...latest.parameters.results, [state.serverId]: result }
      return withJob(definition, {
        ...latest,
        stopped: result.failure !== undefined,
        parameters: { ...latest.parameters, results },
      })
    })
  }

  #isDue({ id }: Job): boolean {
    const { definition, serverId } = this.#context.pool.state
    const job = restartJobOf(definition)
    return !this.#stopped && job?.id === id && currentServer(definition, job) === serverId
  }

  async #take(turn: Turn): Promise<RestartResult> {
    const { supervisor, bricks, pool } = this.#context
    const running = (): ProcessState[] =>
      supervisor.processes().filter(({ pid }) => pid !== undefined)
    const due = turn.job.parameters.all ? running() : supervisor.outdated()
    const ofBricks = due
      .filter(({ service }) => service === bricks)
      .map(({ instance }) => instance as WantedBrick)
    let failure: string | undefined
    const attempt = async (step: () => Promise<void>): Promise<void> => {
      if (failure !== undefined || !this.#isDue(turn.job)) return
      await step().catch((error: Error) => (failure ??= error.message))
    }
    for (const { service, instance } of due.filter(each => each.service !== bricks)) {
      await attempt(() => this.#restart(turn, service, instance))
    }
    const names = [...new Set(ofBricks.map(({ volume }) => volume.name))]
    await forEachConcurrently(names, CONCURRENT_VOLUMES, async name => {
      for (const { brick } of ofBricks.filter(({ volume }) => volume.name === name)) {
        await attempt(() => this.#restartBrick(turn, name, brick))
      }
    })
    const seconds = (pool.env.clock.monotonic() - turn.startedAt) / 1000
    return {
      restarted: turn.restarted,
      leftOut: turn.leftOut,
      seconds,
      ...(failure !== undefined && { failure }),
    }
  }

  async #restartBrick(turn: Turn, name: string, brick: Brick): Promise<void> {
    const { bricks, pool } = this.#context
    const isIt: BrickFilter = ({ peer, path }) => peer === brick.peer && path === brick.path
    const obstacle = await this.#await(
      turn,
      name,
      async (volume, conditions) =>
        (await jobObstacle(this.#context, volume)) ?? obstacleToStop(volume, conditions, isIt),
    )
    if (obstacle !== undefined) {
      if (turn.leftOut.every(({ path }) => path !== name))
        turn.leftOut.push({ path: name, outcome: 'skipped', reason: obstacle.reason })
      return
    }
    const volume = pool.state.volume(name)
    if (volume?.status !== 'started' || !volume.bricks.some(isIt) || !this.#isDue(turn.job)) return
    const instance = bricks.instance(volume, brick)
    // Maintenance or the loss of server quorum may have stopped it during the wait.
    if (!bricks.wanted().some(({ id }) => id === instance.id)) return
    await this.#restart(turn, bricks, instance)
    // An obstacle that lasts makes the next server leave the volume out.
    await this.#await(turn, name, (latest, conditions) =>
      obstacleToRecovery(latest, conditions, isIt),
    )
  }

  async #restart(turn: Turn, service: Service, instance: Instance): Promise<void> {
    await this.#context.supervisor.restart(service, instance)
    turn.restarted += 1
  }

  /** Waits while the obstacle is temporary and the turn lasts. Returns an obstacle that is not. */
  async #await(
    turn: Turn,
    name: string,
    judge: (
      volume: Volume,
      conditions: BrickCondition[],
    ) => Promise<OutageObstacle | undefined> | OutageObstacle | undefined,
  ): Promise<OutageObstacle | undefined> {
    const { state, env } = this.#context.pool
    try {
      for (;;) {
        const volume = state.volume(name)
        if (volume?.status !== 'started' || !this.#isDue(turn.job)) return undefined
        const obstacle = await judge(
          volume,
          await brickConditions(this.#context, this.#heal, volume),
        )
        if (obstacle?.temporary !== true) return obstacle
        turn.waits.set(name, obstacle.reason)
        await delay(env.clock, POLL_MS)
      }
    } finally {
      turn.waits.delete(name)
    }
  }
}
