/** The features of this release, and the parts that several of them share. */

import type { PoolEvent } from '@ashlar/contract'
import { clientsFeature } from '../features/access/clients/index.ts'
import { hostsFeature } from '../features/access/hosts/index.ts'
import { accessFeature } from '../features/access/index.ts'
import { alertsFeature } from '../features/alerts/index.ts'
import { bricksFeature } from '../features/bricks/index.ts'
import { diagnosticsFeature } from '../features/diagnostics/index.ts'
import { failoverFeature } from '../features/failover/index.ts'
import { findFeature } from '../features/find/index.ts'
import { eventsFeature } from '../features/events/index.ts'
import { EventService } from '../features/events/service.ts'
import { geoReplicationFeature } from '../features/geo-replication/index.ts'
import { healFeature } from '../features/heal/index.ts'
import { HealService } from '../features/heal/service.ts'
import { integrityFeature } from '../features/integrity/index.ts'
import { inventoryFeature } from '../features/inventory/index.ts'
import { Inventory } from '../features/inventory/inventory.ts'
import { Surveyor } from '../features/inventory/surveyor.ts'
import { jobsFeature } from '../features/jobs/index.ts'
import { maintenanceFeature } from '../features/maintenance/index.ts'
import { metricsFeature } from '../features/metrics/index.ts'
import { moveFeature } from '../features/move/index.ts'
import { optionsFeature } from '../features/options/index.ts'
import { peersFeature } from '../features/peers/index.ts'
import { protectionFeature } from '../features/protection/index.ts'
import { provisioningFeature } from '../features/provisioning/index.ts'
import { quotaFeature } from '../features/quota/index.ts'
import { rebalanceFeature } from '../features/rebalance/index.ts'
import { refillFeature } from '../features/refill/index.ts'
import { listRefills } from '../features/refill/listing.ts'
import { RefillMonitor } from '../features/refill/monitor.ts'
import { reportFeature } from '../features/report/index.ts'
import { retentionFeature } from '../features/retention/index.ts'
import { CommandContext } from '../features/shared/command-context.ts'
import type { Feature } from '../features/shared/feature.ts'
import { shardingFeature } from '../features/sharding/index.ts'
import { sharesFeature } from '../features/shares/index.ts'
import { snapshotServiceFeature } from '../features/snapshot-service/index.ts'
import { snapshotsFeature } from '../features/snapshots/index.ts'
import { volumesFeature } from '../features/volumes/index.ts'
import { buildApi } from './api/server.ts'
import { type LocalParts, serverFeature } from './server-feature.ts'

export function createFeatures(
  context: CommandContext,
  local: LocalParts,
  onAlarm?: (event: PoolEvent) => void,
): readonly Feature[] {
  const healer = new HealService(context)
  const events = new EventService(context)
  const inventory = new Inventory(context)
  const refills = new RefillMonitor(context, inventory)
  const snapshots = snapshotsFeature(context, occurrences => events.journal.record(occurrences))
  const quota = quotaFeature(context, occurrences => events.journal.record(occurrences))
  return [
    serverFeature(context, local),
    accessFeature(context, (gate, https) =>
      buildApi(context.pool.env, context.features, gate, https),
    ),
    clientsFeature(context),
    hostsFeature(context, local),
    peersFeature(context),
    volumesFeature(context),
    bricksFeature(context),
    optionsFeature(context),
    retentionFeature(context),
    snapshotServiceFeature(context),
    healFeature(context, healer, servers => listRefills(context, servers)),
    refillFeature(context, refills),
    failoverFeature(context, occurrences => events.journal.record(occurrences)),
    integrityFeature(context, occurrences => events.journal.record(occurrences)),
    maintenanceFeature(context, healer),
    quota,
    geoReplicationFeature(
      context,
      occurrences => events.journal.record(occurrences),
      snapshots.commands.create,
      inventory,
    ),
    shardingFeature(context),
    jobsFeature(context, events.journal),
    rebalanceFeature(context),
    moveFeature(context),
    snapshots,
    findFeature(context),
    sharesFeature(context, occurrences => events.journal.record(occurrences)),
    diagnosticsFeature(context),
    eventsFeature(context, events, onAlarm),
    inventoryFeature(
      inventory,
      new Surveyor(context, healer, snapshots.holds, path => refills.running(path)),
      context.pool.settings.port,
    ),
    alertsFeature(context, inventory, events.journal, local.hooks),
    protectionFeature(context, inventory, occurrences => events.journal.record(occurrences)),
    reportFeature(context, inventory, events.journal),
    metricsFeature(context, inventory),
    provisioningFeature(context, inventory, quota.commands, occurrences =>
      events.journal.record(occurrences),
    ),
  ]
}
