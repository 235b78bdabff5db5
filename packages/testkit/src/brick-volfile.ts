/** Volfile text for bricks inside a test's own graph: posix on a new directory, below locks. */

import { mkdirSync } from 'node:fs'

/** `posix-INDEX` on the directory, and `locks-INDEX` above it. */
export function lockedBrick(index: number, directory: string): string {
  mkdirSync(directory, { recursive: true })
  return `
volume posix-${index}
  type storage/posix
  option directory ${directory}
end-volume
volume locks-${index}
  type features/locks
  subvolumes posix-${index}
end-volume`
}

/** The same with `link-INDEX` on top, which can be cut: the graph needs `breakableLink`. */
export function linkedBrick(index: number, directory: string): string {
  return `${lockedBrick(index, directory)}
volume link-${index}
  type testing/link
  subvolumes locks-${index}
end-volume`
}
