/** HTTP routes of storage, and of volumes by size. */

import {
  growRequest,
  planRequest,
  provisionRequest,
  provisionResult,
  registerStorageRequest,
  storageView,
  volumePlan,
} from '@ashlar/contract'
import { z } from 'zod'
import { failures } from '../../daemon/api/failures.ts'
import { type Api, type ApiDeps, readOnly } from '../shared/route.ts'
import { planVolume } from './plan.ts'
import { StorageCommands } from './storage.ts'

const tags = ['provisioning']

export function provisioningRoutes(api: Api, { manager, inventory, provisioner }: ApiDeps): void {
  storageRoutes(api, new StorageCommands(manager.context, inventory))
  api.post(
    '/volumes/plan',
    {
      // It changes nothing, but it resolves hosts and inspects paths that the caller chooses.
      config: { audited: false },
      schema: {
        operationId: 'planVolume',
        tags,
        summary: 'Previews the bricks, the usable space and the fault tolerance of a new volume.',
        body: planRequest,
        response: { 200: volumePlan, ...failures },
      },
    },
    ({ body }) => planVolume(manager.context, inventory, body),
  )
  api.post(
    '/volumes/provision',
    {
      schema: {
        operationId: 'provisionVolume',
        tags,
        summary: 'Creates and starts a volume on registered storage. The size is not a quota.',
        body: provisionRequest,
        response: { 201: provisionResult, ...failures },
      },
    },
    async ({ body }, reply) => reply.code(201).send(await provisioner.provision(body)),
  )
  api.post(
    '/volumes/:name/grow',
    {
      schema: {
        operationId: 'growVolume',
        tags,
        summary:
          'Raises the size of a volume. If its bricks lack the room, adds sets and rebalances.',
        params: z.object({ name: z.string() }),
        body: growRequest,
        response: { 200: provisionResult, ...failures },
      },
    },
    ({ params, body }) => provisioner.grow(params.name, body),
  )
}

function storageRoutes(api: Api, storage: StorageCommands): void {
  api.get(
    '/storage',
    {
      config: readOnly,
      schema: {
        operationId: 'listStorage',
        tags,
        summary: 'The directories in which the pool may create bricks.',
        response: { 200: z.array(storageView), ...failures },
      },
    },
    () => storage.list(),
  )
  api.post(
    '/storage',
    {
      schema: {
        operationId: 'registerStorage',
        tags,
        summary: 'Registers an existing directory of a server as storage.',
        body: registerStorageRequest,
        response: { 201: storageView, ...failures },
      },
    },
    async ({ body }, reply) => reply.code(201).send(await storage.register(body)),
  )
  api.delete(
    '/storage/:id',
    {
      schema: {
        operationId: 'unregisterStorage',
        tags,
        summary: 'Creates no further bricks in a directory. Its bricks stay in use.',
        params: z.object({ id: z.string() }),
        response: { 200: storageView, ...failures },
      },
    },
    ({ params }) => storage.unregister(params.id),
  )
}
