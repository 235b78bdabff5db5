/** `replace-brick start` and `commit`: a brick copies itself to another while it serves clients. */

import type { MoveReport, MoveRequest } from '@ashlar/brick'
import { type Brick, changed, type Volume } from '@ashlar/glusterd/volumes'
import type { SimulatedBrick, SimulatedCluster } from './cluster.ts'
import { callBrick, publish } from './command-steps.ts'
import { PORT } from './definition.ts'
import type { Stage } from './stage.ts'

/** glusterd repeats its requests, which also reaches a brick that has restarted. */
const REPEAT_MS = 500
/** The operator aborts a move that takes longer. */
const REPEATS_MAX = 60

export async function moveBrick(stage: Stage, source: SimulatedBrick): Promise<void> {
  const { bricks } = stage.cluster.definition
  const old = bricks.find(({ hostname }) => hostname === source.name)
  if (old !== undefined) await new Move(stage, old).run()
}

/** `generation` is that of glusterd's definition. */
export function moveRequest(
  { definition: { username, password }, plan }: SimulatedCluster,
  { name, path }: SimulatedBrick,
  action: MoveRequest['action'],
  generation = 1,
): MoveRequest {
  return {
    action,
    secret: name,
    position: [1, generation],
    destination: {
      ...{ 'remote-host': name, 'remote-port': String(PORT), 'remote-subvolume': path },
      ...{ username, password, ...plan.timeouts },
    },
  }
}

class Move {
  readonly #stage: Stage
  readonly #source: SimulatedBrick
  readonly #destination: SimulatedBrick
  readonly #next: Volume
  /** Of glusterd's definition. */
  #generation = 1

  constructor(stage: Stage, old: Brick) {
    const { cluster } = stage
    const successor = cluster.newBrick(old.id)
    const bricks = cluster.definition.bricks.map(each => (each === old ? successor : each))
    this.#stage = stage
    this.#source = cluster.brickOf(old)
    this.#destination = cluster.brickOf(successor)
    this.#next = changed(cluster.definition, { bricks })
  }

  async run(): Promise<void> {
    const stage = this.#stage
    const { cluster, rng } = stage
    stage.note(`replace-brick ${this.#source.name} ${this.#destination.name} start`)
    for (let repeat = 0; repeat < REPEATS_MAX; repeat++) {
      await cluster.startBrick(this.#destination, this.#next)
      await this.#request(this.#destination, 'receive')
      const report = await this.#request(this.#source, 'copy')
      // An operator resumes a move that has failed.
      if (report?.state === 'failed') this.#generation += 1
      stage.pace.hurry(10)
      if (report?.state === 'complete' && rng.chance(0.6) && (await this.#commit())) return
      await stage.sleep(rng.between(0, REPEAT_MS))
      if (rng.chance(0.1)) this.#stopDestination()
    }
    stage.note('replace-brick abort')
    await this.#request(this.#source, 'end')
    cluster.stopBrick(this.#destination, false)
  }

  /** False if the source goes on serving. */
  async #commit(): Promise<boolean> {
    const stage = this.#stage
    const { cluster } = stage
    const source = this.#source
    const isAlone = cluster.plan.setSize === 1
    const end = stage.history.disturb(isAlone ? 'outage' : 'fault')
    stage.note('replace-brick commit')
    source.isOffline = true
    const isSealed = (await this.#request(source, 'seal'))?.state === 'sealed'
    if (isSealed) {
      this.#stopDestination()
      await cluster.startBrick(this.#destination, this.#next)
      source.isForwarding = isAlone
      const forwarded = isAlone && this.#request(source, 'forward')
      await Promise.all([publish(stage, this.#next, undefined), forwarded])
      cluster.stopBrick(source, false)
    }
    source.isOffline = false
    this.#generation += 1
    end()
    return isSealed
  }

  #stopDestination(): void {
    const { cluster, rng } = this.#stage
    const loss = cluster.stopBrick(this.#destination, rng.chance(0.5))
    this.#stage.note(`${this.#destination.name} stops. ${loss}`)
  }

  #request(brick: SimulatedBrick, action: MoveRequest['action']): Promise<MoveReport | undefined> {
    const request = moveRequest(this.#stage.cluster, this.#destination, action, this.#generation)
    return callBrick(this.#stage, brick, control => control.move(request)).catch(() => undefined)
  }
}
