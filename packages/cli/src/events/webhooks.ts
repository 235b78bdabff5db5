/** `webhook add`, `list`, `test` and `delete`. */

import type { WebhookView } from '@ashlar/contract'
import { type Command, type CommandInput, UsageError } from '../command.ts'
import { reporting, show, SUCCESS } from '../failure.ts'
import { cliOutput, element, type XmlElement } from '../xml.ts'

export const webhookAdd: Command = input => {
  const [url, ...events] = input.words
  if (url === undefined) throw new UsageError('')
  return reporting(input, failed('add'), async () => {
    const webhook = await input.api.call('addWebhook', { body: { url, events } })
    const { id, secret } = webhook
    const lines = [`webhook add: success: ${id}`, 'Its secret is not shown again:', secret]
    return show(input, {
      json: { webhook },
      xml: () => cliOutput(SUCCESS, [webhookElement(webhook), element('secret', secret)]),
      text: () => input.terminal.out(lines.join('\n')),
    })
  })
}

export const webhookList: Command = async input => {
  if (input.words.length > 0) throw new UsageError('')
  const webhooks = await input.api.call('listWebhooks')
  return show(input, {
    json: { webhooks },
    xml: () => cliOutput(SUCCESS, [element('webhooks', webhooks.map(webhookElement))]),
    text: () => input.terminal.out(webhooks.map(webhookText).join('\n\n') || 'No webhooks present'),
  })
}

export const webhookTest: Command = input => {
  const id = idOf(input)
  return reporting(input, failed('test'), async () => {
    const { servers } = await input.api.call('testWebhook', { id })
    const passed = servers.every(({ failure }) => failure === null)
    const result = passed ? SUCCESS : { ret: -1, errno: 0, message: 'A delivery has failed.' }
    const lines = servers.map(({ server, failure }) => `${server}: ${failure ?? 'delivered'}`)
    const elements = servers.map(({ server, failure }) =>
      element('server', [element('hostname', server), element('failure', failure ?? '')]),
    )
    show(input, {
      json: { servers },
      xml: () => cliOutput(result, [element('servers', elements)]),
      text: () => input.terminal.out(lines.join('\n')),
    })
    return passed ? 0 : 1
  })
}

export const webhookDelete: Command = input => {
  const id = idOf(input)
  return reporting(input, failed('delete'), async () => {
    const webhook = await input.api.call('deleteWebhook', { id })
    return show(input, {
      json: { webhook },
      xml: () => cliOutput(SUCCESS, [webhookElement(webhook)]),
      text: () => input.terminal.out('webhook delete: success'),
    })
  })
}

function idOf({ words: [id, ...rest] }: CommandInput): string {
  if (id === undefined || rest.length > 0) throw new UsageError('')
  return id
}

function failed(verb: string): { text: (message: string) => string } {
  return { text: message => `webhook ${verb}: failed: ${message}` }
}

function webhookText({ id, url, events, deliveries }: WebhookView): string {
  return [
    `ID: ${id}`,
    `URL: ${url}`,
    `Events: ${events.join(' ') || 'all'}`,
    ...deliveries.map(
      ({ server, delivered, pending, dropped, failure }) =>
        `From ${server}: ${delivered} delivered, ${pending} pending, ${dropped} dropped` +
        (failure === null ? '' : ` (${failure})`),
    ),
  ].join('\n')
}

function webhookElement({ id, url, events, deliveries }: WebhookView): XmlElement {
  return element('webhook', [
    element('id', id),
    element('url', url),
    ...events.map(event => element('event', event)),
    ...deliveries.map(delivery =>
      element(
        'delivery',
        Object.entries(delivery).map(([key, value]) => element(key, value ?? '')),
      ),
    ),
  ])
}
