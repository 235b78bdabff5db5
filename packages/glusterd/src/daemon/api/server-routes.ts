/**
 * Routes of the server itself, and of volfiles.
 */

import { serverView, volfileAnswer } from '@ashlar/contract'
import { z } from 'zod'
import { failures } from './failures.ts'
import { type Api, type ApiDeps, readOnly } from '../../features/shared/route.ts'

const tags = ['server']

export function serverRoutes(api: Api, { manager, server }: ApiDeps): void {
  api.get(
    '/server',
    {
      config: readOnly,
      schema: {
        operationId: 'getServer',
        tags,
        summary: 'This server.',
        response: { 200: serverView },
      },
    },
    () => server(),
  )
  api.get(
    '/volfiles/*',
    {
      schema: {
        operationId: 'getVolfile',
        tags,
        summary: 'The volfile that a process of this server would get. It holds passwords.',
        params: z.object({ '*': z.string() }),
        response: { 200: volfileAnswer, ...failures },
      },
    },
    request => ({ id: request.params['*'], text: manager.volfile(request.params['*']) }),
  )
}
