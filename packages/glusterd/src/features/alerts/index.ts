/** Alerts: the events of health's problems, and their delivery by mail and to chats (docs/alerts.md). */

import { handle } from '../../pool/transport/procedure.ts'
import type { Journal } from '../events/journal.ts'
import type { Inventory } from '../inventory/inventory.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { Alerter } from './alerter.ts'
import { addDestination, deleteDestination, listDestinations, testDestination } from './commands.ts'
import { findDestination, withoutDestinations } from './destination.ts'
import { Dispatcher } from './dispatcher.ts'
import { testMessage } from './message.ts'
import { EXCHANGE_LEDGER, TEST_DESTINATION } from './procedures.ts'
import { send } from './send.ts'

export function alertsFeature(
  context: CommandContext,
  inventory: Inventory,
  journal: Journal,
): Feature {
  const { pool } = context
  const alerter = new Alerter(pool, inventory, journal)
  const dispatcher = new Dispatcher(context, journal)
  pool.revocations.revokers.push(withoutDestinations)
  return {
    routes: {
      listAlertDestinations: () => listDestinations(dispatcher),
      addAlertDestination: ({ body }) => addDestination(context, dispatcher, body),
      deleteAlertDestination: ({ id }) => deleteDestination(context, dispatcher, id),
      testAlertDestination: ({ id }) => testDestination(context, dispatcher, id),
    },
    procedures: [
      handle(EXCHANGE_LEDGER, records => {
        dispatcher.ledger.merge(records)
        return dispatcher.ledger.records
      }),
      handle(TEST_DESTINATION, async ({ id }) => {
        const { env, state } = pool
        const { settings } = findDestination(state.definition, id)
        const messageId = `test-${env.random.bytes(8).toString('hex')}`
        const message = testMessage(messageId, pool.publicNameOf(state.serverId))
        return { failure: (await send(env.clock, settings, message))?.reason ?? null }
      }),
    ],
    problems: () => dispatcher.problems(),
    start() {
      alerter.start()
      dispatcher.start()
    },
    stop: async () => void (await Promise.all([alerter.stop(), dispatcher.stop()])),
  }
}
