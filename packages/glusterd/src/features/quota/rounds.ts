/**
 * Rounds: one server of each volume collects the bricks' reports and shares them, so that the others need not
 * all query each other. No server waits for this leader: a feeder without a fresh sum makes its own.
 */

import { delay, gfidText, onBug } from '@ashlar/core'
import { limitsOf } from '../../model/changes/quota.ts'
import { serversOf, type Volume } from '../../model/volume/volume.ts'
import type { ReplyOf, RequestOf } from '../../pool/transport/procedure.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { INTERVAL_MS, isEnforced } from './feeder.ts'
import { QUOTA_COLLECT, QUOTA_SHARE } from './procedures.ts'
import { applyChanges, changesBetween, countChanges, NO_REPORTS } from './report-changes.ts'
import type { Reports } from './sum.ts'
import { PLAIN_SUM, SERVER_MS_MAX, type Sum, type Summer } from './summer.ts'

/** With fewer servers, a round takes no fewer calls than their own sums. */
const SERVERS_MIN = 3
/**
 * The leader sends at most so many reports in a round, about 7 MB, and leaves further servers to their own sums.
 * Encoding more would block its event loop.
 */
const SHARED_REPORTS_MAX = 20_000

interface Round {
  readonly id: string
  readonly reports: Reports
}

const NO_ROUND: Round = { id: '', reports: NO_REPORTS }

/** A round to which this server has contributed. */
interface Joined {
  readonly id: string
  /** When this server replied (monotonic), and the volume when the request arrived. */
  readonly at: number
  readonly volume: Volume
  readonly base: Reports
}

export class Rounds {
  readonly #context: CommandContext
  readonly #summer: Summer
  readonly #onSum: (sum: Sum) => void
  /** By name: the volumes with rounds, and the last round that this server has joined and received. */
  readonly #volumes = new Map<string, { joined?: Joined; received: Round }>()
  #stopped = false

  constructor(context: CommandContext, summer: Summer, onSum: (sum: Sum) => void) {
    this.#context = context
    this.#summer = summer
    this.#onSum = onSum
  }

  /** Starts the rounds of the volumes that need them. They end by themselves. */
  follow(): void {
    const { state, env } = this.#context.pool
    for (const { name } of state.volumes().filter(volume => this.#hasRounds(volume))) {
      if (this.#volumes.has(name)) continue
      this.#volumes.set(name, { received: NO_ROUND })
      this.#run(name)
        .finally(() => this.#volumes.delete(name))
        .catch(onBug(env, 'sharing the usage'))
    }
  }

  stop(): void {
    this.#stopped = true
  }

  /** Serves QUOTA_COLLECT. */
  async collect(request: RequestOf<typeof QUOTA_COLLECT>): Promise<ReplyOf<typeof QUOTA_COLLECT>> {
    const volume = this.#context.find(request.volume)
    const known = this.#volumes.get(volume.name)
    const hasBase = known?.received.id === request.base
    const base = hasBase ? known.received.reports : NO_REPORTS
    const { bricks } = await this.#summer.local({ ...PLAIN_SUM, volume: volume.name })
    const at = this.#context.pool.env.clock.monotonic()
    if (known !== undefined) known.joined = { id: request.round, at, volume, base }
    return { hasBase, bricks: changesBetween(base, new Map(Object.entries(bricks))) }
  }

  /** Serves QUOTA_SHARE. */
  receive(request: RequestOf<typeof QUOTA_SHARE>): ReplyOf<typeof QUOTA_SHARE> {
    const known = this.#volumes.get(request.volume)
    if (known?.joined?.id !== request.round) return {}
    const { id, at, volume, base } = known.joined
    const reports = applyChanges(base, request.bricks)
    known.received = { id, reports }
    // In a partial partition, this server's own sum has bricks that the leader's lacks.
    const reachesMore = serversOf(volume.bricks).some(
      server =>
        !request.servers.includes(server) && this.#context.pool.links.get(server)?.responsive,
    )
    // The round began no earlier than this, however late its messages are, and without a common clock.
    if (!reachesMore) this.#onSum(this.#summer.sumOf(volume, at - request.tookMs, reports))
    return {}
  }

  #hasRounds(volume: Volume): boolean {
    const fits = limitsOf(volume).length * volume.bricks.length <= SHARED_REPORTS_MAX
    const servers = isEnforced(volume) && fits ? serversOf(volume.bricks) : []
    return servers.length >= SERVERS_MIN && servers.includes(this.#context.pool.state.serverId)
  }

  async #run(name: string): Promise<void> {
    const { pool } = this.#context
    const { clock } = pool.env
    for (let last = NO_ROUND; !this.#stopped;) {
      const volume = pool.state.volume(name)
      if (volume === undefined || !this.#hasRounds(volume)) return
      const next = delay(clock, INTERVAL_MS)
      last = pool.leads(volume.bricks) ? await this.#lead(volume, last) : NO_ROUND
      await next
    }
  }

  async #lead(volume: Volume, last: Round): Promise<Round> {
    const context = this.#context
    const { clock, random } = context.pool.env
    const head = { volume: volume.name, round: gfidText(random.uuid()) }
    const startedAt = clock.monotonic()
    const tookMs = new Map<string, number>()
    const collecting = serversOf(volume.bricks).map(server =>
      context
        .callAll([server], QUOTA_COLLECT, () => ({ ...head, base: last.id }), SERVER_MS_MAX)
        .finally(() => tookMs.set(server, clock.monotonic() - startedAt)),
    )
    const outcomes = (await Promise.all(collecting)).flat()
    const replies = outcomes.flatMap(({ server, reply }) => (reply ? { server, ...reply } : []))
    const reports = new Map(
      replies.flatMap(({ hasBase, bricks }) => [
        ...applyChanges(hasBase ? last.reports : NO_REPORTS, bricks),
      ]),
    )
    const servers = replies.map(({ server }) => server)
    const calls = []
    let room = SHARED_REPORTS_MAX
    for (const hasBase of [true, false]) {
      const wanting = replies.filter(reply => reply.hasBase === hasBase).map(({ server }) => server)
      if (wanting.length === 0 || room <= 0) continue
      const bricks = changesBetween(hasBase ? last.reports : NO_REPORTS, reports)
      const count = countChanges(bricks)
      const served = wanting.slice(0, Math.floor(room / count))
      room -= served.length * count
      calls.push(
        context.callAll(
          served,
          QUOTA_SHARE,
          server => ({ ...head, tookMs: tookMs.get(server) as number, servers, bricks }),
          SERVER_MS_MAX,
        ),
      )
    }
    await Promise.all(calls)
    return { id: head.round, reports }
  }
}
