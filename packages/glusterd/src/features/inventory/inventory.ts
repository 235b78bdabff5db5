/**
 * Inventory: the current snapshot of the pool. While it is being read, it is refreshed in the
 * background, so a reader rarely waits and many readers cost the servers no more than one.
 */

import type { PoolView } from '@ashlar/contract'
import { inMaintenance } from '../../model/definition/maintenance.ts'
import { poolView } from '../../pool/status.ts'
import { Latest } from '../../system/latest.ts'
import { Periodic } from '../../system/periodic.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { type ServerReport, SURVEY } from './procedures.ts'
import { buildSnapshot, type Snapshot } from './snapshot.ts'
import type { Survey, SurveyedServer } from './survey.ts'

const REFRESH_INTERVAL_MS = 1_000
/** Background refreshes end this long after the last read. */
const IN_USE_MS = 20_000
/** A reader waits for a refresh rather than get a snapshot that was finished longer ago. */
const SNAPSHOT_AGE_MS_MAX = 2_500
const SURVEY_MS_MAX = 2_000
/**
 * A connected server that is too busy to reply is represented by a report up to this old. It exceeds
 * the 15 s between two scrapes, or one missed survey would show that server's bricks as down.
 */
const REPORT_AGE_MS_MAX = 20_000
/** Quorum is checked with a request to etcd, which takes seconds to fail. */
const QUORUM_AGE_MS_MAX = 3_000
const QUORUM_WAIT_MS_MAX = 1_000

interface Taken {
  readonly snapshot: Snapshot
  /** The number of invalidations before it was begun. */
  readonly revision: number
  /** When its oldest current report was requested. */
  readonly surveyedAt: number
  readonly finishedAt: number
}

export class Inventory {
  readonly #context: CommandContext
  readonly #background: Periodic
  readonly #poolStatus: Latest<PoolView>
  readonly #reports = new Map<string, { readonly report: ServerReport; readonly at: number }>()
  #taken: Taken | undefined
  #refreshing: Promise<Taken> | undefined
  #revision = 0
  #readAt = -Infinity

  constructor(context: CommandContext) {
    const { env, state } = context.pool
    this.#context = context
    this.#poolStatus = new Latest(env.clock, () => poolView(context.pool))
    this.#background = new Periodic(env, 'the inventory', REFRESH_INTERVAL_MS, async () => {
      if (this.#inUse) await this.#refresh()
    })
    state.on('change', () => this.invalidate())
  }

  /**
   * It includes every change that this server had completed at the time of the call. A rare
   * reader turns `keepFresh` off, and then causes no background refreshes.
   */
  async snapshot({ keepFresh = true } = {}): Promise<Snapshot & { readonly ageMs: number }> {
    if (keepFresh && !this.#inUse) this.#background.wake(REFRESH_INTERVAL_MS)
    if (keepFresh) this.#readAt = this.#now
    const revision = this.#revision
    let taken = this.#taken
    if (taken !== undefined && this.#now - taken.finishedAt > SNAPSHOT_AGE_MS_MAX) taken = undefined
    // A refresh that is already running may have begun before the change.
    while (taken === undefined || taken.revision < revision) taken = await this.#refresh()
    return { ...taken.snapshot, ageMs: Math.round(this.#now - taken.surveyedAt) }
  }

  /** Makes the next reader wait for a new survey. */
  invalidate(): void {
    this.#revision += 1
  }

  stop(): Promise<void> {
    return this.#background.stop()
  }

  get #now(): number {
    return this.#context.pool.env.clock.monotonic()
  }

  get #inUse(): boolean {
    return this.#now - this.#readAt < IN_USE_MS
  }

  #refresh(): Promise<Taken> {
    this.#refreshing ??= this.#take().finally(() => (this.#refreshing = undefined))
    return this.#refreshing
  }

  async #take(): Promise<Taken> {
    const { state, links } = this.#context.pool
    if (this.#taken === undefined) await links.settled()
    const [revision, definition] = [this.#revision, state.definition]
    const [survey, status] = await Promise.all([
      this.#survey(),
      this.#poolStatus.get(QUORUM_AGE_MS_MAX, QUORUM_WAIT_MS_MAX),
    ])
    const current = [...survey.values()].filter(server => server.current)
    const surveyedAt = Math.min(
      this.#now,
      ...current.map(({ id }) => this.#reports.get(id)?.at ?? 0),
    )
    const snapshot = buildSnapshot(definition, survey, status ?? { quorum: false, problems: [] })
    this.#taken = { snapshot, revision, surveyedAt, finishedAt: this.#now }
    return this.#taken
  }

  async #survey(): Promise<Survey> {
    const context = this.#context
    const { pool } = context
    const at = this.#now
    // A peer that GlusterFS has rejected is no member yet, but the takeover will make it one.
    const ids = pool.state.frozen
      ? [pool.state.serverId, ...pool.state.definition.peers.keys()]
      : context.servers()
    for (const { server, reply } of await context.callAll(ids, SURVEY, () => ({}), SURVEY_MS_MAX)) {
      if (reply !== undefined) this.#reports.set(server, { report: reply, at })
    }
    for (const id of this.#reports.keys()) if (!ids.includes(id)) this.#reports.delete(id)
    const bricks = pool.state
      .volumes()
      .flatMap(volume => volume.bricks.map(brick => ({ volume, brick })))
    const surveyed = (id: string): SurveyedServer => {
      const last = this.#reports.get(id)
      const connected = pool.links.isConnected(id)
      return {
        id,
        hostname: pool.publicNameOf(id),
        local: id === pool.state.serverId,
        connected,
        refusal: pool.links.get(id)?.refusal,
        maintenance: inMaintenance(pool.state.definition, id),
        bricks: bricks.filter(({ brick }) => brick.peer === id),
        report: last?.report,
        current: connected && last !== undefined && at - last.at < REPORT_AGE_MS_MAX,
      }
    }
    return new Map(ids.map(id => [id, surveyed(id)]))
  }
}
