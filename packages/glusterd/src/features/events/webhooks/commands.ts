/** The commands that add, list, test and delete webhooks. */

import {
  type CreatedWebhook,
  type DeliveryTest,
  ManagementError,
  type WebhookRequest,
  type WebhookView,
} from '@ashlar/contract'
import type { Definition } from '../../../model/definition/definition.ts'
import { withTombstones } from '../../../model/definition/tombstones.ts'
import { PROMPT_MS_MAX } from '../../../pool/peer-link.ts'
import { updateSection } from '../../../pool/sections.ts'
import type { CommandContext } from '../../shared/command-context.ts'
import { maskTypedUrls } from '../../shared/secrets.ts'
import { EVENT_NAMES } from '../catalog.ts'
import { TEST_WEBHOOK, WEBHOOK_DELIVERIES } from '../procedures.ts'
import { POST_MS_MAX } from './post.ts'
import { type Webhook, WEBHOOKS, withoutWebhooks } from './webhook.ts'

const WEBHOOKS_MAX = 16

export function addWebhook(
  context: CommandContext,
  { url, secret, events = [], severity = 'info' }: WebhookRequest,
): Promise<CreatedWebhook> {
  const { clock, random } = context.pool.env
  const unknown = events.find(name => !EVENT_NAMES.includes(name))
  if (unknown !== undefined) {
    throw invalid(`There is no event ${unknown}. The events are ${EVENT_NAMES.join(', ')}.`)
  }
  const webhook: Webhook = {
    id: random.bytes(6).toString('hex'),
    url: normalizedUrl(url),
    secret: secret ?? random.bytes(32).toString('base64url'),
    events,
    ...(severity !== 'info' && { severity }),
    created: new Date(clock.wall().sec * 1000).toISOString(),
  }
  return context.change(async () => {
    await updateSection(context.pool, WEBHOOKS, webhooks => {
      const twin = webhooks.find(each => each.url === webhook.url)
      if (twin !== undefined) {
        throw new ManagementError('WEBHOOK_REFUSED', `Webhook ${twin.id} has this URL already.`)
      }
      if (webhooks.length < WEBHOOKS_MAX) return [...webhooks, webhook]
      throw new ManagementError('WEBHOOK_REFUSED', `A pool has at most ${WEBHOOKS_MAX} webhooks.`)
    })
    await context.apply()
    return { ...webhook, deliveries: [] }
  })
}

export function deleteWebhook(context: CommandContext, id: string): Promise<WebhookView> {
  return context.change(async () => {
    const webhook = findWebhook(context.pool.state.definition, id)
    await context.pool.store.update(definition =>
      withTombstones(withoutWebhooks(definition, [id]), [id]),
    )
    await context.apply()
    return view(webhook, [])
  })
}

export async function listWebhooks(context: CommandContext): Promise<WebhookView[]> {
  const { pool } = context
  const servers = context.servers()
  const outcomes = await context.callAll(servers, WEBHOOK_DELIVERIES, () => ({}), PROMPT_MS_MAX)
  return WEBHOOKS.read(pool.revocations.enforced).map(webhook =>
    view(
      webhook,
      outcomes.flatMap(({ server, reply }) => {
        const delivery = reply?.[webhook.id]
        return delivery === undefined ? [] : [{ server: pool.nameOf(server), ...delivery }]
      }),
    ),
  )
}

/** Every server sends its own events, so every server must reach the receiver. */
export async function testWebhook(context: CommandContext, id: string): Promise<DeliveryTest> {
  findWebhook(context.pool.state.definition, id)
  const timeoutMs = POST_MS_MAX + PROMPT_MS_MAX
  const outcomes = await context.callAll(context.servers(), TEST_WEBHOOK, () => ({ id }), timeoutMs)
  return {
    servers: outcomes.map(({ server, reply, error }) => ({
      server: context.pool.nameOf(server),
      failure: error === undefined ? reply.failure : error.message,
    })),
  }
}

/** Throws WEBHOOK_NOT_FOUND. */
export function findWebhook(definition: Definition, id: string): Webhook {
  const webhook = WEBHOOKS.read(definition).find(each => each.id === id)
  if (webhook !== undefined) return webhook
  throw new ManagementError(
    'WEBHOOK_NOT_FOUND',
    `Webhook ${maskTypedUrls(id)} does not exist. 'gluster webhook list' shows the ids.`,
  )
}

function view(webhook: Webhook, deliveries: WebhookView['deliveries']): WebhookView {
  const { id, url, events, severity, created } = webhook
  return { id, url, events, severity, created, deliveries }
}

/** Throws REQUEST_INVALID. `instead`: the advice for a URL with a login. */
export function normalizedUrl(text: string, instead = 'Verify the signature instead.'): string {
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url?.protocol !== 'http:' && url?.protocol !== 'https:') {
    throw invalid("A webhook's URL must begin with http:// or https://.")
  }
  if (url.username !== '' || url.password !== '') {
    throw invalid(`A webhook's URL cannot have a user or password. ${instead}`)
  }
  return url.href
}

function invalid(message: string): ManagementError {
  return new ManagementError('REQUEST_INVALID', message)
}
