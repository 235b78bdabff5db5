/** The inventory: servers, volumes and bricks with their capacity and health. */

import { type Health, type InventoryBrick, ManagementError, type PageQuery } from '@ashlar/contract'
import { handle } from '../../pool/transport/procedure.ts'
import type { Feature } from '../shared/feature.ts'
import { isSafeMethod } from '../shared/http.ts'
import { Inventory } from './inventory.ts'
import { SURVEY } from './procedures.ts'
import type { Snapshot } from './snapshot.ts'
import { Surveyor } from './surveyor.ts'

export function inventoryFeature(inventory: Inventory, surveyor: Surveyor, port: number): Feature {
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

  return {
    routes: {
      getInventoryPool: async () => {
        const { pool, ageMs } = await inventory.snapshot()
        return { ...pool, port, ageMs }
      },
      listInventoryServers: ({ query }) =>
        page(
          query,
          ({ servers }) => servers,
          server => server.hostname,
        ),
      listInventoryVolumes: ({ query }) =>
        page(
          query,
          ({ volumes }) => volumes,
          volume => volume.name,
        ),
      getInventoryVolume: async ({ id }) => {
        const { volumes, ageMs } = await inventory.snapshot()
        const volume =
          volumes.find(each => each.id === id) ?? volumes.find(each => each.name === id)
        if (volume !== undefined) return { ...volume, ageMs }
        throw new ManagementError('VOLUME_NOT_FOUND', `Volume ${id} does not exist`)
      },
      listInventoryBricks: ({ query: { volume, serverId, ...query } }) => {
        const matches = (brick: InventoryBrick): boolean =>
          (serverId === undefined || brick.serverId === serverId) &&
          (volume === undefined || [brick.volume, brick.volumeId].includes(volume))
        return page(
          query,
          ({ bricks }) => bricks.filter(matches),
          brick => brick.name,
        )
      },
    },
    procedures: [handle(SURVEY, () => surveyor.report())],
    hooks: app =>
      app.addHook('onSend', async request => {
        const mayHaveChanged = request.caller?.role === 'admin' && !isSafeMethod(request)
        if (mayHaveChanged && request.routeOptions.config.audited !== false) inventory.invalidate()
      }),
    stop: () => inventory.stop(),
  }
}
