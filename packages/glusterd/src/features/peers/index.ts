/** The servers of the pool, its status and its recovery. */

import { peerViews, poolView } from '../../pool/status.ts'
import { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { PeerCommands } from './commands.ts'

export function peersFeature(context: CommandContext): Feature {
  const commands = new PeerCommands(context)
  return {
    routes: {
      listPeers: () => peerViews(context.pool),
      probePeer: ({ body }) => commands.probe(body.host),
      detachPeer: ({ host, query }) => commands.detach(host, query.force),
      getPoolStatus: () => poolView(context.pool),
      recoverPool: ({ body }) => commands.recover(body.force),
      syncPool: async ({ body }) => {
        await commands.sync(body.host, body.volume)
        return body
      },
    },
  }
}
