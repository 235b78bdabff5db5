/** The options by which a brick of a pair reaches the other one. GlusterFS's bricks ignore them. */

import { PARTNER_OPTION_PREFIX } from '@ashlar/formats'
import { partnerOf } from '../volume/topology.ts'
import type { Brick, Volume } from '../volume/volume.ts'
import { addClients } from './client.ts'
import { GraphDraft, type NodeDraft } from './draft.ts'

export function setPartner(index: NodeDraft, volume: Volume, brick: Brick): void {
  const partner = partnerOf(volume, brick)
  if (partner === undefined) return
  const graph = new GraphDraft()
  addClients(graph, { ...volume, bricks: [partner] }, 'trusted')
  graph.applyTable(volume.options)
  index.set('pair', `${brick.id},${partner.id}`)
  for (const [option, value] of (graph.nodes[0] as NodeDraft).served)
    index.set(PARTNER_OPTION_PREFIX + option, value)
}
