/** Geo-replication: sessions on a primary, and receivers on a secondary (docs/geo-replication.md). */

import { GEO_CONSUMER } from '@ashlar/services'
import {
  GEO_SESSIONS,
  sessionsOf,
  withoutInvitations,
} from '../../model/definition/geo-replication.ts'
import { handle } from '../../pool/transport/procedure.ts'
import { Periodic } from '../../system/periodic.ts'
import type { Occurrence } from '../events/catalog.ts'
import type { Inventory } from '../inventory/inventory.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { JournalConsumers } from '../shared/journal-consumers.ts'
import { settingOf } from './config.ts'
import { Failbacks } from './failbacks.ts'
import { Monitor } from './monitor.ts'
import { GEO_FIRST_ENTRY, GEO_UNDO_LOG, GEO_WORKERS } from './procedures.ts'
import { Relay } from './relay.ts'
import { Rollback } from './rollback.ts'
import { Secondaries, type TakeSnapshot } from './secondaries.ts'
import { ReceiverService, WorkerService } from './services.ts'
import { Sessions } from './sessions.ts'
import { Shipper } from './shipper.ts'
import { vetoes } from './vetoes.ts'

const WATCH_MS = 2000

export function geoReplicationFeature(
  context: CommandContext,
  record: (occurrences: readonly Occurrence[]) => void,
  takeSnapshot: TakeSnapshot,
  inventory: Inventory,
): Feature {
  const { env, state } = context.pool
  const workers = new WorkerService(context)
  const receivers = new ReceiverService(context)
  const failbacks = new Failbacks(context, inventory)
  context.jobs.sources.push(failbacks)
  context.pool.revocations.revokers.push(withoutInvitations)
  const sessions = new Sessions(context, record, failbacks)
  const rollback = new Rollback(context)
  const secondaries = new Secondaries(context, record, takeSnapshot, failbacks, rollback)
  const relay = new Relay(context, secondaries, receivers)
  const monitor = new Monitor(context, workers, record)
  const shipper = new Shipper(context, workers)
  const consumers = new JournalConsumers(context, GEO_CONSUMER)
  const watch = new Periodic(env, 'watching geo-replication', WATCH_MS, async () => {
    monitor.observe()
    shipper.advance()
    await Promise.all([releaseCursors(context, consumers), failbacks.follow()])
  })
  return {
    routes: {
      getGeoReplication: async ({ query: { volume } }) => ({
        sessions: await sessions.list(volume),
        secondaries: secondaries
          .list()
          .filter(each => volume === undefined || each.volume === volume),
      }),
      inviteGeoPrimary: ({ name }) => secondaries.invite(name),
      revokeGeoInvitation: ({ name }) => secondaries.revoke(name),
      promoteGeoSecondary: ({ name, query }) => secondaries.promote(name, query.force),
      acceptGeoInvitation: ({ name, secondary, body }) =>
        sessions.accept(name, secondary, body.token),
      commandGeoSession: ({ name, secondary, body }) => sessions.command(name, secondary, body),
      configureGeoSession: ({ name, secondary, body }) => sessions.configure(name, secondary, body),
      attachGeoPrimary: ({ body }, { request }) =>
        secondaries.attach(request.headers.authorization, body),
      snapshotGeoSecondary: ({ body }, { request }) =>
        secondaries.snapshot(request.headers.authorization, body.name, body.id),
    },
    procedures: [
      handle(GEO_WORKERS, () => ({ reports: workers.reports() })),
      handle(GEO_FIRST_ENTRY, async ({ volume }) => ({
        name: await secondaries.firstEntry(volume),
      })),
      handle(GEO_UNDO_LOG, async ({ volume }) => ({ exists: await rollback.hasUndoLog(volume) })),
    ],
    services: [workers, receivers],
    ...vetoes(context.pool),
    problems: () => monitor.problems(),
    figures: () => monitor.figures(),
    hooks: app => relay.install(app),
    start() {
      state.on('change', () => relay.follow())
      watch.wake(WATCH_MS)
    },
    async stop() {
      relay.follow(true)
      rollback.stop()
      await watch.stop()
    },
  }
}

async function releaseCursors(
  { pool }: CommandContext,
  consumers: JournalConsumers,
): Promise<void> {
  const { state } = pool
  const paired = new Set(GEO_SESSIONS.read(state.definition).map(({ volumeId }) => volumeId))
  for (const volume of state.volumes().filter(({ id }) => paired.has(id))) {
    const ids = sessionsOf(state.definition, volume)
      .filter(session => !settingOf(session, 'snapshots'))
      .map(({ id }) => id)
    await consumers.retain(volume, ids)
  }
}
