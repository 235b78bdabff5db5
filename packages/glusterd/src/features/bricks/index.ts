/** Changes of a volume's bricks. */

import { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { BrickChanges } from './changes.ts'
import { exclusionHandler } from './exclusion.ts'
import { removeBricks } from './remove.ts'

export function bricksFeature(context: CommandContext): Feature {
  const changes = new BrickChanges(context)
  return {
    routes: {
      addBricks: ({ name, body }) => changes.add(name, body),
      removeBricks: ({ name, body }) => removeBricks(context, name, body),
      replaceBrick: ({ name, body }) => changes.replace(name, body),
      resetBrick: ({ name, body }) => changes.reset(name, body),
    },
    procedures: [exclusionHandler(context)],
  }
}
