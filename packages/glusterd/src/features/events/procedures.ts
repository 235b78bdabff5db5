/** The pool procedures of events and webhooks. */

import { webhookDelivery } from '@ashlar/contract'
import { z } from 'zod'
import { eventId, storedEvent } from './journal-file.ts'

export const EVENT_PROCEDURES = {
  /** The caller's own events that follow the sequence number `after`. */
  pushEvents: {
    open: false,
    request: z.object({
      after: z.number(),
      /** Set if the caller has evicted some of them. */
      evicted: eventId.optional(),
      events: z.array(storedEvent),
    }),
    /** The caller's latest event on the callee. Nothing is added if that is before `after`. */
    reply: z.object({ head: z.number() }),
  },
  /** By webhook id. */
  webhookDeliveries: {
    open: false,
    request: z.object({}),
    reply: z.record(z.string(), webhookDelivery.omit({ server: true })),
  },
  testWebhook: {
    open: false,
    request: z.object({ id: z.string() }),
    reply: z.object({ failure: z.string().nullable() }),
  },
} as const

export type EventProcedure = keyof typeof EVENT_PROCEDURES
