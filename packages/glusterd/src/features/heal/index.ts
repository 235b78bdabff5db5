/** Self-heal: the daemon, and `volume heal`. */

import { type HealInfoView, ManagementError, type RefillProgress } from '@ashlar/contract'
import { HealOperation } from '@ashlar/host'
import { type Brick, serversOf, setWidth } from '../../model/volume/volume.ts'
import { handle, type ReplyOf, type RequestOf } from '../../pool/transport/procedure.ts'
import { CommandContext } from '../shared/command-context.ts'
import type { Feature } from '../shared/feature.ts'
import { HealCommands } from './commands.ts'
import { crawlsOf } from './crawls.ts'
import { HEAL, HEAL_REPLY_MS_MAX } from './procedures.ts'
import { healRequest } from './request.ts'
import { serveAlone, serveAloneHandler } from './serve-alone.ts'
import { HealService } from './service.ts'

/** The daemon replies as soon as a sweep has begun. */
const SWEEP_START_MS_MAX = 5_000

/** The refills that some servers report. */
type Refills = (
  servers: readonly string[],
) => Promise<readonly { brick: Brick; progress: RefillProgress; hasEnded: boolean }[]>

export function healFeature(
  context: CommandContext,
  healer: HealService,
  refillsOn: Refills,
): Feature {
  const commands = new HealCommands(context, healer)

  async function withRefills(info: HealInfoView): Promise<HealInfoView> {
    if (info.bricks.every(({ entries }) => entries.length === 0)) return info
    const refills = await refillsOn(serversOf(context.find(info.volume).bricks))
    const bricks = info.bricks.map(view => {
      const refill = refills.find(
        ({ brick }) => brick.peer === view.peer && brick.path === view.path,
      )
      return refill?.hasEnded === false ? { ...view, refill: refill.progress } : view
    })
    return { ...info, bricks }
  }

  return {
    routes: {
      getHealInfo: async ({ name, query }) =>
        withRefills(await commands.info(name, query.paths === 'yes', query.only)),
      getHealCounts: ({ name, query }) => commands.counts(name, query.brick),
      getHealStatistics: ({ name }) => commands.statistics(name),
      startHeal: async ({ name, body }) => {
        await commands.launch(name, body.scope)
        return body
      },
      setHealSettings: ({ name, body }) => commands.change(name, body),
      resolveSplitBrain: ({ name, body }) => commands.resolve(name, body),
      serveAlone: async ({ name, body }) => {
        await serveAlone(context, name, body.brick)
        return body
      },
    },
    procedures: [
      handle(HEAL, request => askDaemon(context, healer, request)),
      serveAloneHandler(context),
    ],
    services: [healer],
    isSelfSufficient: () => reachesLocalBricks(context, healer),
    applied: async request => {
      const volume =
        request.heal === true ? context.pool.state.volume(request.volume ?? '') : undefined
      if (volume?.status !== 'started' || healer.refusal(volume) !== undefined) return
      await healer.ask(healRequest(volume, HealOperation.INDEX), SWEEP_START_MS_MAX)
    },
  }
}

/** False if the daemon has yet to connect to a local brick that runs, whose port only glusterd can name. */
async function reachesLocalBricks(context: CommandContext, healer: HealService): Promise<boolean> {
  const volumes = healer.wanted().flatMap(each => each.volumes.map(name => context.find(name)))
  for (const volume of volumes) {
    // This operation sends nothing to the bricks, and has a status only for those that are not connected.
    const reply = await healer.ask(healRequest(volume, HealOperation.STATISTICS), HEAL_REPLY_MS_MAX)
    const width = setWidth(volume)
    for (const brick of context.pool.state.localBricks(volume)) {
      const n = volume.bricks.indexOf(brick)
      if (reply?.output.has(`${Math.floor(n / width)}-${n % width}-status`) !== true) continue
      const { online, pid } = await context.bricks.state(volume, brick)
      if (online && !context.supervisor.isHung(pid)) return false
    }
  }
  return true
}

async function askDaemon(
  context: CommandContext,
  healer: HealService,
  request: RequestOf<typeof HEAL>,
): Promise<ReplyOf<typeof HEAL>> {
  const volume = context.find(request.volume)
  const input = healRequest(volume, HealOperation[request.operation])
  const reply = await healer.ask(input, HEAL_REPLY_MS_MAX)
  if (reply === undefined || reply.ret < 0) {
    throw new ManagementError(
      'HEAL_UNAVAILABLE',
      'Self-heal daemon is not running. Check self-heal daemon log file.',
    )
  }
  const width = setWidth(volume)
  const bricks = volume.bricks.map(({ hostname: host, path }, n) => {
    const [set, child] = [Math.floor(n / width), n % width]
    const count = reply.output.getNumber(`${set}-${child}-hardlinks`) ?? null
    return { host, path, count, crawls: crawlsOf(reply.output, set, child) }
  })
  return { bricks }
}
