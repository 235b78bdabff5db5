/** Planned outages: `peer maintenance` and `pool restart`. */

import { HealCommands } from '../heal/commands.ts'
import { HealService } from '../heal/service.ts'
import { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { MaintenanceCommands } from './commands.ts'
import { poolRestartStatus, startPoolRestart, stopPoolRestart } from './restart-job.ts'
import { Restarter } from './restarter.ts'

export function maintenanceFeature(context: CommandContext, healer: HealService): Feature {
  const heal = new HealCommands(context, healer)
  const commands = new MaintenanceCommands(context, heal)
  const restarter = new Restarter(context, heal)
  return {
    routes: {
      getMaintenance: ({ host }) => commands.status(host),
      setMaintenance: ({ host, body }) =>
        body.enabled ? commands.begin(host, body.force) : commands.end(host),
      startPoolRestart: ({ body }) => startPoolRestart(context, body.all),
      getPoolRestart: () => poolRestartStatus(context),
      stopPoolRestart: () => stopPoolRestart(context),
    },
    jobKinds: [
      {
        name: 'pool-restart',
        excludes: ['pool-restart'],
        progress: job => restarter.progress(job.id),
      },
    ],
    follow: async () => restarter.wake(),
    stop: () => restarter.stop(),
  }
}
