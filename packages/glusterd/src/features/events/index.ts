/** Events and webhooks. */

import { setMaxListeners } from 'node:events'
import { Readable } from 'node:stream'
import type { OperationInput, PoolEvent } from '@ashlar/contract'
import type { Clock } from '@ashlar/core'
import type { FastifyReply } from 'fastify'
import { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { callerOf, type Exchange } from '../shared/http.ts'
import { EventService } from './service.ts'
import { eventStream } from './stream.ts'
import { addWebhook, deleteWebhook, listWebhooks, testWebhook } from './webhooks/commands.ts'
import { withoutWebhooks } from './webhooks/webhook.ts'

export function eventsFeature(
  context: CommandContext,
  events: EventService,
  onAlarm?: (event: PoolEvent) => void,
): Feature {
  events.journal.on('recorded', event => {
    if (event.severity === 'info') return
    context.pool.env.log.warning('event', { name: event.event, summary: event.summary })
    onAlarm?.(event)
  })
  context.pool.revocations.revokers.push(withoutWebhooks)
  return {
    routes: {
      listEvents: ({ query }) => events.journal.read(query),
      streamEvents: ({ query }, exchange) =>
        streamEvents(events, context.pool.env.clock, query, exchange),
      listWebhooks: () => listWebhooks(context),
      addWebhook: ({ body }) => addWebhook(context, body),
      deleteWebhook: ({ id }) => deleteWebhook(context, id),
      testWebhook: ({ id }) => testWebhook(context, id),
    },
    procedures: events.handlers,
    start: () => events.start(),
    stop: () => events.stop(),
  }
}

function streamEvents(
  events: EventService,
  clock: Clock,
  { volume, cursor }: OperationInput<'streamEvents'>['query'],
  { request, reply }: Exchange,
): FastifyReply {
  const { journal } = events
  const given = request.headers['last-event-id']?.toString() ?? cursor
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
  const text = eventStream(journal, clock, { cursor: given ?? latest, volume, signal })
  return reply
    .headers({ 'content-type': 'text/event-stream', 'cache-control': 'no-store' })
    .send(Readable.from(text, { objectMode: false }))
}
