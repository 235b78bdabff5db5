/** Registered storage, and volumes by size. */

import { Inventory } from '../inventory/inventory.ts'
import { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { provisioningHandlers } from './agent.ts'
import { planVolume } from './plan.ts'
import { Provisioner } from './provisioner.ts'
import { StorageCommands } from './storage.ts'

export function provisioningFeature(context: CommandContext, inventory: Inventory): Feature {
  const storage = new StorageCommands(context, inventory)
  const provisioner = new Provisioner(context, inventory)
  return {
    routes: {
      listStorage: () => storage.list(),
      registerStorage: ({ body }) => storage.register(body),
      unregisterStorage: ({ id }) => storage.unregister(id),
      planVolume: ({ body }) => planVolume(context, inventory, body),
      provisionVolume: ({ body }) => provisioner.provision(body),
      planGrowth: ({ name, body }) => provisioner.planGrowth(name, body),
      growVolume: ({ name, body }) => provisioner.grow(name, body),
    },
    procedures: provisioningHandlers(context.pool),
  }
}
