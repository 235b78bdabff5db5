/** The parts of `ashlar report` (docs/troubleshooting.md). They need no quorum. */

import { readFile, rm } from 'node:fs/promises'
import { ManagementError, type ReportPart, reportPart, reportPartRequest } from '@ashlar/contract'
import { Mutex } from '@ashlar/core'
import { chosenLogFile } from '../../model/options/log-options.ts'
import type { Brick, Volume } from '../../model/volume/volume.ts'
import { poolView } from '../../pool/status.ts'
import { handle, procedure } from '../../pool/transport/procedure.ts'
import { callBrick } from '../../system/brick-call.ts'
import type { Journal } from '../events/journal.ts'
import type { Inventory } from '../inventory/inventory.ts'
import type { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { machineSources } from './machine.ts'
import { buildPart, jsonSource, type Source } from './part.ts'
import { Redaction } from './redaction.ts'

const SERVER_REPLY_MS_MAX = 100_000
const STATEDUMP_MS_MAX = 20_000
const EVENTS_MAX = 1000

const SERVER_PART = procedure('reportPart', {
  request: reportPartRequest.pick({ bytesMax: true }),
  reply: reportPart,
})

export function reportFeature(
  context: CommandContext,
  inventory: Inventory,
  journal: Journal,
): Feature {
  const { pool } = context
  // Statedumps of one second have the same name.
  const collecting = new Mutex()
  const poolPart = (bytesMax: number): Promise<ReportPart> => {
    const redaction = new Redaction(pool.state.definition)
    const sources = [
      jsonSource('definition.json', () => redaction.definition),
      jsonSource('status.json', () => poolView(pool)),
      jsonSource('events.json', () => journal.read({ limit: EVENTS_MAX }).events.toReversed()),
      jsonSource('health.json', async () => {
        const { pool: whole, servers, volumes } = await inventory.snapshot({ keepFresh: false })
        return { pool: whole, servers, volumes }
      }),
    ]
    return buildPart(sources, bytesMax, redaction)
  }
  return {
    routes: {
      collectReportPart: ({ body: { server, bytesMax } }) =>
        server === undefined ? poolPart(bytesMax) : requestPart(context, server, bytesMax),
    },
    procedures: [
      handle(SERVER_PART, ({ bytesMax }) => collecting.run(() => ownPart(context, bytesMax))),
    ],
  }
}

async function requestPart(
  context: CommandContext,
  server: string,
  bytesMax: number,
): Promise<ReportPart> {
  await context.pool.links.settled()
  const [outcome] = await context.callAll(
    [server],
    SERVER_PART,
    () => ({ bytesMax }),
    SERVER_REPLY_MS_MAX,
  )
  if (outcome?.reply !== undefined) return outcome.reply
  throw new ManagementError('PEER_UNREACHABLE', outcome?.error.message ?? '')
}

async function ownPart(context: CommandContext, bytesMax: number): Promise<ReportPart> {
  const { env, settings, state } = context.pool
  const bricks = state
    .volumes()
    .flatMap(volume => state.localBricks(volume).map(brick => ({ volume, brick })))
  const moved = bricks.flatMap(({ volume, brick }) => {
    const file = chosenLogFile(volume.options, brick)
    return file === undefined ? [] : [[`moved/${fileNameOf(brick)}.log`, file] as const]
  })
  const sources = [
    ...(await machineSources(settings, env.clock, new Map(moved))),
    ...bricks
      .filter(({ volume }) => volume.status === 'started')
      .map(({ volume, brick }) => statedumpSource(context, volume, brick)),
  ]
  return buildPart(sources, bytesMax, new Redaction(state.definition))
}

function statedumpSource({ pool, bricks }: CommandContext, volume: Volume, brick: Brick): Source {
  return {
    name: `statedumps/${fileNameOf(brick)}.txt`,
    async read() {
      const request = { kind: 'statedump', directory: pool.settings.runDirectory } as const
      const reply = await callBrick(pool.env, bricks.spec(volume, brick), request, STATEDUMP_MS_MAX)
      if (!reply.ok) throw new Error(reply.message || 'the brick is down or does not reply')
      const { file } = reply.result
      try {
        return await readFile(file, 'utf8')
      } finally {
        await rm(file, { force: true })
      }
    },
  }
}

function fileNameOf({ path }: Brick): string {
  return path.slice(1).replaceAll('/', '-')
}
