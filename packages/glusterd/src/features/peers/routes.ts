/**
 * Routes of the pool: its servers, its health and its recovery.
 */

import {
  forceRequest,
  peerView,
  poolView,
  probeRequest,
  probeResult,
  syncRequest,
} from '@ashlar/contract'
import { z } from 'zod'
import type { PeerCommands } from './commands.ts'
import { failures } from '../../daemon/api/failures.ts'
import { type Api, readOnly } from '../shared/route.ts'

const tags = ['pool']

export function peerRoutes(api: Api, peers: PeerCommands): void {
  api.get(
    '/peers',
    {
      config: readOnly,
      schema: {
        operationId: 'listPeers',
        tags,
        summary: 'The other servers of the pool.',
        response: { 200: z.array(peerView) },
      },
    },
    () => peers.list(),
  )
  api.post(
    '/peers',
    {
      schema: {
        operationId: 'probePeer',
        tags,
        summary: 'Adds a server to the pool, or a name to a server of the pool.',
        body: probeRequest,
        response: { 200: probeResult, ...failures },
      },
    },
    request => peers.probe(request.body.host),
  )
  api.delete(
    '/peers/:host',
    {
      schema: {
        operationId: 'detachPeer',
        tags,
        summary: 'Removes a server that has no bricks from the pool.',
        params: z.object({ host: z.string() }),
        querystring: z.object({ force: z.stringbool().default(false) }),
        response: { 200: peerView, ...failures },
      },
    },
    request => peers.detach(request.params.host, request.query.force),
  )
  poolRoutes(api, peers)
}

function poolRoutes(api: Api, peers: PeerCommands): void {
  api.get(
    '/pool',
    {
      config: readOnly,
      schema: {
        operationId: 'getPoolStatus',
        tags,
        summary: 'Quorum, voters and problems of the pool.',
        response: { 200: poolView },
      },
    },
    () => peers.status(),
  )
  api.post(
    '/pool/recover',
    {
      schema: {
        operationId: 'recoverPool',
        tags,
        summary: 'Restores quorum from the newest reachable copy of the definition.',
        body: forceRequest,
        response: { 200: poolView, ...failures },
      },
    },
    request => peers.recover(request.body.force),
  )
  api.post(
    '/pool/sync',
    {
      schema: {
        operationId: 'syncPool',
        tags,
        summary: 'Catches up with a server and rewrites the files of one or all volumes.',
        body: syncRequest,
        response: { 200: syncRequest, ...failures },
      },
    },
    async ({ body }) => {
      await peers.sync(body.host, body.volume)
      return body
    },
  )
}
