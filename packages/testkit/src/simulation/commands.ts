/**
 * The commands that change a running volume. They take the steps that glusterd takes, with the product's
 * own programs. Each client gets the new volfile at its own time.
 */

import { SpecialPid } from '@ashlar/core'
import {
  type Brick,
  changed,
  distributeCount,
  healVolfile,
  inSets,
  leafCount,
  rebalanceVolfile,
  type Volume,
} from '@ashlar/glusterd/volumes'
import {
  type Checkpoint,
  newSubvolumesOf,
  type RebalanceJob,
  type Rebalancer,
  rebalancerOf,
} from '@ashlar/xlators'
import { healersOf, type SimulatedBrick, type SimulatedClient } from './cluster.ts'
import { withOptions } from './definition.ts'
import { CACHES } from './plan.ts'
import type { Stage } from './stage.ts'
import { holdsData, treeOf } from './stored.ts'
import type { CommandName } from './vocabulary.ts'

const BRICKS_MAX = 12
/** The latest that a client gets a volfile. */
const LATE_MS_MAX = 6000
const STEP_MS_MAX = 120_000
const DIRECTORIES_MS_MAX = 60_000

/** `victim` is the brick that the round's faults strike in the first set. */
type Command = (stage: Stage, victim: SimulatedBrick) => Promise<void>

export const COMMANDS: Readonly<Record<CommandName, Command>> = {
  /** Turning a cache on or off makes the clients switch to a new graph. */
  async 'set-option'(stage) {
    const { definition } = stage.cluster
    const key = stage.rng.pick(CACHES)
    const value = definition.options.get(key) === 'off' ? 'on' : 'off'
    stage.note(`volume set ${key} ${value}`)
    await publish(stage, withOptions(definition, { [key]: value }), undefined)
  },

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
}

async function addSubvolume(stage: Stage): Promise<void> {
  const { cluster } = stage
  const current = cluster.definition
  if (current.bricks.length + leafCount(current) > BRICKS_MAX) return
  const nextId = 1 + Math.max(...current.bricks.map(({ id }) => Number(id.split('-').at(-1))))
  const added = Array.from({ length: leafCount(current) }, (_, n) =>
    cluster.newBrick(`${current.name}-client-${nextId + n}`),
  )
  const next = changed(current, { bricks: [...current.bricks, ...added] })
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
  stage.history.disturb('fault')()
  victim.isOffline = true
  cluster.stopBrick(victim, false)
  await stage.sleep(stage.rng.between(0, 2000))
  const isMarked = await runDaemon(
    stage,
    'glfsheal',
    healVolfile(next) as string,
    async ({ process }) => {
      const healer = healersOf(process.graph).find(({ bricks }) =>
        bricks.some(({ brick }) => brick === old.id),
      )
      return (await healer?.markEmpty(old.id)) === undefined
    },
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

/** Runs a job, which resumes from its checkpoint if its process is killed. True if no entry has failed. */
async function migrate(
  stage: Stage,
  kind: RebalanceJob['kind'],
  subvolumes: number[],
): Promise<boolean> {
  const { definition } = stage.cluster
  const shares = subvolumes.map(subvolume => ({ subvolume, part: 0, parts: 1 }))
  const job = { kind, force: true, commitHash: definition.version + 1, shares }
  const end = stage.history.disturb('migration')
  let rebalancer: Rebalancer | undefined
  for (let isOver = false; !isOver; ) {
    const checkpoint: Checkpoint | undefined = rebalancer?.checkpoint
    const ran = await runDaemon(
      stage,
      'rebalance',
      rebalanceVolfile(definition),
      async ({ process }) => {
        rebalancer = rebalancerOf(process.graph, job, checkpoint) as Rebalancer
        await rebalancer.run()
        return true
      },
    )
    isOver = ran === true
  }
  end()
  const { state, files, failures } = (rebalancer as Rebalancer).progress
  stage.note(`the ${kind} is ${state}: ${files} files moved, ${failures} failures`)
  stage.migrated += files
  return state === 'completed' && failures === 0
}

/** Runs `work` in a process of its own. Returns undefined if a fault kills that. */
async function runDaemon<T>(
  stage: Stage,
  name: 'rebalance' | 'glfsheal',
  volfile: string,
  work: (daemon: SimulatedClient) => Promise<T>,
): Promise<T | undefined> {
  const { cluster } = stage
  const daemon = await cluster.addDaemon(
    name,
    volfile,
    name === 'rebalance' ? SpecialPid.DEFRAG : undefined,
  )
  let outcome: { readonly result: T } | undefined
  void stage.sleep(50).then(async () => {
    const result = await work(daemon)
    await daemon.process.stop()
    outcome = { result }
  })
  if (!(await stage.until(() => outcome !== undefined || !daemon.up, STEP_MS_MAX, 50)))
    throw new Error(`${daemon.name} hangs`)
  cluster.stopClient(daemon, true)
  return outcome?.result
}

/** `meanwhile`: what a client suffers until it has the new volfile. */
async function publish(
  stage: Stage,
  next: Volume,
  meanwhile: 'old-graph' | 'outage' | undefined,
): Promise<void> {
  const { cluster, history, rng } = stage
  cluster.publish(next)
  stage.pace.hurry(20)
  const update = async (client: SimulatedClient): Promise<void> => {
    const end = meanwhile && history.disturb(meanwhile, client.name)
    let isUpdated = false
    await stage.sleep(rng.between(0, rng.chance(0.3) ? LATE_MS_MAX : 20))
    if (client.up) stage.note(`${client.name} gets the volfile`)
    if (client.up) void cluster.update(client).then(() => (isUpdated = true))
    if (!(await stage.until(() => isUpdated || !client.up, STEP_MS_MAX, 50)))
      throw new Error(`${client.name} does not switch to its new graph`)
    end?.()
    stage.pace.hurry(20)
  }
  await Promise.all(stage.liveClients.map(update))
}

function namesOf(bricks: readonly Brick[]): string {
  return bricks.map(({ hostname }) => hostname).join(' ')
}
