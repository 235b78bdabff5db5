/** Summer: collects the usage of a volume from all its bricks. It does the work of GlusterFS's quotad. */

import { delay } from '@ashlar/core'
import type { ControlRequest, ControlResult } from '@ashlar/host'
import type { LimitRecord, UsageReport } from '@ashlar/brick'
import { hasQuota, limitsOf } from '../../model/changes/quota.ts'
import { inSets } from '../../model/volume/topology.ts'
import {
  type Brick,
  isArbiter,
  serversOf,
  setWidth,
  type Volume,
} from '../../model/volume/volume.ts'
import type { ReplyOf, RequestOf } from '../../pool/transport/procedure.ts'
import { callBrick } from '../../system/brick-call.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { QUOTA_LOCATE, QUOTA_USAGE } from './procedures.ts'
import { brickSettings, type Reports, type Summed, sumReports } from './sum.ts'

/** Writes can be waiting for a sum, so a hung brick or server is soon left out. */
const BRICK_MS_MAX = 1000
export const SERVER_MS_MAX = 1500
/** A brick fetches its volfile a moment after the commit, and rejects requests until then. */
const VOLFILE_ATTEMPTS = 20
const VOLFILE_PAUSE_MS = 50

export type SumRequest = Omit<RequestOf<typeof QUOTA_USAGE>, 'volume'>
export const PLAIN_SUM: SumRequest = { measure: [], waitMs: 0, urgent: false }

export interface Sum {
  readonly volume: Volume
  /** Monotonic. */
  readonly startedAt: number
  readonly objects: ReadonlyMap<string, Summed>
  /** The bricks that have replied. */
  readonly replied: readonly Brick[]
  /** The sets of which no data brick has replied. Their last reports are used, if there are any. */
  readonly silent: readonly (readonly Brick[])[]
}

export class Summer {
  readonly #context: CommandContext
  /** By volume id: the last sum, and the last report of each brick. */
  readonly #known = new Map<string, { sum: Sum; reports: Map<string, readonly UsageReport[]> }>()

  constructor(context: CommandContext) {
    this.#context = context
  }

  last({ id, quotaVersion }: Volume): Sum | undefined {
    const sum = this.#known.get(id)?.sum
    return sum?.volume.quotaVersion === quotaVersion ? sum : undefined
  }

  async sum(volume: Volume, request: SumRequest): Promise<Sum> {
    const startedAt = this.#context.pool.env.clock.monotonic()
    const outcomes = await this.#context.callAll(
      serversOf(volume.bricks),
      QUOTA_USAGE,
      () => ({ ...request, volume: volume.name }),
      request.waitMs + SERVER_MS_MAX,
    )
    const reports = new Map<string, readonly UsageReport[]>(
      outcomes.flatMap(({ reply }) => Object.entries(reply?.bricks ?? {})),
    )
    return this.sumOf(volume, startedAt, reports, request.only === undefined)
  }

  /** Sums reports that were requested at `startedAt`. Only a sum with all limits is remembered. */
  sumOf(volume: Volume, startedAt: number, received: Reports, hasAllLimits = true): Sum {
    const { state } = this.#context.pool
    const reports = new Map(received)
    const replied = volume.bricks.filter(({ id }) => reports.has(id))
    const silent = inSets(volume.bricks, setWidth(volume)).filter(
      set => !set.some((brick, index) => reports.has(brick.id) && !isArbiter(volume, index)),
    )
    const earlier =
      this.last(volume) === undefined ? undefined : this.#known.get(volume.id)?.reports
    for (const { id } of silent.flat()) reports.set(id, reports.get(id) ?? earlier?.get(id) ?? [])
    const sum = { volume, startedAt, objects: sumReports(volume, reports), replied, silent }
    if (hasAllLimits && startedAt >= (this.last(volume)?.startedAt ?? 0))
      this.#known.set(volume.id, { sum, reports })
    for (const [id, { sum: kept }] of this.#known)
      if (state.volume(kept.volume.name)?.id !== id) this.#known.delete(id)
    return sum
  }

  /** Serves QUOTA_USAGE. Each request also gives the bricks their limits, in case they have missed one. */
  async local({
    volume: name,
    ...request
  }: RequestOf<typeof QUOTA_USAGE>): Promise<ReplyOf<typeof QUOTA_USAGE>> {
    const volume = this.#context.find(name)
    const replies = this.#bricksOf(volume).map(
      async (brick): Promise<[string, UsageReport[]][]> => {
        const settings = brickSettings(volume, volume.bricks.indexOf(brick))
        const call = {
          kind: 'quota-report',
          settings,
          limits: this.#limits(volume),
          ...request,
        } as const
        const reports = await this.#call(volume, brick, call, request.waitMs)
        return reports === undefined ? [] : [[brick.id, reports]]
      },
    )
    return { bricks: Object.fromEntries((await Promise.all(replies)).flat()) }
  }

  /** Serves QUOTA_LOCATE. */
  async locate({
    volume: name,
    path,
  }: RequestOf<typeof QUOTA_LOCATE>): Promise<ReplyOf<typeof QUOTA_LOCATE>> {
    const volume = this.#context.find(name)
    const call = { kind: 'quota-locate', path } as const
    const replies = await Promise.all(
      this.#bricksOf(volume).map(brick => this.#call(volume, brick, call, BRICK_MS_MAX)),
    )
    return {
      gfids: replies.flatMap(reply => (reply && 'gfid' in reply ? reply.gfid : [])),
      reasons: replies.flatMap(reply => (reply && 'reason' in reply ? reply.reason : [])),
    }
  }

  #bricksOf(volume: Volume): Brick[] {
    const serves = volume.status === 'started' && hasQuota(volume)
    return serves ? this.#context.pool.state.localBricks(volume) : []
  }

  /** A new brick gets the values that the other bricks have: GlusterFS may have set them. */
  #limits(volume: Volume): LimitRecord[] {
    const objects = this.last(volume)?.objects
    return limitsOf(volume).map(record => {
      const reported = objects?.get(record.gfid)?.limits.get(record.kind)
      return reported?.serial === record.serial ? reported : record
    })
  }

  /** Only a command's call (`waitMs` > 0) waits for the brick's volfile. */
  async #call<R extends ControlRequest>(
    volume: Volume,
    brick: Brick,
    request: R,
    waitMs: number,
  ): Promise<ControlResult<R['kind']> | undefined> {
    const { pool, bricks } = this.#context
    for (let attempt = 1; ; attempt++) {
      const reply = await callBrick(
        pool.env,
        bricks.spec(volume, brick),
        request,
        waitMs + BRICK_MS_MAX,
      )
      if (reply.ok) return reply.result
      if (reply.message === undefined || waitMs === 0 || attempt === VOLFILE_ATTEMPTS)
        return undefined
      await delay(pool.env.clock, VOLFILE_PAUSE_MS)
    }
  }
}
