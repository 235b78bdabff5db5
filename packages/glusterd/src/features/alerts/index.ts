/** Alerts: the events of health's problems, and their delivery by mail, to chats and to scripts (docs/alerts.md). */

import { join } from 'node:path'
import { brickName } from '../../model/volume/volume.ts'
import { handle } from '../../pool/transport/procedure.ts'
import type { Hooks } from '../../system/hooks.ts'
import type { Journal } from '../events/journal.ts'
import { brickId } from '../inventory/brick-id.ts'
import type { Inventory } from '../inventory/inventory.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { Alerter } from './alerter.ts'
import { addDestination, deleteDestination, listDestinations, testDestination } from './commands.ts'
import { findDestination, withoutDestinations } from './destination.ts'
import { Dispatcher } from './dispatcher.ts'
import { testMessage } from './message.ts'
import { ProblemHooks } from './problem-hooks.ts'
import { EXCHANGE_LEDGER, TEST_DESTINATION } from './procedures.ts'
import { send } from './send.ts'

export function alertsFeature(
  context: CommandContext,
  inventory: Inventory,
  journal: Journal,
  hooks: Hooks,
): Feature {
  const { pool } = context
  const alerter = new Alerter(pool, inventory, journal)
  const dispatcher = new Dispatcher(context, journal)
  const scripts = new ProblemHooks({
    env: pool.env,
    journal,
    hooks,
    file: join(pool.settings.workDirectory, 'events', 'hooks.json'),
    state: pool.state,
    hasMajority: () => dispatcher.hasMajority(),
    subjectOf({ volume: name = '', message: { uuid, brick_id: id } }) {
      const volume = pool.state.volume(name)
      const brick = volume?.bricks.find(each => brickId(volume, each) === id)
      return { server: uuid && pool.publicNameOf(uuid), brick: brick && brickName(brick) }
    },
  })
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
        const { serverName } = dispatcher
        const message = testMessage(messageId, serverName)
        const failure = await send(env.clock, settings, message, { serverName, isTest: true })
        return { failure: failure?.reason ?? null }
      }),
    ],
    problems: () => dispatcher.problems(),
    start() {
      alerter.start()
      dispatcher.start()
      scripts.start()
    },
    stop: async () => void (await Promise.all([alerter.stop(), dispatcher.stop(), scripts.stop()])),
  }
}
