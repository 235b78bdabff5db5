/**
 * Clients ask for a brick's port at GlusterFS's management port on the brick's host. When glusterd
 * listens on another port, the volfiles that it serves say where to connect instead (`remote-port`,
 * which GlusterFS's clients know too).
 */

import { parseVolfile, printVolfile } from '@ashlar/core'
import type { Brick, Volume } from '../../model/volume/volume.ts'

/** `text` with `remote-port` in every protocol/client. */
export function withRemotePorts(
  text: string,
  volume: Volume,
  portOf: (brick: Brick) => number,
): string {
  const { nodes } = parseVolfile(text)
  return printVolfile({
    nodes: nodes.map(node => {
      const brick = volume.bricks.find(({ id }) => id === node.name)
      if (node.type !== 'protocol/client' || brick === undefined) return node
      const port = String(portOf(brick))
      return { ...node, options: new Map([...node.options, ['remote-port', port]]) }
    }),
  })
}
