/**
 * The commands that change a running volume. They take the steps that glusterd takes, with the product's
 * own programs. Each client gets the new volfile at its own time.
 */

import type { Graph } from '@ashlar/core'
import {
  type Brick,
  changed,
  distributeCount,
  grown,
  healVolfile,
  inSets,
  leafCount,
  rebalanceVolfile,
  withRootLimit,
} from '@ashlar/glusterd/volumes'
import { newSubvolumesOf } from '@ashlar/xlators'
import { healersOf, type SimulatedBrick } from './cluster.ts'
import { type Epilogue, publish, runDaemon } from './command-steps.ts'
import { QUOTA_BYTES, withOptions } from './definition.ts'
import { migrate } from './migration-job.ts'
import { moveBrick } from './move-brick.ts'
import { CACHES } from './plan.ts'
import { scheduledSnapshot, snapshot } from './snapshot.ts'
import type { Stage } from './stage.ts'
import { holdsData, treeOf } from './stored.ts'
import type { CommandName } from './vocabulary.ts'

/** A volume does not grow past this size, unless it has begun larger. */
const BRICKS_MAX = 12
const SOLE_SOURCES_MS_MAX = 30_000
const DIRECTORIES_MS_MAX = 60_000

/** `victim` is the brick that the round's faults strike in the first set. */
type Command = (stage: Stage, victim: SimulatedBrick) => Promise<Epilogue | void>

export const COMMANDS: Readonly<Record<CommandName, Command>> = {
  'set-option': toggleCache,
  'add-brick': addSubvolume,

  async 'remove-brick'(stage) {
    if (distributeCount(stage.cluster.definition) === 1) await addSubvolume(stage)
    await removeSubvolume(stage)
  },

  async 'replace-brick'(stage, victim) {
    await exchange(stage, victim, old => stage.cluster.newBrick(old.id))
  },

  /** The brick returns with its old files. */
  async 'reset-brick'(stage, victim) {
    await exchange(stage, victim, old => old)
  },

  'move-brick': moveBrick,
  snapshot,
  'scheduled-snapshot': scheduledSnapshot,

  async 'heal-full'(stage) {
    stage.note('heal full, and heal info')
    for (const healer of stage.cluster.healers) {
      healer.healFull()
      void healer.info()
    }
  },

  /** A limit that the workload soon reaches, and its removal. */
  async 'limit-usage'(stage) {
    const { cluster, rng, scenario } = stage
    const limit = (bytes: number): Promise<void> => {
      stage.note(`quota limit-usage / ${bytes}`)
      return publish(stage, withRootLimit(cluster.definition, bytes), undefined)
    }
    const end = stage.history.disturb('limit')
    await limit(rng.integer(8) * scenario.plan.blockBytes + 4096)
    await stage.sleep(rng.between(0, 6000))
    await limit(QUOTA_BYTES)
    return async () => end()
  },
}

/** Turning a cache on or off makes the clients switch to a new graph. */
export async function toggleCache(stage: Stage): Promise<void> {
  const { definition } = stage.cluster
  const key = stage.rng.pick(CACHES)
  const value = definition.options.get(key) === 'off' ? 'on' : 'off'
  stage.note(`volume set ${key} ${value}`)
  await publish(stage, withOptions(definition, { [key]: value }), undefined)
}

async function addSubvolume(stage: Stage): Promise<void> {
  const { cluster } = stage
  const current = cluster.definition
  const { length } = current.bricks
  if (length <= BRICKS_MAX && length + leafCount(current) > BRICKS_MAX) return
  const nextId = 1 + Math.max(...current.bricks.map(({ id }) => Number(id.split('-').at(-1))))
  const added = Array.from({ length: leafCount(current) }, (_, n) =>
    cluster.newBrick(`${current.name}-client-${nextId + n}`),
  )
  const next = grown(changed(current, { bricks: [...current.bricks, ...added] }))
  stage.note(`add-brick ${namesOf(added)}`)
  for (const brick of added) await cluster.startBrick(cluster.brickOf(brick), next)
  await publish(stage, next, 'old-graph')
  await runDaemon(stage, 'glfsheal', rebalanceVolfile(next), async ({ process }) =>
    newSubvolumesOf(process.graph, distributeCount(current))?.createAll(DIRECTORIES_MS_MAX),
  )
  if (stage.rng.chance(0.8))
    await migrate(stage, 'rebalance', [...Array(distributeCount(next)).keys()])
}

/** Drains any subvolume. As glusterd does, it commits only if no file is left and no entry has failed. */
async function removeSubvolume(stage: Stage): Promise<void> {
  const { cluster } = stage
  const current = cluster.definition
  if (distributeCount(current) === 1) return
  const index = stage.rng.integer(distributeCount(current))
  const leaving = inSets(current.bricks, leafCount(current))[index] as Brick[]
  const bricks = current.bricks.map(brick => ({
    ...brick,
    decommissioned: leaving.includes(brick),
  }))
  stage.note(`remove-brick ${namesOf(leaving)} start`)
  await publish(stage, changed(current, { bricks }), undefined)
  const isDrained = await migrate(stage, 'remove-brick', [index])
  // The first set of a stripe is authoritative for its entries.
  const holdsFiles = leaving
    .slice(0, cluster.plan.setSize)
    .some(brick => [...treeOf(cluster.brickOf(brick)).values()].some(holdsData))
  if (!isDrained || holdsFiles) {
    stage.note('remove-brick stop')
    return publish(stage, changed(cluster.definition, { bricks: current.bricks }), undefined)
  }
  stage.note('remove-brick commit')
  const remaining = current.bricks.filter(brick => !leaving.includes(brick))
  for (const { up, disk } of remaining.map(brick => cluster.brickOf(brick)))
    if (up) disk.files.syncAll()
  await publish(stage, changed(cluster.definition, { bricks: remaining }), 'outage')
}

/** The other bricks blame the successor before it starts. If they cannot, the old brick returns. */
async function exchange(
  stage: Stage,
  victim: SimulatedBrick,
  successorOf: (old: Brick) => Brick,
): Promise<void> {
  const { cluster } = stage
  const current = cluster.definition
  const old = current.bricks.find(({ hostname }) => hostname === victim.name)
  if (old === undefined || cluster.plan.setSize === 1) return
  const successor = successorOf(old)
  const next = changed(current, {
    bricks: current.bricks.map(each => (each === old ? successor : each)),
  })
  stage.note(`${successor.hostname} takes the place of ${old.hostname}`)
  victim.isOffline = true
  cluster.stopBrick(victim, false)
  await stage.sleep(stage.rng.between(0, 2000))
  const isMarked = await runDaemon(
    stage,
    'glfsheal',
    healVolfile(next) as string,
    async ({ process }) => (await healerOf(process.graph, old.id)?.markEmpty(old.id)) === undefined,
  )
  victim.isOffline = false
  if (isMarked !== true) {
    stage.note('the command has failed')
    return cluster.startBrick(victim)
  }
  const published = publish(stage, next, undefined)
  await cluster.startBrick(cluster.brickOf(successor))
  await published
}

/** glusterd's question before it gives a working brick up. */
export async function isNeeded(stage: Stage, brick: SimulatedBrick): Promise<boolean> {
  const { cluster } = stage
  const id = cluster.childName(cluster.bricks.indexOf(brick))
  const found = await runDaemon(
    stage,
    'glfsheal',
    healVolfile(cluster.definition) as string,
    async ({ process }) =>
      healerOf(process.graph, id)?.soleSourcesAmong?.([id], SOLE_SOURCES_MS_MAX),
  )
  return found === undefined || found.count > 0 || !found.isComplete
}

function healerOf(graph: Graph, id: string): ReturnType<typeof healersOf>[number] | undefined {
  return healersOf(graph).find(({ bricks }) => bricks.some(({ brick }) => brick === id))
}

function namesOf(bricks: readonly Brick[]): string {
  return bricks.map(({ hostname }) => hostname).join(' ')
}
