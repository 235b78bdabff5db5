/** Webhook: a receiver of events, as the pool's definition stores it. */

import * as z from 'zod'
import { Section } from '../../../model/definition/section.ts'

const webhook = z.object({
  id: z.string(),
  url: z.string(),
  /** In the clear, because every server signs with it. */
  secret: z.string(),
  /** Empty: all events. */
  events: z.array(z.string()),
  created: z.string(),
})
export type Webhook = z.infer<typeof webhook>

export const WEBHOOKS = new Section<Webhook[]>('webhooks', z.array(webhook), [])
