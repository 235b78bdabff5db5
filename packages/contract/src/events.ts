/** Events of the pool, under GlusterFS's names, and the webhooks that receive them. */

import * as z from 'zod'
import { deliveryTest } from './alerts.ts'
import { tagged } from './operation.ts'

export const EVENTS_PAGE_MAX = 1000
export const EVENTS_CURSOR_LENGTH_MAX = 8192

export const eventSeverity = z.enum(['info', 'warning', 'critical'])
export type EventSeverity = z.infer<typeof eventSeverity>

/** `event`, `nodeid`, `ts` and `message` are the fields of GlusterFS's events. */
export const poolEvent = z.object({
  /** Unique in the pool, and the same on every server. */
  id: z.string(),
  /** For example `VOLUME_START`. Later releases may add names. */
  event: z.string(),
  /** UUID of the server that recorded the event. */
  nodeid: z.string(),
  /** The name of that server. Absent in the events of earlier releases. */
  server: z.string().optional(),
  /** Seconds since 1970. */
  ts: z.number().int(),
  /** The same time in ISO 8601, with milliseconds. */
  time: z.string(),
  severity: eventSeverity,
  /** One sentence for an operator. */
  summary: z.string(),
  /** The volume that the event concerns. */
  volume: z.string().optional(),
  /** The details, under GlusterFS's keys. */
  message: z.record(z.string(), z.string()),
})

export type PoolEvent = z.infer<typeof poolEvent>

const cursor = z.string().max(EVENTS_CURSOR_LENGTH_MAX)

export const eventQuery = z.object({
  /** From an earlier page; `start` for the oldest stored event. Without it: the latest events. */
  cursor: cursor.optional(),
  limit: z.coerce.number().int().min(0).max(EVENTS_PAGE_MAX).default(100),
  /** Only the events of this volume. */
  volume: z.string().max(256).optional(),
})
export type EventQuery = z.infer<typeof eventQuery>

export const eventPage = z.object({
  /** Oldest first. */
  events: z.array(poolEvent),
  /** Reads on after this page, on any server of the pool. */
  cursor: z.string(),
  /** The limit has cut the page short. */
  more: z.boolean(),
  /** Events after the given cursor have been evicted. */
  missed: z.boolean(),
})

export type EventPage = z.infer<typeof eventPage>

/**
 * The stream sends each PoolEvent as an unnamed server-sent event whose `id` is a cursor. Without a
 * cursor or `Last-Event-ID` it starts with the next event.
 */
export const eventStreamQuery = eventQuery.omit({ limit: true })

export const webhookRequest = z.object({
  /** `http:` or `https:`. */
  url: z.string().max(2048),
  /** The key of the signatures. Generated when absent. */
  secret: z.string().min(16).max(256).optional(),
  /** Only events with these names. Empty: all. */
  events: z.array(z.string().max(64)).max(64).default([]),
  /** Only events of at least this severity. `PROBLEM_CLEARED` counts with that of its problem. Default: `info`. */
  severity: eventSeverity.optional(),
})

export type WebhookRequest = z.input<typeof webhookRequest>

/** The deliveries of one server to one webhook. */
export const webhookDelivery = z.object({
  server: z.string(),
  /** Events that wait for delivery. */
  pending: z.number().int(),
  /** Since glusterd started. */
  delivered: z.number().int(),
  dropped: z.number().int(),
  /** Why the latest attempt failed; null if it succeeded. */
  failure: z.string().nullable(),
  /** The latest delivery or test has succeeded. False also before the first. */
  confirmed: z.boolean().optional(),
})

export type WebhookDelivery = z.infer<typeof webhookDelivery>

export const webhookView = z.object({
  id: z.string(),
  /** May contain a credential, so only administrators can list webhooks. */
  url: z.string(),
  events: z.array(z.string()),
  /** The least severity. Absent if it is `info`. */
  severity: eventSeverity.optional(),
  created: z.string(),
  /** Of each server that replies. */
  deliveries: z.array(webhookDelivery),
})

export type WebhookView = z.infer<typeof webhookView>

/** The only reply that contains the secret. */
export const createdWebhook = webhookView.extend({ secret: z.string() })

export type CreatedWebhook = z.infer<typeof createdWebhook>

export const EVENT_OPERATIONS = tagged('events', {
  listEvents: {
    method: 'GET',
    path: '/v1/events',
    summary: 'The latest events of the pool, or the events after a cursor.',
    access: 'read-only',
    query: eventQuery,
    reply: eventPage,
  },
  streamEvents: {
    method: 'GET',
    path: '/v1/events/stream',
    summary: 'Events as they occur, as server-sent events.',
    access: 'read-only',
    query: eventStreamQuery,
    endless: true,
  },
  // For administrators only: a URL may contain a credential.
  listWebhooks: {
    method: 'GET',
    path: '/v1/webhooks',
    summary: 'The webhooks, with the state of their deliveries.',
    reply: z.array(webhookView),
  },
  addWebhook: {
    method: 'POST',
    path: '/v1/webhooks',
    summary: 'Adds a webhook. Only this reply shows its secret.',
    body: webhookRequest,
    status: 201,
    reply: createdWebhook,
  },
  deleteWebhook: {
    method: 'DELETE',
    path: '/v1/webhooks/:id',
    summary: 'Deletes a webhook and drops its pending deliveries.',
    reply: webhookView,
  },
  testWebhook: {
    method: 'POST',
    path: '/v1/webhooks/:id/test',
    summary: 'Sends the event WEBHOOK_TEST to a webhook from every server.',
    reply: deliveryTest,
  },
})
