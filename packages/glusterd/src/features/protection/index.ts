/** `volume protection` and `volume protect` (docs/protection.md). Gaps are not problems of health. */

import { OPERATIONS, type VolumeProtection } from '@ashlar/contract'
import { Mutex } from '@ashlar/core'
import type { Volume } from '../../model/volume/volume.ts'
import { PROMPT_MS_MAX } from '../../pool/peer-link.ts'
import { handle } from '../../pool/transport/procedure.ts'
import { mountOf } from '../../system/filesystem.ts'
import { type Occurrence, occurrence } from '../events/catalog.ts'
import type { Inventory } from '../inventory/inventory.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { Tasks } from '../snapshots/tasks.ts'
import { assess } from './assessment.ts'
import { type Invoke, invoker } from './invoke.ts'
import { COPYING_BRICKS, PROTECTION_FACTS } from './procedures.ts'
import { applyPlan, planProtection } from './protect.ts'

export function protectionFeature(
  context: CommandContext,
  inventory: Inventory,
  record: (occurrences: readonly Occurrence[]) => void,
): Feature {
  const { env, state } = context.pool
  const tasks = new Tasks(context.pool)
  const protecting = new Mutex()
  let scrapedAt: number | undefined
  return {
    routes: {
      listProtection: ({ query }, exchange) =>
        listProtection(context, inventory, invoker(context, exchange), query.volume),
      planProtection: ({ name, body }) => planProtection(context, name, body),
      protectVolume: ({ name, body }, exchange) =>
        protecting.run(async () => {
          // A plan from a stale definition would overwrite a newer setting.
          await context.pool.store.refresh()
          const plan = await planProtection(context, name, body)
          const warnings = await applyPlan(invoker(context, exchange), plan, body.force)
          const changes = plan.steps.filter(({ action }) => action === 'change')
          const steps = changes.map(step => step.name).join(', ')
          if (steps !== '') record([occurrence('VOLUME_PROTECT', name, { name, steps })])
          return { ...plan, warnings }
        }),
    },
    procedures: [
      handle(PROTECTION_FACTS, ({ volume }) => {
        const mounts = (volume === undefined ? state.volumes() : [context.find(volume)])
          .flatMap(each => state.localBricks(each))
          .flatMap(({ path, realPath }) => {
            const mount = mountOf(realPath || path)
            return mount === undefined ? [] : [[path, mount] as const]
          })
        return {
          mounts: Object.fromEntries(mounts),
          scrapeAgeSeconds:
            scrapedAt === undefined ? null : (env.clock.monotonic() - scrapedAt) / 1000,
        }
      }),
      handle(COPYING_BRICKS, async ({ volume }) => {
        const paths: string[] = []
        for (const { path: brickPath } of state.localBricks(context.find(volume)))
          if ((await tasks.run({ kind: 'method', brickPath })) === 'copy') paths.push(brickPath)
        return { paths }
      }),
    ],
    hooks: app =>
      app.addHook('onSend', async (request, reply) => {
        if (request.routeOptions.url === OPERATIONS.scrapeMetrics.path && reply.statusCode === 200)
          scrapedAt = env.clock.monotonic()
      }),
    stop: async () => tasks.stop(),
  }
}

async function listProtection(
  context: CommandContext,
  inventory: Inventory,
  invoke: Invoke,
  volume: string | undefined,
): Promise<VolumeProtection[]> {
  const { env, state } = context.pool
  const id = volume === undefined ? undefined : context.find(volume).id
  const { definition, survey, volumes } = await inventory.snapshot({ keepFresh: false })
  const [{ sessions }, destinations, webhooks, outcomes] = await Promise.all([
    invoke('getGeoReplication', { query: { volume } }),
    invoke('listAlertDestinations', {}),
    invoke('listWebhooks', {}),
    context.callAll(context.servers(), PROTECTION_FACTS, () => ({ volume }), PROMPT_MS_MAX),
  ])
  const facts = {
    definition,
    survey,
    sessions,
    destinations,
    webhooks,
    servers: new Map(outcomes.map(({ server, reply }) => [server, reply])),
    clientAccess: state.clientAccess,
    nowSeconds: env.clock.wall().sec,
  }
  return volumes
    .filter(entry => id === undefined || entry.id === id)
    .map(entry => assess(facts, definition.volumes.get(entry.name) as Volume, entry))
}
