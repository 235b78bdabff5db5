/** Admitted hosts: warns of open volumes and refused clients, and holds a server whose rules are outdated. */

import { TLSSocket } from 'node:tls'
import { type HealthProblem, ManagementError, quoted } from '@ashlar/contract'
import type { Pool } from '../../../pool/pool.ts'
import { Periodic } from '../../../system/periodic.ts'
import { onServer } from '../../inventory/problems.ts'
import type { CommandContext } from '../../shared/command-context.ts'
import type { Feature } from '../../shared/feature.ts'
import { openVolumeProblems } from './open-volumes.ts'
import type { RefusedClients } from './refused-clients.ts'
import type { RollbackGuard } from './rollback-guard.ts'

/** How soon a held server notices that the operator has deleted the records. */
const RECHECK_MS = 2000

export interface HostsParts {
  readonly refused: RefusedClients
  readonly guard: RollbackGuard
}

export function hostsFeature(context: CommandContext, { refused, guard }: HostsParts): Feature {
  const { pool, supervisor } = context
  const recheck = new Periodic(pool.env, 'the check of the access rules', RECHECK_MS, async () => {
    if (guard.objection !== undefined) await supervisor.run()
  })
  const requireCurrentRules = (): void => {
    if (guard.objection === undefined) return
    const message = `${pool.publicNameOf(pool.state.serverId)} does not serve: ${guard.objection}.`
    throw new ManagementError('PEER_UNREACHABLE', message)
  }
  supervisor.objections.push(() => guard.objection)
  return {
    routes: {},
    provide: () => guard.check(),
    // The definition may hold revoked tokens and invitations. The unix socket needs neither.
    hooks: app =>
      void app.addHook('onRequest', async ({ raw }) => {
        if (raw.socket instanceof TLSSocket) requireCurrentRules()
      }),
    veto: command => {
      if (command === 'start') requireCurrentRules()
    },
    problems: () => [
      ...rollbackProblems(pool, guard),
      ...openVolumeProblems(pool),
      ...refused.problems(),
    ],
    start: () => recheck.wake(RECHECK_MS),
    stop: () => recheck.stop(),
  }
}

function rollbackProblems(pool: Pool, { objection, newerRecords }: RollbackGuard): HealthProblem[] {
  if (objection === undefined) return []
  const { serverId } = pool.state
  const host = pool.publicNameOf(serverId)
  const accept = onServer(host, `rm ${newerRecords.map(quoted).join(' ')}`)
  const condition = 'If no server has the newer rules, repeat the commands that withdrew access'
  const common = { code: 'ACCESS_RULES_OUTDATED', severity: 'critical', serverId } as const
  const reason = `${host} starts no brick: ${objection}.`
  if (pool.state.peers().length === 0)
    return [
      { ...common, reason: `${reason} ${condition}, and delete the records.`, remedy: accept },
    ]
  const alternatives = [{ condition: `${condition}, and then`, remedy: accept }]
  return [{ ...common, reason, remedy: 'gluster peer status', alternatives }]
}
