/**
 * Derives events from a commit of the definition. Only the committing server calls this, so a change
 * yields its events once, whichever command or route has made it.
 */

import { CLIENT_ACCESS, isSecure } from '../../model/definition/client-access.ts'
import { type Definition, peerName, PeerState } from '../../model/definition/definition.ts'
import { inMaintenance, MAINTENANCE } from '../../model/definition/maintenance.ts'
import { type Brick, brickName, type Volume } from '../../model/volume/volume.ts'
import { isSecretName } from '../shared/secrets.ts'
import { type EventName, JOB_EVENTS, type Occurrence, occurrence } from './catalog.ts'

export function commitEvents(before: Definition, after: Definition): Occurrence[] {
  const previous = new Map([...before.volumes.values()].map(volume => [volume.id, volume]))
  const events = [...peerEvents(before, after), ...optionEvents(undefined, before, after)]
  for (const volume of after.volumes.values()) {
    const old = previous.get(volume.id)
    previous.delete(volume.id)
    if (old !== volume) events.push(...volumeEvents(old, volume))
    if (old !== undefined && old !== volume) events.push(...brickEvents(old, volume, before))
  }
  events.push(...jobEvents(before, after))
  events.push(...accessEvents(before, after))
  for (const { name } of previous.values()) events.push(occurrence('VOLUME_DELETE', name, { name }))
  return events
}

function* peerEvents(before: Definition, after: Definition): Generator<Occurrence> {
  for (const peer of after.peers.values()) {
    const key = before.peers.get(peer.uuid)?.fingerprint
    if (key !== undefined && key !== peer.fingerprint && peer.state === PeerState.MEMBER) {
      yield occurrence('PEER_READMIT', undefined, { host: peerName(peer), uuid: peer.uuid })
    }
    const joined = before.peers.get(peer.uuid)?.state === PeerState.JOINING
    if (joined && peer.state === PeerState.MEMBER) {
      yield occurrence('PEER_ATTACH', undefined, { host: peerName(peer), uuid: peer.uuid })
    }
  }
  for (const uuid of new Set([...MAINTENANCE.read(before), ...MAINTENANCE.read(after)])) {
    const on = inMaintenance(after, uuid)
    if (on === inMaintenance(before, uuid)) continue
    const host = after.peers.get(uuid)?.hostnames[0] ?? 'localhost'
    yield occurrence(on ? 'PEER_MAINTENANCE_ON' : 'PEER_MAINTENANCE_OFF', undefined, { host, uuid })
  }
  for (const peer of before.peers.values()) {
    // The removal of a joining server undoes a failed probe.
    if (!after.peers.has(peer.uuid) && peer.state !== PeerState.JOINING) {
      yield occurrence('PEER_DETACH', undefined, { host: peerName(peer), uuid: peer.uuid })
    }
  }
}

function* volumeEvents(old: Volume | undefined, volume: Volume): Generator<Occurrence> {
  const { name } = volume
  if (old === undefined) {
    yield occurrence('VOLUME_CREATE', name, { name, bricks: namesOf(volume.bricks) })
  } else {
    if (old.name !== name) yield occurrence('VOLUME_RENAME', name, { name, previous: old.name })
    yield* optionEvents(name, old, volume)
  }
  if (volume.status !== old?.status && volume.status !== 'created') {
    yield occurrence(volume.status === 'started' ? 'VOLUME_START' : 'VOLUME_STOP', name, { name })
  }
}

/** GlusterFS reports the pool's options as those of the volume `all`. */
function* optionEvents(
  volume: string | undefined,
  { options: old }: Pick<Definition, 'options'>,
  { options }: Pick<Definition, 'options'>,
): Generator<Occurrence> {
  const name = volume ?? 'all'
  const set = [...options]
    .filter(([key, value]) => old.get(key) !== value)
    .map(([key, value]) => `${key},${isSecretName(key) ? '(hidden)' : value}`)
  const reset = [...old.keys()].filter(key => !options.has(key))
  if (set.length > 0) yield occurrence('VOLUME_SET', volume, { name, options: set.join(',') })
  if (reset.length > 0) yield occurrence('VOLUME_RESET', volume, { name, option: reset.join(',') })
}

/** A replacement brick inherits the id of the brick that it replaces. */
function* brickEvents(old: Volume, volume: Volume, before: Definition): Generator<Occurrence> {
  const { name } = volume
  const groups = new Map<EventName, Brick[]>()
  const group = (event: EventName, brick: Brick): void =>
    void groups.getOrInsert(event, []).push(brick)
  const remaining = new Map(old.bricks.map(brick => [brick.id, brick]))
  for (const brick of volume.bricks) {
    const source = remaining.get(brick.id)
    remaining.delete(brick.id)
    if (source === undefined) group('VOLUME_ADD_BRICK', brick)
    else if (source.decommissioned !== brick.decommissioned) {
      group(brick.decommissioned ? 'VOLUME_REMOVE_BRICK_START' : 'VOLUME_REMOVE_BRICK_STOP', brick)
    } else {
      const event = replacementEvent(source, brick, before.operations.has(name))
      if (event === undefined) continue
      const bricks = { 'source-brick': brickName(source), 'destination-brick': brickName(brick) }
      yield occurrence(event, name, { Volume: name, ...bricks })
    }
  }
  for (const brick of remaining.values()) {
    group(brick.decommissioned ? 'VOLUME_REMOVE_BRICK_COMMIT' : 'VOLUME_REMOVE_BRICK_FORCE', brick)
  }
  for (const [event, bricks] of groups) {
    yield occurrence(event, name, { volume: name, bricks: namesOf(bricks) })
  }
}

/** `volume start force` also ends a reset, but not through an operation. */
function replacementEvent(old: Brick, brick: Brick, byOperation: boolean): EventName | undefined {
  if (old.peer !== brick.peer || old.path !== brick.path) return 'BRICK_REPLACE'
  if (brick.offline === true) return old.offline === true ? undefined : 'BRICK_RESET_START'
  return old.offline === true && byOperation ? 'BRICK_RESET_COMMIT' : undefined
}

function* accessEvents(before: Definition, after: Definition): Generator<Occurrence> {
  const [old, now] = [CLIENT_ACCESS.read(before), CLIENT_ACCESS.read(after)]
  if (old === now) return
  for (const volume of after.volumes.values()) {
    const { name } = volume
    const secure = isSecure(now, volume)
    if (secure !== isSecure(old, volume))
      yield occurrence(secure ? 'VOLUME_SECURE_ON' : 'VOLUME_SECURE_OFF', name, { name })
  }
  if (old.previous?.cert !== now.previous?.cert) {
    const step = now.previous === undefined ? 'RETIRE' : 'REPLACE'
    yield occurrence(`CLIENT_AUTHORITY_${step}`, undefined, {})
  }
  const remaining = new Map(old.clients.map(({ name, fingerprint }) => [name, fingerprint]))
  for (const { name, fingerprint } of now.clients) {
    const event = remaining.has(name) ? 'CLIENT_RENEW' : 'CLIENT_CREATE'
    if (remaining.get(name) !== fingerprint) yield occurrence(event, undefined, { client: name })
    remaining.delete(name)
  }
  for (const client of remaining.keys()) yield occurrence('CLIENT_REVOKE', undefined, { client })
}

function* jobEvents(before: Definition, after: Definition): Generator<Occurrence> {
  for (const { id, kind, volume, stopped } of after.jobs.values()) {
    const event = JOB_EVENTS[kind]?.[stopped ? 'stopped' : 'started']
    if (event === undefined || before.jobs.get(id)?.stopped === stopped) continue
    yield occurrence(event, volume || undefined, { volume, job: id })
  }
}

function namesOf(bricks: readonly Brick[]): string {
  return bricks.map(brickName).join(' ')
}
