/** The sessions of geo-replication and the secondaries in this pool. Both refer to volumes by id. */

import { geoSecondary, geoSessionState, jobState } from '@ashlar/contract'
import * as z from 'zod'
import type { Volume } from '../volume/volume.ts'
import type { Definition } from './definition.ts'
import { Section } from './section.ts'
import { type Snapshot, snapshotsOf } from './snapshot.ts'

export const READ_ONLY_OPTION = 'features.read-only'

/** The contents of an invitation. */
export const pairingSchema = z.object({
  volume: z.string().max(1024),
  volumeId: z.uuid(),
  port: z.number().int().min(1).max(65_535),
  hosts: z.array(z.string().max(255)).max(64),
  /** Null if the API has a certificate of its own, which the system's authorities must verify. */
  authority: z.string().nullable(),
  token: z.string().regex(/^\w{1,128}$/),
})
export type Pairing = z.infer<typeof pairingSchema>

const sessionSchema = z.object({
  /** New with each `create`. It names the session's cursors. */
  id: z.string(),
  volumeId: z.string(),
  /** `HOST::VOLUME`. */
  secondary: z.string(),
  user: z.string(),
  pairing: pairingSchema,
  state: geoSessionState.exclude(['foreign']),
  config: z.record(z.string(), z.string()),
  /** `time` is in seconds since 1970. */
  checkpoint: z.object({ id: z.string(), time: z.number() }).nullable(),
  distrust: z.boolean(),
  /** With `snapshots on`: the serial of the last snapshot that was sent, and the present one. */
  shipment: z.object({
    sent: z.number().nullable(),
    sending: z.object({ id: z.string(), activated: z.boolean() }).nullable(),
  }),
})
export type Session = z.infer<typeof sessionSchema>

const secondarySchema = z.object({
  volumeId: z.string(),
  /** Of the invitation's token. Null after a revocation. */
  hash: z.string().nullable(),
  state: geoSecondary.shape.state,
  primary: z.object({ name: z.string(), id: z.string() }).nullable(),
  /** Names the receivers' undo log. It changes when clients may write again, which outdates that log. */
  epoch: z.string().optional(),
  unfinished: geoSecondary.shape.unfinished,
})
export type Secondary = z.infer<typeof secondarySchema>

/** The latest failback of a volume, on either side. Times are in seconds since 1970. */
const failbackSchema = z.object({
  id: z.string(),
  volumeId: z.string(),
  /** The server that runs the command. */
  owner: z.string(),
  state: jobState,
  reason: z.string().optional(),
  started: z.number(),
  ended: z.number().optional(),
  /** On the promoted secondary: the id that the reversed session gets. */
  session: z.string().optional(),
  /** On the old primary: its option and the states of its sessions, by id, before the failback. */
  undo: z
    .object({
      readOnly: z.string().optional(),
      sessions: z.record(z.string(), sessionSchema.shape.state),
    })
    .optional(),
})
export type Failback = z.infer<typeof failbackSchema>

export const GEO_FAILBACKS = new Section('geo-failbacks', z.array(failbackSchema), [])
export const GEO_SESSIONS = new Section('geo-sessions', z.array(sessionSchema), [])
export const GEO_SECONDARIES = new Section('geo-secondaries', z.array(secondarySchema), [])

/** Those that `create` has set up. */
export function sessionsOf(definition: Definition, { id }: Volume): Session[] {
  return GEO_SESSIONS.read(definition).filter(
    each => each.volumeId === id && each.state !== 'paired',
  )
}

/** The snapshot that a session with `snapshots on` is sending. */
export function shippedSnapshot(
  definition: Definition,
  { shipment }: Session,
): Snapshot | undefined {
  return shipment.sending === null
    ? undefined
    : snapshotsOf(definition).find(({ id }) => id === shipment.sending?.id)
}

export function secondsOf({ created }: Snapshot): number {
  return Math.floor(Date.parse(created) / 1000)
}

export function secondaryOf(definition: Definition, { id }: Volume): Secondary | undefined {
  return GEO_SECONDARIES.read(definition).find(({ volumeId }) => volumeId === id)
}

export function epochOf(definition: Definition, volume: Volume): string {
  return secondaryOf(definition, volume)?.epoch ?? ''
}

export function withoutInvitations(definition: Definition, ids: readonly string[]): Definition {
  const all = GEO_SECONDARIES.read(definition)
  const isRevoked = ({ hash }: Secondary): boolean => hash !== null && ids.includes(hash)
  if (!all.some(isRevoked)) return definition
  return GEO_SECONDARIES.write(
    definition,
    all.map(each => (isRevoked(each) ? { ...each, hash: null } : each)),
  )
}
