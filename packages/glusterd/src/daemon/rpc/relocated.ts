/**
 * Clients ask for a brick's port at GlusterFS's management port on the brick's host. When glusterd
 * listens on another port, the volfiles that it serves say where to connect instead (`remote-port`,
 * which GlusterFS's clients know too).
 */

import { isSnapdClient, parseVolfile, printVolfile } from '@ashlar/core'
import { PARTNER_OPTION_PREFIX } from '@ashlar/formats'
import type { Brick, Volume } from '../../model/volume/volume.ts'

/** `text` with `remote-port` in every protocol/client. The snapshot daemon's has no brick. */
export function withRemotePorts(
  text: string,
  volume: Volume,
  portOf: (brick: Brick | undefined) => number,
): string {
  const { nodes } = parseVolfile(text)
  return printVolfile({
    nodes: nodes.map(node => {
      const brick = volume.bricks.find(({ id }) => id === node.name)
      if (brick === undefined ? !isSnapdClient(node) : node.type !== 'protocol/client') return node
      const port = String(portOf(brick))
      return { ...node, options: new Map([...node.options, ['remote-port', port]]) }
    }),
  })
}

/** A brick's volfile, with the port of the glusterd that names the port of its partner. */
export function withPartnerPort(text: string, port: number): string {
  const option = [`${PARTNER_OPTION_PREFIX}remote-port`, String(port)] as const
  const { nodes } = parseVolfile(text)
  if (!nodes.some(({ options }) => options.has('pair'))) return text
  return printVolfile({
    nodes: nodes.map(node =>
      node.options.has('pair') ? { ...node, options: new Map([...node.options, option]) } : node,
    ),
  })
}
