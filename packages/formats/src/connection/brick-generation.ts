/**
 * The brick generation fences off clients whose volfile predates a change of bricks. Such a client
 * writes to the replaced brick, so its writes miss the new one and no changelog records that.
 */

import { defineOptions } from '@ashlar/core'

export const BRICK_GENERATION = 'brick-generation'
/**
 * The key in SETVOLUME. It is not the option's name, because clients that cannot announce a change
 * also send all their options.
 */
export const ANNOUNCED_GENERATION = 'ashlar-brick-generation'
export const OUTDATED_CLIENT = "the client's volfile is older than the volume's bricks"

export const brickGenerationOptions = defineOptions({
  [BRICK_GENERATION]: {
    kind: 'int',
    default: '0',
    min: 0,
    doc: 'A brick rejects an Ashlar client whose number is lower than its own.',
  },
})
