/**
 * HealCommands: `volume heal`. The self-heal daemon runs the crawls. Split-brain resolution, and
 * `heal info` when the daemon cannot serve it, run in a short-lived glfsheal process.
 */

import {
  type BrickCrawlsView,
  brickHeal,
  type BrickHealView,
  type HealCountView,
  type HealInfoView,
  ManagementError,
  splitBrainAnswer,
  type SplitBrainAnswer,
  type SplitBrainRequest,
  type VolumeView,
} from '@ashlar/contract'
import { delay } from '@ashlar/core'
import { HealOperation } from '@ashlar/host'
import * as z from 'zod'
import { withOptions } from '../../model/changes/with-options.ts'
import { canHeal, healIsEnabled, healSwitch } from '../../model/volume/healing.ts'
import {
  type Brick,
  brickName,
  isReplicated,
  serversOf,
  setWidth,
  type Volume,
} from '../../model/volume/volume.ts'
import type { ReplyOf, RequestOf } from '../../pool/transport/procedure.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { findBrickNamed } from '../shared/placement.ts'
import { volumeProcesses } from '../shared/status.ts'
import { HEAL, HEAL_REPLY_MS_MAX } from './procedures.ts'
import { healRequest } from './request.ts'
import { HealService } from './service.ts'

/** With more entries on one brick, glfsheal lists them so that the daemon can keep healing. */
const DAEMON_ENTRIES_MAX = 20_000
/** How long the daemon may take to connect to a brick that has just started. */
const CONNECT_MS_MAX = 2_000
const CONNECT_POLL_MS = 50

const infoAnswer = z.object({ bricks: z.array(brickHeal.omit({ peer: true })) })

export class HealCommands {
  readonly #context: CommandContext
  readonly #healer: HealService

  constructor(context: CommandContext, healer: HealService) {
    this.#healer = healer
    this.#context = context
  }

  /** Has every server's daemon sweep its indices, or crawl everything. */
  async launch(name: string, scope: 'index' | 'full'): Promise<void> {
    const volume = this.#startedVolume(name)
    await this.#askDaemons(volume, scope === 'index' ? 'INDEX' : 'FULL')
  }

  /** Lists the pending heals, or only the split-brains, with the reason for each. */
  async info(name: string, paths = true, only?: 'split-brain'): Promise<HealInfoView> {
    const volume = only === undefined ? this.#inspectable(name) : this.#inspectableReplicated(name)
    const bricks = (await this.#infoOf(volume, paths)).map(brick => ({
      ...brick,
      entries: brick.entries
        .filter(({ state }) => only === undefined || state === only)
        .map(entry => ({ ...entry, reason: bricksNamed(volume, entry.reason) })),
    }))
    return { volume: name, bricks }
  }

  async #infoOf(volume: Volume, paths: boolean): Promise<BrickHealView[]> {
    const { name } = volume
    const told = await this.#infoOfDaemon(volume, paths)
    if (told !== undefined) return told
    const question = { kind: 'info', paths } as const
    const answer = infoAnswer.parse(await this.#context.healProgram.run(name, question))
    return answer.bricks.map(brick => {
      const known = volume.bricks.find(
        each => each.hostname === brick.host && each.path === brick.path,
      )
      return { ...brick, peer: known?.peer ?? '' }
    })
  }

  /**
   * Gets `heal info` from the daemon, which is already connected and knows why its last heals
   * failed. Undefined if it is not running, lacks a brick, or there are too many entries.
   */
  async #infoOfDaemon(volume: Volume, paths: boolean): Promise<BrickHealView[] | undefined> {
    if (!healIsEnabled(volume)) return undefined
    const excused = await this.#excusedBricks(volume, await this.#downBricks(volume))
    if (excused === undefined) return undefined
    const request = healRequest(volume, HealOperation.INFO, paths)
    const answer = await this.#healer.ask(request, HEAL_REPLY_MS_MAX)
    if (answer === undefined || answer.ret < 0) return undefined
    const width = setWidth(volume)
    const views: BrickHealView[] = []
    for (const [n, brick] of volume.bricks.entries()) {
      const text = answer.output.getString(`info-${Math.floor(n / width)}-${n % width}`)
      if (text === undefined) return undefined
      const { hostname: host, path, peer } = brick
      const view = brickHeal.parse({ host, path, peer, ...JSON.parse(text) })
      if (!view.connected && !excused.includes(brick)) return undefined
      views.push(view)
    }
    return views
  }

  /** The bricks that are offline or hung, or whose server is unreachable. */
  async #downBricks(volume: Volume): Promise<Brick[]> {
    const { bricks } = await volumeProcesses(this.#context, volume, {})
    return volume.bricks.filter((_, n) => bricks[n]?.online !== true || bricks[n].hung === true)
  }

  /**
   * The bricks that glfsheal could not list either: `down`, and those that the daemon has dropped as silent.
   * Undefined if the daemon lacks another brick, or an index is too large. Waits briefly
   * for bricks that have just started.
   */
  async #excusedBricks(volume: Volume, down: readonly Brick[]): Promise<Brick[] | undefined> {
    const { env } = this.#context.pool
    const width = setWidth(volume)
    const began = env.clock.monotonic()
    for (;;) {
      const answer = await this.#healer.ask(
        healRequest(volume, HealOperation.COUNTS),
        HEAL_REPLY_MS_MAX,
      )
      if (answer === undefined || answer.ret < 0) return undefined
      const counts = volume.bricks.map((_, n) =>
        answer.output.getNumber(`${Math.floor(n / width)}-${n % width}-hardlinks`),
      )
      if (counts.some(count => (count ?? 0) > DAEMON_ENTRIES_MAX)) return undefined
      const missing = volume.bricks.filter((_, n) => counts[n] === undefined)
      // It does not know the volume.
      if (missing.length === volume.bricks.length) return undefined
      const excused = volume.bricks.filter(
        (brick, n) =>
          down.includes(brick) ||
          answer.output.has(`dropped-${Math.floor(n / width)}-${n % width}`),
      )
      if (missing.every(brick => excused.includes(brick))) return excused
      if (env.clock.monotonic() - began > CONNECT_MS_MAX) return undefined
      await delay(env.clock, CONNECT_POLL_MS)
    }
  }

  /** Resolves split-brains by the requested policy. */
  async resolve(name: string, request: SplitBrainRequest): Promise<SplitBrainAnswer> {
    const volume = this.#inspectableReplicated(name)
    const { file } = request
    if (file !== undefined && !/^(\/|gfid:)/.test(file)) {
      throw new ManagementError(
        'REQUEST_INVALID',
        "<FILE> must be absolute path w.r.t. the volume, starting with '/'",
      )
    }
    const question =
      request.policy === 'source-brick'
        ? { kind: request.policy, brick: await this.#spelled(volume, request.brick), file }
        : { kind: request.policy, file: request.file }
    const answer = splitBrainAnswer.parse(await this.#context.healProgram.run(name, question))
    const files = answer.files.map(each => ({ ...each, reason: bricksNamed(volume, each.reason) }))
    return { files }
  }

  /** The size of each brick's heal index; with `brick`, only for its replica set. */
  async counts(name: string, brick: string | undefined): Promise<HealCountView[]> {
    const volume = this.#startedVolume(name)
    refuseDisperse(volume)
    const width = setWidth(volume)
    const named = brick === undefined ? undefined : await this.#spelled(volume, brick)
    const at = volume.bricks.findIndex(each => named === brickName(each))
    if (brick !== undefined && at < 0) {
      throw new ManagementError('BRICK_NOT_FOUND', `No brick ${brick} in volume ${name}`)
    }
    return (await this.#askDaemons(volume, 'COUNTS'))
      .filter((_, n) => at < 0 || Math.floor(n / width) === Math.floor(at / width))
      .map(({ host, path, count }) => ({ host, path, count }))
  }

  /** The crawls of each brick since its server's daemon started. */
  async statistics(name: string): Promise<BrickCrawlsView[]> {
    const volume = this.#startedVolume(name)
    refuseDisperse(volume)
    const bricks = await this.#askDaemons(volume, 'STATISTICS')
    return bricks.map(({ host, path, crawls }) => ({ host, path, crawls }))
  }

  /** Changes the self-heal settings, which `volume set` rejects or names differently. */
  change(
    name: string,
    settings: { enabled?: boolean | undefined; granular?: boolean | undefined },
  ): Promise<VolumeView> {
    return this.#context.change(async () => {
      const { enabled, granular } = settings
      const volume =
        granular === true ? this.#inspectableReplicated(name) : this.#context.find(name)
      if (!canHeal(volume) || (granular === false && !isReplicated(volume))) {
        throw new ManagementError('HEAL_UNAVAILABLE', 'operation failed')
      }
      if (granular === true) await this.#refuseUnhealed(name)
      const next = await this.#context.updateVolume(name, latest => {
        const options = new Map(latest.options)
        if (enabled !== undefined) options.set(healSwitch(latest), switchWord(enabled))
        if (granular !== undefined) options.set('cluster.granular-entry-heal', switchWord(granular))
        return withOptions(latest, options)
      })
      return this.#context.view(next, await this.#context.apply())
    })
  }

  /** Rejects while heals are pending: granular heal would miss entries recorded without it. */
  async #refuseUnhealed(name: string): Promise<void> {
    const { bricks } = await this.info(name)
    if (bricks.some(brick => brick.entries.length > 0)) {
      throw new ManagementError(
        'HEAL_UNAVAILABLE',
        'One or more entries need heal. Please execute the command again after there are no ' +
          'entries to be healed',
      )
    }
    if (bricks.every(brick => brick.connected)) return
    throw new ManagementError(
      'HEAL_UNAVAILABLE',
      'One or more bricks could be down. Please execute the command again after bringing all ' +
        'bricks online and finishing any pending heals',
    )
  }

  #startedVolume(name: string): Volume {
    const volume = this.#context.find(name)
    if (volume.status !== 'started') {
      throw new ManagementError('VOLUME_NOT_STARTED', `Volume ${name} is not started.`)
    }
    if (canHeal(volume)) return volume
    throw isDisabled(volume)
  }

  #inspectable(name: string): Volume {
    const volume = this.#context.find(name)
    if (volume.status !== 'started') {
      throw new ManagementError(
        'VOLUME_NOT_STARTED',
        `${name}: Not able to fetch volfile from glusterd`,
      )
    }
    if (canHeal(volume)) return volume
    throw new ManagementError(
      'HEAL_UNAVAILABLE',
      'This command is supported for only volumes of replicate/disperse type. ' +
        `Volume ${name} is not of type replicate/disperse`,
    )
  }

  #inspectableReplicated(name: string): Volume {
    const volume = this.#context.find(name)
    if (volume.status !== 'started') return this.#inspectable(name)
    requireReplicated(volume)
    return volume
  }

  /** `HOST:/PATH` as the volume spells it; `name` itself if the volume has no such brick. */
  async #spelled(volume: Volume, name: string): Promise<string> {
    const brick = await findBrickNamed(volume, name, this.#context.pool)
    return brick === undefined ? name : brickName(brick)
  }

  /**
   * Returns, for each brick, what the daemon of its own server reports. A server that is down is
   * skipped: its daemon sweeps when it returns. Rejects if a connected server has no daemon.
   */
  async #askDaemons(
    volume: Volume,
    operation: RequestOf<typeof HEAL>['operation'],
  ): Promise<ReplyOf<typeof HEAL>['bricks']> {
    if (!healIsEnabled(volume)) throw isDisabled(volume)
    const context = this.#context
    const request = { volume: volume.name, operation }
    const servers = serversOf(volume.bricks)
    const outcomes = await context.callAll(servers, HEAL, () => request, HEAL_REPLY_MS_MAX)
    for (const { server, error } of outcomes) {
      if (!(error instanceof ManagementError)) continue
      if (server === context.pool.state.serverId) throw error
      const where = context.pool.nameOf(server)
      throw new ManagementError(error.code, `Commit failed on ${where}. ${error.message}`)
    }
    if (outcomes.every(({ reply }) => reply === undefined)) {
      throw new ManagementError(
        'PEER_UNREACHABLE',
        `No server of volume ${volume.name} is reachable`,
      )
    }
    return volume.bricks.map(({ hostname: host, path, peer }, n) => {
      const own = outcomes.find(({ server }) => server === peer)?.reply?.bricks[n]
      return own ?? { host, path, count: null, crawls: [] }
    })
  }
}

/** As GlusterFS stores it. */
function switchWord(on: boolean): string {
  return on ? 'enable' : 'disable'
}

function refuseDisperse(volume: Volume): void {
  if (isReplicated(volume)) return
  throw new ManagementError(
    'HEAL_UNAVAILABLE',
    'This command is supported for only volume of replicated type. ' +
      `Volume ${volume.name} is not of type replicate`,
  )
}

function requireReplicated(volume: Volume): void {
  if (isReplicated(volume)) return
  throw new ManagementError(
    'HEAL_UNAVAILABLE',
    'This command is supported for only volumes of replicate type. ' +
      `Volume ${volume.name} is not of type replicate`,
  )
}

/** Also used for volumes without redundancy. */
function isDisabled({ name }: Volume): ManagementError {
  return new ManagementError(
    'HEAL_UNAVAILABLE',
    `Self-heal-daemon is disabled. Heal will not be triggered on volume ${name}`,
  )
}

/** `HOST:/PATH` in place of the translators' names, which only volfiles show. */
function bricksNamed(volume: Volume, reason: string): string {
  return reason.replaceAll(/[\w-]+-client-\d+/g, id => {
    const brick = volume.bricks.find(each => each.id === id)
    return brick === undefined ? id : `${brick.hostname}:${brick.path}`
  })
}
