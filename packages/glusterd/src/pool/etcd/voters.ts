/**
 * Which servers vote in etcd: one of two servers, three of three or four, five of more. Two voters
 * would stop on the loss of either server. The next step is a pure function of etcd's member list,
 * so any server can continue after a crash of the one that took the last step.
 */

import type { Member } from './cluster.ts'

/** A voter that is down for this long is replaced, if a server without a vote is up. */
export const VOTER_DOWN_MS_MAX = 10 * 60_000

/** A server that may vote: a member of the pool that is neither joining nor leaving. */
export interface Candidate {
  readonly uuid: string
  /** 0 while it is connected. */
  readonly downMs: number
}

export type VoterStep =
  | { readonly kind: 'add'; readonly server: string }
  | { readonly kind: 'promote' | 'remove'; readonly member: Member }
  | { readonly kind: 'move-leadership'; readonly leader: Member; readonly target: Member }

export function voterCount(servers: number): number {
  if (servers >= 5) return 5
  return servers >= 3 ? 3 : 1
}

/** Returns undefined when the voters are as they should be, or cannot be improved now. */
export function nextVoterStep(
  members: readonly Member[],
  candidates: readonly Candidate[],
): VoterStep | undefined {
  const downMs = (member: Member): number | undefined =>
    candidates.find(({ uuid }) => uuid === member.server)?.downMs
  const learner = members.find(member => member.learner)
  if (learner !== undefined) {
    return { kind: downMs(learner) === 0 ? 'promote' : 'remove', member: learner }
  }

  const spares = candidates.filter(
    ({ uuid, downMs: down }) => down === 0 && !members.some(({ server }) => server === uuid),
  )
  const kept = members.filter(member => downMs(member) !== undefined)
  const live = kept.filter(member => downMs(member) === 0)
  const retire = (member: Member): VoterStep | undefined => {
    const target = live.find(other => other !== member)
    if (target === undefined) return undefined
    return member.leader
      ? { kind: 'move-leadership', leader: member, target }
      : { kind: 'remove', member }
  }

  // etcd refuses to add a member while a voter is down, so removals come first.
  const unwanted =
    members.find(member => !kept.includes(member)) ??
    kept.find(member => spares.length > 0 && (downMs(member) ?? 0) >= VOTER_DOWN_MS_MAX)
  if (unwanted !== undefined && live.length > 0) return retire(unwanted)

  // Growth starts only if enough servers are up to reach an odd number.
  const wanted = voterCount(kept.length + spares.length)
  const [spare] = spares
  if (kept.length < wanted && spare !== undefined) return { kind: 'add', server: spare.uuid }
  if (kept.length <= wanted) return undefined
  const surplus =
    kept.find(member => !live.includes(member)) ?? kept.findLast(member => !member.leader)
  return surplus === undefined ? undefined : retire(surplus)
}
