/** Quota: the commands, and the sums by which the bricks enforce the limits. */

import { ManagementError } from '@ashlar/contract'
import { hasQuota } from '../../model/changes/quota.ts'
import { handle } from '../../pool/transport/procedure.ts'
import type { Service } from '../../services/service.ts'
import type { Occurrence } from '../events/catalog.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { QuotaCommands } from './commands.ts'
import { Feeder } from './feeder.ts'
import { Monitor } from './monitor.ts'
import { QUOTA_COLLECT, QUOTA_LOCATE, QUOTA_SHARE, QUOTA_USAGE } from './procedures.ts'
import { Rounds } from './rounds.ts'
import { Summer } from './summer.ts'

/** glusterd does the quota daemon's work itself. This row starts nothing, and gives it a status line. */
const QUOTA_DAEMON: Service = {
  title: 'quota daemon',
  wanted: () => [],
  found: () => [],
  start: () => Promise.resolve(),
  daemon: {
    kind: 'quota',
    refusal: volume =>
      hasQuota(volume)
        ? undefined
        : new ManagementError('QUOTA_REFUSED', `Volume ${volume.name} does not have quota enabled`),
    pidFor: () => process.pid,
    inspect() {
      throw new ManagementError('NOT_AVAILABLE', 'The quota daemon is a part of glusterd.')
    },
  },
}

export function quotaFeature(
  context: CommandContext,
  record: (occurrences: readonly Occurrence[]) => void,
): Feature & { readonly commands: QuotaCommands } {
  const summer = new Summer(context)
  const monitor = new Monitor(context, summer, record)
  const feeder = new Feeder(context, summer, sum => monitor.observe(sum))
  const rounds = new Rounds(context, summer, sum => feeder.offer(sum))
  const follow = (): void => {
    feeder.follow()
    rounds.follow()
  }
  const commands = new QuotaCommands(context, summer, record)
  return {
    commands,
    routes: {
      getQuota: ({ name, query }) => commands.view(name, query),
      setQuota: ({ name, body }) => commands.change(name, body),
      setQuotaLimit: ({ name, body }) => commands.setLimit(name, body),
      removeQuotaLimit: ({ name, body }) => commands.removeLimit(name, body),
      recountQuota: ({ name, body }) => commands.recount(name, body.path),
    },
    procedures: [
      handle(QUOTA_USAGE, request => summer.local(request)),
      handle(QUOTA_COLLECT, request => rounds.collect(request)),
      handle(QUOTA_SHARE, request => rounds.receive(request)),
      handle(QUOTA_LOCATE, request => summer.locate(request)),
    ],
    services: [QUOTA_DAEMON],
    problems: () => monitor.problems(),
    figures: () => monitor.figures(),
    start: follow,
    follow: async () => follow(),
    stop: async () => {
      feeder.stop()
      rounds.stop()
    },
  }
}
