/** Registered storage, and volumes by size. */

import type { Occurrence } from '../events/catalog.ts'
import { Inventory } from '../inventory/inventory.ts'
import type { QuotaCommands } from '../quota/commands.ts'
import { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { provisioningHandlers } from './agent.ts'
import { planVolume } from './plan.ts'
import { Provisioner } from './provisioner.ts'
import { planRebalance } from './rebalance-plan.ts'
import { StorageCommands } from './storage.ts'

export function provisioningFeature(
  context: CommandContext,
  inventory: Inventory,
  quota: QuotaCommands,
  record: (occurrences: readonly Occurrence[]) => void,
): Feature {
  const storage = new StorageCommands(context, inventory)
  const provisioner = new Provisioner(context, inventory, quota, record)
  return {
    routes: {
      listStorage: () => storage.list(),
      registerStorage: ({ body }) => storage.register(body),
      unregisterStorage: ({ id }) => storage.unregister(id),
      planVolume: ({ body }) => planVolume(context, inventory, body),
      provisionVolume: ({ body }) => provisioner.provision(body),
      planGrowth: ({ name, body }) => provisioner.planGrowth(name, body),
      planRebalance: ({ name, body }) => planRebalance(context, inventory, name, body.bricks),
      growVolume: ({ name, body }) => provisioner.grow(name, body),
    },
    procedures: provisioningHandlers(context.pool),
  }
}
