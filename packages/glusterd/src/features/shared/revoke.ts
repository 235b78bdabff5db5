/** The step that the commands share which withdraw access. It needs no quorum of any kind. */

import { ManagementError } from '@ashlar/contract'
import type { Definition } from '../../model/definition/definition.ts'
import { REVOKE } from '../../pool/procedures.ts'
import type { CommandContext } from './command-context.ts'

const REVOKE_MS_MAX = 10_000

/** The access that the newest reachable copy grants. */
export async function grantedAccess({ pool }: CommandContext): Promise<Definition> {
  await pool.links.check()
  return pool.revocations.enforced
}

/**
 * Has all reachable servers enforce the revocations, and commits them if it can. It does not wait for
 * other commands. Returns warnings; the caller's `apply` adds those for unreachable servers.
 */
export async function revoke(context: CommandContext, ids: string[]): Promise<string[]> {
  const { pool } = context
  const outcomes = await context.callAll(context.servers(), REVOKE, () => ({ ids }), REVOKE_MS_MAX)
  try {
    await pool.revocations.commit(pool.store)
    return []
  } catch (failure) {
    if (!(failure instanceof ManagementError)) throw failure
    const cause =
      failure.code === 'QUORUM_LOST' ? 'it has quorum again' : `it can (${failure.message})`
    return [
      `The revocation is in effect. The pool records it when ${cause}.`,
      ...outcomes.flatMap(({ server, reply, error }) => {
        const host = pool.nameOf(server)
        if (error instanceof ManagementError)
          return `${host} grants the access until then: ${error.message}`
        if (reply?.saveFailure === undefined) return []
        return `${host} cannot save it, and forgets it if glusterd restarts: ${reply.saveFailure}`
      }),
    ]
  }
}
