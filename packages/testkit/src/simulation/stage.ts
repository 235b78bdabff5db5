/** Stage: the cluster of a random simulation with its programs at work, as faults and commands see it. */

import { SeededRandom } from '../seeded-random.ts'
import type { Access } from './access.ts'
import { type SimulatedClient, SimulatedCluster } from './cluster.ts'
import { LibraryAccess } from './library-access.ts'
import { Moments } from './moments.ts'
import { MountAccess } from './mount/access.ts'
import type { MountPlan } from './mount/habits.ts'
import { Cells } from './oracle/cells.ts'
import { type Finding, History } from './oracle/history.ts'
import { DEAD_HOLDER_MS } from './oracle/locks.ts'
import { MountRecorder } from './oracle/mount-recorder.ts'
import { recorder } from './oracle/recorder.ts'
import { Pace } from './pace.ts'
import type { Scenario } from './scenario.ts'
import { type Focus, Program } from './workload.ts'

const POLL_MS = 250

export class Stage {
  readonly scenario: Scenario
  readonly cluster: SimulatedCluster
  readonly history: History
  readonly cells: Cells
  readonly pace: Pace
  readonly moments: Moments
  /** For the choices of faults and commands. */
  readonly rng: SeededRandom
  /** Files that rebalance has moved. */
  migrated = 0
  /** When the two servers of replica 2 without quorum were first cut off from each other. */
  splitAt: number | undefined
  /** Since when a brick of that split has missed changes. */
  staleSince: number | undefined
  /** Of the checks that look at the bricks. The oracle adds those about replies. */
  readonly findings: Finding[] = []
  readonly focus: Focus = { phase: 0 }
  readonly #programs = new Map<SimulatedClient, Program[]>()
  readonly #recorders = new Map<string, MountRecorder>()

  constructor(scenario: Scenario) {
    const { seed } = scenario.plan
    this.scenario = scenario
    this.rng = new SeededRandom(seed, 'faults')
    this.cells = new Cells(scenario.cellBytes)
    this.history = new History(() => this.cluster.timeline.now)
    this.cluster = new SimulatedCluster(
      { ...scenario.plan, clients: 0 },
      text => this.history.note(text),
      {
        topOf: (client, isMount) =>
          isMount ? this.#recorderOf(client).tap : recorder(this.history, this.cells, client),
      },
    )
    this.cluster.network.bufferBytes = scenario.socketBytes
    this.history.pingMs = 1000 * Number(scenario.plan.timeouts['ping-timeout'])
    this.history.isSharded = 'features.shard' in scenario.plan.volumeOptions
    const absence = scenario.plan.options['absent-brick-timeout']
    if (absence !== undefined) this.history.absenceMs = 1000 * Number(absence)
    this.pace = new Pace(this.cluster.timeline, new SeededRandom(seed, 'pace'))
    this.moments = new Moments(this.cluster, this.rng, this.pace)
  }

  get liveClients(): SimulatedClient[] {
    return this.cluster.clients.filter(({ up }) => up)
  }

  get programs(): Program[] {
    return this.liveClients.flatMap(client => this.#programs.get(client) ?? [])
  }

  /** True if each client has a working connection to each brick. */
  isConnected(): boolean {
    const { cluster } = this
    return this.liveClients.every(
      client =>
        !cluster.network.isHalfOpen(client.name) &&
        cluster.bricks.every((_, index) => cluster.reaches(client, index)),
    )
  }

  note(text: string): void {
    this.history.note(`--- ${text}`)
  }

  sleep(ms: number): Promise<void> {
    return this.cluster.timeline.sleep(ms)
  }

  /** Returns false if the condition does not hold within `limitMs`. */
  async until(condition: () => boolean, limitMs: number, pollMs = POLL_MS): Promise<boolean> {
    for (let waited = 0; !condition(); waited += pollMs) {
      if (waited >= limitMs) return false
      await this.sleep(pollMs)
    }
    return true
  }

  /** Resolves when the client is up and has its connections, or has waited long enough for them. */
  async connect(mount?: MountPlan): Promise<SimulatedClient> {
    const { cluster } = this
    const client = await cluster.addClient(mount)
    const reachesAll = (): boolean =>
      cluster.bricks.every(({ up }, index) => !up || cluster.reaches(client, index))
    await client.process.whenUp()
    await this.until(reachesAll, 4000, 10)
    // Requests queue behind INIT.
    if (client.up) void client.mount?.start()
    return client
  }

  /** Adds clients with programs until the plan's number is reached. */
  async fillClients(): Promise<void> {
    const { scenario, cells, pace } = this
    while (this.liveClients.length < scenario.plan.clients) {
      const client = await this.connect(scenario.mount)
      const programs = ['a', 'b', 'c', 'd', 'e', 'f'].slice(0, scenario.threads).map(letter => {
        const name = `${client.name.replace('client-', 'c')}${letter}`
        const rng = new SeededRandom(scenario.plan.seed, name)
        return new Program({
          name,
          access: this.#accessOf(client, rng),
          scenario,
          cells,
          rng,
          focus: this.focus,
        })
      })
      this.#programs.set(client, programs)
      for (const program of programs) void program.run(pace, () => client.up)
    }
  }

  /** Unless `told`, the client's machine vanishes without closing its connections. */
  killClient(client: SimulatedClient, told: boolean): void {
    if (!client.up) return
    this.note(`${client.name} ${told ? 'is killed' : 'loses power'}`)
    this.history.deaths.set(client.name, this.history.now())
    this.cluster.stopClient(client, told)
    // Bricks revoke only the locks of replicate and disperse early (docs/failover.md).
    const { sets, definition } = this.cluster
    const hasOtherLocks = sets.length > 1 || definition.options.has('features.shard')
    if (!told && hasOtherLocks) this.history.disturb('dead-holder')(DEAD_HOLDER_MS)
  }

  #accessOf({ name, process, mount }: SimulatedClient, rng: SeededRandom): Access {
    const habits = this.scenario.mount
    if (mount === undefined || habits === undefined) return new LibraryAccess(process.session, rng)
    return new MountAccess(mount.kernel, this.#recorderOf(name).monitor, habits, rng)
  }

  #recorderOf(client: string): MountRecorder {
    const known = this.#recorders.get(client) ?? new MountRecorder(this.history, this.cells, client)
    this.#recorders.set(client, known)
    return known
  }
}
