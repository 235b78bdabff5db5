/** Destination: a receiver of alerts, as the pool's definition stores it. */

import { alertSettings, ManagementError } from '@ashlar/contract'
import * as z from 'zod'
import type { Definition } from '../../model/definition/definition.ts'
import { Section } from '../../model/definition/section.ts'
import { maskTypedUrls } from '../shared/secrets.ts'

const destination = z.object({
  id: z.string(),
  created: z.string(),
  /** With the password in the clear, because any server may have to log in. */
  settings: alertSettings,
})
export type Destination = z.infer<typeof destination>

export const DESTINATIONS = new Section<Destination[]>(
  'alert-destinations',
  z.array(destination),
  [],
)

/** Throws ALERT_DESTINATION_NOT_FOUND. */
export function findDestination(definition: Definition, id: string): Destination {
  const found = DESTINATIONS.read(definition).find(each => each.id === id)
  if (found !== undefined) return found
  throw new ManagementError(
    'ALERT_DESTINATION_NOT_FOUND',
    `Destination ${maskTypedUrls(id)} does not exist. 'gluster alert list' shows the ids.`,
  )
}

export function withoutDestinations(definition: Definition, ids: readonly string[]): Definition {
  const all = DESTINATIONS.read(definition)
  const rest = all.filter(({ id }) => !ids.includes(id))
  return rest.length === all.length ? definition : DESTINATIONS.write(definition, rest)
}
