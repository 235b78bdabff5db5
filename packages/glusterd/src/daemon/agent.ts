/**
 * The agent: what a command asks of each server, including the one on which it runs.
 */

import { ManagementError } from '@ashlar/contract'
import { HealOperation } from '@ashlar/host'
import type { AuditLog } from '../features/access/audit-log.ts'
import type { ApiListener } from '../features/access/listener.ts'
import type { Claims } from '../services/bricks/claims.ts'
import type { BrickSupervisor } from '../services/bricks/supervisor.ts'
import { diagnosticHandlers } from '../features/diagnostics/agent.ts'
import type { EventProcedure } from '../features/events/procedures.ts'
import { crawlsOf } from '../features/heal/crawls.ts'
import { healRequest } from '../features/heal/request.ts'
import { canHeal, healIsEnabled } from '../features/heal/spec.ts'
import type { HealSupervisor } from '../features/heal/supervisor.ts'
import type { Hooks } from '../services/hooks.ts'
import type { Surveyor } from '../features/inventory/surveyor.ts'
import { jobHandlers } from '../features/rebalance/agent.ts'
import type { RebalanceSupervisor } from '../features/rebalance/supervisor.ts'
import type { MetricProcedure } from '../features/metrics/procedures.ts'
import { moveOf } from '../model/definition/move.ts'
import type { MoveSupervisor } from '../features/move/supervisor.ts'
import type { AgentProcedure, Pool } from '../pool/pool.ts'
import type { Caller, Handlers, ReplyOf, RequestOf } from '../pool/transport/procedures.ts'
import { provisioningHandlers } from '../features/provisioning/agent.ts'
import type { Reconciler } from '../services/reconciler.ts'
import type { Position } from '../model/definition/epoch.ts'
import { verifyBrick } from '../system/brick-directory.ts'
import { realPathOf } from '../system/brick-location.ts'
import { localProcesses } from '../features/volumes/local-status.ts'
import { setWidth, type Volume } from '../model/volume/volume.ts'

/** The self-heal daemon replies as soon as a sweep has begun. */
const SWEEP_START_MS_MAX = 5_000
/** It asks the bricks for their counts, which takes as long as the slowest brick. */
export const HEAL_REPLY_MS_MAX = 60_000

export interface AgentDeps {
  readonly pool: Pool
  readonly reconciler: Reconciler
  readonly claims: Claims
  readonly bricks: BrickSupervisor
  readonly healer: HealSupervisor
  readonly rebalancer: RebalanceSupervisor
  readonly mover: MoveSupervisor
  readonly hooks: Hooks
  readonly listener: ApiListener
  readonly audit: AuditLog
  readonly surveyor: Surveyor
}

/** The services of events and metrics bring their own handlers. */
export function agentHandlers(
  deps: AgentDeps,
): Handlers<Exclude<AgentProcedure, EventProcedure | MetricProcedure>> {
  const { env, state } = deps.pool
  return {
    prepare: (request, caller) => prepare(deps, request, caller),
    apply: (request, caller) => apply(deps, request, caller),
    moveStep: (request, caller) => moveStep(deps, request, caller),
    realPath: ({ path }) => ({ path: realPathOf(path) }),
    status: request =>
      localProcesses(volumeNamed(deps, request.volume), request, { ...deps, env, state }),
    heal: request => heal(deps, request),
    apiListener: () => deps.listener.reconcile(),
    audit: async ({ limit }) => ({ entries: await deps.audit.latest(limit) }),
    survey: () => deps.surveyor.report(),
    ...diagnosticHandlers(deps),
    ...jobHandlers(deps),
    ...provisioningHandlers(deps.pool),
  }
}

async function prepare(
  deps: AgentDeps,
  { position, claim, verify, hook }: RequestOf<'prepare'>,
  caller: Caller,
): Promise<ReplyOf<'prepare'>> {
  await catchUp(deps, position, caller)
  if (verify !== undefined) {
    const volume = volumeNamed(deps, verify.volume)
    for (const { hostname: host, path } of deps.pool.state.localBricks(volume)) {
      verifyBrick({ host, path }, volume, verify.force)
    }
  }
  if (hook !== undefined) await deps.hooks.pre(hook.operation, hook.volume, hook.words)
  if (claim === undefined) return { claimed: [] }
  // An interrupted operation may still hold these directories; the pass releases them.
  await deps.reconciler.run()
  return { claimed: await deps.claims.claim(claim.volume, claim.force, claim.move === true) }
}

async function apply(
  deps: AgentDeps,
  request: RequestOf<'apply'>,
  caller: Caller,
): Promise<ReplyOf<'apply'>> {
  const { reconciler, healer, hooks, pool } = deps
  const { volume: name, hook } = request
  await catchUp(deps, request.position, caller)
  await reconciler.run(request.restart === true ? name : undefined)
  const volume = pool.state.volume(name ?? '')
  if (request.heal === true && volume?.status === 'started' && canHeal(volume)) {
    const sweep = healRequest(volume, HealOperation.INDEX)
    if (healIsEnabled(volume)) await healer.ask(sweep, SWEEP_START_MS_MAX)
  }
  if (hook !== undefined) hooks.post(hook.operation, hook.volume, hook.words)
  return { failures: name === undefined ? [] : reconciler.failures(name) }
}

async function moveStep(
  deps: AgentDeps,
  request: RequestOf<'moveStep'>,
  caller: Caller,
): Promise<ReplyOf<'moveStep'>> {
  await catchUp(deps, request.position, caller)
  const { definition } = deps.pool.state
  const move = moveOf(definition, request.volume)
  const operation = definition.operations.get(request.volume)
  if (move?.job.id !== request.job || operation?.id !== request.operation) {
    throw new ManagementError('BUSY', 'The commit was undone meanwhile. Please try again.')
  }
  if (request.step === 'seal') await deps.mover.seal(move)
  else await deps.reconciler.restart(move.pending, move.destination)
  return {}
}

async function heal(deps: AgentDeps, request: RequestOf<'heal'>): Promise<ReplyOf<'heal'>> {
  const volume = volumeNamed(deps, request.volume)
  const input = healRequest(volume, HealOperation[request.operation])
  const reply = await deps.healer.ask(input, HEAL_REPLY_MS_MAX)
  if (reply === undefined || reply.ret < 0) {
    throw new ManagementError(
      'HEAL_UNAVAILABLE',
      'Self-heal daemon is not running. Check self-heal daemon log file.',
    )
  }
  const width = setWidth(volume)
  const bricks = volume.bricks.map(({ hostname: host, path }, n) => {
    const [set, child] = [Math.floor(n / width), n % width]
    const count = reply.output.getNumber(`${set}-${child}-hardlinks`) ?? null
    return { host, path, count, crawls: crawlsOf(reply.output, set, child) }
  })
  return { bricks }
}

async function catchUp({ pool }: AgentDeps, position: Position, caller: Caller): Promise<void> {
  const link = pool.links.get(caller.uuid ?? '')
  if (link !== undefined) await pool.sync.reach(position, link)
}

function volumeNamed({ pool }: AgentDeps, name: string): Volume {
  const volume = pool.state.volume(name)
  if (volume !== undefined) return volume
  throw new ManagementError('VOLUME_NOT_FOUND', `Volume ${name} does not exist`)
}
