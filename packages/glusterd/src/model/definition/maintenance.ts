/** The servers in maintenance. They run no brick, and being down is no failure. */

import * as z from 'zod'
import type { Definition } from './definition.ts'
import { Section } from './section.ts'

/** Their UUIDs. */
export const MAINTENANCE = new Section('maintenance', z.array(z.string()), [])

export function inMaintenance(definition: Definition, server: string): boolean {
  return MAINTENANCE.read(definition).includes(server)
}
