/** Commits a change of a section of the definition. */

import { gfidText } from '@ashlar/core'
import * as z from 'zod'
import type { Definition } from '../model/definition/definition.ts'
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
  const after = await pool.store.update(definition => {
    const first = definition.sections.size === 0
    const base = first ? POOL_ID.write(definition, gfidText(pool.env.random.uuid())) : definition
    return section.write(base, plan(section.read(base), base))
  })
  return section.read(after)
}
