/** `webhook add`, `list`, `test` and `delete`. */

import type { EventSeverity, WebhookView } from '@ashlar/contract'
import { type Command, UsageError } from '../command.ts'
import { reporting, show, SUCCESS } from '../failure.ts'
import { keywords } from '../management/words.ts'
import { cliOutput, element, type XmlElement } from '../xml.ts'
import { idOf, reportDeliveryTest } from './deliveries.ts'

export const webhookAdd: Command = input => {
  const [url, ...events] = input.words
  if (url === undefined) throw new UsageError('')
  const at = events.indexOf('severity')
  const given = keywords(at < 0 ? [] : events.splice(at, 2), { valued: ['severity'] })
  // glusterd checks the value.
  const severity = given.get('severity') as EventSeverity | undefined
  return reporting(input, failed('add'), async () => {
    const webhook = await input.api.call('addWebhook', { body: { url, events, severity } })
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

export const webhookTest: Command = input =>
  reportDeliveryTest(input, 'webhook test', input.api.call('testWebhook', { id: idOf(input) }))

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

function failed(verb: string): { text: (message: string) => string } {
  return { text: message => `webhook ${verb}: failed: ${message}` }
}

function webhookText({ id, url, events, severity, deliveries }: WebhookView): string {
  return [
    `ID: ${id}`,
    `URL: ${url}`,
    `Events: ${events.join(' ') || 'all'}`,
    ...(severity === undefined ? [] : [`Least severity: ${severity}`]),
    ...deliveries.map(
      ({ server, delivered, pending, dropped, failure }) =>
        `From ${server}: ${delivered} delivered, ${pending} pending, ${dropped} dropped` +
        (failure === null ? '' : ` (${failure})`),
    ),
  ].join('\n')
}

function webhookElement({ id, url, events, severity, deliveries }: WebhookView): XmlElement {
  return element('webhook', [
    element('id', id),
    element('url', url),
    ...events.map(event => element('event', event)),
    severity && element('severity', severity),
    ...deliveries.map(delivery =>
      element(
        'delivery',
        Object.entries(delivery).map(([key, value]) =>
          element(key, typeof value === 'boolean' ? Number(value) : (value ?? '')),
        ),
      ),
    ),
  ])
}
