/** Webhook: a receiver of events, as the pool's definition stores it. */

import { eventSeverity, type PoolEvent } from '@ashlar/contract'
import * as z from 'zod'
import type { Definition } from '../../../model/definition/definition.ts'
import { Section } from '../../../model/definition/section.ts'

const webhook = z.object({
  id: z.string(),
  url: z.string(),
  /** In the clear, because every server signs with it. */
  secret: z.string(),
  /** Empty: all events. */
  events: z.array(z.string()),
  /** The least severity. Absent: all events. */
  severity: eventSeverity.optional(),
  created: z.string(),
})
export type Webhook = z.infer<typeof webhook>

export const WEBHOOKS = new Section<Webhook[]>('webhooks', z.array(webhook), [])

export function receives({ events, severity = 'info' }: Webhook, event: PoolEvent): boolean {
  const ranks: readonly unknown[] = eventSeverity.options
  // A receiver that has got a problem also gets its end.
  const actual = event.event === 'PROBLEM_CLEARED' ? event.message['severity'] : event.severity
  return (
    (events.length === 0 || events.includes(event.event)) &&
    ranks.indexOf(actual) >= ranks.indexOf(severity)
  )
}

export function withoutWebhooks(definition: Definition, ids: readonly string[]): Definition {
  const all = WEBHOOKS.read(definition)
  const rest = all.filter(({ id }) => !ids.includes(id))
  return rest.length === all.length ? definition : WEBHOOKS.write(definition, rest)
}
