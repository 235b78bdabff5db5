/** Makes the running bricks of all servers enforce the newest access rules, and collects their clients. */

import * as z from 'zod'
import { brickName } from '../../../model/volume/volume.ts'
import { procedure } from '../../../pool/transport/procedure.ts'
import type { BrickSpec } from '../../../services/bricks/spec.ts'
import { isLocalAddress, isLoopback, plainAddress } from '../../../system/addresses.ts'
import { callBrick } from '../../../system/brick-call.ts'
import type { CommandContext, Outcome } from '../../shared/command-context.ts'

/** Longer than glusterd waits for a brick. */
const REFRESH_MS_MAX = 20_000
/** Connected clients that one message names. */
const NAMED_CLIENTS_MAX = 50

const brickAccess = z.object({
  name: z.string(),
  /** `outdated`: the process is of a release that does not check credentials. */
  state: z.enum(['current', 'unconfirmed', 'outdated']),
  /** Only 0.5.0 reads this member, and replaces no authority unless the member is true. */
  rechecks: z.boolean().optional(),
  users: z.array(
    z.object({
      address: z.string(),
      process: z.string(),
      credentials: z.string().optional(),
      fingerprint: z.string().optional(),
    }),
  ),
})
type BrickAccess = z.infer<typeof brickAccess>

export const REFRESH_ACCESS = procedure('refreshAccess', {
  request: z.object({ volumes: z.array(z.string()) }),
  /** `failure`: why the server has no certificate. */
  reply: z.object({ failure: z.string().optional(), bricks: z.array(brickAccess) }),
})

export type Refreshed = readonly Outcome<typeof REFRESH_ACCESS>[]

/** `volumes` are ids. */
export function refreshBricks(context: CommandContext, volumes: string[]): Promise<Refreshed> {
  return context.callAll(context.servers(), REFRESH_ACCESS, () => ({ volumes }), REFRESH_MS_MAX)
}

export function refreshLocalBricks(
  { supervisor, pool }: CommandContext,
  volumes: readonly string[],
): Promise<BrickAccess[]> {
  const running = supervisor
    .processes(service => service.admitsClients === true)
    .flatMap(({ instance, pid }) => (pid === undefined ? [] : (instance.spec as BrickSpec)))
    .filter(spec => volumes.includes(pool.state.volume(spec.volume)?.id ?? ''))
  return Promise.all(
    running.map(async (spec): Promise<BrickAccess> => {
      const name = brickName({ hostname: spec.host, path: spec.path })
      const reply = await callBrick(pool.env, spec, { kind: 'refresh-access' })
      if (!reply.ok)
        return { name, state: reply.message === undefined ? 'unconfirmed' : 'outdated', users: [] }
      const { current, rechecks, users } = reply.result
      return { name, state: current ? 'current' : 'unconfirmed', rechecks, users: [...users] }
    }),
  )
}

/** Applies a committed change. The warnings name the servers and bricks that may not enforce it. */
export async function enforce(context: CommandContext, volumes: string[]): Promise<string[]> {
  const { warnings, unconfirmed } = await context.apply()
  const late = (await refreshBricks(context, volumes)).flatMap(({ server, reply }) => {
    const host = context.pool.nameOf(server)
    if (reply === undefined)
      return unconfirmed.includes(server) ? [] : [`${host} has not confirmed the change yet.`]
    return [
      ...(reply.failure === undefined ? [] : [`${host} has no certificate: ${reply.failure}`]),
      ...reply.bricks
        .filter(({ state }) => state !== 'current')
        .map(({ name }) => `Brick ${name} has not confirmed the change yet.`),
    ]
  })
  return [...warnings, ...late]
}

/**
 * For a message; undefined if `selected` matches no client. A client on a server gets that server's
 * name, because its own bricks may see a loopback address and the others another.
 */
export async function describeUsers(
  { pool }: CommandContext,
  refreshed: Refreshed,
  selected: (user: BrickAccess['users'][number]) => boolean,
): Promise<string | undefined> {
  const users = refreshed.flatMap(({ server, reply }) =>
    (reply?.bricks ?? [])
      .flatMap(brick => brick.users.filter(selected))
      .map(user => ({ server, ...user })),
  )
  if (users.length === 0) return undefined
  const peers = pool.state.peers()
  const addresses = await Promise.all(peers.map(peer => pool.hosts.addressesOf(peer)))
  const hostOf = (address: string, seenBy: string): string => {
    if (isLoopback(address)) return pool.nameOf(seenBy)
    if (isLocalAddress(address)) return pool.nameOf(pool.state.serverId)
    const peer = peers.find((_, n) => addresses[n]?.includes(plainAddress(address)))
    return peer === undefined ? address : pool.nameOf(peer.uuid)
  }
  // A client chooses its process name, which must not send control sequences to a terminal.
  const names = users.map(
    ({ server, address, process }) =>
      `${hostOf(address.replace(/:\d+$/, ''), server)} (${process.replace(/\p{Cc}/gu, '?')})`,
  )
  return nameList(names)
}

export function nameList(names: readonly string[]): string {
  const distinct = [...new Set(names)].sort()
  const more = distinct.length - NAMED_CLIENTS_MAX
  return distinct.slice(0, NAMED_CLIENTS_MAX).join(', ') + (more > 0 ? ` and ${more} more` : '')
}
