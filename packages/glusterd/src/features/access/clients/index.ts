/** Secure volumes: the pool as the certificate authority of its servers and clients. */

import { CLIENT_ACCESS, withoutClients } from '../../../model/definition/client-access.ts'
import { handle } from '../../../pool/transport/procedure.ts'
import { Periodic } from '../../../system/periodic.ts'
import type { CommandContext } from '../../shared/command-context.ts'
import type { Feature } from '../../shared/feature.ts'
import {
  authorityStatus,
  replaceAuthority,
  requireAuthority,
  retireAuthority,
} from './authority.ts'
import { REFRESH_ACCESS, refreshLocalBricks } from './bricks.ts'
import { CarriedSecureVolumes } from './carried-secure-volumes.ts'
import { createClient, listClients, renewClient, revokeClient, secureVolume } from './commands.ts'
import { certificateProblems } from './problems.ts'
import { ServerCredentials } from './server-credentials.ts'

const UPKEEP_INTERVAL_MS = 2_000

export function clientsFeature(context: CommandContext): Feature {
  const { pool } = context
  const { env, state, revocations } = pool
  const carried = new CarriedSecureVolumes(state)
  const credentials = new ServerCredentials(pool)
  const upkeep = new Periodic(env, 'the upkeep of secure volumes', UPKEEP_INTERVAL_MS, async () => {
    await credentials.renew()
    await carried.commit(pool)
    // The pool has dropped a retired authority that a recovery had brought back.
    if (CLIENT_ACCESS.read(state.definition).secured.length > 0) await requireAuthority(context)
  })
  pool.sync.onDiverged.push(next => carried.carryInto(next))
  revocations.revokers.push(withoutClients)
  state.restrictClients(() =>
    carried.addTo(CLIENT_ACCESS.read(revocations.enforced), state.definition),
  )
  return {
    routes: {
      secureVolume: ({ name, body }) => secureVolume(context, name, body),
      listClients: () => listClients(context),
      createClient: ({ body }) => createClient(context, body),
      getClientAuthority: () => authorityStatus(context),
      replaceClientAuthority: () => replaceAuthority(context),
      retireClientAuthority: ({ body }) => retireAuthority(context, body.force),
      renewClient: ({ name, body }) => renewClient(context, name, body.days),
      revokeClient: ({ name }) => revokeClient(context, name),
    },
    procedures: [
      handle(REFRESH_ACCESS, async ({ volumes }) => ({
        failure: credentials.failure,
        bricks: await refreshLocalBricks(context, volumes),
      })),
    ],
    problems: () => certificateProblems(pool, credentials),
    provide: () => credentials.renew(),
    start: () => upkeep.wake(),
    stop: () => upkeep.stop(),
  }
}
