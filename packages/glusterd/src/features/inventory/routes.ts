/** HTTP routes of the inventory. */

import {
  brickPage,
  brickPageQuery,
  type Health,
  inventoryPool,
  ManagementError,
  type PageQuery,
  pageQuery,
  serverPage,
  volumePage,
  volumeSnapshot,
} from '@ashlar/contract'
import { z } from 'zod'
import { failures } from '../../daemon/api/failures.ts'
import { type Api, readOnly } from '../shared/route.ts'
import type { Inventory } from './inventory.ts'
import type { Snapshot } from './snapshot.ts'

const tags = ['inventory']

export function inventoryRoutes(api: Api, inventory: Inventory): void {
  async function page<T extends { readonly health: Health }>(
    { offset, limit, search = '', health }: PageQuery,
    itemsOf: (snapshot: Snapshot) => readonly T[],
    nameOf: (item: T) => string,
  ) {
    const snapshot = await inventory.snapshot()
    const matches = itemsOf(snapshot)
      .filter(item => health === undefined || item.health.state === health)
      .filter(item => nameOf(item).toLowerCase().includes(search.toLowerCase()))
    return {
      items: matches.slice(offset, offset + limit),
      total: matches.length,
      generation: snapshot.definition.generation,
      ageMs: snapshot.ageMs,
    }
  }

  api.get(
    '/inventory/pool',
    {
      config: readOnly,
      schema: {
        operationId: 'getInventoryPool',
        tags,
        summary: 'The id, capacity, counts and worst problems of the pool.',
        response: { 200: inventoryPool, ...failures },
      },
    },
    async () => {
      const { pool, ageMs } = await inventory.snapshot()
      return { ...pool, ageMs }
    },
  )
  api.get(
    '/inventory/servers',
    {
      config: readOnly,
      schema: {
        operationId: 'listInventoryServers',
        tags,
        summary: 'Servers with their capacity and health.',
        querystring: pageQuery,
        response: { 200: serverPage, ...failures },
      },
    },
    ({ query }) =>
      page(
        query,
        ({ servers }) => servers,
        server => server.hostname,
      ),
  )
  api.get(
    '/inventory/volumes',
    {
      config: readOnly,
      schema: {
        operationId: 'listInventoryVolumes',
        tags,
        summary: 'Volumes with their usable space, health, and bricks by set.',
        querystring: pageQuery,
        response: { 200: volumePage, ...failures },
      },
    },
    ({ query }) =>
      page(
        query,
        ({ volumes }) => volumes,
        volume => volume.name,
      ),
  )
  api.get(
    '/inventory/volumes/:id',
    {
      config: readOnly,
      schema: {
        operationId: 'getInventoryVolume',
        tags,
        summary: 'One volume, by its id or name.',
        params: z.object({ id: z.string() }),
        response: { 200: volumeSnapshot, ...failures },
      },
    },
    async ({ params: { id } }) => {
      const { volumes, ageMs } = await inventory.snapshot()
      const volume = volumes.find(each => each.id === id) ?? volumes.find(each => each.name === id)
      if (volume !== undefined) return { ...volume, ageMs }
      throw new ManagementError('VOLUME_NOT_FOUND', `Volume ${id} does not exist`)
    },
  )
  api.get(
    '/inventory/bricks',
    {
      config: readOnly,
      schema: {
        operationId: 'listInventoryBricks',
        tags,
        summary: 'Bricks with their state, capacity and health.',
        querystring: brickPageQuery,
        response: { 200: brickPage, ...failures },
      },
    },
    ({ query: { volume, serverId, ...query } }) =>
      page(
        query,
        ({ bricks }) =>
          bricks
            .filter(brick => serverId === undefined || brick.serverId === serverId)
            .filter(
              brick => volume === undefined || [brick.volume, brick.volumeId].includes(volume),
            ),
        brick => brick.name,
      ),
  )
}
