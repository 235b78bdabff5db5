/**
 * ProblemHooks: runs this server's hook scripts for each alert that reaches its journal, in order and
 * at most once. The journal is its queue, and a file has its position.
 */

import { mkdirSync } from 'node:fs'
import { dirname } from 'node:path'
import type { PoolEvent } from '@ashlar/contract'
import type { Env } from '@ashlar/core'
import { nextTurn } from '@ashlar/sys'
import * as z from 'zod'
import { readIfPresent, replaceFile } from '../../system/files.ts'
import type { Hooks } from '../../system/hooks.ts'
import { Periodic } from '../../system/periodic.ts'
import { cursorText, parseCursor, parseId } from '../events/cursor.ts'
import type { Journal } from '../events/journal.ts'
import { closedBy, isAlertEvent, severityOf } from './alert.ts'

/** New events wake the task at once. */
const INTERVAL_MS = 60_000
const PAGE_EVENTS = 100
/** A new server receives the pool's whole history. */
const EVENT_SECONDS_MAX = 24 * 3600

const position = z.object({
  cursor: z.string(),
  skipped: z.array(z.string()),
  begun: z.array(z.object({ id: z.string(), script: z.string() })),
})

export interface ProblemHooksDeps {
  readonly env: Env
  readonly journal: Journal
  readonly hooks: Hooks
  /** Stores the position in the journal. */
  readonly file: string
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
  /** This server's events up to this number are those of an earlier process. */
  readonly #ownHeadAtStart: number
  #cursor: string
  /** The scripts that have been started for alerts beyond the cursor. */
  #begun: z.infer<typeof position>['begun'] = []
  #stopped = false

  constructor(deps: ProblemHooksDeps) {
    this.#deps = deps
    this.#cursor = deps.journal.cursor
    this.#ownHeadAtStart = deps.journal.ownHead
    this.#task = new Periodic(deps.env, 'running the hooks of problems', INTERVAL_MS, () =>
      this.#drain(),
    )
  }

  start(): void {
    this.#load()
    this.#deps.journal.on('added', this.#wake)
    this.#wake()
  }

  stop(): Promise<void> {
    this.#stopped = true
    this.#deps.journal.off('added', this.#wake)
    return this.#task.stop()
  }

  async #drain(): Promise<void> {
    const { events, cursor, more } = this.#deps.journal.read({
      cursor: this.#cursor,
      limit: PAGE_EVENTS,
    })
    if (more) this.#wake()
    for (const event of events.filter(isAlertEvent)) {
      if (this.#stopped) return
      await this.#handle(event)
      const { origin, sequence } = parseId(event.id)
      this.#cursor = cursorText(parseCursor(this.#cursor).set(origin, sequence))
      this.#begun = this.#begun.filter(({ id }) => id !== event.id)
      this.#save()
      // A new server skips a long history, with a sync for each alert.
      await nextTurn()
    }
    this.#cursor = cursor
  }

  async #handle(event: PoolEvent): Promise<void> {
    if (event.event === 'PROBLEM_CLEARED') {
      const id = closedBy(event)
        .filter(each => !this.#skipped.delete(each))
        .at(-1)
      const [raised = event] = this.#deps.journal.filter(each => each.id === id)
      if (id !== undefined) await this.#run(event, raised)
    } else if (this.#isOutdated(event)) this.#skipped.add(event.id)
    else await this.#run(event, event)
  }

  /** Without a readable file, scripts run only for new alerts. */
  #load(): void {
    try {
      const text = readIfPresent(this.#deps.file)
      if (text === undefined) return this.#save()
      const { cursor, skipped, begun } = position.parse(JSON.parse(text))
      this.#cursor = cursorText(parseCursor(cursor))
      this.#begun = begun
      const stored = this.#deps.journal.filter(({ id }) => skipped.includes(id))
      for (const { id } of stored) this.#skipped.add(id)
    } catch (error) {
      this.#warn(error)
      this.#save()
    }
  }

  /** Scripts must also run on a full disk. */
  #save(): void {
    const { file } = this.#deps
    try {
      mkdirSync(dirname(file), { recursive: true, mode: 0o700 })
      replaceFile(
        file,
        JSON.stringify({ cursor: this.#cursor, skipped: [...this.#skipped], begun: this.#begun }),
      )
    } catch (error) {
      this.#warn(error)
    }
  }

  #warn(error: unknown): void {
    const reason = (error as Error).message
    this.#deps.env.log.warning('cannot keep the record of hooks that have run', { reason })
  }

  /** A script must not act on a problem that is over, or that only a server that was cut off has seen. */
  #isOutdated({ id, nodeid, ts, message }: PoolEvent): boolean {
    const deps = this.#deps
    if (this.#begun.some(each => each.id === id)) return false
    if (nodeid === deps.state.serverId && parseId(id).sequence > this.#ownHeadAtStart) return false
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
    return this.#deps.hooks.problem(hook, words, `${JSON.stringify(problem)}\n`, script =>
      this.#begin(id, script),
    )
  }

  /** Records a script before it starts. One that restarts glusterd would otherwise run forever. */
  #begin(id: string, script: string): boolean {
    if (this.#begun.some(each => each.id === id && each.script === script)) return false
    this.#begun.push({ id, script })
    this.#save()
    return true
  }
}
