/** The pool procedures of membership: probe, heartbeat, catching up and takeover. */

import * as z from 'zod'
import { epochSchema, positionSchema } from '../model/definition/epoch.ts'
import { serializedDefinition } from '../store/records.ts'
import { procedure } from './transport/procedure.ts'

const nothing = z.object({})
/** The newest format of the pool's state that the callee reads. A stranger is not told. */
const format = z.number().int().optional()

/** First step of a probe. A free server reserves itself for the caller. */
export const HELLO = procedure('hello', {
  open: true,
  request: z.object({
    uuid: z.string(),
    needsEtcd: z.boolean(),
    /** The callee is a clone of a member. If it is free, it takes a new UUID and key. */
    renew: z.boolean().optional(),
    proof: z.string().optional(),
  }),
  reply: z.object({
    uuid: z.string(),
    verdict: z.enum(['accepted', 'busy', 'occupied', 'wrong-token', 'no-etcd']),
    /** The name or address under which the callee sees the caller. */
    callerName: z.string(),
    /** The version of its etcd program. */
    etcd: z.string().optional(),
    format,
    proof: z.string().optional(),
  }),
})

/** The reserved server fetches the caller's copy and confirms its membership. */
export const JOIN = procedure('join', { open: true, request: nothing, reply: nothing })

/** Between the servers of a GlusterFS pool that is being taken over. */
export const CENSUS = procedure('census', {
  open: true,
  request: z.object({
    uuid: z.string(),
    /** The volume whose password is the secret, when there is no join token. */
    volume: z.string().optional(),
    proof: z.string().optional(),
  }),
  reply: z.object({
    uuid: z.string(),
    proof: z.string().optional(),
    /** Absent once the callee has an epoch: the caller then fetches its copy. */
    definition: serializedDefinition.optional(),
  }),
})

/** The heartbeat. Only a member receives a position. */
export const PING = procedure('ping', {
  open: true,
  request: nothing,
  reply: z.object({
    standing: z.enum(['member', 'detached', 'unknown']),
    position: positionSchema.optional(),
    /** The ids of its revocations that are not committed. */
    revoked: z.array(z.string()).optional(),
    etcd: z.string().optional(),
    lostPromotions: z.boolean().optional(),
    format,
  }),
})

export const FETCH = procedure('fetch', {
  request: nothing,
  reply: z.object({ epoch: epochSchema, definition: serializedDefinition }),
})

/** Makes the callee exchange heartbeats now. A detached server learns of its removal this way. */
export const RECHECK = procedure('recheck', { request: nothing, reply: nothing })

/** The callee enforces these revocations before it replies. */
export const REVOKE = procedure('revoke', {
  request: z.object({ ids: z.array(z.string()) }),
  reply: z.object({ saveFailure: z.string().optional() }),
})
