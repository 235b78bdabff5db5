/** HTTP routes of events and webhooks. */

import { setMaxListeners } from 'node:events'
import { Readable } from 'node:stream'
import {
  createdWebhook,
  eventPage,
  eventQuery,
  eventStreamQuery,
  webhookRequest,
  webhookTest,
  webhookView,
} from '@ashlar/contract'
import { z } from 'zod'
import { failures } from '../../daemon/api/failures.ts'
import { type Api, callerOf, readOnly } from '../shared/route.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { EventService } from './service.ts'
import { eventStream } from './stream.ts'
import { addWebhook, deleteWebhook, listWebhooks, testWebhook } from './webhooks/commands.ts'

const tags = ['events']

export function eventRoutes(api: Api, context: CommandContext, events: EventService): void {
  const { journal } = events
  api.get(
    '/events',
    {
      config: readOnly,
      schema: {
        tags,
        operationId: 'listEvents',
        summary: 'The latest events of the pool, or the events after a cursor.',
        querystring: eventQuery,
        response: { 200: eventPage, ...failures },
      },
    },
    request => journal.read(request.query),
  )
  api.get(
    '/events/stream',
    {
      config: readOnly,
      exposeHeadRoute: false,
      schema: {
        tags,
        operationId: 'streamEvents',
        summary: 'Events as they occur, as server-sent events.',
        querystring: eventStreamQuery,
      },
    },
    (request, reply) => {
      const { volume } = request.query
      const given = request.headers['last-event-id']?.toString() ?? request.query.cursor
      // Rejects a malformed cursor while a status can still be sent.
      const { cursor: latest } = journal.read({ cursor: given, limit: 0 })
      const stream = events.openStream()
      const { signal } = stream
      const { ended } = callerOf(request)
      // All streams of a token listen to one signal.
      setMaxListeners(0, ended)
      ended.addEventListener('abort', () => stream.abort(), { signal })
      reply.raw.once('close', () => stream.abort())
      signal.addEventListener('abort', () => reply.raw.destroy())
      if (request.socket.destroyed || ended.aborted) stream.abort()
      const { clock } = context.pool.env
      const text = eventStream(journal, clock, { cursor: given ?? latest, volume, signal })
      return reply
        .headers({ 'content-type': 'text/event-stream', 'cache-control': 'no-store' })
        .send(Readable.from(text, { objectMode: false }))
    },
  )
  webhookRoutes(api, context)
}

/** For administrators only, even the list: a URL may contain a credential. */
function webhookRoutes(api: Api, context: CommandContext): void {
  const params = z.object({ id: z.string() })
  api.get(
    '/webhooks',
    {
      schema: {
        tags,
        operationId: 'listWebhooks',
        summary: 'The webhooks, with the state of their deliveries.',
        response: { 200: z.array(webhookView) },
      },
    },
    () => listWebhooks(context),
  )
  api.post(
    '/webhooks',
    {
      schema: {
        tags,
        operationId: 'addWebhook',
        summary: 'Adds a webhook. Only this reply shows its secret.',
        body: webhookRequest,
        response: { 201: createdWebhook, ...failures },
      },
    },
    async (request, reply) => {
      const webhook = await addWebhook(context, request.body)
      return reply.code(201).send(webhook)
    },
  )
  api.delete(
    '/webhooks/:id',
    {
      schema: {
        tags,
        operationId: 'deleteWebhook',
        summary: 'Deletes a webhook and drops its pending deliveries.',
        params,
        response: { 200: webhookView, ...failures },
      },
    },
    request => deleteWebhook(context, request.params.id),
  )
  api.post(
    '/webhooks/:id/test',
    {
      schema: {
        tags,
        operationId: 'testWebhook',
        summary: 'Sends the event WEBHOOK_TEST to a webhook from every server.',
        params,
        response: { 200: webhookTest, ...failures },
      },
    },
    request => testWebhook(context, request.params.id),
  )
}
