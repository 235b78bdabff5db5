/**
 * The heal generation fences off self-heal daemons whose volfile predates a change of bricks. A new
 * brick inherits the changelog key of the one that it replaces. A daemon that still heals the old
 * brick would clear the blame of the new one, which would then be served empty.
 */

import { defineOptions, type Dict } from '@ashlar/core'

/** The volfile option, and the key in SETVOLUME. */
export const HEAL_GENERATION = 'heal-generation'
export const OUTDATED_HEALER = "the self-heal daemon's volfile is older than the volume's bricks"

export const healGenerationOptions = defineOptions({
  [HEAL_GENERATION]: {
    kind: 'int',
    default: '0',
    min: 0,
    doc: 'A brick rejects a self-heal daemon whose number is lower than its own.',
  },
})

/** From a SETVOLUME request; undefined for a client that takes no part in the fencing. */
export function healGenerationOf(request: Dict): number | undefined {
  const text = request.getString(HEAL_GENERATION)
  return text === undefined ? undefined : Number(text)
}

/** A value that is not a number counts as outdated. */
export function isOutdatedHealer(announced: number | undefined, required: number): boolean {
  return announced !== undefined && !(announced >= required)
}
