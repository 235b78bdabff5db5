/**
 * One simulation: a volume, clients at work, things that go wrong, repair and healing, and then the
 * question whether every promise was kept. Everything follows from the seed.
 */

import { createHash } from 'node:crypto'
import { Errno } from '@ashlar/core'
import { type SimulatedClient, SimulatedCluster } from './cluster.ts'
import { heldLocks, treeOf } from './copies.ts'
import { DegradedSet } from './degraded-set.ts'
import { SeededRandom } from '../seeded-random.ts'
import { blockRegister, condensed, History, nameRegister, valuesOf } from './history.ts'
import { Incidents } from './incidents.ts'
import { Migrations } from './migrations.ts'
import { makePlan, type Plan, type PlanWishes, planText } from './plan.ts'
import { checkReads, Registers } from './registers.ts'
import { holdsData } from './volume-model.ts'
import { Workload } from './workload.ts'

/** Longest time for all clients to do their work. */
const WORK_MS = 240_000
/** The approximate duration of an operation, including the pause before it. */
const OPERATION_MS = { calm: 150, hasty: 10, writing: 10, crowded: 15 } as const
/** Time between two looks at whether everything is healed, and how many there are at most. */
const LOOK_MS = 5000
const LOOKS_MAX = 60
/** See `Run.#slackMs`: one second, plus the time for a reply. */
const SLACK_MS = 1100
const INFO_MS = 60_000

export interface Simulation {
  readonly plan: Plan
  /** The violated guarantees; empty if there are none. */
  readonly problems: readonly string[]
  /** The history, line by line. */
  readonly lines: readonly string[]
  /** Of the history and the state at the end: two runs of a seed have the same. */
  readonly digest: string
  readonly operations: number
  readonly events: number
  /** Files that rebalance has moved. */
  readonly migrated: number
}

export async function simulate(seed: number, wishes: PlanWishes = {}): Promise<Simulation> {
  const plan = makePlan(seed, wishes)
  const run = new Run(plan)
  return run.run()
}

class Run {
  readonly #plan: Plan
  readonly #cluster: SimulatedCluster
  readonly #history: History
  readonly #problems: string[] = []
  readonly #workloads: Workload[] = []
  /** Clients that died do not end their work. */
  readonly #dead = new Set<Workload>()

  constructor(plan: Plan) {
    this.#plan = plan
    this.#history = new History(() => this.#cluster.timeline.now)
    this.#cluster = new SimulatedCluster(plan, text => this.#log(text))
  }

  #log(text: string): void {
    this.#history.note(text)
    if (text.includes(' C ')) this.#problems.push(`critical: ${text}`)
  }

  async run(): Promise<Simulation> {
    const { timeline } = this.#cluster
    this.#history.note(`seed ${this.#plan.seed}: ${planText(this.#plan)}`)
    await this.#cluster.start()
    await timeline.run(timeline.now + 200)
    if (this.#cluster.model.subvolumes > 1) await this.#layRoot()
    for (const client of this.#cluster.clients) this.#work(client)
    const incidents = new Incidents({
      cluster: this.#cluster,
      rng: new SeededRandom(this.#plan.seed, 'incidents'),
      note: text => this.#history.note(text),
      clientDied: (index, told) => this.#clientDied(index, told),
      allLosePower: () => this.#history.losePower(),
    })
    const note = (text: string): void => this.#history.note(text)
    const migrations =
      this.#plan.shape === 'migration' ? new Migrations(this.#cluster, note) : undefined
    migrations?.start()
    const { operations, manner } = this.#plan
    const incidentsEnd = timeline.now + operations * OPERATION_MS[manner]
    incidents.schedule(operations * OPERATION_MS[manner])
    const degraded =
      this.#plan.shape === 'degraded' ? new DegradedSet(this.#cluster, note) : undefined
    await degraded?.degrade(operations * OPERATION_MS[manner])
    const ended = await timeline.run(timeline.now + WORK_MS, () => this.#allDone())
    if (!ended) this.#problems.push('clients have not ended their work: something hangs')
    migrations?.stop()
    if (degraded !== undefined) {
      this.#problems.push(...(await degraded.awaitHeal()))
      await degraded.swap()
      this.#work(await this.#cluster.addClient())
      await timeline.run(timeline.now + WORK_MS, () => this.#allDone())
    }
    this.#history.note('--- repair')
    await incidents.repair()
    await this.#settle()
    if (migrations !== undefined) {
      // The last drain must succeed, so it waits for late incidents and for the clients that they start.
      await timeline.run(Math.max(timeline.now, incidentsEnd) + LOOK_MS)
      await incidents.repair()
      await timeline.run(timeline.now + WORK_MS, () => this.#allDone())
      this.#problems.push(...(await migrations.finish()))
      await this.#settle()
      this.#problems.push(...migrations.check(), ...this.#checkNames())
    }
    await this.#check()
    return {
      plan: this.#plan,
      problems: this.#problems,
      lines: this.#history.lines,
      digest: this.#digest(),
      operations: this.#history.operations.length,
      events: timeline.count,
      migrated: migrations?.moved ?? 0,
    }
  }

  /** The first lookup of the root gives it its layout. */
  async #layRoot(): Promise<void> {
    const { timeline, clients } = this.#cluster
    const [one] = clients
    let done = false
    one?.volume
      .lookup('/')
      .then(() => (done = true))
      .catch((bug: unknown) => this.#log(` C ${String(bug)}`))
    await timeline.run(timeline.now + 5000, () => done)
  }

  #work(client: SimulatedClient): void {
    const rng = new SeededRandom(this.#plan.seed, `work ${client.name}`)
    const workload = new Workload({
      client,
      history: this.#history,
      rng,
      operations: Math.ceil(this.#plan.operations * rng.between(0.6, 1.2)),
      complete: this.#cluster.model.subvolumes === 1 && !this.#plan.arbiter,
      manner: this.#plan.manner,
      repeat: this.#plan.repeat,
      reachesAll: () => this.#cluster.bricks.every((_, i) => this.#cluster.reaches(client, i)),
    })
    this.#workloads.push(workload)
    workload.done.catch((bug: unknown) => {
      const text = bug instanceof Error ? (bug.stack ?? bug.message) : String(bug)
      this.#problems.push(`${client.name} threw: ${text}`)
      workload.finished = true
    })
  }

  #allDone(): boolean {
    return this.#workloads.every(each => each.finished || this.#dead.has(each))
  }

  #clientDied(index: number, told: boolean): void {
    const client = this.#cluster.clients[index] as SimulatedClient
    this.#history.note(`--- ${client.name} dies${told ? '' : ' without a word'}`)
    this.#cluster.stopClient(client, told)
    this.#dead.add(this.#workloads[index] as Workload)
    this.#cluster
      .addClient()
      .then(next => this.#work(next))
      .catch((bug: unknown) => this.#log(` C ${String(bug)}`))
  }

  #differences(): string[] {
    return this.#cluster.model.differences(this.#cluster)
  }

  /** Lets the healer do its work, until nothing differs any more. */
  async #settle(): Promise<void> {
    const { timeline } = this.#cluster
    for (let look = 0; look < LOOKS_MAX; look++) {
      await timeline.run(timeline.now + LOOK_MS)
      if (this.#differences().length === 0 && heldLocks(this.#cluster).length === 0) return
    }
  }

  async #check(): Promise<void> {
    const problems = this.#problems
    problems.push(...checkReads(this.#history, this.#slackMs))
    problems.push(...heldLocks(this.#cluster))
    const differing = this.#differences()
    if (this.#plan.disperse?.crashes === true) problems.push(...this.#undecodable())
    if (!this.#promises) problems.push(...(await this.#untold(differing)))
    else if (differing.length > 0) problems.push(...differing)
    else problems.push(...this.#checkState())
    if (problems.length > 0) this.#history.note(`--- wrong: ${problems.join('\n')}`)
  }

  get #bricksFail(): boolean {
    return this.#plan.troubles.some(trouble => trouble !== 'client')
  }

  /**
   * Finds torn stripes and failed operations on open files. Only two causes of EIO are allowed: the
   * file is being deleted, or too few current fragments are reachable because a brick has failed.
   */
  #undecodable(): string[] {
    const { operations, lines } = this.#history
    const kept = new Set(this.#cluster.model.stored(this.#cluster).contents.map(([gfid]) => gfid))
    const failed = operations
      .filter(({ errno, file }) => errno === Errno.EIO && file !== undefined)
      .filter(
        ({ degraded, file = '' }) => kept.has(file) && !(this.#bricksFail && degraded === true),
      )
      .map(({ client, text, started }) => `${client} ${text} at ${started.toFixed(1)}: EIO`)
    return [...lines.filter(line => line.includes('fragments do not match')), ...failed]
  }

  /**
   * Without quorum both sides of a partition may change the same file. Neither convergence nor the
   * visibility of acknowledged writes is guaranteed then.
   */
  get #promises(): boolean {
    return this.#plan.quorum || this.#plan.troubles.length === 0
  }

  /** The allowed staleness of a read. */
  get #slackMs(): number {
    if (!this.#promises) return Number.POSITIVE_INFINITY
    // While heal indices are empty one brick speaks for all; other clients' blame is seen after 1 s.
    const calm = this.#plan.troubles.length === 0 && !this.#plan.blackout
    return calm || this.#plan.disperse !== undefined ? 0 : SLACK_MS
  }

  /** Reports replicas that differ while `heal info` lists nothing. */
  async #untold(differing: readonly string[]): Promise<readonly string[]> {
    if (differing.length === 0) return []
    const infos = Promise.all(this.#cluster.healers.map(healer => healer.info()))
    let told: boolean | undefined
    infos
      .then(all => {
        told = all.flat().some(brick => !('ok' in brick.entries) && brick.entries.length > 0)
      })
      .catch((bug: unknown) => this.#log(` C ${String(bug)}`))
    const { timeline } = this.#cluster
    await timeline.run(timeline.now + INFO_MS, () => told !== undefined)
    return told === true ? [] : ['heal info says nothing of this:', ...differing]
  }

  /** The final state of the replicas must be a valid result for a read. */
  #checkState(): string[] {
    const registers = new Registers(this.#history)
    const now = this.#cluster.timeline.now
    const found: string[] = []
    const look = (register: string, value: string): void => {
      const read = { value, started: now, ended: now, by: 'the end' }
      const problem = registers.problem(register, read)
      if (problem !== undefined) found.push(problem)
    }
    const names = new Set<string>()
    for (const operation of this.#history.operations)
      for (const register of operation.writes.keys()) names.add(register)
    const { model } = this.#cluster
    const { contents, directories, problems } = model.stored(this.#cluster)
    found.push(...problems)
    for (const [gfid, content] of contents) {
      for (const [block, value] of valuesOf(condensed(content, this.#plan.repeat)).entries())
        if (names.has(blockRegister(gfid, block))) look(blockRegister(gfid, block), value)
    }
    // With several subvolumes, no one of them has all entries of a directory.
    for (const { gfidText: gfid, entries } of model.subvolumes > 1 ? [] : directories) {
      for (const register of names) {
        const [directory, , name] = register.split(' ') as [string, string, string]
        if (directory !== gfid || register !== nameRegister(gfid, name)) continue
        look(register, entries.get(name)?.file.gfidText ?? '-')
      }
    }
    return found
  }

  /** Every name that a client was promised leads to its file, on one of the subvolumes. */
  #checkNames(): string[] {
    const registers = new Registers(this.#history)
    const { now } = this.#cluster.timeline
    const { directories } = this.#cluster.model.stored(this.#cluster)
    const written = new Set(this.#history.operations.flatMap(({ writes }) => [...writes.keys()]))
    return [...written].flatMap(register => {
      const [gfid, , name] = register.split(' ') as [string, string, string]
      const copies = directories.filter(({ gfidText }) => gfidText === gfid)
      if (copies.length === 0 || register !== nameRegister(gfid, name)) return []
      const file = copies
        .flatMap(({ entries }) => entries.get(name)?.file ?? [])
        .find(each => each.isDirectory || holdsData(each))
      const read = { value: file?.gfidText ?? '-', started: now, ended: now, by: 'the end' }
      return registers.problem(register, read) ?? []
    })
  }

  #digest(): string {
    const hash = createHash('sha256')
    for (const line of this.#history.lines) hash.update(`${line}\n`)
    for (const brick of this.#cluster.bricks)
      for (const [path, state] of treeOf(brick, true)) hash.update(`${path} ${state}\n`)
    return hash.digest('hex')
  }
}
