/**
 * A drained brick outlives `remove-brick commit` until its clients have switched to the new graph.
 * On the old graph a lookup of a missing name asks every subvolume, and would fail with ENOTCONN.
 */

import { delay, type Env } from '@ashlar/core'
import { callProcess } from '../../system/control-call.ts'
import type { BrickSpec } from './spec.ts'
import { processState, statusRequest } from '../../system/process-state.ts'

/** An idle GlusterFS client keeps its old graph, and switches at its next request. */
const LINGER_MS_MAX = 10_000
const POLL_MS = 100

/** Resolves when the brick has no clients, does not reply, or the limit has passed. */
export async function awaitClientsGone(env: Env, spec: BrickSpec): Promise<void> {
  const deadline = env.clock.monotonic() + LINGER_MS_MAX
  const input = statusRequest('clients', spec.volume).setString('brick-name', spec.path)
  while (env.clock.monotonic() < deadline) {
    const reply = await callProcess(env, spec.socket, 'STATUS', { name: spec.path, input })
    if (reply?.ret !== 0 || processState('clients', reply.output).clients?.length === 0) return
    await delay(env.clock, POLL_MS)
  }
}
