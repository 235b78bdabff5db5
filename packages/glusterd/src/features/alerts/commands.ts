/** The commands that add, list, test and delete the destinations of alerts. */

import { X509Certificate } from 'node:crypto'
import {
  type AlertDestination,
  type AlertSettings,
  type DeliveryTest,
  type MailSettings,
  ManagementError,
} from '@ashlar/contract'
import { withTombstones } from '../../model/definition/tombstones.ts'
import { PROMPT_MS_MAX } from '../../pool/peer-link.ts'
import { updateSection } from '../../pool/sections.ts'
import { isoTime } from '../access/iso-time.ts'
import { normalizedUrl } from '../events/webhooks/commands.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { DESTINATIONS, findDestination, withoutDestinations } from './destination.ts'
import type { Dispatcher } from './dispatcher.ts'
import { MAIL_MS_MAX } from './mail.ts'
import { TEST_DESTINATION } from './procedures.ts'

const DESTINATIONS_MAX = 16

export function addDestination(
  context: CommandContext,
  dispatcher: Dispatcher,
  given: AlertSettings,
): Promise<AlertDestination> {
  const { clock, random } = context.pool.env
  if (given.kind === 'mail') checkMail(given)
  const settings = given.kind === 'slack' ? { ...given, url: normalizedUrl(given.url) } : given
  const destination = { id: random.bytes(6).toString('hex'), created: isoTime(clock), settings }
  return context.change(async () => {
    await updateSection(context.pool, DESTINATIONS, all => {
      const twin = all.find(each => JSON.stringify(each.settings) === JSON.stringify(settings))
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
  findDestination(context.pool.state.definition, id)
  const timeoutMs = MAIL_MS_MAX + PROMPT_MS_MAX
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
  return { servers }
}

function checkMail({ user, password, security, authority }: MailSettings): void {
  if ((user === undefined) !== (password === undefined))
    throw invalid('A login needs both a user and a password.')
  if (password !== undefined && security === 'none')
    throw invalid('A password is never sent in cleartext. Choose the security starttls or tls.')
  if (authority !== undefined && !isCertificate(authority))
    throw invalid('The authority must be a certificate in PEM form, without a private key.')
}

function isCertificate(pem: string): boolean {
  try {
    return new X509Certificate(pem).raw.length > 0 && !pem.includes('PRIVATE KEY')
  } catch {
    return false
  }
}

function invalid(message: string): ManagementError {
  return new ManagementError('REQUEST_INVALID', message)
}

function refused(message: string): ManagementError {
  return new ManagementError('ALERT_DESTINATION_REFUSED', message)
}
