/** Monitor: the health, figures and events of the sessions whose workers run on this server. */

import type { GeoSession, HealthProblem } from '@ashlar/contract'
import { type Session, sessionsOf } from '../../model/definition/geo-replication.ts'
import { type Occurrence, occurrence } from '../events/catalog.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Figure } from '../shared/feature.ts'
import { settingOf } from './config.ts'
import { foreignSessions } from './foreign.ts'
import type { WorkerService } from './services.ts'
import { foreignView, sessionView } from './view.ts'

export class Monitor {
  readonly #context: CommandContext
  readonly #workers: WorkerService
  readonly #record: (occurrences: readonly Occurrence[]) => void
  /** The last view of each session, by its id. */
  #seen = new Map<string, GeoSession>()

  constructor(
    context: CommandContext,
    workers: WorkerService,
    record: (occurrences: readonly Occurrence[]) => void,
  ) {
    this.#context = context
    this.#workers = workers
    this.#record = record
  }

  /** Records the events of the changes since the last call. */
  observe(): void {
    const own = this.#own().filter(([, { status }]) => status !== 'Initializing...')
    for (const [{ id }, view] of own) {
      const before = this.#seen.get(id)
      const { volume, secondary, status, fault, checkpoint } = view
      const values = { primary: volume, secondary, cause: fault?.cause ?? '' }
      if (status !== before?.status)
        this.#record([
          occurrence(status === 'Faulty' ? 'GEOREP_FAULTY' : 'GEOREP_ACTIVE', volume, values),
        ])
      const completed = checkpoint?.completed ?? null
      if (before !== undefined && completed !== null && completed !== before.checkpoint?.completed)
        this.#record([
          occurrence('GEOREP_CHECKPOINT_COMPLETED', volume, { primary: volume, secondary }),
        ])
    }
    this.#seen = new Map(own.map(([{ id }, view]) => [id, view]))
  }

  /** The primary still serves its clients, so none is critical. */
  problems(): HealthProblem[] {
    const foreign = this.#context.pool.state
      .volumes()
      .flatMap(volume => foreignSessions(volume).map(session => foreignView(volume, session)))
    return [
      ...this.#own().flatMap(([session, view]) =>
        problemsOf(view, settingOf(session, 'lag-warning')),
      ),
      ...foreign.flatMap(view => problemsOf(view, 0)),
    ]
  }

  figures(): Figure[] {
    return this.#own().flatMap(([, view]) => {
      const labels = { volume: view.volume, secondary: view.secondary }
      const figure = (name: string, help: string, value: number): Figure => ({
        name: `ashlar_geo_replication_${name}`,
        help,
        labels,
        value,
      })
      return [
        figure(
          'lag_seconds',
          'Age of the oldest change that the secondary lacks.',
          view.lagSeconds ?? 0,
        ),
        figure(
          'faulty',
          '1 while a started session cannot replicate.',
          Number(view.fault !== null),
        ),
        figure('failures', 'Files that have failed and are tried again.', view.failureCount),
        figure('sent_bytes_total', 'Bytes that the worker has sent.', view.sentBytes),
      ]
    })
  }

  #own(): [Session, GeoSession][] {
    const context = this.#context
    const { state } = context.pool
    const reports = this.#workers.reports().map(report => ({ ...report, server: state.serverId }))
    return state.volumes().flatMap(volume =>
      sessionsOf(state.definition, volume)
        .filter(({ id }) => reports.some(({ session, assigned }) => session === id && assigned))
        .map((session): [Session, GeoSession] => [
          session,
          sessionView(context, volume, session, reports),
        ]),
    )
  }
}

function problemsOf(view: GeoSession, lagSecondsMax: number): HealthProblem[] {
  const { volume, secondary, fault, lagSeconds, failureCount } = view
  const subject = `Geo-replication of ${volume} to ${secondary}`
  const remedy = `gluster volume geo-replication ${volume} ${secondary} status detail`
  const problem = (code: HealthProblem['code'], reason: string): HealthProblem => ({
    code,
    severity: 'warning',
    reason,
    remedy,
    volume,
    subject: secondary,
  })
  const problems: HealthProblem[] = []
  if (fault !== null)
    problems.push(problem('GEO_REPLICATION_FAULTY', `${subject} is faulty. ${fault.cause}`))
  if ((lagSeconds ?? 0) > lagSecondsMax)
    problems.push(
      problem('GEO_REPLICATION_LAGGING', `${subject} is more than ${lagSecondsMax} s behind.`),
    )
  if (failureCount > 0)
    problems.push(
      problem('GEO_REPLICATION_FAILURES', `${subject} has failed for ${failureCount} files.`),
    )
  return problems
}
