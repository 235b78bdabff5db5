/** A round: the clients work through a fault or an operation, a power failure may follow, and the checks run. */

import { setTimeout as pause } from 'node:timers/promises'
import type { TestServer } from '../cluster/test-pool.ts'
import { SeededRandom } from '../seeded-random.ts'
import { runChecks } from './checks.ts'
import { type Fault, FAULTS } from './faults.ts'
import { exactly } from './history.ts'
import { Load } from './load.ts'
import { type Operation, OPERATIONS } from './operations.ts'
import type { Rig, Scene } from './rig.ts'
import { WORKLOADS } from './workloads/index.ts'

/** Longer than the ping timeout. A fault that blocks the clients for longer is ended all the same. */
const FAULT_MS_MAX = 16_000
/** Long enough for delayed post-ops, and shorter than the 5 s after which ext4 commits its journal. */
const REST_MS = 3000

const BLACKOUTS = { 'power-all': FAULTS['power-all'], 'power-servers': FAULTS['power-servers'] }

type Named<Row> = Row & { readonly name: string }

/** Draws a row by its weight. Each row has its own random stream, so a new row changes few schedules. */
function draw<Row extends Fault | Operation>(
  rig: Rig,
  stream: string,
  table: Readonly<Record<string, Row>>,
): Named<Row> | undefined {
  const { seed, allows } = rig.options
  return Object.entries(table)
    .filter(([name, row]) => allows(name) && row.applies?.(rig) !== false)
    .map(([name, row]) => ({
      ...row,
      name,
      rank: new SeededRandom(seed, `${stream} ${name}`).between(0, 1) ** (1 / row.weight),
    }))
    .toSorted((one, other) => other.rank - one.rank)[0]
}

async function begin(scene: Scene, fault: Named<Fault>): Promise<void> {
  scene.rig.options.log(`fault ${fault.name}`)
  if (fault.isOutage && !scene.site.type.isRedundant) scene.rig.expectLoss()
  if (fault.isOutage) scene.site.outages.push({ victim: scene.victim, at: performance.now() })
  await fault.begin(scene)
}

function workDuring({ rig, site }: Scene, fault: Fault): Promise<void> {
  return rig.load.work(fault.needsProgress && site.type.isRedundant ? Infinity : FAULT_MS_MAX)
}

/** The victim or all servers lose power, and boot again. */
export async function aftershock(scene: Scene, stream: string): Promise<void> {
  const fault = draw<Fault>(scene.rig, `${stream} aftershock`, {
    'power-one': FAULTS['power-one'],
    ...BLACKOUTS,
  })
  if (fault === undefined) return
  await begin(scene, fault)
  await fault.end(scene)
}

async function operate(scene: Scene, stream: string): Promise<void> {
  const operation = draw<Operation>(scene.rig, stream, OPERATIONS)
  if (operation === undefined) return
  scene.rig.options.log(`operation ${operation.name}`)
  await operation.run(scene)
}

async function endure(
  scene: Scene,
  stream: string,
  fault: Named<Fault>,
  isQuiet: boolean,
): Promise<void> {
  const { rig, random } = scene
  const [restsBefore, worksDuring, endsInBlackout] = [0.5, 0.7, 0.25].map(each =>
    random.chance(each),
  )
  if (isQuiet && restsBefore) {
    await rig.load.stop()
    await pause(REST_MS)
  }
  await begin(scene, fault)
  if (!isQuiet || worksDuring) await workDuring(scene, fault)
  if (fault.isSilent) await operate(scene, stream)
  if (isQuiet) rig.load.halt()
  const blackout = draw<Fault>(rig, `${stream} blackout`, BLACKOUTS)
  if (endsInBlackout && fault.endsAtBoot && blackout !== undefined) {
    await begin(scene, blackout)
    await rig.bootAll()
  } else {
    rig.options.log(`end of ${fault.name}`)
    await fault.end(scene)
  }
}

async function loadOf(rig: Rig, stream: string, isQuiet: boolean): Promise<Load> {
  const { seed, allows, log } = rig.options
  const random = new SeededRandom(seed, `${stream} load`)
  const syncMethod = random.pick(['fsync', 'fdatasync', 'O_DSYNC'] as const)
  const only = random.weighted({ tree: 4, blocks: 2, saves: 2, appends: 1 })
  log(isQuiet ? `only ${only}, with ${syncMethod}` : `all workloads, with ${syncMethod}`)
  const {
    history,
    clients,
    verified: { facts },
  } = rig
  const common = {
    history,
    clients,
    facts,
    syncMethod,
    isQuiet,
    newStamp: () => rig.uniqueName('w'),
  }
  const actors = Object.entries(WORKLOADS)
    .filter(([name]) => allows(name) && (!isQuiet || name === only))
    .map(([name, workload]) =>
      workload.actors({ ...common, random: new SeededRandom(seed, `${stream} ${name}`) }),
    )
  return new Load([
    ...(await Promise.all(actors)).flat(),
    ...(isQuiet ? [] : [rig.residents.actor]),
  ])
}

/** Waits for the volume to recover, checks it, and makes the checked state durable. */
export async function verify(rig: Rig): Promise<void> {
  const { site } = rig
  await rig.load.stop()
  await site.healed()
  await rig.remount(
    site,
    rig.clients.filter(client => client.needsRestart),
  )
  await site.settled()
  const survivors = await rig.survivors.resume()
  await rig.residents.step()
  await rig.residents.renew()
  await rig.residents.step()
  rig.options.log('checks')
  await runChecks(rig)
  for (const survivor of survivors) await rig.survivors.check(survivor)
  await site.healed()
  await Promise.all(site.servers.map(server => server.flush()))
  rig.history.reset(exactly(rig.verified.facts))
}

export function sceneOf(rig: Rig, stream: string, servers: readonly TestServer[]): Scene {
  const random = new SeededRandom(rig.options.seed, stream)
  const victim = random.pick(servers.filter(server => !rig.hosts.includes(server)))
  rig.options.log(`-- ${stream}, against ${victim.name}`)
  return { rig, site: rig.site, victim, random }
}

async function serversWithBricks({ site }: Rig): Promise<TestServer[]> {
  const bricks = await site.bricks()
  return site.servers.filter(server => bricks.some(brick => brick.server === server))
}

/** One fault or operation under all workloads, without a further power failure. */
export async function playStep(rig: Rig, number: number, name: string): Promise<void> {
  const scene = sceneOf(rig, `round ${number}`, await serversWithBricks(rig))
  const steps: Record<string, Fault | Operation> = { ...FAULTS, ...OPERATIONS }
  const step = steps[name]
  if (step === undefined || step.applies?.(rig) === false)
    throw new Error(`${name} does not apply to this volume`)
  rig.load = await loadOf(rig, `round ${number}`, false)
  await rig.load.work()
  if ('run' in step) {
    rig.options.log(`operation ${name}`)
    await step.run(scene)
  } else {
    await begin(scene, { ...step, name })
    await workDuring(scene, step)
    await step.end(scene)
  }
  await verify(rig)
}

export async function playRound(rig: Rig, number: number): Promise<void> {
  const stream = `round ${number}`
  const scene = sceneOf(rig, stream, await serversWithBricks(rig))
  const { random, site } = scene
  const isQuiet = random.chance(0.55)
  const shock = random.weighted({ never: 5, immediately: 2, afterHeal: 3 })
  const fault = random.chance(0.6) ? draw<Fault>(rig, stream, FAULTS) : undefined
  rig.load = await loadOf(rig, stream, isQuiet)
  await rig.load.work()
  if (fault === undefined) await operate(scene, stream)
  else await endure(scene, stream, fault, isQuiet)
  // Until the heal after a loss, the victim may have the only good replica.
  if (shock === 'afterHeal' || (shock === 'immediately' && rig.history.isLossy)) {
    await rig.load.stop()
    await site.healed()
    rig.options.log('healed')
  }
  if (shock !== 'never') {
    await site.connected(rig.clients.filter(each => each.isRunning).map(each => each.host))
    await aftershock(scene, stream)
  }
  if (!isQuiet && !rig.history.isLossy) await rig.load.work()
  await verify(rig)
}
