/** The sessions of `glusterfind` in the definition. */

import { findSessionView } from '@ashlar/contract'
import * as z from 'zod'
import { brickName, type Volume } from '../volume/volume.ts'
import type { Definition } from './definition.ts'
import { Section } from './section.ts'

const sessionRecord = findSessionView.omit({ volume: true }).extend({
  /** `HOST:/PATH` of the bricks of the latest remove-brick, until the next `pre`. */
  removed: z.array(z.string()).optional(),
})
export type FindRecord = z.infer<typeof sessionRecord>

/** By volume id. The key outlives the volume's last session, so that its bricks are told. */
export const FIND_SESSIONS = new Section(
  'find-sessions',
  z.record(z.string(), z.array(sessionRecord)),
  {},
)

/**
 * Makes the next list of each session fail, because the bricks that `next` lacks take their journals
 * with them. They are listed by name: a later brick can get the same id.
 */
export function withRemovedJournals(
  definition: Definition,
  volume: Volume,
  next: Volume,
): Definition {
  const all = FIND_SESSIONS.read(definition)
  const names = volume.bricks
    .filter(({ id }) => !next.bricks.some(brick => brick.id === id))
    .map(brickName)
  const sessions = all[volume.id]?.map(session => ({
    ...session,
    bricks: [...new Set([...session.bricks, ...names])],
    removed: names,
  }))
  return sessions === undefined
    ? definition
    : FIND_SESSIONS.write(definition, { ...all, [volume.id]: sessions })
}
