/**
 * Commits a change of a section of the definition. Earlier releases cannot read a definition that
 * has sections, so the first one is written only when every server has announced its support.
 */

import { ManagementError } from '@ashlar/contract'
import { gfidText } from '@ashlar/core'
import { z } from 'zod'
import { type Definition, peerName } from '../model/definition/definition.ts'
import { Section } from '../model/definition/section.ts'
import type { PoolContext } from './context.ts'

/** The pool's UUID. It is assigned with the first section, and survives recoveries. */
export const POOL_ID = new Section<string | null>('id', z.string(), null)

/** Commits what `plan` makes of the section, and returns it. `plan` may run several times. */
export async function updateSection<T>(
  pool: PoolContext,
  section: Section<T>,
  plan: (value: T, definition: Definition) => T,
): Promise<T> {
  if (pool.state.definition.sections.size === 0) await pool.links.check()
  const after = await pool.store.update(definition => {
    const base = definition.sections.size === 0 ? withFirstSection(pool, definition) : definition
    return section.write(base, plan(section.read(base), base))
  })
  return section.read(after)
}

function withFirstSection({ links, env }: PoolContext, definition: Definition): Definition {
  const obstacle = links.all().find(link => !link.readsSections)
  if (obstacle === undefined) return POOL_ID.write(definition, gfidText(env.random.uuid()))
  const name = peerName(obstacle.peer)
  throw obstacle.connected
    ? new ManagementError('PEER_REFUSED', `${name} runs an earlier release. Upgrade it first.`)
    : new ManagementError(
        'PEER_UNREACHABLE',
        `${name} is down. All servers must be up for the first use of tokens, storage or the API.`,
      )
}
