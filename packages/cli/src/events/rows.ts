/** The commands of alerts, events and webhooks. GlusterFS has the last two in `gluster-eventsapi`. */

import type { GrammarRow } from '../grammar.ts'
import { alertAdd, alertDelete, alertList, alertTest } from './alerts.ts'
import { eventList } from './list.ts'
import { webhookAdd, webhookDelete, webhookList, webhookTest } from './webhooks.ts'

export const EVENT_ROWS: readonly GrammarRow[] = [
  {
    words: 'alert add',
    pattern:
      'alert add {mail <ADDRESS>[,<ADDRESS>...] server <HOST>[:<PORT>] [security {starttls|tls|none}] ' +
      '[user <NAME> password-file <FILE>] [from <ADDRESS>] [helo <NAME>] | ' +
      '{slack|mattermost|discord|teams|ntfy} <URL>} [ca-file <FILE>] [severity {warning|critical}] ' +
      '[name <NAME>]',
    help: 'report each problem of health, and its end, by mail or to a chat',
    helpClass: 'global',
    run: alertAdd,
  },
  {
    words: 'alert list',
    pattern: 'alert list',
    help: 'show the destinations of alerts, and whether they work',
    helpClass: 'global',
    run: alertList,
  },
  {
    words: 'alert test',
    pattern: 'alert test <ID>',
    help: 'send a test message from every server',
    helpClass: 'global',
    run: alertTest,
  },
  {
    words: 'alert delete',
    pattern: 'alert delete <ID>',
    help: 'stop sending alerts to a destination',
    helpClass: 'global',
    run: alertDelete,
  },
  {
    words: 'event list',
    pattern: 'event list [volume <VOLNAME>] [count <COUNT>] [cursor <CURSOR>]',
    help: 'show the latest events of the pool, or those after a cursor',
    helpClass: 'global',
    run: eventList,
  },
  {
    words: 'webhook add',
    pattern: 'webhook add <URL> [<EVENT>...] [severity {info|warning|critical}]',
    help: 'send events to a URL, and print the secret of their signatures',
    helpClass: 'global',
    run: webhookAdd,
  },
  {
    words: 'webhook list',
    pattern: 'webhook list',
    help: 'show the webhooks and their deliveries',
    helpClass: 'global',
    run: webhookList,
  },
  {
    words: 'webhook test',
    pattern: 'webhook test <ID>',
    help: 'send a test event from every server',
    helpClass: 'global',
    run: webhookTest,
  },
  {
    words: 'webhook delete',
    pattern: 'webhook delete <ID>',
    help: 'stop sending events to a webhook',
    helpClass: 'global',
    run: webhookDelete,
  },
]
