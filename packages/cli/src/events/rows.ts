/** The commands of events and webhooks. GlusterFS has them in `gluster-eventsapi`. */

import type { GrammarRow } from '../grammar.ts'
import { eventList } from './list.ts'
import { webhookAdd, webhookDelete, webhookList, webhookTest } from './webhooks.ts'

export const EVENT_ROWS: readonly GrammarRow[] = [
  {
    words: 'event list',
    pattern: 'event list [volume <VOLNAME>] [count <COUNT>] [cursor <CURSOR>]',
    help: 'show the latest events of the pool, or those after a cursor',
    helpClass: 'global',
    run: eventList,
  },
  {
    words: 'webhook add',
    pattern: 'webhook add <URL> [<EVENT>...]',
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
