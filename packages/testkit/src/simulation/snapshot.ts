/** `snapshot create` during a round's faults, and `snapshot restore` after them. */

import {
  deleteSnapshot,
  emptyBrick,
  markForEmptyBricks,
  restoreSnapshot,
  type SnapshotBrick,
  takeSnapshot,
} from '@ashlar/brick'
import { type Env, gfidText } from '@ashlar/core'
import { blameOf, type Brick, isArbiter, isAvailable, setWidth } from '@ashlar/glusterd/volumes'
import type { SimulatedBrick } from './cluster.ts'
import { callBrick, type Epilogue, STEP_MS_MAX } from './command-steps.ts'
import type { Stage } from './stage.ts'

/** The mirror trusts a file's times only if they are some seconds older than its tree. */
const AGE_MS = 5000

interface Snapshot {
  readonly id: string
  /** The ids of the bricks that do not have it. */
  readonly lacking: readonly string[]
  /** It has every change that ended before the first time, and none that began after the second. */
  readonly cutFrom: number
  readonly cutTo: number
}

export async function snapshot(stage: Stage): Promise<Epilogue | undefined> {
  const taken = await create(stage)
  return taken && (() => restore(stage, taken))
}

/** A schedule keeps the tree of an expired snapshot. Call it before the first round. */
export async function keepSpareTree(stage: Stage): Promise<void> {
  await stage.sleep(AGE_MS)
  const taken = await create(stage)
  if (taken === undefined) throw new Error('a snapshot has failed without a fault')
  for (const { disk, path } of stage.cluster.bricks) {
    disk.enter()
    deleteSnapshot(path, taken.id, { keepAsSpare: true })
    disk.files.syncAll()
  }
}

/** After the round's faults, the mirror updates the spare tree. The restore shows whether it has missed a change. */
export async function scheduledSnapshot(stage: Stage): Promise<Epilogue> {
  return async () => {
    const taken = await create(stage, true)
    if (taken !== undefined) await restore(stage, taken)
  }
}

async function create(stage: Stage, recycle = false): Promise<Snapshot | undefined> {
  const { cluster, history, rng } = stage
  const { definition, timeline } = cluster
  const id = gfidText(rng.uuid())
  const width = setWidth(definition)
  const holds: number[] = []
  let cutTo = 0
  const bricks = definition.bricks.map((brick, index) => ({
    id: brick.id,
    name: brick.hostname,
    set: Math.floor(index / width),
    hasData: !isArbiter(definition, index),
    call(request: Parameters<SnapshotBrick['call']>[0]) {
      if (request.action === 'hold') holds.push(history.now())
      if (request.action === 'release') cutTo = history.now()
      stage.pace.hurry(4)
      return callBrick(stage, cluster.brickOf(brick), control => control.snapshot(request))
    },
  }))
  stage.note('snapshot create')
  const outcome = await takeSnapshot({
    ...{ clock: timeline.clock(() => true), id, volumeId: id, bricks, recycle },
    drain: definition.kind === 'disperse',
    hasQuorum: (set, present) =>
      present.some(({ hasData }) => hasData) &&
      isAvailable(
        definition,
        bricks.filter(each => each.set === set).map(each => present.includes(each)),
      ),
  }).catch((error: Error) => {
    stage.note(`the snapshot has failed: ${error.message}`)
    return undefined
  })
  if (outcome === undefined) return undefined
  const lacking = [...outcome.dropped.keys()].map(brick => brick.id)
  stage.note(`the snapshot is complete${lacking.map(each => `, without ${each}`).join('')}`)
  return { id, lacking, cutFrom: holds[0] as number, cutTo }
}

/** Stops the volume, restores each brick, and starts the volume with new clients. */
async function restore(stage: Stage, { id, lacking, cutFrom, cutTo }: Snapshot): Promise<void> {
  const { cluster, history } = stage
  const { definition } = cluster
  stage.note('snapshot restore')
  for (const client of stage.liveClients) stage.killClient(client, true)
  for (const daemon of cluster.daemons) cluster.stopClient(daemon, true)
  for (const brick of cluster.bricks) cluster.stopBrick(brick, false)
  history.restores.push({ at: history.now(), cutFrom, cutTo })
  const task = async (env: Env, brick: Brick): Promise<void> => {
    if (lacking.includes(brick.id)) await emptyBrick(env, brick.path)
    else await restoreSnapshot({ env, brickPath: brick.path, id })
    const empty = blameOf(definition, brick, lacking)
    if (empty !== null) await markForEmptyBricks(env, brick.path, empty)
  }
  for (const brick of definition.bricks)
    await runTask(stage, cluster.brickOf(brick), env => task(env, brick))
  for (const brick of cluster.bricks) await cluster.startBrick(brick)
  await stage.fillClients()
}

/** Runs a task of glusterd on a brick's machine. It may be killed once, and is then repeated. */
async function runTask(
  stage: Stage,
  brick: SimulatedBrick,
  task: (env: Env) => Promise<void>,
): Promise<void> {
  const { cluster, rng } = stage
  let isDone = false
  for (let mayDie = rng.chance(0.3); !isDone; mayDie = false) {
    const env = cluster.hosts.boot(brick)
    if (mayDie) brick.disk.trap(rng.integer(200), () => cluster.stopBrick(brick, rng.chance(0.5)))
    env.clock.after(0, () => void task(env).then(() => (isDone = brick.up)))
    if (!(await stage.until(() => isDone || !brick.up, STEP_MS_MAX, 50)))
      throw new Error(`the restore of ${brick.name} hangs`)
    cluster.stopBrick(brick, false)
  }
}
