/** One run of the torture test. The seed determines the schedule, but not the timing. */

import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { programObstacle, skipReason } from '../cluster/requirements.ts'
import { diskPoolSkipReason, TestPool } from '../cluster/test-pool.ts'
import { within } from '../cluster/until.ts'
import { SeededRandom } from '../seeded-random.ts'
import { BrokenPromise, explain } from './broken-promise.ts'
import { MOUNT } from './client.ts'
import { FAULTS } from './faults.ts'
import { createVolume, enableFeatures, FEATURES } from './features.ts'
import { exactly, type Facts } from './history.ts'
import { OPERATIONS } from './operations.ts'
import { Rig } from './rig.ts'
import { aftershock, playRound, playStep, sceneOf, verify } from './round.ts'
import { VOLUME_TYPES } from './site.ts'
import { WORKLOADS } from './workloads/index.ts'

export const ROUNDS_DEFAULT = 8
const LISTING_MS_MAX = 10_000
const FILE_SYSTEMS = ['xfs', 'ext4', 'btrfs'] as const

/** The names that `TortureOptions.without` takes, beside the keys of volume options. */
export const INGREDIENTS: Readonly<Record<string, readonly string[]>> = {
  'file systems': FILE_SYSTEMS,
  'volume types': Object.keys(VOLUME_TYPES),
  features: [...Object.keys(FEATURES), 'multiplex', 'server-mount'],
  workloads: Object.keys(WORKLOADS),
  faults: Object.keys(FAULTS),
  operations: Object.keys(OPERATIONS),
}

export interface TortureOptions {
  readonly seed: number
  readonly rounds?: number | undefined
  /** No further round begins after this time of `performance.now()`. */
  readonly deadlineMs?: number
  readonly without?: readonly string[]
  /** These replace the seed's choices. `steps` names the fault or the operation of each round. */
  readonly fileSystem?: string | undefined
  readonly type?: string | undefined
  readonly features?: readonly string[] | undefined
  readonly steps?: readonly string[] | undefined
  /** The `bin` directory of another build. */
  readonly programs?: string | undefined
  /** Its rejection fails the run, which then thaws its disks and removes its machines. */
  readonly interrupted?: Promise<never>
  /** Receives each line of the schedule as it happens. */
  readonly print?: (line: string) => void
}

export interface TortureOutcome {
  readonly schedule: readonly string[]
  /** The first broken promise, and the directory of the logs. */
  readonly failure?: string
}

export function tortureSkipReason(): string | undefined {
  return diskPoolSkipReason() ?? skipReason('torture', programObstacle('nft', 'sqlite3', 'pkill'))
}

async function prepare(rig: Rig, mayLosePower: boolean): Promise<void> {
  const { site, observer } = rig
  const scene = sceneOf(rig, 'set-up', site.servers)
  await createVolume(site, rig)
  if (mayLosePower && scene.random.chance(0.15)) {
    await aftershock(scene, 'set-up')
    await site.settled()
  }
  await enableFeatures(site, rig)
  await rig.remount()
  const facts: Facts = {}
  for (const [name, workload] of Object.entries(WORKLOADS)) {
    await observer.call('mkdir', `${MOUNT}/${name}`)
    Object.assign(facts, await workload.prepare(observer))
  }
  rig.history.reset(exactly(facts))
  await verify(rig)
}

/** The disks do not outlast the run. A server that cannot list its own leaves the reason instead. */
async function saveListings({ site, options }: Rig): Promise<void> {
  for (const server of site.servers.filter(each => each.isOn)) {
    const finding = server.sh(`find /data -ignore_readdir_race -printf '%i %n %M %s %p\\n'`)
    const listing = await within('the listing', LISTING_MS_MAX, finding).catch(explain)
    writeFileSync(join(options.directory, `${server.name}-files.log`), listing)
  }
}

/** Saves the logs, and returns the report. */
function recordFailure(rig: Rig, error: unknown, schedule: readonly string[]): string {
  const { seed, directory } = rig.options
  const broken =
    rig.load.failure ??
    (error instanceof BrokenPromise
      ? error
      : new BrokenPromise('every step succeeds', [explain(error)]))
  const report = `Seed ${seed} failed. ${broken.message}\nLogs: ${directory}`
  writeFileSync(join(directory, 'schedule.log'), [...schedule, report, ''].join('\n'))
  for (const { name, disk } of [
    ...rig.site.servers,
    ...(rig.session?.secondary.servers ?? []),
    ...rig.hosts,
  ])
    cpSync(join(disk, 'log'), join(directory, name), { recursive: true })
  return report
}

export async function torture(options: TortureOptions): Promise<TortureOutcome> {
  const { seed, deadlineMs = Infinity, without = [], features, steps, programs, print } = options
  const rounds = steps?.length ?? options.rounds ?? ROUNDS_DEFAULT
  const { interrupted } = options
  const schedule: string[] = []
  const log = (text: string): void => {
    const line = `${new Date().toISOString().slice(11, 21)} ${text}`
    schedule.push(line)
    print?.(line)
  }
  const allows = (name: string): boolean => !without.includes(name)
  const fits = (name: string, wanted = name): boolean => name === wanted && allows(name)
  const random = new SeededRandom(seed, 'volume')
  const fileSystem = random.shuffled(FILE_SYSTEMS).find(name => fits(name, options.fileSystem))
  const [typeName, type] =
    random.shuffled(Object.entries(VOLUME_TYPES)).find(([name]) => fits(name, options.type)) ?? []
  if (fileSystem === undefined || type === undefined)
    throw new Error('no file system or no volume type is left')
  log(`== seed ${seed}: ${typeName} on ${fileSystem}`)
  await using pool = await TestPool.create({ fileSystem, programs })
  const directory = mkdtempSync(join(tmpdir(), `ashlar-torture-${seed}-`))
  const mountsOnServer =
    allows('server-mount') &&
    (features?.includes('server-mount') ?? new SeededRandom(seed, 'server-mount').chance(0.3))
  if (mountsOnServer) log('the second mount is on a server')
  const rig = new Rig(pool, type, { seed, directory, allows, features, mountsOnServer, log })
  const play = async (): Promise<void> => {
    await prepare(rig, steps === undefined)
    for (let round = 1; round <= rounds; round++) {
      const step = steps?.[round - 1]
      await (step === undefined ? playRound(rig, round) : playStep(rig, round, step))
      if (performance.now() > deadlineMs) break
    }
  }
  try {
    await Promise.race([play(), ...(interrupted === undefined ? [] : [interrupted])])
  } catch (error) {
    rig.load.halt()
    const failure = recordFailure(rig, error, schedule)
    await saveListings(rig)
    return { schedule, failure }
  }
  rmSync(directory, { recursive: true })
  return { schedule }
}
