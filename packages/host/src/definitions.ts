/**
 * Selects the translator definitions for a volfile. An optional translator that Ashlar lacks
 * becomes a pass-through, with a warning. A volfile that needs a missing translator is rejected.
 */

import { brickXlators } from '@ashlar/brick'
import { type AnyXlatorDefinition, type Log, type Volfile } from '@ashlar/core'
import { clientXlators, isPassive, passThrough } from '@ashlar/xlators'

/** All translators, by type. */
export const xlators: ReadonlyMap<string, AnyXlatorDefinition> = new Map(
  [...brickXlators, ...clientXlators].map(definition => [definition.type, definition]),
)

/** A volfile that must not be served or mounted, with the reason. */
export class UnsupportedVolumeError extends Error {
  override name = 'UnsupportedVolumeError'
}

/** Throws UnsupportedVolumeError if a required translator is missing. */
export function definitionsFor(
  volfile: Volfile,
  log: Log,
): ReadonlyMap<string, AnyXlatorDefinition> {
  const definitions = new Map(xlators)
  const missing: string[] = []
  for (const node of volfile.nodes) {
    if (node.type === 'cluster/replicate' && node.options.has('thin-arbiter')) {
      throw new UnsupportedVolumeError(
        `volume '${node.name}' has a thin arbiter, which this release does not support; ignoring it would permit split-brain`,
      )
    }
    if (xlators.has(node.type)) continue
    if (!isPassive(node)) {
      throw new UnsupportedVolumeError(
        `volume '${node.name}' needs the translator ${node.type}, which this release does not have; its files would be read wrongly without it`,
      )
    }
    if (definitions.has(node.type)) continue
    definitions.set(node.type, passThrough(node.type))
    missing.push(node.type)
  }
  // Every default volfile has some. `volume set` warns of an option that has no effect.
  if (missing.length > 0)
    log.debug('skipping translators that have no effect in Ashlar', { types: missing.join(' ') })
  return definitions
}

/**
 * True if a brick without redundancy has another host or path in `next`. Reconnecting in place would
 * fail the fops in flight, so the client switches to a new graph while the old brick still replies.
 */
export function unreplicatedBrickMoved(current: Volfile, next: Volfile): boolean {
  if (next.nodes.some(({ type }) => /^cluster\/(replicate|disperse)$/.test(type))) return false
  const bricks = ({ nodes }: Volfile): string =>
    nodes
      .filter(({ type }) => type === 'protocol/client')
      .map(({ options }) => `${options.get('remote-host')}:${options.get('remote-subvolume')}`)
      .join('\n')
  return bricks(current) !== bricks(next)
}
