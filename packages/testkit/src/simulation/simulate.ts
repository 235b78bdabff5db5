/** One simulation: the rounds of a scenario, a reading of the whole volume, and the oracle's verdict. */

import { createHash } from 'node:crypto'
import { type Gfid, type LimitName, parseGfid, QUIET_MS } from '@ashlar/core'
import { healInfo } from './heal-info.ts'
import type { HealCounts } from './heal-counts.ts'
import type { Via } from './mount/habits.ts'
import { aftermathOf, causeOfDifference } from './oracle/aftermath.ts'
import { idOf } from './oracle/claims.ts'
import { type Call, type Finding, type History, UNANSWERED } from './oracle/history.ts'
import { judge, lostFiles } from './oracle/index.ts'
import { conflicts } from './placement.ts'
import { Round } from './round.ts'
import { scenarioOf, scenarioText } from './scenario.ts'
import type { Shape } from './shapes.ts'
import { keepSpareTree } from './snapshot.ts'
import { Stage } from './stage.ts'
import { differences, heldLocks, strayNames } from './stored.ts'
import { readPath, readTree } from './workload.ts'

/** Of simulated time. */
const RUN_MS_MAX = 2 * 3_600_000
/** A dead client's locks are free by then. */
const RELEASE_MS_MAX = 90_000
/** For the heals after the last closes, and for the next sweep of the shards that dead clients have left. */
const REST_MS_MAX = 700_000
/** An idle client has released its eager locks by then. */
const POST_OP_MS_MAX = 3000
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
  readonly crossed: readonly LimitName[]
  readonly heals: Readonly<HealCounts>
  readonly events: number
  /** Files that rebalance has moved. */
  readonly migrated: number
}

export function simulate(
  seed: number,
  wishes: { readonly shape?: Shape | undefined; readonly via?: Via | undefined } = {},
): Promise<Simulation> {
  return new Run(new Stage(scenarioOf(seed, wishes.shape, wishes.via))).run()
}

class Run {
  readonly #stage: Stage
  readonly #splitBrains = new Set<string>()

  constructor(stage: Stage) {
    this.#stage = stage
  }

  async run(): Promise<Simulation> {
    const { cluster, history, scenario, migrated, splitAt, staleSince } = await this.#play()
    const { disperse, stripe, setSize, volumeOptions } = scenario.plan
    const redundancy = disperse ? 'fragments' : setSize > 1 ? 'replicas' : 'none'
    const sets = Math.max(scenario.plan.sets, cluster.sets.length)
    const findings = [
      ...this.#stage.findings,
      ...judge(history, {
        redundancy,
        hasQuorum: splitAt === undefined,
        splitAt,
        staleSince,
        splitBrains: this.#splitBrains,
        kernelCacheMs: 1000 * (scenario.mount?.options.attributeTimeout ?? 0),
        splitsFiles: stripe !== undefined || 'features.shard' in volumeOptions,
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
      crossed: [...cluster.hosts.crossed],
      heals: cluster.hosts.heals,
      events: cluster.timeline.count,
      migrated,
    }
  }

  async #play(): Promise<Stage> {
    const { hosts } = this.#stage.cluster
    if (!(await hosts.run(() => this.#script(), RUN_MS_MAX)))
      this.#report('hang', 'the simulation hangs')
    for (const bug of hosts.bugs) this.#report('no-bug', bug)
    return this.#stage
  }

  async #script(): Promise<void> {
    const stage = this.#stage
    const { cluster, history } = stage
    await cluster.start()
    await stage.fillClients()
    await stage.programs[0]?.populate()
    // Only a quiet file gets the kernel's long timeouts.
    if (stage.scenario.mount !== undefined) await stage.sleep(QUIET_MS + 1000)
    if (stage.scenario.isSettled === true) {
      await stage.sleep(POST_OP_MS_MAX)
      for (const { disk } of cluster.bricks) disk.files.syncAll()
    }
    if (stage.scenario.commands.includes('scheduled-snapshot')) await keepSpareTree(stage)
    let left: string[] = []
    for (const [index, course] of stage.scenario.courses.entries()) {
      // The read settles what the last round has left in doubt.
      if (index > 0 && stage.rng.chance(0.5)) await this.#readEverything()
      left = await new Round(stage, course).run()
      if (left.length > 0) break
    }
    await this.#unhealed(left)
    // The programs have released their locks. A close would cover up what remains on a brick.
    if (history.disturbances.every(({ kind }) => kind !== 'outage' && kind !== 'old-graph'))
      await this.#awaitUnlocks()
    stage.note('the programs read, close and sync their files')
    for (const program of stage.programs) await program.readOpenFiles()
    for (const program of stage.programs) await program.closeAll()
    for (const program of stage.programs) await program.checkpoint()
    await stage.sleep(3000)
    const found = await this.#readEverything()
    if (stage.splitAt === undefined) this.#stage.findings.push(...lostFiles(history, found))
    await this.#awaitUnlocks()
    if (left.length > 0) return
    await this.#compareAtRest()
    // Only a file's deletion shows the shards that lie beyond its size.
    if (this.#stage.findings.length > 0 || !cluster.definition.options.has('features.shard')) return
    stage.note('a program deletes all files')
    await stage.programs[0]?.removeFiles()
    await this.#compareAtRest()
  }

  /** Returns the objects that a new client has found. */
  async #readEverything(): Promise<Set<string>> {
    const stage = this.#stage
    stage.note('a new client reads everything')
    const reader = await stage.connect()
    const { directories, names, opensFirst } = stage.scenario
    for (const directory of opensFirst ? directories : [])
      for (const name of names)
        await readPath(reader.process.session, stage.cells, `${directory}/${name}`)
    await readTree(reader.process.session, stage.cells)
    await reader.process.stop()
    stage.cluster.stopClient(reader, true)
    return new Set(
      stage.history.calls.flatMap(({ client, gfid }) =>
        client === reader.name ? (gfid ?? []) : [],
      ),
    )
  }

  /** Compares the bricks after the last close. A change that was interrupted may leave its subvolumes in conflict. */
  async #compareAtRest(): Promise<void> {
    const stage = this.#stage
    const { cluster, history } = stage
    const interrupted = history.calls.filter(
      call =>
        call.writes.size > 0 && (mayLeaveConflict(history, call) || stage.splitAt !== undefined),
    )
    const concerns = ({ gfid = '', writes }: Call, subjects: readonly string[]): boolean =>
      subjects.includes(gfid) ||
      [...writes].some(
        ([register, value]) =>
          subjects.includes(value) || subjects.includes(register.split('/')[1] ?? ''),
      )
    const unexplained = (): string[] =>
      conflicts(cluster)
        .filter(({ subjects }) => !interrupted.some(call => concerns(call, subjects)))
        .map(({ text }) => text)
        .concat(strayNames(cluster))
    await stage.until(
      () => differences(cluster).length + unexplained().length === 0,
      REST_MS_MAX,
      5000,
    )
    await this.#unhealed(differences(cluster))
    for (const text of unexplained()) this.#report('convergence', text)
  }

  async #awaitUnlocks(): Promise<void> {
    const { cluster } = this.#stage
    if (!(await this.#stage.until(() => heldLocks(cluster).length === 0, RELEASE_MS_MAX, 1000)))
      this.#report('convergence', `locks remain: ${heldLocks(cluster).join('; ')}`)
  }

  async #unhealed(texts: readonly string[]): Promise<void> {
    if (texts.length === 0) return
    const { cluster, history, splitAt } = this.#stage
    // Without quorum, the only guarantee is that `heal info` shows the split-brain.
    const listed = splitAt === undefined ? [] : await healInfo(cluster)
    for (const { gfid } of listed) this.#splitBrains.add(idOf(parseGfid(gfid) as Gfid))
    for (const text of texts) {
      const path = /(?:^|: )(\/\S*) /.exec(text)?.[1] ?? ''
      // A directory in split-brain keeps the entries below it from being healed.
      const isOfEntry = / differs in (gfid|links)/.test(text)
      const isListed = listed.some(
        each =>
          text.includes(each.gfid) ||
          each.path === path ||
          (isOfEntry && each.path !== undefined && path.startsWith(each.path.replace(/\/?$/, '/'))),
      )
      if (isListed) continue
      const known = causeOfDifference(history, text, cluster.plan)
      this.#report('convergence', text, known)
    }
  }

  #report(guarantee: Finding['guarantee'], text: string, known?: string): void {
    const subjects = text.match(/\/[\w.]+(?= )|(?<=-[0-9a-f]{4})[0-9a-f]{8}\b/g) ?? []
    this.#stage.findings.push({ guarantee, text, known, subjects, at: this.#stage.history.now() })
  }
}

/** A file's removal also deletes the shards that a writer has left before it died. */
function mayLeaveConflict(history: History, call: Call): boolean {
  const death = history.deaths.get(call.client)
  const isDeadWriter = call.errno === UNANSWERED && call.open !== undefined && death !== undefined
  return history.mayBeInterrupted(isDeadWriter ? { ...call, errno: 0, ended: death } : call)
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
