/**
 * Founding an epoch: a new etcd cluster, or a new key prefix in an external one, seeded from a
 * definition. Nothing is saved and no other server learns of it before the seed is complete, so a
 * crash at any step leaves the previous state.
 */

import { ManagementError } from '@ashlar/contract'
import { assert, delay } from '@ashlar/core'
import { type Definition, withFormat } from '../model/definition/definition.ts'
import type { Epoch } from '../model/definition/epoch.ts'
import { FORMAT_MIN } from '../model/definition/format.ts'
import { lineageId, withCommit } from '../model/definition/lineage.ts'
import type { PoolContext } from './context.ts'
import { EtcdError } from './etcd/client.ts'
import { connectEtcd } from './etcd/connection.ts'
import { findEtcd } from './etcd/program.ts'
import { createAuthority } from './transport/certificates.ts'

const MANAGED_START_MS_MAX = 30_000
const EXTERNAL_WAIT_MS_MAX = 5_000
const RETRY_MS = 50
/** A server that has missed more recoveries than this is treated as diverged. */
const ANCESTORS_MAX = 64

/** The endpoints of the external etcd; empty if the pool runs its own. */
export function externalEndpoints({ settings, state }: PoolContext): readonly string[] {
  if (settings.etcdEndpoints.length > 0 && state.epoch?.etcd.kind !== 'managed') {
    return settings.etcdEndpoints
  }
  return state.epoch?.etcd.kind === 'external' ? state.epoch.etcd.endpoints : []
}

/** Rejects with ManagementError if the pool would need the etcd program, and it is missing or too old. */
export async function requireEtcd(pool: PoolContext): Promise<void> {
  if (externalEndpoints(pool).length > 0) return
  const { obstacle } = await findEtcd(pool.settings.etcdProgram)
  if (obstacle !== undefined) throw new ManagementError('ETCD_UNAVAILABLE', obstacle)
}

/** Makes `seed`, which must list this server, the first definition of the next epoch. */
export async function foundEpoch(pool: PoolContext, seed: Definition): Promise<void> {
  const { env, settings, state } = pool
  const self = seed.peers.get(state.serverId)
  assert(self !== undefined, 'the founder is a peer of its own epoch')
  await requireEtcd(pool)
  const before = state.position
  const epoch = await nextEpoch(pool)
  const generation = before.generation + 1
  const lineage = withCommit(seed.lineage, generation, lineageId(env.random))
  const definition = { ...withFormat(seed, FORMAT_MIN), generation, lineage }
  const { client, ledger } = await connectEtcd(epoch, {
    clock: env.clock,
    settings,
    serverId: self.uuid,
    servers: () => [self],
  })
  const write = async (waitMs: number, checkAlive: () => void): Promise<void> => {
    const deadline = env.clock.monotonic() + waitMs
    for (;;) {
      try {
        await ledger.seed(definition)
        break
      } catch (error) {
        if (!(error instanceof EtcdError) || env.clock.monotonic() > deadline) throw error
      }
      checkAlive()
      await delay(env.clock, RETRY_MS)
    }
    const now = state.position
    if (now.epochId !== before.epochId || now.generation !== before.generation) {
      throw new Error('the definition has changed meanwhile; try again')
    }
    state.commit({ definition, epoch })
  }
  try {
    if (epoch.etcd.kind === 'external') await write(EXTERNAL_WAIT_MS_MAX, () => undefined)
    else await pool.etcd.found(epoch, self, checkAlive => write(MANAGED_START_MS_MAX, checkAlive))
  } catch (error) {
    const { message } = error as Error
    throw new ManagementError('ETCD_UNAVAILABLE', `The pool's etcd could not be set up: ${message}`)
  } finally {
    client.close()
  }
  env.log.info('founded an epoch', { number: epoch.number, id: epoch.id })
}

async function nextEpoch(pool: PoolContext): Promise<Epoch> {
  const { env, state } = pool
  const { epoch, definition } = state
  const id = env.random.bytes(8).toString('hex')
  const endpoints = [...externalEndpoints(pool)]
  const ancestors =
    epoch === undefined
      ? []
      : [...epoch.ancestors, { id: epoch.id, generation: definition.generation }]
  return {
    number: (epoch?.number ?? 0) + 1,
    id,
    ancestors: ancestors.slice(-ANCESTORS_MAX),
    etcd:
      endpoints.length > 0
        ? { kind: 'external', endpoints }
        : { kind: 'managed', authority: await createAuthority(env.clock, id) },
  }
}
