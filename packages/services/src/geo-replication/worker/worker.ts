/** GeoWorker: replicates a volume to one secondary, and reconnects after every failure (../README.md). */

import { delay, type Env, gfidText, type Graph, ROOT_GFID, type TcpAddress } from '@ashlar/core'
import { WireError } from '@ashlar/wire'
import { FopError, GEO_CTX, GfidVolume } from '../volume.ts'
import type { FailedItem } from './failures.ts'
import { Feed } from './feed.ts'
import { Link, LinkError } from './link.ts'
import { Rounds } from './rounds.ts'
import { Unsealed } from './sealer.ts'
import {
  GEO_CONSUMER,
  INITIAL_STATUS,
  type WorkerFault,
  type WorkerSettings,
  type WorkerStatus,
} from './status.ts'

const RECONNECT_MS = 2000
/** How soon a waiting worker notices a checkpoint. */
const TICK_MS = 100
/** Bricks that have not connected by then are reported. */
const START_MS = 5000
const LISTED_FAILURES_MAX = 20

export class GeoWorker {
  readonly #env: Env
  readonly #volume: GfidVolume
  readonly #feed: Feed
  readonly #settings: () => WorkerSettings
  readonly #stopped = new AbortController()
  readonly #unsealed = new Unsealed()
  readonly #status: WorkerStatus
  #link: Link | undefined
  #rounds: Rounds | undefined
  /** Since when there have been failures. */
  #failingSince: number | undefined

  /** `graph` is volgen's `uncachedGraph`. `earlier` is the last status of this server's previous worker. */
  constructor(env: Env, graph: Graph, settings: () => WorkerSettings, earlier?: WorkerStatus) {
    this.#env = env
    this.#volume = new GfidVolume(graph)
    this.#feed = new Feed(
      graph,
      `${GEO_CONSUMER}:${settings().session}`,
      settings().snapshot !== null,
    )
    this.#settings = settings
    const { syncedAt = null, checkpoint = null } = earlier ?? {}
    this.#status = { ...INITIAL_STATUS, syncedAt, checkpoint }
  }

  get status(): WorkerStatus {
    const status = this.#status
    const rounds = this.#rounds
    const comparison = rounds?.state.comparison ?? null
    const oldest = this.#feed.oldest
    const times = [oldest && Math.floor(oldest / 1000), comparison?.since, this.#failingSince]
    const known = times.filter(time => time !== undefined)
    const phase =
      comparison !== null ? 'comparing' : rounds?.caughtUp === true ? 'following' : 'history'
    return {
      ...status,
      phase: rounds === undefined ? 'initializing' : phase,
      bricks: this.#feed.reachable,
      behindSince: known.length === 0 ? null : Math.min(...known),
      pending: { ...(rounds?.mirror.pending ?? status.pending) },
      sentBytes: status.sentBytes + (this.#link?.sentBytes ?? 0),
    }
  }

  /** Resolves after `stop`. */
  async run(): Promise<void> {
    const { clock, log } = this.#env
    const { signal } = this.#stopped
    const feed = this.#feed
    for (
      const endsAt = clock.monotonic() + START_MS;
      clock.monotonic() < endsAt && !signal.aborted;
    ) {
      await feed.poll(false)
      if (feed.reachable.length === feed.bricks.length) break
      await delay(clock, TICK_MS, signal)
    }
    for (let attempt = 0; !signal.aborted; attempt++) {
      const { addresses } = this.#settings()
      const fault = await this.#connect(addresses[attempt % addresses.length] as TcpAddress)
      if (signal.aborted) break
      if (fault.detail !== this.#status.fault?.detail)
        log.warning('the session is faulty', { ...fault })
      this.#status.fault = fault
      await delay(clock, RECONNECT_MS, signal)
      await feed.poll(false)
    }
  }

  stop(): void {
    this.#stopped.abort()
    this.#link?.close()
  }

  /** Returns why the connection has ended. */
  async #connect(address: TcpAddress): Promise<WorkerFault> {
    // A worker that is cut off from the bricks must not keep the receiver from another.
    const isCutOff = (): boolean => !this.#feed.hasAnyQuorum
    if (isCutOff()) return this.#brickFault() as WorkerFault
    const [env, volume, feed, settings] = [this.#env, this.#volume, this.#feed, this.#settings]
    const link = new Link(env, address, settings)
    this.#link = link
    this.#status.node = address.host
    try {
      await link.opened
      const rounds = new Rounds({ env, volume, feed, link, settings, unsealed: this.#unsealed })
      await rounds.open()
      this.#rounds = rounds
      this.#status.fault = this.#brickFault()
      while (!isCutOff()) {
        const again = await rounds.run()
        await this.#report(rounds)
        const endedAt = env.clock.monotonic()
        const rests = (): boolean =>
          !again && env.clock.monotonic() < endedAt + settings().intervalMs
        while (rests() && !rounds.isAwaited && !link.signal.aborted)
          await delay(env.clock, TICK_MS, link.signal)
        link.signal.throwIfAborted()
      }
      return this.#brickFault() as WorkerFault
    } catch (error) {
      if (error instanceof LinkError) return { kind: error.kind, detail: error.message }
      if (error instanceof WireError) return { kind: 'link', detail: error.message }
      if (error instanceof FopError) return { kind: 'bricks', detail: error.message }
      throw error
    } finally {
      link.close()
      this.#status.sentBytes += link.sentBytes
      this.#link = undefined
    }
  }

  #brickFault(): WorkerFault | null {
    const { outdated, missing } = this.#feed
    if (outdated.length > 0) return { kind: 'outdated', detail: outdated.join(', ') }
    return missing.length === 0 ? null : { kind: 'bricks', detail: missing.join(', ') }
  }

  /** Only what the secondary has stored is reported. */
  async #report({ state, failures }: Rounds): Promise<void> {
    const { items } = failures
    const describe = async (item: FailedItem) => ({
      path: await this.#pathOf(item),
      reason: item.reason,
    })
    const listed = await Promise.all(items.slice(0, LISTED_FAILURES_MAX).map(describe))
    this.#failingSince = failures.isEmpty
      ? undefined
      : (this.#failingSince ?? this.#env.clock.wall().sec)
    Object.assign(this.#status, {
      fault: this.#brickFault(),
      syncedAt: state.syncedAt,
      checkpoint: state.checkpoint,
      failureCount: items.length,
      failures: listed,
    })
  }

  async #pathOf({ gfid, name }: FailedItem): Promise<string> {
    const key = 'glusterfs.gfidtopath'
    using found =
      gfid === ROOT_GFID ? undefined : await this.#volume.find(gfid).catch(() => undefined)
    const reply = found && (await this.#volume.top.getxattr(GEO_CTX, { loc: found.loc, name: key }))
    const known = reply?.ok === true ? reply.dict.getString(key)?.split(':/')[0] : undefined
    const path = gfid === ROOT_GFID ? '' : (known ?? `<gfid:${gfidText(gfid)}>`)
    return name === undefined ? path || '/' : `${path}/${name}`
  }
}
