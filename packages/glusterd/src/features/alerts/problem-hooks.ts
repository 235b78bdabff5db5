/**
 * ProblemHooks: runs this server's hook scripts for each alert that reaches its journal, in order and
 * at most once. The journal is its queue.
 */

import type { PoolEvent } from '@ashlar/contract'
import type { Env } from '@ashlar/core'
import type { Hooks } from '../../system/hooks.ts'
import { Periodic } from '../../system/periodic.ts'
import type { Journal } from '../events/journal.ts'
import { closedBy, isAlertEvent, severityOf } from './alert.ts'

/** New events wake the task at once. */
const INTERVAL_MS = 60_000
const PAGE_EVENTS = 100
/** A new server receives the pool's whole history. */
const EVENT_SECONDS_MAX = 24 * 3600

export interface ProblemHooksDeps {
  readonly env: Env
  readonly journal: Journal
  readonly hooks: Hooks
  readonly state: { readonly serverId: string }
  hasMajority(): boolean
  /** The names of the server and the brick that a PROBLEM_RAISED concerns. */
  subjectOf(raised: PoolEvent): { server?: string | undefined; brick?: string | undefined }
}

export class ProblemHooks {
  readonly #deps: ProblemHooksDeps
  readonly #task: Periodic
  readonly #wake = (): void => this.#task.wake()
  /** The ids of the alerts for which no script ran, until their ends have been skipped too. */
  readonly #skipped = new Set<string>()
  #cursor: string

  constructor(deps: ProblemHooksDeps) {
    this.#deps = deps
    this.#cursor = deps.journal.cursor
    this.#task = new Periodic(deps.env, 'running the hooks of problems', INTERVAL_MS, () =>
      this.#drain(),
    )
  }

  start(): void {
    this.#deps.journal.on('added', this.#wake)
    this.#wake()
  }

  stop(): Promise<void> {
    this.#deps.journal.off('added', this.#wake)
    return this.#task.stop()
  }

  async #drain(): Promise<void> {
    const { events, cursor, more } = this.#deps.journal.read({
      cursor: this.#cursor,
      limit: PAGE_EVENTS,
    })
    this.#cursor = cursor
    if (more) this.#wake()
    for (const event of events.filter(isAlertEvent)) {
      if (event.event === 'PROBLEM_CLEARED') {
        const id = closedBy(event)
          .filter(each => !this.#skipped.delete(each))
          .at(-1)
        const [raised = event] = this.#deps.journal.filter(each => each.id === id)
        if (id !== undefined) await this.#run(event, raised)
      } else if (this.#isOutdated(event)) this.#skipped.add(event.id)
      else await this.#run(event, event)
    }
  }

  /** A script must not act on a problem that is over, or that only a server that was cut off has seen. */
  #isOutdated({ id, nodeid, ts, message }: PoolEvent): boolean {
    const deps = this.#deps
    if (nodeid === deps.state.serverId) return false
    if (message['minority'] !== undefined && deps.hasMajority()) return true
    if (deps.env.clock.wall().sec - ts > EVENT_SECONDS_MAX) return true
    return deps.journal.includes(each => closedBy(each).includes(id))
  }

  #run(event: PoolEvent, raised: PoolEvent): Promise<void> {
    const { id, time, volume, nodeid, message } = event
    const { key, code, reason, remedy, since = time } = message
    const severity = severityOf(event)
    const problem = {
      ...{ event: event.event, id, time, since, key, code, severity, reason, remedy, volume },
      ...this.#deps.subjectOf(raised),
      minority: raised.message['minority'] !== undefined,
    }
    const words = [
      `--volname=${volume ?? ''}`,
      `--code=${code}`,
      `--severity=${severity}`,
      `--originator=${nodeid === this.#deps.state.serverId ? 'yes' : 'no'}`,
    ]
    const hook = event.event === 'PROBLEM_RAISED' ? 'problem-raised' : 'problem-cleared'
    return this.#deps.hooks.problem(hook, words, `${JSON.stringify(problem)}\n`)
  }
}
