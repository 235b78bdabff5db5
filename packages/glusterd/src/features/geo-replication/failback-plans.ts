/** The commits of a failback. The old primary's record holds all that is needed to undo its changes. */

import { type JobState, ManagementError } from '@ashlar/contract'
import { withOptions } from '../../model/changes/with-options.ts'
import { type Definition, withVolume } from '../../model/definition/definition.ts'
import {
  type Failback,
  GEO_FAILBACKS,
  GEO_SESSIONS,
  READ_ONLY_OPTION,
  secondaryOf,
  type Session,
  sessionsOf,
} from '../../model/definition/geo-replication.ts'
import type { Volume } from '../../model/volume/volume.ts'

export function volumeOf({ volumes }: Definition, { volumeId }: Failback): Volume | undefined {
  return [...volumes.values()].find(({ id }) => id === volumeId)
}

/** The reversed session, once the old primary has become a secondary. */
export function sessionOf(definition: Definition, { session }: Failback): Session | undefined {
  return GEO_SESSIONS.read(definition).find(({ id }) => id === session)
}

export function runningFailbacks(definition: Definition): Failback[] {
  return GEO_FAILBACKS.read(definition).filter(({ state }) => state === 'running')
}

/** Undefined removes the option. */
export function withReadOnly(
  definition: Definition,
  volume: Volume,
  value: string | undefined,
): Definition {
  const options = new Map(volume.options)
  if (value === undefined) options.delete(READ_ONLY_OPTION)
  else options.set(READ_ONLY_OPTION, value)
  return withVolume(definition, withOptions(volume, options))
}

/** Replaces the volume's earlier record. Throws JOB_CONFLICT while that one awaits its snapshot. */
export function withFailback(
  definition: Definition,
  volume: Volume,
  failback: Failback,
): Definition {
  const earlier = runningFailbacks(definition).find(({ volumeId }) => volumeId === volume.id)
  if (earlier !== undefined && sessionOf(definition, earlier) === undefined)
    throw new ManagementError('JOB_CONFLICT', `A failback of ${volume.name} is in progress.`)
  const others = GEO_FAILBACKS.read(definition).filter(
    each => each.volumeId !== volume.id && volumeOf(definition, each) !== undefined,
  )
  return GEO_FAILBACKS.write(definition, [...others, failback])
}

/** Stops the session to the volume `promoted`, and shuts out the old primary's clients. */
export function withHold(
  definition: Definition,
  volume: Volume,
  promoted: string,
  failback: Failback,
): Definition {
  const reversed = sessionsOf(definition, volume).filter(
    ({ pairing }) => pairing.volumeId === promoted,
  )
  const sessions = Object.fromEntries(reversed.map(({ id, state }) => [id, state]))
  const undo = { readOnly: volume.options.get(READ_ONLY_OPTION), sessions }
  const recorded = withFailback(definition, volume, { ...failback, undo })
  const stopped = withStates(recorded, ({ id, state }) => (id in sessions ? 'stopped' : state))
  return withReadOnly(stopped, volume, 'on')
}

/** Undoes the hold of a failback that has failed. Undefined if the failback has ended already. */
export function withEnd(
  definition: Definition,
  id: string,
  end: { state: JobState; ended: number; reason?: string | undefined },
): Definition | undefined {
  const failback = runningFailbacks(definition).find(each => each.id === id)
  if (failback === undefined) return undefined
  const records = GEO_FAILBACKS.read(definition).map(each =>
    each.id === id ? { ...each, ...end } : each,
  )
  const next = GEO_FAILBACKS.write(definition, records)
  const [{ undo }, volume] = [failback, volumeOf(definition, failback)]
  if (end.state === 'completed' || undo === undefined || volume === undefined) return next
  if (secondaryOf(definition, volume)?.state === 'receiving') return next
  const resumed = withStates(
    next,
    each => (each.state === 'stopped' && undo.sessions[each.id]) || each.state,
  )
  return withReadOnly(resumed, volume, undo.readOnly)
}

function withStates(
  definition: Definition,
  stateOf: (session: Session) => Session['state'],
): Definition {
  const sessions = GEO_SESSIONS.read(definition).map(each => ({ ...each, state: stateOf(each) }))
  return GEO_SESSIONS.write(definition, sessions)
}
