/** The ids of the latest revocations, by which a server finds those that a recovery has lost. */

import { createHash } from 'node:crypto'
import * as z from 'zod'
import type { Definition } from './definition.ts'
import { Section } from './section.ts'

/** Oldest first. */
export const TOMBSTONES = new Section('revoked', z.array(z.string()), [])
export const TOMBSTONES_MAX = 1024

export function withTombstones(definition: Definition, ids: readonly string[]): Definition {
  const earlier = TOMBSTONES.read(definition).filter(id => !ids.includes(id))
  return TOMBSTONES.write(definition, [...earlier, ...ids].slice(-TOMBSTONES_MAX))
}

export function authorityId({ cert }: { readonly cert: string }): string {
  return createHash('sha256').update(cert).digest('hex')
}
