/** The commands that add, list, test and delete the destinations of alerts. */

import { isDeepStrictEqual } from 'node:util'
import {
  type AlertDestination,
  type AlertSettings,
  type DeliveryTest,
  ManagementError,
} from '@ashlar/contract'
import { withTombstones } from '../../model/definition/tombstones.ts'
import { PROMPT_MS_MAX } from '../../pool/peer-link.ts'
import { updateSection } from '../../pool/sections.ts'
import { isoTime } from '../access/iso-time.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { testNotice } from './chats.ts'
import { DESTINATIONS, findDestination, withoutDestinations } from './destination.ts'
import type { Dispatcher } from './dispatcher.ts'
import { TEST_MS_MAX } from './mail.ts'
import { checkedChat, checkedMail } from './new-settings.ts'
import { TEST_DESTINATION } from './procedures.ts'

const DESTINATIONS_MAX = 16

export function addDestination(
  context: CommandContext,
  dispatcher: Dispatcher,
  given: AlertSettings,
): Promise<AlertDestination> {
  const { clock, random } = context.pool.env
  const settings = given.kind === 'mail' ? checkedMail(given) : checkedChat(given)
  const destination = { id: random.bytes(6).toString('hex'), created: isoTime(clock), settings }
  return context.change(async () => {
    await updateSection(context.pool, DESTINATIONS, all => {
      // Release 0.4.0 has stored the settings without completing them.
      const twin = all.find(each =>
        [settings, given].some(one => isSameReceiver(each.settings, one)),
      )
      if (twin !== undefined) throw refused(`Destination ${twin.id} has these settings already.`)
      if (all.length < DESTINATIONS_MAX) return [...all, destination]
      throw refused(`A pool has at most ${DESTINATIONS_MAX} destinations of alerts.`)
    })
    await context.apply()
    return dispatcher.view(destination)
  })
}

export function deleteDestination(
  context: CommandContext,
  dispatcher: Dispatcher,
  id: string,
): Promise<AlertDestination> {
  return context.change(async () => {
    const view = dispatcher.view(findDestination(context.pool.state.definition, id))
    await context.pool.store.update(definition =>
      withTombstones(withoutDestinations(definition, [id]), [id]),
    )
    await context.apply()
    return view
  })
}

export async function listDestinations(dispatcher: Dispatcher): Promise<AlertDestination[]> {
  if (dispatcher.destinations.length > 0) await dispatcher.exchange()
  return dispatcher.destinations.map(each => dispatcher.view(each))
}

/** Any server may have to send an alert, so each is tested. One that is down says nothing about the destination. */
export async function testDestination(
  context: CommandContext,
  dispatcher: Dispatcher,
  id: string,
): Promise<DeliveryTest> {
  const { settings } = findDestination(context.pool.state.definition, id)
  const timeoutMs = TEST_MS_MAX + PROMPT_MS_MAX
  const outcomes = await context.callAll(
    context.servers(),
    TEST_DESTINATION,
    () => ({ id }),
    timeoutMs,
  )
  const servers = outcomes.map(({ server, reply, error }) => ({
    server: context.pool.publicNameOf(server),
    failure: error === undefined ? reply.failure : error.message,
  }))
  const failed = servers.find(({ failure }, n) => failure !== null && outcomes[n]?.reply)
  await dispatcher.exchange()
  dispatcher.ledger.recordAttempt(id, failed ? `${failed.server}: ${failed.failure}` : null)
  await dispatcher.exchange()
  const notice = settings.kind === 'mail' ? undefined : testNotice(settings)
  return { servers, ...(notice !== undefined && { notice }) }
}

function isSameReceiver(one: AlertSettings, other: AlertSettings): boolean {
  return isDeepStrictEqual({ ...one, name: undefined }, { ...other, name: undefined })
}

function refused(message: string): ManagementError {
  return new ManagementError('ALERT_DESTINATION_REFUSED', message)
}
