/**
 * Migrations: rebalance jobs that run one after another while the clients work. They drain each
 * subvolume in turn, so that every file moves again and again. Their process is killed at random,
 * and resumes from its last checkpoint.
 */

import { COPYING_BITS, delay, hasLinktoMode, LINKTO_KEY } from '@ashlar/core'
import { type Checkpoint, type RebalanceJob, type Rebalancer, rebalancerOf } from '@ashlar/xlators'
import { SeededRandom } from '../seeded-random.ts'
import type { MemoryFile } from '../memory/memory-file.ts'
import type { SimulatedClient, SimulatedCluster } from './cluster.ts'
import { filesOfSet } from './models/replicated.ts'

const JOB_MS_MAX = 600_000
/** A process is killed within this time after it has begun to migrate. */
const KILL_MS_MAX = 300

export class Migrations {
  /** Files moved by all jobs. */
  moved = 0
  readonly #cluster: SimulatedCluster
  readonly #note: (text: string) => void
  readonly #rng: SeededRandom
  #jobs = 0
  #calm = false
  #loop: Promise<void> = Promise.resolve()

  constructor(cluster: SimulatedCluster, note: (text: string) => void) {
    this.#cluster = cluster
    this.#note = note
    this.#rng = new SeededRandom(cluster.plan.seed, 'migrations')
  }

  start(): void {
    const loop = async (): Promise<void> => {
      while (!this.#calm) await this.#runJob(this.#rng.chance(0.75))
    }
    this.#loop = loop()
  }

  /** The current job is the last, and is not killed. */
  stop(): void {
    this.#calm = true
  }

  /** After `stop` and the repair: drains one subvolume, and returns what is wrong. */
  async finish(): Promise<string[]> {
    const { timeline } = this.#cluster
    let problems = ['the rebalance hangs']
    let done = false
    void this.#loop
      .then(() => this.#runJob(true))
      .then(({ progress }) => {
        problems = progress.problems.map(({ path, reason }) => `not moved: ${path}: ${reason}`)
      })
      .catch((bug: unknown) => (problems = [`the rebalance threw: ${(bug as Error).stack}`]))
      .finally(() => (done = true))
    await timeline.run(timeline.now + JOB_MS_MAX, () => done)
    return problems
  }

  /** Once the replicas are healed: no file is on the drained subvolume or on two, or has migration marks. */
  check(): string[] {
    const { sets } = this.#cluster.plan
    const files = Array.from({ length: sets }, (_, set) => filesOfSet(this.#cluster, set))
      .flat()
      .filter(isDataFile)
    const isMarked = (file: MemoryFile): boolean =>
      (file.mode & COPYING_BITS) !== 0 || file.xattrs.has(LINKTO_KEY)
    const drained = filesOfSet(this.#cluster, this.#jobs % sets).filter(isDataFile)
    return [
      ...drained.map(file => `${file.gfidText} is still on the drained subvolume`),
      ...files
        .filter(isMarked)
        .map(
          file =>
            `${file.gfidText} has migration marks: mode ${file.mode.toString(8)}, ${[...file.xattrs.keys()].join(' ')}`,
        ),
      ...files
        .filter((file, at) => files.findIndex(other => other.gfid === file.gfid) !== at)
        .map(file => `${file.gfidText} is on two subvolumes`),
    ]
  }

  async #runJob(drains: boolean): Promise<Rebalancer> {
    const { sets } = this.#cluster.plan
    const leaving = ++this.#jobs % sets
    const subvolumes = drains ? [leaving] : Array.from({ length: sets }, (_, set) => set)
    const job: RebalanceJob = {
      kind: drains ? 'remove-brick' : 'rebalance',
      force: true,
      commitHash: this.#jobs + 1,
      shares: subvolumes.map(subvolume => ({ subvolume, part: 0, parts: 1 })),
    }
    let checkpoint: Checkpoint | undefined
    for (;;) {
      const process = await this.#cluster.addRebalanceProcess(drains ? leaving : undefined)
      const { graph } = process.volume
      const rebalancer = rebalancerOf(graph, job, checkpoint) as Rebalancer
      this.#note(`--- ${process.name} runs ${job.kind} of ${subvolumes.join(', ')}`)
      const killed = await Promise.race([rebalancer.run(), this.#killTime(process, rebalancer)])
      this.moved += rebalancer.checkpoint.files - (checkpoint?.files ?? 0)
      checkpoint = rebalancer.checkpoint
      this.#note(`--- ${process.name} ${killed === true ? 'is killed' : 'exits'}`)
      if (killed !== true) await graph.stop()
      this.#cluster.stopClient(process, true)
      if (killed !== true) return rebalancer
    }
  }

  /** Never resolves for a process that is to survive. */
  async #killTime({ volume }: SimulatedClient, rebalancer: Rebalancer): Promise<true> {
    const never = new Promise<never>(() => undefined)
    if (this.#rng.chance(0.5)) return never
    const { clock } = volume.env
    while (rebalancer.checkpoint.pass === 0) await delay(clock, 20)
    await delay(clock, this.#rng.between(0, KILL_MS_MAX))
    return this.#calm ? never : true
  }
}

function isDataFile(file: MemoryFile): boolean {
  return file.isRegular && file.nlink > 0 && !(hasLinktoMode(file) && file.xattrs.has(LINKTO_KEY))
}
