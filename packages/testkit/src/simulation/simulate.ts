/** One simulation: the rounds of a scenario, a reading of the whole volume, and the oracle's verdict. */

import { createHash } from 'node:crypto'
import { aftermathOf, causeOfDifference } from './oracle/aftermath.ts'
import type { Finding, History } from './oracle/history.ts'
import { judge, lostFiles } from './oracle/index.ts'
import { Round } from './round.ts'
import { scenarioOf, scenarioText } from './scenario.ts'
import type { Shape } from './shapes.ts'
import { Stage } from './stage.ts'
import { heldLocks } from './stored.ts'
import { readTree } from './workload.ts'

/** Of simulated time. */
const RUN_MS_MAX = 3_600_000
/** A dead client's locks are free by then. */
const RELEASE_MS_MAX = 90_000
const EXCERPT_LINES = 40

export interface Simulation {
  readonly description: string
  /** The violated guarantees, earliest first; empty if there are none. */
  readonly problems: readonly string[]
  /** The open faults that it has met; see oracle/known-faults.ts. */
  readonly knownFaults: readonly string[]
  /** The history, line by line. */
  readonly lines: readonly string[]
  /** The faults, and the calls that led to the first problem. */
  readonly excerpt: readonly string[]
  /** Of the history: two runs of a seed have the same. */
  readonly digest: string
  readonly operations: number
  /** The operations that ran during a fault or a command, or before the heal after it had ended. */
  readonly disturbed: number
  readonly events: number
  /** Files that rebalance has moved. */
  readonly migrated: number
}

export function simulate(
  seed: number,
  wishes: { readonly shape?: Shape | undefined } = {},
): Promise<Simulation> {
  return new Run(new Stage(scenarioOf(seed, wishes.shape))).run()
}

class Run {
  readonly #stage: Stage
  readonly #findings: Finding[] = []
  #hasQuorum = true

  constructor(stage: Stage) {
    this.#stage = stage
  }

  async run(): Promise<Simulation> {
    const { cluster, history, scenario, migrated } = await this.#play()
    const { disperse, setSize, volumeOptions } = scenario.plan
    const redundancy = disperse ? 'fragments' : setSize > 1 ? 'replicas' : 'none'
    const sets = Math.max(scenario.plan.sets, cluster.sets.length)
    const findings = [
      ...this.#findings,
      ...judge(history, {
        redundancy,
        hasQuorum: this.#hasQuorum,
        signsFiles: 'features.bitrot' in volumeOptions,
      }),
    ].map(finding => ({
      ...finding,
      known: finding.known ?? aftermathOf(history, finding, { ...scenario.plan, sets }),
    }))
    const unknown = findings.filter(({ known }) => known === undefined).sort((a, b) => a.at - b.at)
    const lines = history.lines.map(lineText)
    return {
      description: scenarioText(scenario),
      problems: unknown.map(({ guarantee, text }) => `${guarantee}: ${text}`),
      knownFaults: [...new Set(findings.flatMap(({ known }) => known ?? []))],
      lines,
      excerpt: unknown[0] === undefined ? [] : excerptOf(history, unknown[0]),
      digest: createHash('sha256').update(lines.join('\n')).digest('hex'),
      operations: history.calls.length,
      disturbed: history.calls.filter(call => history.isDisturbed(call)).length,
      events: cluster.timeline.count,
      migrated,
    }
  }

  async #play(): Promise<Stage> {
    const { hosts } = this.#stage.cluster
    if (!(await hosts.run(() => this.#script(), RUN_MS_MAX)))
      this.#report('no-bug', 'the simulation hangs')
    for (const bug of hosts.bugs) this.#report('no-bug', bug)
    return this.#stage
  }

  async #script(): Promise<void> {
    const stage = this.#stage
    const { cluster, history } = stage
    await cluster.start()
    await stage.fillClients()
    await stage.programs[0]?.populate()
    for (const course of stage.scenario.courses) {
      const round = new Round(stage, course)
      const differences = await round.run()
      this.#hasQuorum &&= !round.mayBeSplit
      if (differences.length > 0) return this.#unhealed(differences)
    }
    // The programs have released their locks. A close would cover up what remains on a brick.
    if (history.disturbances.every(({ kind }) => kind !== 'outage' && kind !== 'old-graph'))
      await this.#awaitUnlocks()
    stage.note('the programs close their files, and a new client reads everything')
    for (const program of stage.programs) await program.closeAll()
    await stage.sleep(3000)
    const { name, process } = await stage.mount()
    await readTree(process.session, stage.cells)
    const found = history.calls.flatMap(({ client, gfid }) => (client === name ? (gfid ?? []) : []))
    if (this.#hasQuorum) this.#findings.push(...lostFiles(history, new Set(found)))
    await this.#awaitUnlocks()
  }

  async #awaitUnlocks(): Promise<void> {
    const { cluster } = this.#stage
    if (!(await this.#stage.until(() => heldLocks(cluster).length === 0, RELEASE_MS_MAX, 1000)))
      this.#report('convergence', `locks remain: ${heldLocks(cluster).join('; ')}`)
  }

  async #unhealed(differences: readonly string[]): Promise<void> {
    const { cluster, history } = this.#stage
    if (!this.#hasQuorum) {
      // The only guarantee is that `heal info` shows the split-brain.
      const infos = await Promise.all(cluster.healers.map(healer => healer.info()))
      if (infos.flat().some(({ entries }) => !('ok' in entries) && entries.length > 0)) return
    }
    for (const text of differences)
      this.#report('convergence', text, causeOfDifference(history, text, cluster.plan))
  }

  #report(guarantee: Finding['guarantee'], text: string, known?: string): void {
    const subjects = text.match(/\/[\w.]+(?= )|(?<=-[0-9a-f]{4})[0-9a-f]{8}\b/g) ?? []
    this.#findings.push({ guarantee, text, known, subjects, at: this.#stage.history.now() })
  }
}

/** The last faults, and the last changes of the objects that a finding names. */
function excerptOf(history: History, { at, subjects }: Finding): string[] {
  const isRead = (text: string): boolean =>
    / (lookup|f?stat|open|opendir|readv|readdirp|getxattr) .*: ok/.test(text)
  return history.lines
    .filter(line => line.at <= at)
    .filter(
      ({ text }) =>
        text.startsWith('---') || (!isRead(text) && subjects.some(each => text.includes(each))),
    )
    .slice(-EXCERPT_LINES)
    .map(lineText)
}

function lineText({ at, text }: History['lines'][number]): string {
  return `${at.toFixed(3).padStart(11)} ${text}`
}
