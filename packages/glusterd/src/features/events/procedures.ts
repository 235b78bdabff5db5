/** The pool procedures of events and webhooks. */

import { webhookDelivery } from '@ashlar/contract'
import * as z from 'zod'
import { procedure } from '../../pool/transport/procedure.ts'
import { eventId, storedEvent } from './journal-file.ts'

/** The caller's own events that follow the sequence number `after`. */
export const PUSH_EVENTS = procedure('pushEvents', {
  request: z.object({
    after: z.number(),
    /** Set if the caller has evicted some of them. */
    evicted: eventId.optional(),
    events: z.array(storedEvent),
  }),
  /** The caller's latest event on the callee. Nothing is added if that is before `after`. */
  reply: z.object({ head: z.number() }),
})

/** The callee's events of all servers that follow the caller's cursor. */
export const PULL_EVENTS = procedure('pullEvents', {
  request: z.object({ cursor: z.string() }),
  reply: z.object({ events: z.array(storedEvent), cursor: z.string(), more: z.boolean() }),
})

/** By webhook id. */
export const WEBHOOK_DELIVERIES = procedure('webhookDeliveries', {
  request: z.object({}),
  reply: z.record(z.string(), webhookDelivery.omit({ server: true })),
})

export const TEST_WEBHOOK = procedure('testWebhook', {
  request: z.object({ id: z.string() }),
  reply: z.object({ failure: z.string().nullable() }),
})
